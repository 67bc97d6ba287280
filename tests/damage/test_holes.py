"""Holes in situations that random damage rarely or never creates."""

import asyncio
from random import Random

import pytest

from minikafka import ConfigChange, ConfigResource, NewTopic, TopicPartition
from minikafka.broker.log.files import CorruptLog
from minikafka.broker.log.log import Log, LogOptions
from minikafka.broker.log.offset_checkpoints import OffsetCheckpoints
from minikafka.broker.log.recovery import Confirmed, complete_swaps
from minikafka.broker.log.repair import LogRepair
from minikafka.broker.log.scan import NO_GAPS
from minikafka.broker.log.steps import run_through
from minikafka.broker.raft.quorum_state import decode_manifest
from minikafka.protocol.batch import read_header
from minikafka.protocol.records import Record, build_batch

from ..sim.cluster import DATA_DIR
from ..sim.crash import Way, crash
from ..sim.disk import SimulatedDisk
from ..sim.files import SimulatedFiles
from ..sim.three_nodes import ThreeNodes
from ..support.parts import parts_of
from .ledger import batches_from, segments_of, stored
from .repairs import FIRST_LOG, VALUE_BIT, is_repaired, read_keys

ORDERS = f"{DATA_DIR}/orders-0"


def flip_record(nodes: ThreeNodes, node_id: int, offset: int) -> None:
    batch_bytes = read_header(stored(nodes.machine(node_id).disk)).size_bytes
    nodes.machine(node_id).disk.flip_bit(FIRST_LOG, offset * batch_bytes * 8 + VALUE_BIT)


def holes_on(nodes: ThreeNodes, node_id: int) -> list[tuple[int, int]]:
    return [hole[:2] for hole in nodes.replica(node_id).log.holes]


def log_with(files: SimulatedFiles, offsets: list[int]) -> Log:
    log = Log.open(files, ORDERS, LogOptions(index_interval_bytes=100), gaps=NO_GAPS)
    for offset in offsets:
        batch = build_batch([Record(0, 1, None, b"value")], base_offset=offset, leader_epoch=1)
        log.stage(memoryview(batch), read_header(batch))
    log.roll()
    return log


@pytest.mark.parametrize("offset", [0, 2, 4])
def test_any_flipped_bit_costs_exactly_its_own_batch(offset):
    disk = SimulatedDisk()
    log = log_with(SimulatedFiles(disk), [0, 1, 2, 3, 4])
    log.expected.has_right_epoch = lambda header: header.partition_leader_epoch == 1
    intact, size = stored(disk), log.size_bytes // 5
    for bit in range(offset * size * 8, (offset + 1) * size * 8):
        disk.overwrite(FIRST_LOG, intact)
        list(log.segments[0].find_holes())
        disk.flip_bit(FIRST_LOG, bit)
        with pytest.raises(CorruptLog):
            log.read(offset, 1, 5)
        list(log.segments[0].find_holes())
        assert log.holes == [(offset, offset + 1, offset * size, (offset + 1) * size)], bit
        for other in {0, 1, 2, 3, 4} - {offset}:
            end = offset if other < offset else 5
            assert log.read(other, 1000, 5).read() == intact[other * size : end * size]


@pytest.mark.parametrize(
    ("bases", "holes"),
    [
        pytest.param([4, 9, *range(2, 10)], [(0, 2)], id="two raised neighbours"),
        pytest.param([None, None, None, None, 6], [(0, 10)], id="no neighbours"),
        pytest.param([None, None, 0, *range(3, 10)], [(0, 3)], id="zeros reach into an offset"),
        pytest.param([None, None, 0], [(0, 10)], id="zeros reach into the last offset"),
        pytest.param([0, 1, None, 2, None, *range(5, 10)], [(2, 5)], id="lowered into a hole"),
    ],
)
def test_no_batch_is_believed_at_a_wrong_offset(bases, holes):
    disk = SimulatedDisk()
    log = log_with(SimulatedFiles(disk), list(range(10)))
    damaged = [
        bytes(len(batch)) if base is None else base.to_bytes(8) + batch[8:]
        for base, batch in zip(bases, batches_from(stored(disk)), strict=False)
    ]
    disk.overwrite(FIRST_LOG, b"".join(damaged))
    list(log.segments[0].find_holes())
    assert [hole[:2] for hole in log.holes] == holes


def test_a_hole_without_a_source_waits_and_the_rest_is_repaired():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2], segment_bytes="10000")
        for node_id, offset in ((1, 3), (1, 4), (2, 3)):
            flip_record(nodes, node_id, offset)
        await nodes.until(lambda: holes_on(nodes, 1) == holes_on(nodes, 2) == [(3, 4)])
        await nodes.producer.send_and_wait("orders", b"value", key=b"10")
        assert await read_keys(nodes, 3) == [0, 1, 2]
        assert await read_keys(nodes, 7, first=4) == list(range(4, 11))
        (warning,) = parts_of(nodes.machine(1).node).control_context().report_storage().warnings
        assert "3 to 3" in warning
        # The empty batch with which an operator gives up the record is not a source.
        await nodes.stop(2)
        LogRepair(SimulatedFiles(nodes.machine(2).disk), DATA_DIR, ("orders", 0), skips=True).mend()
        await nodes.start(2)
        await nodes.checks()
        assert (holes_on(nodes, 1), holes_on(nodes, 2)) == ([(3, 4)], [])

    ThreeNodes(log_verify_interval_ms=2000).run(test)


def test_nodes_that_all_start_with_holes_repair_each_other():
    """No checkpoint has the records yet, and no metadata log can be loaded."""

    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], segment_bytes="10000")
        intact = stored(nodes.machine(1).disk)
        for node_id, machine in enumerate(nodes.machines, 1):
            machine.kill()
            flip_record(nodes, node_id, 2 * node_id)
            machine.disk.flip_bit(FIRST_LOG.replace("orders", "__cluster_metadata"), node_id * 4000)
        await nodes.start(1, 2, 3)
        assert await read_keys(nodes, 10) == list(range(10))
        await nodes.until(lambda: all(stored(each.disk) == intact for each in nodes.machines))

    ThreeNodes(log_flush_offset_checkpoint_interval_ms=600_000).run(test)


def test_an_unloaded_log_drops_a_hole_that_was_never_committed():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], segment_bytes="10000")
        former = nodes.machine(1)
        for other in nodes.others(former):
            nodes.loop.network.cut(former.host, other.host)
        for key in (b"10", b"11"):
            await nodes.producer.send("orders", b"value", key=key)
            await asyncio.sleep(0.1)
        assert nodes.replica(1).log.log_end_offset == 12
        former.lose_power(Way.EVERYTHING)
        flip_record(nodes, 1, 10)
        await nodes.producer.flush()
        nodes.loop.network.heal_all()
        await nodes.start(1)
        await nodes.until(lambda: stored(former.disk) == stored(nodes.machine(2).disk))
        assert await read_keys(nodes, 12) == list(range(12))

    ThreeNodes().run(test)


def test_a_missing_segment_after_the_compacted_part_is_repaired():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2], cleanup_policy="compact", min_cleanable_dirty_ratio="0.01")
        for _ in range(3):
            await nodes.producer.send_and_wait("orders", b"value", key=b"9")
        await nodes.until(lambda: all(nodes.replica(each).cleaned_offset == 12 for each in (1, 2)))
        policy = {ConfigResource.topic("orders"): [ConfigChange("cleanup.policy", "delete")]}
        await nodes.admin.incremental_alter_configs(policy)
        for key in range(13, 20):
            await nodes.producer.send_and_wait("orders", b"value", key=b"%d" % key)
        await nodes.checks(10)
        await nodes.stop(2)
        intact = stored(nodes.machine(2).disk)
        nodes.machine(2).disk.lose(f"{ORDERS}/{12:020d}.log")
        await nodes.start(2)
        await nodes.until(lambda: stored(nodes.machine(2).disk) == intact)

    ThreeNodes(log_verify_interval_ms=2000).run(test)


def test_a_replica_whose_directory_was_removed_is_one_hole():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        await nodes.stop(2)
        SimulatedFiles(nodes.machine(2).disk).remove_directory(ORDERS)
        await nodes.start(2)
        await nodes.until(lambda: len(nodes.replica(1).isr) == 3)
        assert stored(nodes.machine(2).disk) == stored(nodes.machine(1).disk)

    ThreeNodes().run(test)


def test_a_raised_epoch_does_not_cost_the_last_batch_after_it():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], segment_bytes="10000")
        machine = nodes.machine(2)
        machine.kill()
        intact = stored(machine.disk)
        machine.disk.flip_bit(FIRST_LOG, 8 * (8 * len(intact) // 10 + 14))
        await nodes.start(2)
        await nodes.until(lambda: is_repaired(nodes, 2))
        assert stored(machine.disk) == intact
        assert not [path for path in machine.disk.tree() if path.endswith(".cut")]

    ThreeNodes(log_flush_offset_checkpoint_interval_ms=600_000).run(test)


@pytest.mark.parametrize("replicas", [[1], [1, 2, 3]])
def test_damage_in_deleted_records_costs_nothing_before_the_first_checkpoint(replicas):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill(replicas, segment_bytes="10000")
        live = [*batches_from(stored(nodes.machine(1).disk))][4:]
        await nodes.admin.delete_records({TopicPartition("orders", 0): 4})
        await nodes.checks()
        for each in replicas:
            nodes.machine(each).kill()
            flip_record(nodes, each, 1)
        await nodes.start(*replicas)
        assert (await nodes.producer.send_and_wait("orders", b"value")).offset == 10
        assert all(b"".join(live) in stored(nodes.machine(each).disk) for each in replicas)

    ThreeNodes(log_flush_offset_checkpoint_interval_ms=600_000).run(test)


def test_a_raised_length_before_a_damaged_batch_is_no_torn_write():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2])
        disk, last = nodes.machine(2).disk, nodes.replica(2).log.segments[0].next_offset - 1
        intact = stored(disk)
        nodes.kill_and_flip(2, last - 1, 10, 0x40)
        flip_record(nodes, 2, last)
        await nodes.start(2)
        await nodes.until(lambda: stored(nodes.machine(2).disk) == intact)
        assert not [path for path in nodes.machine(2).disk.tree() if path.endswith(".cut")]

    ThreeNodes(log_flush_offset_checkpoint_interval_ms=600_000).run(test)


@pytest.mark.parametrize("lost", [0, 1])
def test_a_segment_that_vanishes_before_its_first_use_is_damage(lost):
    files = SimulatedFiles(SimulatedDisk())
    for offsets in ([0, 1], [2, 3], [4, 5]):
        log_with(files, offsets).close(sync=True)
    log = Log.open(files, ORDERS, LogOptions(), recovery_point=6, gaps=NO_GAPS)
    path = log.segments[lost].path("log")
    files.disk.lose(path)
    assert log.size_bytes == len(stored(files.disk))
    for use in (lambda: log.read(2 * lost, 1000, 6), lambda: log.segments[lost].newest_ms):
        with pytest.raises(CorruptLog) as caught:
            use()
        assert caught.value.path == path


@pytest.mark.parametrize("is_acknowledged", [True, False])
def test_a_raised_epoch_in_the_last_metadata_batch_wins_no_election(is_acknowledged):
    async def test(nodes: ThreeNodes) -> None:
        machine, path = nodes.machine(1), FIRST_LOG.replace("orders", "__cluster_metadata")
        manifest = f"{DATA_DIR}/quorum-manifest"
        earlier = machine.disk.tree()[manifest]
        await nodes.fill([1, 2, 3])
        machine.lose_power(Way.NOTHING)
        if not is_acknowledged:
            machine.disk.overwrite(manifest, earlier)
        *before, _ = batches_from(machine.disk.tree()[path])
        machine.disk.flip_bit(path, 8 * (sum(map(len, before)) + 13))
        await nodes.admin.create_topics([NewTopic("later", replica_assignments={0: [2, 3]})])
        for each in (2, 3):
            nodes.machine(each).kill()
        await nodes.start(1, 2)
        await nodes.start(3)
        for each in nodes.machines:
            assert "later" in parts_of(each.node).controller.image.topics

    ThreeNodes(log_flush_offset_checkpoint_interval_ms=600_000).run(test)


def test_a_power_failure_leaves_all_new_segments_or_none():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        await nodes.stop(2)
        disk, images, random = nodes.machine(2).disk, list[SimulatedDisk](), Random(1)
        intact = stored(disk)
        disk.lose(list(segments_of(disk, "orders-0"))[1])
        damaged = stored(disk)
        disk.on_operation = lambda: images.append(crash(disk, Way.SUBSET, random))
        await nodes.start(2)
        await nodes.until(lambda: is_repaired(nodes, 2))
        for files in map(SimulatedFiles, images):
            run_through(complete_swaps(files, ORDERS, files.list_directory(ORDERS)))
        assert set(map(stored, images)) == {damaged, intact}

    ThreeNodes().run(test)


async def start_with_leader_1(nodes: ThreeNodes) -> None:
    """Start all nodes. Node 2 is eligible, and would lead if it registered before node 1."""
    for node_id in (1, 3):
        nodes.machine(node_id).start()
    await asyncio.sleep(1)
    await nodes.start(2)
    await nodes.until(lambda: all(each.is_ready for each in nodes.machines))


@pytest.mark.parametrize("fault", ["short", "missing", "missing first", "start 6", "start 70"])
def test_data_without_a_manifest_is_compared_with_the_other_replicas(fault):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        await nodes.admin.delete_records({("orders", 0): 1})
        await nodes.checks(2)
        for node_id in (3, 2, 1):  # Node 1 stays the leader.
            await nodes.stop(node_id)
            nodes.machine(node_id).disk.lose(f"{DATA_DIR}/checkpoint-manifest")
        disk = nodes.machine(1).disk
        intact, second = stored(disk), list(segments_of(disk, "orders-0"))[1]
        match fault.split():
            case ["start", offset]:
                content = f"0\n1\norders 0 {offset}\n".encode()
                disk.overwrite(f"{DATA_DIR}/log-start-offset-checkpoint", content)
            case ["short"]:
                disk.overwrite(second, disk.tree()[second][: len(intact) // 10])
            case words:
                disk.lose(FIRST_LOG if "first" in words else second)
        await start_with_leader_1(nodes)
        assert await asyncio.wait_for(read_keys(nodes, 9, first=1), 60) == list(range(1, 10))
        await nodes.checks(3)
        assert nodes.replica(1).is_leader
        assert [nodes.replica(each).log.log_start_offset for each in (1, 2, 3)] == [1, 1, 1]

    ThreeNodes().run(test)


@pytest.mark.parametrize("checkpoint", ["log-start", "replication"])
def test_a_wrong_checkpoint_without_a_manifest_changes_no_offset(checkpoint):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], segment_bytes="10000")
        await nodes.admin.delete_records({("orders", 0): 4})
        await nodes.checks(2)
        for node_id in (3, 2, 1):  # Node 1 stays the leader.
            await nodes.stop(node_id)
            nodes.machine(node_id).disk.lose(f"{DATA_DIR}/checkpoint-manifest")
        disk, path = nodes.machine(1).disk, f"{DATA_DIR}/{checkpoint}-offset-checkpoint"
        if checkpoint == "log-start":
            disk.lose(path)
        else:
            disk.overwrite(path, disk.tree()[path].replace(b" 0 ", b" 0 9"))
        await start_with_leader_1(nodes)
        await nodes.until(lambda: len(nodes.replica(2).isr) == 3)
        assert [nodes.replica(each).log.log_start_offset for each in (1, 2, 3)] == [4, 4, 4]
        assert await read_keys(nodes, 6, first=4) == list(range(4, 10))

    ThreeNodes().run(test)


def test_saved_starts_without_a_manifest_outvote_a_replica_that_missed_the_deletion():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        await nodes.stop(3)
        await nodes.admin.delete_records({TopicPartition("orders", 0): 10})
        await nodes.checks(10)
        await nodes.producer.send_and_wait("orders", b"value", key=b"10")
        for machine in nodes.machines[:2]:
            machine.kill()
            machine.disk.lose(f"{DATA_DIR}/checkpoint-manifest")
        await nodes.start(1, 2, 3)
        await nodes.checks(30)
        assert [nodes.replica(each).log.log_start_offset for each in (1, 2, 3)] == [10] * 3

    ThreeNodes().run(test)


def test_ready_nodes_have_compared_their_log_starts():
    """librdkafka's admin client does not retry a request that a leader refuses."""

    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2])
        await nodes.admin.delete_records({("orders", 0): 1})
        await nodes.checks(2)
        for node_id in (2, 1):
            await nodes.stop(node_id)
            nodes.machine(node_id).disk.lose(f"{DATA_DIR}/checkpoint-manifest")
        nodes.machine(1).start()
        await asyncio.sleep(2.5)  # By now, node 1 makes long pauses between its attempts.
        await nodes.start(2)
        await nodes.until(lambda: nodes.machine(1).is_ready)
        assert [nodes.replica(each).start_check.claimed_start for each in (1, 2)] == [None, None]

    ThreeNodes().run(test)


def test_a_start_that_nobody_could_confirm_is_not_passed_on():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2], min_insync_replicas="1")
        for node_id in (2, 1):
            await nodes.stop(node_id)
        for path in (f"{DATA_DIR}/checkpoint-manifest", FIRST_LOG):
            nodes.machine(1).disk.lose(path)
        await nodes.start(1)
        await nodes.producer.send_and_wait("orders", b"value", key=b"10")
        await nodes.start(2)
        await nodes.until(lambda: is_repaired(nodes, 1))
        assert await read_keys(nodes, 11) == list(range(11))

    ThreeNodes().run(test)


def test_a_power_failure_leaves_the_acknowledged_end_in_the_quorum_manifest():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        for machine in nodes.machines:
            end_offset = parts_of(machine.node).controller.committed_offset
            files = crash(machine.disk, Way.NOTHING, Random(0)).tree()
            assert decode_manifest(files[f"{DATA_DIR}/quorum-manifest"]).end_offset == end_offset

    ThreeNodes().run(test)


def test_two_voters_elect_a_controller_although_one_has_lost_its_last_batch():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        for machine in nodes.machines:
            machine.kill()
        disk, path = nodes.machine(1).disk, FIRST_LOG.replace("orders", "__cluster_metadata")
        disk.overwrite(path, b"".join([*batches_from(disk.tree()[path])][:-1]))
        await nodes.start(1, 2)
        assert await read_keys(nodes, 10) == list(range(10))

    ThreeNodes(log_flush_offset_checkpoint_interval_ms=600_000).run(test)


def test_a_log_that_was_set_aside_can_be_put_back():
    """Version 0.4.0 has left the only intact copy of record 3 in such a directory."""

    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2], segment_bytes="10000")
        await nodes.stop(2)
        flip_record(nodes, 1, 3)
        flip_record(nodes, 2, 7)
        files = SimulatedFiles(nodes.machine(2).disk)
        files.rename(ORDERS, f"{ORDERS}.0-damaged")
        OffsetCheckpoints(files, DATA_DIR).forget([("orders", 0)])
        await nodes.start(2)
        await nodes.until(lambda: nodes.replica(2).log.log_end_offset == 3)
        await nodes.stop(2)
        files = SimulatedFiles(nodes.machine(2).disk)
        files.rename(ORDERS, f"{ORDERS}.1-damaged")
        files.rename(f"{ORDERS}.0-damaged", ORDERS)
        await nodes.start(2)
        assert await asyncio.wait_for(read_keys(nodes, 10), 60) == list(range(10))

    ThreeNodes().run(test)


def test_log_repair_accepts_gaps_that_the_manifest_has_forgotten():
    files, name = SimulatedFiles(SimulatedDisk()), ("orders", 0)
    log_with(files, [1, 4, 5]).close(sync=True)
    OffsetCheckpoints(files, DATA_DIR).update({name: Confirmed(6, 6, gaps=NO_GAPS)})
    before, repair = stored(files.disk), LogRepair(files, DATA_DIR, name)
    assert len(repair.findings()) == 1
    assert repair.mend() == []
    assert stored(files.disk) == before
    assert LogRepair(files, DATA_DIR, name).findings() == []
