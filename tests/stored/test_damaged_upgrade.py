"""A cluster is upgraded node by node, and a batch of each node is damaged on the way."""

from contextlib import suppress
from functools import partial

import pytest

from minikafka import NewTopic, TopicPartition
from minikafka.protocol.peer_release import PREVIOUS_RELEASE
from minikafka.sync import Consumer, Producer
from minikafka.testing.broker import Broker

from ..chaos.cluster_trial import is_in_sync
from ..support import effort
from ..support.agreement import Cluster, create_topics
from ..support.leaders import make_leader
from ..support.releases import environment_of
from ..support.waiting import DEADLINE_MS, block_until

TOPIC = "ledger"
SEGMENT = f"{TOPIC}-0/{0:020d}.log"


def damage(node: Broker, value: bytes) -> None:
    with (node.data_dir / SEGMENT).open("r+b") as file:
        file.seek(file.read().index(value))
        file.write(bytes([value[0] ^ 1]))


def stores(node: Broker, value: bytes) -> bool:
    with suppress(FileNotFoundError):
        return value in (node.data_dir / SEGMENT).read_bytes()
    return False


def log_of(node: Broker) -> bytes:
    return b"".join(each.read_bytes() for each in sorted(node.data_dir.glob(f"{TOPIC}-0/*.log")))


def read(servers: str, count: int) -> list[tuple[int, bytes]]:
    with Consumer(bootstrap_servers=servers, auto_offset_reset="earliest") as consumer:
        consumer.assign([TopicPartition(TOPIC, 0)])
        records = [consumer.getone(DEADLINE_MS) for _ in range(count)]
    return [(each.offset, each.value) for each in records]


@pytest.mark.parametrize(
    "moment", effort.variants(["before", "while stopped", "after"], "while stopped")
)
def test_each_node_repairs_a_batch_during_its_upgrade(moment, tmp_path):
    """The first node has only old peers, and the last one only upgraded peers."""
    release = environment_of(PREVIOUS_RELEASE, tmp_path)
    values: list[bytes] = []
    with Cluster("-c", "log.verify.interval.ms=1000", environment=release) as cluster:
        servers = cluster.bootstrap_servers

        def write_and_check() -> None:
            block_until(partial(is_in_sync, servers), lambda: cluster.log)
            with Producer(bootstrap_servers=servers) as producer:
                for _ in range(8):
                    values.append(b"entry %02d" % len(values))
                    producer.send_and_wait(TOPIC, values[-1])
            assert read(servers, len(values)) == list(enumerate(values))

        configs = {"segment.bytes": "400"}
        create_topics(servers, NewTopic(TOPIC, configs=configs, replica_assignments={0: [1, 2, 3]}))
        write_and_check()
        for node_id, node in cluster.brokers.items():
            value = values[node_id]
            if moment == "before":
                damage(node, value)
                block_until(partial(stores, node, value), lambda: cluster.log)
            assert node.stop() == 0
            if moment == "while stopped":
                damage(node, value)
            node.environment = {}
            node.start()
            if moment == "after":
                make_leader(cluster, node)
                damage(node, value)
            block_until(partial(stores, node, value), lambda: cluster.log)
            write_and_check()
        block_until(lambda: len({log_of(node) for node in cluster.brokers.values()}) == 1)
