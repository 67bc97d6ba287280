"""What a partition reads depends on its recent and live records, and long work has short steps."""

import asyncio
from functools import cache
from itertools import pairwise
from random import Random

import pytest

from minikafka.broker.config.topic import TopicConfig
from minikafka.broker.log import segment, steps
from minikafka.broker.log.files import CorruptLog, DiskFull
from minikafka.broker.log.offset_checkpoints import OffsetCheckpoints
from minikafka.broker.log.repair import LogRepair
from minikafka.broker.log.verification import Verification
from minikafka.broker.repair.damaged_log import DamagedLog
from minikafka.broker.repair.mending import mend
from minikafka.broker.replica import appending, aside, deleting, following
from minikafka.broker.replica.partition import Partition
from minikafka.broker.replica.store import PartitionStore
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.batch import HEADER_BYTES
from minikafka.protocol.errors import ErrorCode

from ...sim.crash import Way, crash
from ...sim.damage import damage_file, damages_of
from ...sim.disk import SimulatedDisk
from ...sim.files import SimulatedFiles
from ...sim.log_run import DATA_DIR, IDENTITY, NOW_MS, elect, finish
from ...support import effort
from ...support.parts import parts_of
from ...support.waiting import until
from ..in_process import SetClock, batch_of, serving
from ..log.appending import append
from ..transactions import check_transactions, marker_batch, stage, transactional_batch

pytestmark = pytest.mark.slow

YOUNG, OLD = 330, 3_330
STEM = f"{DATA_DIR}/orders-0/{0:020d}"
CONFIG = TopicConfig(segment_ms=2**62, index_interval_bytes=500)


@pytest.fixture(autouse=True)
def small_steps(monkeypatch):
    """Scale the steps and the buffers down, so that a short log counts as long."""
    monkeypatch.setattr(steps, "STEP_BYTES", 100 * steps.BATCH_COST_BYTES)
    monkeypatch.setattr(segment, "REPLAY_WINDOW_BYTES", 1000)
    monkeypatch.setattr(segment, "MAX_REBUILT_BYTES", steps.STEP_BYTES)


class Node:
    """A node with one partition, which counts the bytes that it reads from .log files."""

    def __init__(
        self, disk: SimulatedDisk, *, is_clean: bool = False, flush: str = "fsync"
    ) -> None:
        self.disk, self.read_bytes = disk, 0
        self.files = files = SimulatedFiles(disk, is_instant=True)
        files.block_bytes, files.savepoint_batches = 1024, 15
        files.make_directory(DATA_DIR)
        disk.preadv = self._preadv
        checkpoints, clock = OffsetCheckpoints(files, DATA_DIR), SetClock(NOW_MS)
        self.store = PartitionStore(
            files, DATA_DIR, clock, checkpoints, flush=flush, is_clean=is_clean
        )
        self.partition: Partition

    def _preadv(self, *arguments) -> int:
        count = SimulatedDisk.preadv(self.disk, *arguments)
        self.read_bytes += count
        return count

    def start(self) -> Node:
        self.partition = self.store.open(IDENTITY, CONFIG)
        self.log = self.partition.log
        elect(self.partition, self.partition.epochs.latest + 1)
        return self

    def write(self, count: int) -> Node:
        """Write batches in groups of three: an aborted record, an ordinary one, and the marker."""
        partition, log = self.partition, self.log
        for offset in range(log.log_end_offset, log.log_end_offset + count, 3):
            epoch = partition.leader_epoch
            stage(partition, transactional_batch(offset, 7, offset // 3, leader_epoch=epoch))
            plain = batch_of(b"value", timestamps=(NOW_MS + offset,), producer=(9, 0, offset // 3))
            assert not appending.append(partition, memoryview(plain), NOW_MS).error_code
            stage(partition, marker_batch(offset + 2, 7, commit=False, leader_epoch=epoch))
            partition.write()
            if log.needs_flush:
                log.flushed(log.begin_flush())
            partition.advance_high_watermark()
        return self.checkpoint()

    def checkpoint(self) -> Node:
        self.store.save_progress(self.partition)
        self.files.flush_now([f"{STEM}.log"])
        finish(self.store.save_epochs([self.partition]))
        self.store.checkpoints.save_now({IDENTITY.log_name: self.partition.confirmed}, ())
        return self

    def killed(self, **options) -> Node:
        return Node(crash(self.disk, Way.KILLED, Random(1)), **options)

    def stopped(self) -> Node:
        self.store.seal(self.partition)
        return self.checkpoint().killed(is_clean=True)

    def bytes_of(self, work) -> int:
        before = self.read_bytes
        work()
        return self.read_bytes - before

    def bytes_of_steps(self, work) -> list[int]:
        totals = [self.read_bytes, *(self.read_bytes for _ in work), self.read_bytes]
        return [after - before for before, after in pairwise(totals)]

    def check(self) -> None:
        """Compare what is derived from the log with the log."""
        check_transactions(self.partition)
        end_offset = self.log.log_end_offset
        assert self.partition.producers.find(9).batches[-1].last_offset == end_offset - 2
        list(Verification(self.log, lambda: pytest.fail("the indexes are wrong")).of_log())


@cache
def written(count: int, flush: str = "fsync") -> Node:
    return Node(SimulatedDisk(), flush=flush).start().write(count)


def running(count: int) -> Node:
    return written(count).killed().start()


@pytest.mark.parametrize("flush", ["fsync", "os"])
def test_a_start_after_a_crash_reads_only_recent_batches(flush):
    young, old = (written(count, flush).killed(flush=flush).start() for count in (YOUNG, OLD))
    assert old.read_bytes <= 2 * young.read_bytes
    young.check()


def test_a_leader_change_that_removes_nothing_reads_nothing():
    node = running(YOUNG).write(9)
    assert not node.bytes_of(lambda: following.truncate_to(node.partition, YOUNG + 9))


@pytest.mark.parametrize("count", [YOUNG, OLD])
def test_a_follower_appends_a_limited_number_of_batches_at_once(monkeypatch, count):
    monkeypatch.setattr(following, "MAX_BATCHES", 90)
    follower, records = Node(SimulatedDisk()).start(), written(count).disk.tree()[f"{STEM}.log"]
    rest = memoryview(records)
    for end in [*range(90, count, 90), count]:
        first, rest, offset = following.split(rest)
        assert following.append_as_follower(follower.partition, first, count, 0, NOW_MS)
        assert follower.log.log_end_offset == follower.partition.high_watermark == end
        assert offset == end if end < count else not rest


def truncate(node: Node, offset: int):
    while not node.store.prepare_truncation(node.partition, offset):
        yield
    following.truncate_to(node.partition, offset)


def test_a_truncation_of_recent_batches_reads_only_recent_batches():
    nodes = {count: running(count) for count in (YOUNG, OLD)}
    young, old = (sum(each.bytes_of_steps(truncate(each, end - 6))) for end, each in nodes.items())
    assert old < 3 * young
    nodes[YOUNG].check()


def test_a_truncation_below_all_snapshots_runs_in_steps():
    nodes = {count: running(count) for count in (YOUNG, OLD)}
    young, old = (each.bytes_of_steps(truncate(each, end - 90)) for end, each in nodes.items())
    assert max(old) < 2 * max(young)
    assert len(old) > 5 * len(young)
    nodes[YOUNG].check()


def test_a_load_without_derived_files_runs_in_steps():
    counts = []
    for count in (YOUNG, OLD):
        node = written(count).killed()
        node.disk.lose(f"{STEM}.savepoints")
        offsets = [0, *node.store.load(IDENTITY, CONFIG, repaired_end=count), count]
        assert max(after - before for before, after in pairwise(offsets)) < YOUNG
        counts.append(len(offsets) - 2)
    assert counts[1] >= 10 * counts[0] >= 60  # Log recovery, and the replay of the producers.


def test_the_largest_timestamp_below_the_high_watermark_needs_no_scan():
    costs = []
    for count in (YOUNG, OLD):
        node = written(count)
        before = node.read_bytes
        found = node.log.max_timestamp(count - 3)
        costs.append(node.read_bytes - before)
        assert found.offset == count - 5
    assert costs[1] < 5 * costs[0]


def test_a_look_up_by_time_skips_the_batches_after_an_early_peak():
    costs = []
    for count in (YOUNG, OLD):
        node = Node(SimulatedDisk()).start()
        for time_ms in (500, *[100] * count, 700):
            append(node.log, time_ms)
        assert node.log.offset_for_time(600, 2**30).offset == count + 1
        costs.append(node.read_bytes)
    assert costs[1] < 5 * costs[0]


def test_a_time_index_that_breaks_after_its_verification_hides_no_record():
    node = Node(SimulatedDisk()).start()
    for time_ms in range(100):
        append(node.log, time_ms)
    node.log.roll()
    node.log.segments[0].rest()
    entries = node.disk.tree()[f"{STEM}.timeindex"]
    node.disk.overwrite(f"{STEM}.timeindex", entries[:24] + bytes(8) + entries[32:])
    assert [node.log.offset_for_time(each, 100).offset for each in range(100)] == [*range(100)]
    assert [node.log.max_timestamp(each + 1).offset for each in range(100)] == [*range(100)]


def test_records_that_the_leader_has_lost_are_copied_in_steps(monkeypatch):
    monkeypatch.setattr(aside, "COPY_BYTES", 10_000)
    for count in (YOUNG, OLD):
        node = running(count)
        lost, step_count = node.log.read(3, 2**30, count).read(), 1
        while not aside.prepare_truncation(node.files, node.partition, 3):
            step_count += 1
        assert step_count > len(lost) // 10_000
        (path,) = aside.truncate_to(node.files, node.partition, 3)
        assert node.files.read_bytes(path) == lost


def test_compaction_gets_all_aborted_transactions_in_pieces():
    aborted = written(OLD).log.aborted
    assert list(aborted.each_between(4, OLD - 4)) == aborted.between(4, OLD - 4)


@pytest.mark.parametrize("damage", damages_of(".savepoints"))
def test_damaged_savepoints_only_cost_time(damage):
    node = written(YOUNG).killed()
    older = written(90).disk.tree()[f"{STEM}.savepoints"]
    damage_file(node.disk, f"{STEM}.savepoints", damage, older)
    node.start().check()


def test_outdated_derived_files_are_ignored():
    """Version 0.5.0 leaves them as they are, also when it truncates the log."""
    stale = written(YOUNG).killed().start().stopped().disk.tree()
    node = running(YOUNG)
    list(truncate(node, 90))
    elect(node.partition, 5)
    for _ in range(YOUNG):
        appending.append(node.partition, memoryview(batch_of(b"another history")), NOW_MS)
    node.partition.write()
    node.log.flushed(node.log.begin_flush())
    for again in (node.checkpoint().killed(), node.stopped()):
        for path in (f"{STEM}.savepoints", f"{STEM}.checksums"):
            again.files.write_atomically(path, stale[path])
        check_transactions(again.start().partition)
        assert again.log.read(0, 2**30, 2**30).read() == node.disk.tree()[f"{STEM}.log"]


# Lost indexes and late loads


def without_index(count: int) -> Node:
    """Return a node whose first segment is closed, and has lost its offset index."""
    node = running(count)
    node.log.roll()
    node.write(3).log.segments[0].rest()
    node.disk.lose(f"{STEM}.index")
    return node


def no_room(*arguments, **options):
    raise DiskFull("no room")


@pytest.mark.parametrize("suffix", ["index", "timeindex"])
@pytest.mark.parametrize(
    ("count", "code"), [(3, ErrorCode.NONE), (YOUNG, ErrorCode.KAFKA_STORAGE_ERROR)]
)
async def test_a_fetch_rebuilds_only_small_indexes_itself(tmp_path, suffix, count, code):
    async with serving(tmp_path) as node:
        await parts_of(node.node).housekeeping.stop()
        await node.create("orders")
        await node.produce("orders", batch_of(*[bytes(100)] * count))
        log, path = node.partition("orders").log, tmp_path / f"orders-0/{0:020d}.{suffix}"
        log.roll()
        log.segments[0].rest()
        content = path.read_bytes()
        path.write_bytes(b"wrong")
        assert (await node.fetch("orders", 0)).error_code == code
        await until(lambda: not log.damage)
        assert path.read_bytes() == content
        assert len(await node.records("orders")) == count


@pytest.mark.parametrize("is_full", [False, True])
@pytest.mark.parametrize("offset", [0, 90])
async def test_a_truncation_waits_for_a_large_index(monkeypatch, offset, is_full):
    node = without_index(YOUNG)
    node.log.expected.has_indexes, before = True, node.read_bytes
    with pytest.raises(CorruptLog):
        list(truncate(node, offset))
    assert (node.read_bytes, len(node.log.segments)) == (before, 2)
    epoch_at = node.partition.epochs.epoch_at
    with monkeypatch.context() as patch:
        if is_full:
            patch.setattr(type(node.log.segments[0].file), "append", no_room)
        assert not await mend(
            DamagedLog(files=node.files, log=node.log, sources=[], epoch_at=epoch_at)
        )
    list(truncate(node, offset))
    elect(node.partition, 5)
    node.write(3).check()


def test_damage_without_an_index_does_not_interrupt_a_truncation():
    node = without_index(12)
    node.disk.flip_bit(f"{STEM}.log", HEADER_BYTES * 8)
    with pytest.raises(CorruptLog):
        list(truncate(node, 0))
    assert node.log.segments[-1].next_offset == node.log.log_end_offset


def test_an_interrupted_load_without_indexes_forgets_no_aborted_transaction():
    node = without_index(YOUNG)
    node.disk.lose(f"{STEM}.txnindex")
    node.store.checkpoints.remove_manifest()
    node = node.killed()
    assert any(node.files.exists(f"{STEM}.index") for _ in node.store.load(IDENTITY, CONFIG))
    node.killed().start().check()


def test_a_repaired_log_gets_its_indexes_in_steps():
    node = without_index(YOUNG).killed()
    load = node.store.load(IDENTITY, CONFIG, repaired_end=YOUNG)
    assert sum(not node.files.exists(f"{STEM}.index") for _ in load) >= YOUNG // 100
    assert node.files.exists(f"{STEM}.index")


@pytest.mark.parametrize("count", [YOUNG, OLD])
def test_the_holes_of_an_unloaded_log_are_found_in_steps(count):
    node, pauses = written(count).killed(), []
    node.disk.flip_bit(f"{STEM}.log", HEADER_BYTES * 8)
    damage = CorruptLog(f"{STEM}.log", 0, "damaged")
    work = node.store.open_unloaded(IDENTITY.log_name, CONFIG, damage, None)
    assert [each[:2] for each in steps.run_through(work, pauses.append).log.holes] == [(0, 1)]
    assert len(pauses) >= count // 100


@pytest.mark.parametrize("meanwhile", ["configured", "deleted", "stopped"])
async def test_a_node_serves_while_it_loads_a_partition(tmp_path, monkeypatch, meanwhile):
    load, loads, may_end = PartitionStore.load, [], asyncio.Event()

    def long_load(*arguments, **options):
        loads.append("begun")
        try:
            for offset in range(1_000_000):
                if may_end.is_set():
                    break
                yield offset
            return (yield from load(*arguments, **options))
        finally:
            loads.append("ended")

    async with serving(tmp_path) as node:
        parts = parts_of(node.node)
        monkeypatch.setattr(PartitionStore, "load", no_room)
        await node.create("orders")
        monkeypatch.setattr(PartitionStore, "load", long_load)
        parts.replica_host.retry_unavailable()
        parts.replica_host.retry_unavailable()
        monkeypatch.setattr(PartitionStore, "load", load)
        assert (await node.fetch("orders", 0)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
        if meanwhile == "stopped":
            await node.stop()
        else:
            if meanwhile == "deleted":
                await node.call(DeleteTopicsRequest(topic_names=["orders"], timeout_ms=30_000), 5)
                await node.create("orders")
            await node.configure("orders", retention_ms="123456")
            may_end.set()
            await until(lambda: "ended" in loads)
            assert node.partition("orders").config.retention_ms == 123456
            assert (await node.produce("orders", batch_of())).base_offset == 0
        assert loads == ["begun", "ended"]


# Verification


@pytest.mark.parametrize("after", ["appends", "crash", "shutdown", "background pass"])
def test_a_fetch_verifies_small_batches_by_the_block(after):
    node = written(YOUNG) if after == "appends" else running(YOUNG)
    if after in ("shutdown", "background pass"):
        node = node.stopped().start()
    if after == "background pass":
        node.disk.lose(f"{STEM}.checksums")
        node = node.killed(is_clean=True).start()
        assert node.log.read(100, 2**20, YOUNG).checked_batches == YOUNG - 100
        node.check()
        node = node.killed(is_clean=True).start()
    assert node.log.read(100, 2**20, YOUNG).checked_batches == 0


@pytest.mark.parametrize("offset", [100, 150, 299])
def test_a_fetch_by_the_block_serves_no_damaged_byte(offset):
    node = running(300)
    node.partition.replicas = 1, 2  # A single replica tolerates the epochs of copied files.
    batch = node.log.read(offset, 1, 300)
    for byte in range(batch.position, batch.position + batch.length):
        assert node.log.read(100, 2**20, 300).checked_batches == 0
        node.disk.flip_bit(f"{STEM}.log", byte * 8)
        with pytest.raises(CorruptLog):
            node.log.read(100, 2**20, 300)
        node.disk.flip_bit(f"{STEM}.log", byte * 8)


def test_a_fetch_without_checksums_verifies_a_limited_number_of_batches(monkeypatch):
    monkeypatch.setattr(segment, "SCAN_WINDOW_BYTES", 10_000)
    monkeypatch.setattr(segment, "MAX_WALKED_ENTRIES", 5)
    young, old = running(YOUNG).log, running(OLD).log
    for log in (young, old):
        log.segments[0].distrust()
    assert young.read(0, 2**30, YOUNG).end_offset == old.read(0, 2**30, OLD).end_offset


# Deleted records


def with_deleted(count: int, start_offset: int) -> Node:
    """Return a node whose last six batches are of a second leader epoch."""
    node = running(count - 6).write(6)
    deleting.move_start(node.partition, start_offset)
    return node.checkpoint()


@pytest.mark.parametrize("moment", ["running", "killed", "stopped"])
@pytest.mark.parametrize(("offset", "start_offset"), [(0, 9), (4, 9), (8, 9), (4, 12), (11, 12)])
def test_no_flipped_bit_below_the_log_start_matters(moment, offset, start_offset):
    intact = with_deleted(12, start_offset)
    position, live_position = map(intact.log.segments[0].position_of, (offset, start_offset))
    live = intact.disk.tree()[f"{STEM}.log"][live_position:]
    bits = range((HEADER_BYTES + 1) * 8)
    for bit in bits if effort.is_long() else [*bits[56:60], *bits[: 24 * 8 : 8]]:
        node = intact.stopped() if moment == "stopped" else intact.killed()
        if moment == "running":
            node.start()
        node.disk.flip_bit(f"{STEM}.log", position * 8 + bit)
        if moment != "running":
            node.start()
        assert node.log.log_end_offset == 12, bit
        found = node.log.read(start_offset, 2**20, 12)
        assert (found.read() if found else b"") == live, bit
        assert node.write(3).killed().start().log.log_end_offset == 15, bit


def test_deleted_damage_above_the_recovery_point_cuts_off_no_record():
    node = running(12)
    node.store.checkpoints.lower(IDENTITY.log_name, 3)
    node.disk.flip_bit(f"{STEM}.log", (node.log.segments[0].position_of(6) - 1) * 8)
    deleting.move_start(node.partition, 9)
    finish(node.store.save_log_starts([node.partition]))
    assert node.killed().start().log.log_end_offset == 12


@pytest.mark.parametrize("skips", [False, True])
def test_the_repair_command_gives_up_no_record_for_deleted_damage(skips):
    node = with_deleted(12, 6).stopped()
    node.disk.flip_bit(f"{STEM}.log", HEADER_BYTES * 8)
    repair = LogRepair(node.files, DATA_DIR, IDENTITY.log_name, skips=skips)
    assert repair.findings()
    assert repair.mend() == []
    assert LogRepair(node.files, DATA_DIR, IDENTITY.log_name).findings() == []
    assert node.killed().start().log.log_end_offset == 12


def test_deleted_damage_does_not_hide_other_damage():
    node = with_deleted(12, 6)
    for position in [node.log.segments[0].position_of(each) for each in (2, 7)]:
        node.disk.flip_bit(f"{STEM}.log", (position - 1) * 8)
    with pytest.raises(CorruptLog):
        node.killed().start()


def test_a_power_failure_while_deleted_damage_is_erased_loses_nothing():
    intact = with_deleted(12, 6)
    intact.store.seal(intact.partition)
    node, images = Node(crash(intact.disk, Way.EVERYTHING, Random(1))), []
    node.disk.flip_bit(f"{STEM}.log", HEADER_BYTES * 8)
    node.disk.on_operation = lambda: images.extend(
        crash(node.disk, way, Random(len(images))) for way in Way
    )
    node.start()
    for image in images:
        assert (
            Node(image).start().log.read(6, 2**20, 12).read()
            == intact.log.read(6, 2**20, 12).read()
        )


async def test_a_repair_does_not_read_the_deleted_records(monkeypatch):
    monkeypatch.setattr(segment, "STEP_BYTES", 10_000)
    costs = []
    for count in (YOUNG, OLD):
        node = running(count)
        deleting.move_start(node.partition, count - 30)
        node.disk.flip_bit(f"{STEM}.log", HEADER_BYTES * 8)
        node.log.report(CorruptLog(f"{STEM}.log", 0, "damaged"))
        before, epoch_at = node.read_bytes, node.partition.epochs.epoch_at
        assert not await mend(
            DamagedLog(files=node.files, log=node.log, sources=[], epoch_at=epoch_at)
        )
        costs.append(node.read_bytes - before)
        node.checkpoint().killed().start().check()
    assert costs[1] < 2 * costs[0]
