"""Real nodes that lack file descriptors, or whose clients take all that they can get."""

import os
import select
import socket
import sys
from contextlib import ExitStack, closing, suppress

import pytest

from minikafka import NewTopic
from minikafka.protocol.api.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from minikafka.sync import AdminClient, Producer
from minikafka.testing.broker import Broker
from minikafka.testing.cluster import Cluster
from minikafka.transport.connector import Connector

from ..support.waiting import DEADLINE_MS, DEADLINE_S, block_until

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="It needs prlimit and /proc.")
LIMIT = 400
NOT_FORKED = {"NOT_FORKED": "1"}
"""A forked node would have its modules and its limit already."""


def set_limit(node: Broker, limit: int) -> None:
    import resource

    _, hard = resource.prlimit(node.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (limit, min(hard, max(limit, LIMIT))))


def address_of(node: Broker) -> tuple[str, int]:
    host, _, port = node.bootstrap_servers.rpartition(":")
    return host, int(port)


async def test_a_node_without_a_free_descriptor_imports_the_handler_of_a_request(tmp_path):
    async with Broker(data_dir=tmp_path, environment=NOT_FORKED) as node:
        with closing(await Connector().connect(*address_of(node))) as connection:
            used = set(map(int, os.listdir(f"/proc/{node.pid}/fd")))
            set_limit(node, min(set(range(LIMIT)) - used))
            request = DescribeClusterRequest()
            response = await connection.request(request, DescribeClusterResponse, DEADLINE_MS)
            assert [each.broker_id for each in response.brokers] == [1]
        set_limit(node, LIMIT)
        assert "Traceback" not in node.log


@pytest.mark.heavy
@pytest.mark.parametrize("limited_by", ["ulimit", "max.connections"])
def test_nodes_reach_each_other_while_clients_leak_connections(tmp_path, limited_by):
    options = ["-c", "max.connections=50"] if limited_by == "max.connections" else []
    with ExitStack() as stack:
        cluster = Cluster(*options, data_dir=tmp_path, environment=NOT_FORKED)
        stack.callback(cluster.close)
        cluster.launch()
        for node in cluster.brokers.values():
            set_limit(node, LIMIT)  # before Python has started
        cluster.wait_until_ready()
        admin = stack.enter_context(AdminClient(bootstrap_servers=cluster.bootstrap_servers))
        first = cluster.brokers[admin.describe_quorum().leader_id]
        others = [each for each, node in cluster.brokers.items() if node is not first]
        replicas = [*cluster.brokers.keys() - others]
        # The first partition gets a leader from which nobody has fetched yet.
        admin.create_topics([NewTopic("orders", replica_assignments={0: replicas + others})])
        admin.create_topics([NewTopic("own", replica_assignments={0: others[:1], 1: others[1:]})])
        producer = stack.enter_context(Producer(bootstrap_servers=cluster.bootstrap_servers))
        for topic, partition in (("orders", 0), ("own", 0), ("own", 1)):
            producer.send(topic, b"apples", partition=partition).result(DEADLINE_S)

        leaked: list[socket.socket] = []
        stack.callback(lambda: [each.close() for each in leaked])

        def leak() -> None:
            for closed in select.select(leaked[-100:], [], [], 0)[0]:
                leaked.remove(closed)
                closed.close()
            for each in others:
                with suppress(OSError):
                    leaked.append(socket.create_connection(address_of(cluster.brokers[each])))

        def is_full() -> bool:
            leak()
            return all("rejected connection" in cluster.brokers[each].log for each in others)

        block_until(is_full)
        first.kill()
        sent = producer.send("orders", b"pears")
        block_until(lambda: leak() or sent.done())
        assert sent.result().offset == 1
