"""The log start of a partition moves only on its leader, and the followers take it from there."""

from dataclasses import replace
from random import Random

import pytest

from minikafka import NewTopic, Producer

from ..support.parts import parts_of
from .cluster import DATA_DIR
from .three_nodes import ThreeNodes


def expire_everything(nodes: ThreeNodes, node_id: int) -> None:
    """Let the replica on one node believe that its records are too old, and too many."""
    replica = nodes.replica(node_id)
    replica.configure(replace(replica.config, retention_ms=1, retention_bytes=1))


def test_a_follower_deletes_nothing_that_its_leader_keeps():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        expire_everything(nodes, 3)
        await nodes.checks()
        assert nodes.first_stored() == [0, 0, 0]

    ThreeNodes().run(test)


def test_idle_followers_free_their_disks_after_the_leader():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        sessions = parts_of(nodes.machine(1).node).replicas.follower_sessions.by_follower
        await nodes.until(lambda: not any(each.moved for each in sessions.values()))
        expire_everything(nodes, 1)
        await nodes.until(lambda: nodes.first_stored() == [10, 10, 10])
        assert (await (await nodes.producer.send("orders", b"next"))).offset == 10

    ThreeNodes().run(test)


def test_a_leader_without_a_lease_deletes_nothing():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        for each in (2, 3):
            nodes.machine(each).pause()
        await nodes.until(lambda: not nodes.replica(1).is_leader)
        assert nodes.replica(1).is_led_here
        expire_everything(nodes, 1)
        await nodes.checks()
        assert nodes.first_stored() == [0, 0, 0]

    ThreeNodes().run(test)


def test_a_leader_does_not_take_the_log_start_of_a_follower():
    """A follower of version 0.3.0 applies retention by itself."""

    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        nodes.replica(3).log.advance_start(10)
        await (await nodes.producer.send("orders", b"next"))
        await nodes.checks()
        assert nodes.first_stored()[:2] == [0, 0]
        assert nodes.replica(3).high_watermark == 11

    ThreeNodes().run(test)


def test_a_node_that_was_away_deletes_a_topic_whose_name_is_in_use_again():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        await nodes.producer.send_and_wait("orders", b"to be forgotten")
        await nodes.stop(3)
        await nodes.admin.delete_topics(["orders"])
        await nodes.admin.create_topics([NewTopic("orders", replica_assignments={0: [1, 2, 3]})])
        await nodes.start(3)
        assert b"to be forgotten" not in b"".join(
            filter(None, nodes.machine(3).disk.tree().values())
        )

    ThreeNodes().run(test)


@pytest.mark.parametrize("has_manifest", [True, False])
def test_the_id_of_a_deleted_topic_in_the_wrong_directory_deletes_nothing(has_manifest):
    async def test(nodes: ThreeNodes) -> None:
        path, machine = f"{DATA_DIR}/orders-0/partition.metadata", nodes.machine(3)
        orders = NewTopic("orders", replica_assignments={0: [3]})
        await nodes.admin.create_topics([orders])
        await nodes.until(lambda: path in machine.disk.tree())
        old_id = machine.disk.tree()[path]
        await nodes.admin.delete_topics(["orders"])
        await nodes.admin.create_topics([orders])
        await nodes.producer.send_and_wait("orders", b"to be kept")
        await nodes.stop(3)
        machine.disk.overwrite(path, old_id)
        if not has_manifest:
            machine.disk.lose(f"{DATA_DIR}/checkpoint-manifest")
        await nodes.start(3)
        assert b"to be kept" in b"".join(filter(None, machine.disk.tree().values()))

    ThreeNodes().run(test)


@pytest.mark.parametrize("offset", [11, -1])
def test_a_record_can_be_deleted_as_soon_as_it_is_acknowledged(offset):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1])
        parts_of(nodes.machine(1).node).files.flush_s = 0.2
        options = {"acks": 1, "enable_idempotence": False, "random": Random(1)}
        async with Producer(bootstrap_servers=nodes.bootstrap, **options) as producer:
            await producer.send_and_wait("orders", b"value", timestamp_ms=nodes.now_ms)
            assert nodes.replica(1).high_watermark == 10
            await nodes.admin.delete_records({("orders", 0): offset})
        assert nodes.replica(1).log.log_start_offset == 11

    ThreeNodes().run(test)
