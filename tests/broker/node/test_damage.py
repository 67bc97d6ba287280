"""A damaged replica gets its lost batches from another one, and a full one gives way."""

import asyncio
from random import Random

import pytest

from minikafka import ConfigChange, ConfigResource, NewTopic, ShareConsumer
from minikafka.protocol.api.fetch import ANY_REPLICA_ID, FetchResponse, ReplicaState
from minikafka.protocol.api.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.transport.connector import Connector

from ...damage.repairs import BASE_OFFSET_BIT, FIRST_LOG, VALUE_BIT, is_repaired, read_keys
from ...sim.disk import SimulatedDisk
from ...sim.files import SimulatedFiles
from ...sim.three_nodes import ThreeNodes
from ...support.parts import parts_of
from ..in_process import fetch_request

pytestmark = pytest.mark.slow


def test_a_new_disk_never_copies_a_hole() -> None:
    """The background pass is over, so only the leader's read for the follower can find it."""

    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], segment_bytes="14")
        await nodes.stop(3)
        nodes.machine(1).disk.flip_bit(FIRST_LOG, BASE_OFFSET_BIT)
        nodes.machine(3).disk = SimulatedDisk()
        await nodes.start(3)
        await nodes.until(lambda: is_repaired(nodes, 1) and len(nodes.replica(2).isr) == 3)
        assert nodes.replica(1).is_leader
        assert await read_keys(nodes, 10) == list(range(10))

    ThreeNodes().run(test)


async def read_shared_keys(nodes: ThreeNodes, count: int) -> list[int]:
    change = ConfigChange("share.auto.offset.reset", "earliest")
    await nodes.admin.incremental_alter_configs({ConfigResource.group("workers"): [change]})
    keys = []
    async with ShareConsumer(
        "orders", group_id="workers", bootstrap_servers=nodes.bootstrap, random=Random(1)
    ) as consumer:
        while len(keys) < count:
            record = await consumer.getone()
            assert record.delivery_count == 1
            keys.append(int(record.key))
            consumer.acknowledge(record)
    return keys


@pytest.mark.long_except(
    "0-2-read_keys", "4-0-read_shared_keys", "4-2-read_keys", "9-4-*", "4-500-*"
)
@pytest.mark.parametrize("read", [read_keys, read_shared_keys])
@pytest.mark.parametrize(("offset", "bit"), [(0, 2), (4, 0), (4, 2), (9, 0), (9, 4), (4, 500)])
def test_no_consumer_gets_a_damaged_batch(read, offset: int, bit: int) -> None:
    """Most bits are in the base offset, and the next background pass is days away."""

    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], segment_bytes="10000")
        await nodes.checks()
        batch_bytes = nodes.replica(1).log.size_bytes // 10
        nodes.machine(1).disk.flip_bit(FIRST_LOG, offset * batch_bytes * 8 + BASE_OFFSET_BIT + bit)
        assert await asyncio.wait_for(read(nodes, 10), 60) == list(range(10))
        assert nodes.replica(1).is_leader

    ThreeNodes().run(test)


def test_the_background_pass_repairs_a_follower() -> None:
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        intact = nodes.machine(2).disk.tree()[FIRST_LOG]
        nodes.machine(2).disk.flip_bit(FIRST_LOG, VALUE_BIT)
        await nodes.until(lambda: is_repaired(nodes, 2) and len(nodes.replica(1).isr) == 3)
        assert nodes.machine(2).disk.tree()[FIRST_LOG] == intact
        (warning,) = parts_of(nodes.machine(2).node).control_context().report_storage().warnings
        assert "repaired" in warning

    ThreeNodes(log_verify_interval_ms=2000).run(test)


def test_a_batch_that_the_followers_reject_makes_the_leader_resign() -> None:
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        leader, disk = nodes.replica(1), nodes.machine(1).disk
        write = disk.writev

        def write_and_damage(descriptor: int, chunks: list[memoryview]) -> int:
            if descriptor == leader.log.segments[-1].file.fileno():
                chunks = [bytes(chunks[0][:-1]) + b"?"]
            return write(descriptor, chunks)

        disk.writev = write_and_damage
        sent = await nodes.producer.send("orders", b"value", key=b"10")
        await nodes.until(lambda: leader.damage is not None)
        disk.writev = write
        assert (await sent).offset == 10
        assert await read_keys(nodes, 11) == list(range(11))

    ThreeNodes().run(test)


def test_a_replica_that_is_behind_fills_the_hole_of_its_leader() -> None:
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2], min_insync_replicas="1")
        await nodes.stop(2)
        await (await nodes.producer.send("orders", b"value", key=b"10"))
        nodes.machine(1).disk.flip_bit(FIRST_LOG, VALUE_BIT)
        await nodes.until(lambda: nodes.replica(1).damage is not None)
        await nodes.checks()
        assert not is_repaired(nodes, 1)
        assert await read_keys(nodes, 1, first=10) == [10]
        await nodes.start(2)
        await nodes.until(lambda: is_repaired(nodes, 1) and len(nodes.replica(2).isr) == 2)
        assert await read_keys(nodes, 11) == list(range(11))

    ThreeNodes(log_verify_interval_ms=2000).run(test)


def test_a_full_leader_hands_over_and_gets_no_leadership_until_it_has_room() -> None:
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        nodes.machine(1).fill_disk(is_full=True, min_bytes=5000)
        began_s = nodes.loop.now_s
        await (await nodes.producer.send("orders", bytes(6000)))
        assert nodes.loop.now_s - began_s < 5  # No replica.lag.time.max.ms has to pass.
        await nodes.checks()
        assert nodes.replica(2).is_leader
        nodes.machine(1).fill_disk(is_full=False)
        await nodes.until(lambda: nodes.replica(1).is_leader)
        assert nodes.replica(1).log.log_end_offset == 11

    ThreeNodes(leader_imbalance_check_interval_seconds=1).run(test)


def test_leadership_does_not_circle_if_all_disks_are_full() -> None:
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        for machine in nodes.machines:
            machine.fill_disk(is_full=True, min_bytes=5000)
        sent = await nodes.producer.send("orders", bytes(6000))
        await nodes.checks(10)
        epoch = nodes.replica(1).leader_epoch
        await nodes.checks(10)
        assert nodes.replica(1).leader_epoch == epoch
        assert await read_keys(nodes, 10) == list(range(10))
        nodes.machine(2).fill_disk(is_full=False)
        nodes.machine(3).fill_disk(is_full=False)
        assert (await sent).offset == 10

    ThreeNodes(leader_imbalance_check_interval_seconds=1).run(test)


def test_an_older_version_of_a_compacted_segment_is_replaced() -> None:
    """Its offsets and checksums are valid, but it has keys that were deleted."""

    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], cleanup_policy="compact", min_cleanable_dirty_ratio="0")
        await nodes.checks()
        disk = nodes.machine(2).disk
        older = disk.tree()[FIRST_LOG]
        for key in (1, *range(10, 20)):
            await (await nodes.producer.send("orders", None, key=b"%d" % key))
        await nodes.until(lambda: disk.tree()[FIRST_LOG] != older)
        await nodes.checks()
        await nodes.stop(2)
        SimulatedFiles(nodes.machine(2).disk).write_atomically(FIRST_LOG, older)
        await nodes.start(2)
        await nodes.until(lambda: is_repaired(nodes, 2) and len(nodes.replica(1).isr) == 3)

    ThreeNodes().run(test)


@pytest.mark.long_except("1-None", "2-next", "3-None")
@pytest.mark.parametrize("absent", [None, "next"])
@pytest.mark.parametrize("victim", [1, 2, 3])
def test_a_log_that_is_cut_while_all_nodes_have_crashed_loses_nothing(victim, absent) -> None:
    """No checkpoint has these records yet, so the node cannot notice that they are gone."""

    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], segment_bytes="100000")
        for machine in nodes.machines:
            machine.kill()
        disk = nodes.machine(victim).disk
        SimulatedFiles(disk).write_atomically(FIRST_LOG, disk.tree()[FIRST_LOG][:100])
        started = [each for each in (1, 2, 3) if not absent or each != victim % 3 + 1]
        await nodes.start(*started)
        await nodes.checks(15)
        await nodes.start(*{1, 2, 3} - {*started})
        await nodes.until(lambda: len(nodes.replica(victim).isr) == 3)
        assert [nodes.replica(each).log.log_end_offset for each in (1, 2, 3)] == [10, 10, 10]
        assert nodes.replica(victim).elections.unclean_epoch == -1

    ThreeNodes(log_flush_offset_checkpoint_interval_ms=600_000).run(test)


@pytest.mark.parametrize("node_id", [1, 2, 3])  # One of them is the active controller.
def test_a_coordinator_that_cannot_store_its_resignation_returns_no_old_offsets(node_id) -> None:
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        replicas = {0: [node_id, *{1, 2, 3} - {node_id}]}
        await nodes.admin.create_topics(
            [NewTopic("__consumer_offsets", replica_assignments=replicas)]
        )
        await nodes.admin.alter_group_offsets("g", {("orders", 0): 1})
        former = nodes.machine(node_id)
        connection = await Connector().connect(former.host, 9092, timeout_ms=3000)
        former.fill_disk(is_full=True)
        await nodes.admin.alter_group_offsets("g", {("orders", 0): 7})
        request = OffsetFetchRequest(group_id="g", topics=None)
        response = await connection.request(request, OffsetFetchResponse, 3000, 5)
        connection.close()
        assert response.error_code == ErrorCode.NOT_COORDINATOR

    ThreeNodes(offsets_topic_num_partitions=1).run(test)


def test_a_controller_coordinates_again_if_no_other_has_room_to_take_over() -> None:
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        controllers = [parts_of(each.node).controller for each in nodes.machines]
        (active,) = (each for each in controllers if each.is_active)
        for each in nodes.machines:
            each.fill_disk(is_full=True)
        with pytest.raises(KafkaError):
            await nodes.admin.create_topics([NewTopic("refused")])
        await nodes.until(lambda: active.may_lack_metadata)
        await nodes.until(lambda: not active.may_lack_metadata)
        assert active.is_active

    ThreeNodes().run(test)


@pytest.mark.parametrize("version", [12, 17])
def test_a_tool_with_the_replica_id_of_repairs_reads_several_partitions_of_a_follower(
    version,
) -> None:
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        await nodes.admin.create_topics([NewTopic("others", replica_assignments={0: [1, 2]})])
        await nodes.checks(1)
        topics = parts_of(nodes.machine(2).node).controller.image.topics
        request, other = (
            fetch_request(name, 0, topic_id=topics[name].topic_id) for name in ("orders", "others")
        )
        request.topics += other.topics
        if version < 15:
            request.replica_id = ANY_REPLICA_ID
        else:
            request.replica_state = ReplicaState(replica_id=ANY_REPLICA_ID)
        connection = await Connector().connect(nodes.machine(2).host, 9092, timeout_ms=3000)
        response = await connection.request(request, FetchResponse, 3000, version)
        connection.close()
        answers = [each for topic in response.responses for each in topic.partitions]
        assert [(each.error_code, each.high_watermark) for each in answers] == [(0, 10), (0, 0)]
        assert answers[0].records

    ThreeNodes().run(test)
