"""Partitions on disk: the files beside a log, and leftovers of earlier runs."""

import asyncio
import errno
from dataclasses import replace
from pathlib import Path

import pytest

from minikafka.broker.config.topic import TopicConfig
from minikafka.broker.log import checkpoints
from minikafka.broker.log.checkpoints import decode_snapshot, snapshot_name
from minikafka.broker.log.deletion import MAX_NAME_BYTES
from minikafka.broker.log.files import (
    CorruptLog,
    DirectoryInUse,
    DiskFull,
    File,
    Files,
    StorageError,
)
from minikafka.broker.log.offset_checkpoints import OffsetCheckpoints
from minikafka.broker.metadata.image import PartitionImage
from minikafka.broker.replica import appending, following
from minikafka.broker.replica.partition import Partition
from minikafka.broker.replica.snapshots import KEPT_SNAPSHOTS
from minikafka.broker.replica.store import PartitionIdentity, PartitionStore
from minikafka.protocol.errors import ErrorCode

from ...sim.files import SimulatedFiles
from ...sim.windows_disk import WindowsDisk
from ...support.stores import close, store_of
from ..in_process import SetClock, as_after_kill, batch_of

ORDERS = PartitionIdentity("orders", b"\x01" * 16, 0)
CONFIG = TopicConfig()
SMALL_SEGMENTS = TopicConfig(segment_bytes=250)
NOW_MS = 1_700_000_000_000


def lead(partition: Partition, leader_epoch: int = 0) -> Partition:
    """Let this node lead the partition alone."""
    partition.lead(PartitionImage(0, (1,), (1,), 1, leader_epoch, leader_epoch), {}, 0)
    return partition


def checkpoint(store: PartitionStore, partition: Partition) -> None:
    """Write the checkpoints of a node with this partition."""
    asyncio.run(store.save_epochs([partition]))
    store.checkpoints.save_now({partition.log_name: partition.confirmed}, [])


def send(partition: Partition, sequence: int, epoch: int = 0) -> tuple[ErrorCode, int]:
    """Append one record of producer 9, durably."""
    batch = batch_of(b"v", producer=(9, epoch, sequence))
    appended = appending.append(partition, memoryview(batch), NOW_MS)
    partition.write()
    partition.log.flushed(partition.log.begin_flush())
    partition.advance_high_watermark()
    return appended.error_code, appended.base_offset


def snapshots_in(data_dir: Path) -> list[str]:
    """Return the names of the producer snapshots of orders-0."""
    return sorted(path.name for path in (data_dir / "orders-0").glob("*.snapshot"))


def test_saved_epochs_are_durable_under_their_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = store_of(tmp_path)
    partition = lead(store.open(ORDERS, CONFIG))
    send(partition, 0)
    calls: list[str] = []
    rename, flush = store._files.rename, store._files.flush

    def record_rename(source: str, target: str) -> None:
        calls.append(f"rename to {target}")
        rename(source, target)

    async def record_flush(files: list[File | str]) -> None:
        calls.extend(f"flush {each}" for each in files if isinstance(each, str))
        await flush(files)

    monkeypatch.setattr(store._files, "rename", record_rename)
    monkeypatch.setattr(store._files, "flush", record_flush)
    asyncio.run(store.save_epochs([partition]))
    directory = f"{tmp_path}/orders-0"
    assert calls == [f"rename to {directory}/leader-epoch-checkpoint", f"flush {directory}"]


@pytest.mark.parametrize("flushes", [0, 1], ids=["file", "directory"])
async def test_truncations_during_a_flush_of_the_epochs_replace_no_open_file(flushes) -> None:
    files = SimulatedFiles(WindowsDisk(), is_instant=True)
    files.make_directory("/data")
    offsets = OffsetCheckpoints(files, "/data")
    store = PartitionStore(files, "/data", SetClock(), offsets, flush="fsync", is_clean=False)
    partition = store.open(ORDERS, CONFIG)
    for epoch in range(4):
        await store.save_epochs([partition])
        send(lead(partition, epoch), epoch)
    files.hold()
    saving = asyncio.ensure_future(store.save_epochs([partition]))
    await asyncio.sleep(0)
    for _ in range(flushes):
        files.release()
        await asyncio.sleep(0)
    for offset in (2, 1):
        following.truncate_to(partition, offset)
    while not saving.done():
        files.release()
        await asyncio.sleep(0)
    await saving
    saved = files.read_bytes(f"/data/orders-0/{checkpoints.LEADER_EPOCHS}")
    assert checkpoints.decode_leader_epochs(saved) == [(0, 0)]


def test_a_leader_epoch_is_known_without_records(tmp_path: Path) -> None:
    """KAFKA-7415: followers truncate at its start."""
    partition = store_of(tmp_path).open(ORDERS, CONFIG)
    for leader_epoch in (3, 5):
        lead(partition, leader_epoch)
        assert partition.epochs.latest == leader_epoch


def test_a_new_partition_has_kafkas_files(tmp_path: Path) -> None:
    store = store_of(tmp_path)
    partition = lead(store.open(ORDERS, CONFIG))
    send(partition, 0)
    checkpoint(store, partition)
    directory = tmp_path / "orders-0"
    assert (directory / "00000000000000000000.log").exists()
    metadata = checkpoints.decode_partition_metadata(
        (directory / "partition.metadata").read_bytes()
    )
    assert metadata == ORDERS.topic_id
    epochs = (directory / "leader-epoch-checkpoint").read_bytes()
    assert checkpoints.decode_leader_epochs(epochs) == [(0, 0)]
    assert partition.leader_epoch == 0


def test_a_closed_partition_is_restored(tmp_path: Path) -> None:
    store = store_of(tmp_path)
    partition = lead(store.open(ORDERS, CONFIG))
    for sequence in range(7):
        send(partition, sequence)
    close(store, partition)
    checkpoint(store, partition)
    partition = lead(store_of(tmp_path, is_clean=True).open(ORDERS, CONFIG))
    assert (partition.high_watermark, partition.log.log_end_offset) == (7, 7)
    assert send(partition, 3) == (ErrorCode.NONE, 3)
    assert send(partition, 1)[0] is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert send(partition, 7) == (ErrorCode.NONE, 7)


def test_a_snapshot_at_the_end_avoids_reading_the_log(tmp_path: Path) -> None:
    store = store_of(tmp_path)
    partition = lead(store.open(ORDERS, CONFIG))
    appending.append(partition, memoryview(batch_of()), NOW_MS)
    partition.write()
    close(store, partition)
    assert snapshots_in(tmp_path) == [snapshot_name(1)]
    assert decode_snapshot((tmp_path / "orders-0" / snapshot_name(1)).read_bytes()) == []


def test_an_empty_partition_has_no_snapshot(tmp_path: Path) -> None:
    store = store_of(tmp_path)
    close(store, lead(store.open(ORDERS, CONFIG)))
    assert snapshots_in(tmp_path) == []


def test_each_roll_writes_a_snapshot_and_few_are_kept(tmp_path: Path) -> None:
    partition = lead(store_of(tmp_path).open(ORDERS, SMALL_SEGMENTS))
    for sequence in range(20):
        send(partition, sequence)
    bases = [segment.base_offset for segment in partition.log.segments]
    assert len(bases) > KEPT_SNAPSHOTS + 1
    assert snapshots_in(tmp_path) == [snapshot_name(base) for base in bases[-KEPT_SNAPSHOTS:]]


def test_a_snapshot_is_flushed_with_the_roll_and_a_confirmed_one_is_kept(tmp_path: Path) -> None:
    """The event loop does not wait for the disk, which may lose everything since the last flush."""
    partition = lead(store_of(tmp_path).open(ORDERS, SMALL_SEGMENTS))
    for sequence in range(8):
        send(partition, sequence)
    confirmed = snapshots_in(tmp_path)[-1]
    for sequence in range(8, 20):
        appending.append(partition, memoryview(batch_of(b"v", producer=(9, 0, sequence))), NOW_MS)
        partition.write()
    names = snapshots_in(tmp_path)
    assert (len(names), names[0]) == (KEPT_SNAPSHOTS + 1, confirmed)
    to_flush = partition.log.begin_flush().files
    assert {f"{tmp_path}/orders-0/{name}" for name in names[1:]} <= set(to_flush)


def test_a_snapshot_on_a_full_disk_is_skipped(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    class NoSnapshots(Files):
        def open(self, path: str, *, create: bool = False) -> File:
            if path.endswith(".snapshot"):
                raise DiskFull(path)
            return super().open(path, create=create)

    store = store_of(tmp_path)
    store._snapshots._files = NoSnapshots()
    partition = lead(store.open(ORDERS, SMALL_SEGMENTS))
    assert [send(partition, sequence)[0] for sequence in range(8)] == [ErrorCode.NONE] * 8
    assert snapshots_in(tmp_path) == []
    assert "producer snapshot" in caplog.text


def test_an_error_while_listing_snapshots_does_not_refuse_a_batch(tmp_path: Path) -> None:
    """The batch is in the log: if it were refused, the producer would send a duplicate."""

    class Unlistable(Files):
        def list_directory(self, path: str) -> list[str]:
            raise StorageError("too many open files")

    store = store_of(tmp_path)
    partition = lead(store.open(ORDERS, SMALL_SEGMENTS))
    store._snapshots._files = Unlistable()
    assert [send(partition, sequence) for sequence in range(9)] == [
        (ErrorCode.NONE, sequence) for sequence in range(9)
    ]
    assert len(partition.log.segments) > 2


@pytest.mark.parametrize("damage", ["newest", "all"])
def test_a_damaged_snapshot_is_ignored(
    tmp_path: Path, damage: str, caplog: pytest.LogCaptureFixture
) -> None:
    data_dir = tmp_path / "data"
    partition = lead(store_of(data_dir).open(ORDERS, SMALL_SEGMENTS))
    for sequence in range(20):
        send(partition, sequence)
    killed = as_after_kill(data_dir)
    names = snapshots_in(killed)
    for name in names[-1:] if damage == "newest" else names:
        path = killed / "orders-0" / name
        content = bytearray(path.read_bytes())
        content[20] ^= 1
        path.write_bytes(content)
    partition = lead(store_of(killed).open(ORDERS, SMALL_SEGMENTS))
    assert snapshots_in(killed) == names
    assert names[-1] in caplog.text
    assert [send(partition, sequence)[1] for sequence in range(15, 21)] == [*range(15, 21)]


def test_a_snapshot_beyond_the_end_of_the_log_is_removed(tmp_path: Path) -> None:
    data_dir = tmp_path / "data"
    store = store_of(data_dir)
    partition = lead(store.open(ORDERS, CONFIG))
    for sequence in range(5):
        send(partition, sequence)
    close(store, partition)
    size = partition.log.size_bytes
    with (data_dir / "orders-0" / "00000000000000000000.log").open("r+b") as log:
        log.truncate(size * 4 // 5)  # As after a power failure.
    partition = lead(store_of(data_dir).open(ORDERS, CONFIG))
    assert snapshots_in(data_dir) == []  # Other batches will get those offsets.
    assert send(partition, 4) == (ErrorCode.NONE, 4)


def test_the_checkpoint_contains_only_confirmed_offsets(tmp_path: Path) -> None:
    store = store_of(tmp_path)
    partition = lead(store.open(ORDERS, CONFIG))
    send(partition, 0)
    appending.append(partition, memoryview(batch_of(producer=(9, 0, 1))), NOW_MS)
    partition.write()
    checkpoint(store, partition)
    for name in (checkpoints.RECOVERY_POINT, checkpoints.HIGH_WATERMARK):
        saved = checkpoints.decode_offsets((tmp_path / name).read_bytes())
        assert saved == {("orders", 0): 1}


def test_a_log_that_ends_below_its_recovery_point_is_not_opened(tmp_path: Path) -> None:
    store = store_of(tmp_path)
    partition = lead(store.open(ORDERS, CONFIG))
    for sequence in range(3):
        send(partition, sequence)
    checkpoint(store, partition)
    (tmp_path / "orders-0" / "00000000000000000000.log").write_bytes(b"")
    with pytest.raises(CorruptLog):
        lead(store_of(tmp_path).open(ORDERS, CONFIG))


def test_a_directory_of_a_deleted_topic_is_renamed(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    store = store_of(tmp_path)
    partition = lead(store.open(ORDERS, CONFIG))
    for sequence in range(3):
        send(partition, sequence)
    checkpoint(store, partition)
    recreated = replace(ORDERS, topic_id=b"\x02" * 16)
    partition = lead(store_of(tmp_path).open(recreated, CONFIG))
    assert partition.log.log_end_offset == 0
    (stray,) = tmp_path.glob("*-stray")
    assert (stray / "00000000000000000000.log").stat().st_size > 0
    assert stray.name in caplog.text
    # The checkpoints of the old topic must not apply to the new one, not even after a crash.
    send(partition, 0)
    assert store_of(tmp_path).open(recreated, CONFIG).log.log_end_offset == 1


def delete_while_held(path: str) -> tuple[WindowsDisk, PartitionStore]:
    """Delete orders-0, which has a confirmed record, while another program holds a path."""
    files = SimulatedFiles(disk := WindowsDisk(), is_instant=True)
    files.make_directory("/data")
    files.lock("/data/.lock").close()
    offsets = OffsetCheckpoints(files, "/data")
    store = PartitionStore(files, "/data", SetClock(), offsets, flush="fsync", is_clean=False)
    send(partition := lead(store.open(ORDERS, CONFIG)), 0)
    checkpoint(store, partition)
    close(store, partition)
    disk.blocked = {path: errno.EACCES}
    store.delete([ORDERS.log_name])
    return disk, store


def test_a_directory_that_has_stayed_empty_loses_its_checkpoints() -> None:
    _, store = delete_while_held("/data/orders-0")
    asyncio.run(store.make_directories([ORDERS]))
    assert store.open(ORDERS, CONFIG).log.log_end_offset == 0


@pytest.mark.parametrize("then", ["released", "removed by hand", "moved again"])
def test_a_partition_that_moves_back_does_not_use_its_blocked_directory(then, caplog) -> None:
    disk, store = delete_while_held("/data/orders-0/partition.metadata")
    asyncio.run(store.make_directories([ORDERS, replace(ORDERS, index=1)]))
    assert store.find_topic_id(("orders", 1)) == ORDERS.topic_id
    for _ in range(2):
        with pytest.raises(DirectoryInUse):
            store.open(ORDERS, CONFIG)
    disk.blocked.clear()
    if then != "released":
        store.delete([ORDERS.log_name])
    if then == "moved again":
        asyncio.run(store.make_directories([ORDERS]))
    partition = lead(store.open(ORDERS, CONFIG))
    assert (partition.log.log_end_offset, "-stray" in caplog.text) == (0, then == "released")
    send(partition, 0)
    close(store, partition)
    assert store.open(ORDERS, CONFIG).log.log_end_offset == 1


def test_the_longest_names_can_be_set_aside_and_deleted(tmp_path: Path) -> None:
    longest = PartitionIdentity("x" * 249, b"\x01" * 16, 9999)
    store = store_of(tmp_path)
    store.open(longest, CONFIG)
    store = store_of(tmp_path)
    partition = store.open(replace(longest, topic_id=b"\x02" * 16), CONFIG)
    (stray,) = tmp_path.glob("*-stray")
    assert len(stray.name) == MAX_NAME_BYTES
    store.delete([partition.log_name])
    assert list(tmp_path.glob("x*")) == [stray]


def delete_orders(store: PartitionStore, *, has_manifest: bool = True) -> None:
    """Delete a partition whose record is in the checkpoints."""
    partition = lead(store.open(ORDERS, CONFIG))
    send(partition, 0)
    checkpoint(store, partition)
    if not has_manifest:
        store.checkpoints.remove_manifest()
    store.delete([partition.log_name])
    asyncio.run(store.forget([partition.log_name]))
    assert not Path(store.directory(ORDERS.log_name)).exists()


def recovery_points(data_dir: Path) -> dict[tuple[str, int], int]:
    return checkpoints.decode_offsets((data_dir / checkpoints.RECOVERY_POINT).read_bytes())


def test_a_deleted_topic_leaves_the_checkpoints_with_their_next_write(tmp_path: Path) -> None:
    store = store_of(tmp_path)
    delete_orders(store)
    assert recovery_points(tmp_path) == {("orders", 0): 1}
    store.checkpoints.update({})
    assert recovery_points(tmp_path) == {}


@pytest.mark.parametrize("has_moved", [True, False], ids=["moved away", "no manifest"])
def test_a_row_that_no_topic_id_marks_as_outdated_is_removed_at_once(tmp_path, has_moved) -> None:
    store = store_of(tmp_path)
    store._topic_names = {ORDERS.topic_id: "orders"} if has_moved else {}
    delete_orders(store, has_manifest=has_moved)
    assert recovery_points(tmp_path) == {}


@pytest.mark.parametrize("is_prepared", [False, True])
@pytest.mark.parametrize(
    ("topic_id", "has_crashed"),
    [(b"\x02" * 16, False), (b"\x02" * 16, True), (ORDERS.topic_id, False)],
    ids=["new id", "new id after a crash", "restored by the test kit"],
)
def test_a_new_topic_does_not_inherit_the_checkpoint_of_a_deleted_one(
    tmp_path: Path, topic_id: bytes, has_crashed: bool, is_prepared: bool
) -> None:
    store, new = store_of(tmp_path), replace(ORDERS, topic_id=topic_id)
    delete_orders(store)
    if has_crashed:
        store = store_of(tmp_path)
    if is_prepared:
        asyncio.run(store.make_directories([new]))
        assert recovery_points(tmp_path) == {}
    assert store.open(new, CONFIG).log.log_end_offset == 0
    assert recovery_points(tmp_path) == {}


def test_an_interrupted_deletion_is_finished_at_the_start(tmp_path: Path) -> None:
    doomed = tmp_path / "orders-0-delete"
    doomed.mkdir()
    (doomed / "00000000000000000000.log").write_bytes(b"x" * 100)
    store_of(tmp_path)
    assert not doomed.exists()


def test_a_restart_with_possible_loss_starts_an_epoch_at_the_end(
    tmp_path: Path,
) -> None:
    store = store_of(tmp_path)
    partition = lead(store.open(ORDERS, CONFIG))
    send(partition, 0)
    send(partition, 1)
    partition = lead(store_of(tmp_path).open(ORDERS, CONFIG), 4)
    assert partition.leader_epoch == 4
    assert partition.epochs.entries == [(0, 0), (4, 2)]
    partition = lead(store_of(tmp_path).open(ORDERS, CONFIG), 4)
    assert partition.epochs.entries == [(0, 0), (4, 2)]


def test_missing_epochs_are_rebuilt_from_the_log(tmp_path: Path) -> None:
    send(lead(store_of(tmp_path).open(ORDERS, CONFIG)), 0)
    store = store_of(tmp_path)
    partition = lead(store.open(ORDERS, CONFIG), 3)
    send(partition, 1)
    checkpoint(store, partition)
    (tmp_path / "orders-0" / "leader-epoch-checkpoint").unlink()
    partition = lead(store_of(tmp_path).open(ORDERS, CONFIG), 3)
    assert partition.epochs.entries == [(0, 0), (3, 1)]


def test_epochs_of_a_torn_end_are_removed(tmp_path: Path) -> None:
    send(lead(store_of(tmp_path).open(ORDERS, CONFIG)), 0)
    partition = lead(store_of(tmp_path).open(ORDERS, CONFIG), 3)
    send(partition, 1)
    with (tmp_path / "orders-0" / "00000000000000000000.log").open("r+b") as log:
        log.truncate(partition.log.size_bytes - 80)
    partition = lead(store_of(tmp_path).open(ORDERS, CONFIG), 5)
    assert partition.log.log_end_offset == 0
    assert partition.epochs.entries[-1] == (5, partition.log.log_end_offset)


def test_the_checkpoint_stays_below_an_unsaved_epoch(tmp_path: Path) -> None:
    store = store_of(tmp_path)
    partition = lead(store.open(ORDERS, CONFIG))
    send(partition, 0)
    checkpoint(store, partition)
    lead(partition, 1)
    send(partition, 1)
    assert partition.high_watermark == 2
    assert (partition.confirmed.recovery_point, partition.confirmed.high_watermark) == (1, 1)
    checkpoint(store, partition)
    assert partition.confirmed.recovery_point == 2
    store.before_truncation(partition, 1)
    saved = (tmp_path / "orders-0" / "leader-epoch-checkpoint").read_bytes()
    assert checkpoints.decode_leader_epochs(saved) == [(0, 0)]


@pytest.mark.parametrize(("step_ms", "is_logged"), [(0, False), (3000, True)])
def test_only_a_long_recovery_logs_its_progress(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, step_ms: int, is_logged: bool
) -> None:
    class SlowClock(SetClock):
        def steady_s(self) -> float:
            self.advance(step_ms)
            return self.elapsed_s

    partition = lead(store_of(tmp_path).open(ORDERS, CONFIG))
    for sequence in range(2000):
        send(partition, sequence)
    store = store_of(tmp_path)
    store._clock = SlowClock()
    with caplog.at_level("INFO"):
        store.open(ORDERS, CONFIG)
    assert any(f"{tmp_path}/orders-0" in each.args for each in caplog.records) == is_logged


def test_a_batch_that_contains_the_log_start_restores_its_producer(tmp_path: Path) -> None:
    store = store_of(tmp_path)
    partition = lead(store.open(ORDERS, CONFIG))
    batch = memoryview(batch_of(b"deleted", b"kept", producer=(9, 0, 0)))
    appending.append(partition, batch, NOW_MS)
    assert send(partition, 2) == (ErrorCode.NONE, 2)
    confirmed = partition.confirmed._replace(log_start_offset=1)
    store.checkpoints.save_now({partition.log_name: confirmed._replace(checksums=None)}, [])
    partition = lead(store_of(tmp_path).open(ORDERS, CONFIG))
    assert partition.log.log_start_offset == 1
    repeated = appending.append(partition, batch, NOW_MS)
    assert (repeated.error_code, repeated.base_offset) == (ErrorCode.NONE, 0)
