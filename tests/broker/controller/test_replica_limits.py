"""The controller gives no broker more replicas than its limit of open files allows."""

import sys
from collections.abc import Awaitable

import pytest

from minikafka import KafkaError, NewTopic, TopicPartition, sync
from minikafka.protocol.errors import ErrorCode
from minikafka.testing.broker import Broker

from ...sim.files import SimulatedFiles
from ...sim.three_nodes import ThreeNodes


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux limits another process")
def test_a_node_refuses_partitions_before_it_has_to_refuse_connections(tmp_path):
    import resource

    node = Broker(data_dir=tmp_path / "node-1", environment={"NOT_FORKED": "1"})
    node.launch()
    try:
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (256, 256))  # before Python has started
        node.wait_until_ready()
        servers = f"127.0.0.1:{node.port}"
        with sync.AdminClient(bootstrap_servers=servers) as admin:
            for is_test in (True, False):
                with pytest.raises(KafkaError, match=r"200 replicas.* only 64.*ulimit -n"):
                    admin.create_topics([NewTopic("many", 200)], validate_only=is_test)
            admin.create_topics([NewTopic("full", 64)])
            for is_test in (True, False):
                with pytest.raises(KafkaError, match="65 replicas"):
                    admin.create_partitions({"full": 65}, validate_only=is_test)
        with sync.Consumer(bootstrap_servers=servers, group_id="needs-an-internal-topic") as member:
            assert member.committed(TopicPartition("full", 0)) is None
    finally:
        node.kill()


def test_each_broker_of_a_cluster_has_its_own_limit(monkeypatch, caplog):
    async def refusal(request: Awaitable[object]) -> str:
        with pytest.raises(KafkaError) as raised:
            await request
        assert raised.value.code == ErrorCode.POLICY_VIOLATION
        return str(raised.value)

    async def restart(nodes: ThreeNodes, node_id: int, limit: int) -> None:
        await nodes.stop(node_id)
        monkeypatch.setattr(SimulatedFiles, "max_open_logs", lambda _: limit)
        await nodes.start(node_id)

    async def test(nodes: ThreeNodes) -> None:
        admin, other = nodes.admin, nodes.controller.config.node_id
        small = other % 3 + 1
        await restart(nodes, small, 2)
        assert f"broker {small} " in await refusal(admin.create_topics([NewTopic("t", 3, 3)]))
        await admin.create_topics([NewTopic("t", 2, 3)])
        await admin.create_topics([NewTopic("elsewhere", replica_assignments={0: [other]})])
        move = {TopicPartition("elsewhere", 0): [small]}
        assert f"broker {small} " in await refusal(admin.alter_partition_reassignments(move))
        await restart(nodes, small, 1)
        assert "has 2 replicas, but its limit of open files allows only 1" in caplog.text
        await admin.delete_topics(["t"])
        await admin.alter_partition_reassignments(move)

    ThreeNodes().run(test)
