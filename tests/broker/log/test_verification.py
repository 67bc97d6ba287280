"""No damage to a segment reaches a reader unnoticed, and wrong indexes change no result."""

from pathlib import Path

import pytest

from minikafka.broker.log import verification
from minikafka.broker.log.files import CorruptLog, Files
from minikafka.broker.log.log import Log, LogOptions
from minikafka.broker.log.scan import ANY_GAPS, NO_GAPS, VERIFY_WINDOW_BYTES, Gaps, count_unbroken
from minikafka.broker.log.verification import Verification
from minikafka.protocol.batch import iterate_batches, read_header
from minikafka.protocol.records import Record, build_batch

from ...sim.disk import SimulatedDisk
from ...sim.files import SimulatedFiles
from .appending import two_records

OPTIONS = LogOptions(segment_bytes=400, index_interval_bytes=100)
BATCH_BYTES = len(two_records(0))
END = 24
SECOND = f"{8:020d}"
"""The name of the second of three segments, each with four batches."""


def append(log: Log, *offsets: int) -> None:
    for offset in offsets:
        log.stage(memoryview(two_records(offset)), read_header(two_records(offset)))
        log.write()


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    log = Log.open(Files(), str(tmp_path), OPTIONS)
    append(log, *range(0, END, 2))
    log.close(sync=True)
    assert [each.base_offset for each in log.segments] == [0, 8, 16]
    return tmp_path


def reopen(folder: Path, gaps: Gaps = NO_GAPS) -> Log:
    log = Log.open(Files(), str(folder), OPTIONS, recovery_point=END, clean=True, gaps=gaps)
    log.expected.has_right_epoch = lambda header: header.partition_leader_epoch == 0
    return log


def read_from(log: Log, offset: int) -> bytes:
    """Read like a consumer, one batch at a time."""
    found = b""
    while (part := log.read(offset, 1, END)) is not None:
        found += (data := part.read())
        offset = read_header([*iterate_batches(data)][-1]).next_offset
    return found


def verify(log: Log, **options: bool) -> int:
    """Verify the log, and return the number of segments whose indexes were wrong."""
    repairs = []
    list(Verification(log, lambda: repairs.append(1)).of_log(**options))
    return len(repairs)


def flips(path: Path):
    """Flip one bit of each byte in turn, and restore the file at the end."""
    intact = path.read_bytes()
    for position in range(len(intact)):
        damaged = bytearray(intact)
        damaged[position] ^= 1 << position % 8
        path.write_bytes(damaged)
        yield position
    path.write_bytes(intact)


@pytest.mark.parametrize("base_offset", [0, 8, 16])
def test_each_flipped_bit_in_a_segment_is_found(folder, base_offset):
    for _ in flips(folder / f"{base_offset:020d}.log"):
        with pytest.raises(CorruptLog):
            read_from(reopen(folder), 0)
        with pytest.raises(CorruptLog):
            verify(reopen(folder))


@pytest.mark.parametrize("size_bytes", [None, 0, BATCH_BYTES, BATCH_BYTES + 70])
@pytest.mark.parametrize("base_offset", [0, 8, 16])
@pytest.mark.parametrize("gaps", [NO_GAPS, Gaps(END, 0)], ids=["plain", "compacted"])
def test_a_missing_or_short_segment_is_found(folder, base_offset, size_bytes, gaps):
    path = folder / f"{base_offset:020d}.log"
    if size_bytes is None:
        path.unlink()
    else:
        path.write_bytes(path.read_bytes()[:size_bytes])
    with pytest.raises(CorruptLog):
        read_from(reopen(folder, gaps), 0)
    with pytest.raises(CorruptLog):
        verify(reopen(folder, gaps))


@pytest.mark.parametrize("suffix", ["index", "timeindex"])
def test_a_wrong_index_changes_no_result_and_is_replaced(folder, suffix):
    def results(log: Log) -> list[object]:
        by_time = [log.offset_for_time(1000 + each, END) for each in range(END)]
        return [*by_time, log.max_timestamp(END), *(read_from(log, each) for each in range(END))]

    path = folder / f"{SECOND}.{suffix}"
    expected, intact = results(reopen(folder)), path.read_bytes()
    assert intact
    for position in flips(path):
        damaged = path.read_bytes()
        assert results(reopen(folder)) == expected, position
        path.write_bytes(damaged)
        assert verify(reopen(folder)) == 1
        assert path.read_bytes() == intact


def test_intact_indexes_are_not_called_wrong_after_restarts(folder):
    log = Log.open(Files(), str(folder / "other"), LogOptions(index_interval_bytes=300))
    for offset in range(0, END, 2):
        append(log, offset)
        log.close(sync=True)
        log = Log.open(Files(), log.directory, log.options, recovery_point=offset + 2, clean=True)
    assert verify(log) == 0


def test_a_read_finds_damage_after_the_background_pass(folder):
    log = reopen(folder)
    verify(log)
    reported = []
    log.on_damage = reported.append
    with (folder / f"{SECOND}.log").open("r+b") as file:
        file.seek(BATCH_BYTES - 2)
        file.write(b"?")
    with pytest.raises(CorruptLog) as raised:
        log.read(8, 1, END)
    assert reported == [raised.value]


def test_damage_is_reported_if_only_a_header_is_read(folder):
    log = reopen(folder)
    reported = []
    log.on_damage = reported.append
    path = folder / f"{SECOND}.log"
    with path.open("r+b") as file:
        file.seek(BATCH_BYTES - 2)
        file.write(b"?")
    assert log.header_at(8) is None
    assert [Path(each.path) for each in reported] == [path]


def test_a_file_that_shrinks_under_a_reader_is_found_by_the_next_read(folder):
    log = reopen(folder)
    verify(log)
    part = log.read(16, 1000, END)
    (folder / f"{16:020d}.log").write_bytes(two_records(16))
    with pytest.raises(CorruptLog):
        part.read()
    with pytest.raises(CorruptLog):
        log.read(16, 1000, END)


@pytest.mark.posix  # An open file loses its name.
def test_a_deleted_active_segment_is_found_although_it_is_open(folder):
    log = reopen(folder)
    (folder / f"{16:020d}.log").unlink()
    with pytest.raises(CorruptLog):
        verify(log)


def test_a_log_of_unknown_origin_keeps_the_gaps_that_it_has(folder):
    (folder / f"{SECOND}.log").write_bytes(two_records(10))
    log = reopen(folder, ANY_GAPS)
    verify(log)
    assert log.expected.gaps == Gaps(within_segments=10, between_segments=16)
    assert len(read_from(reopen(folder, log.expected.gaps), 0)) == 9 * BATCH_BYTES


def test_the_verification_follows_a_log_that_changes(folder, monkeypatch):
    monkeypatch.setattr(verification, "STEP_BYTES", BATCH_BYTES)
    log = reopen(folder)
    for step, _ in enumerate(Verification(log).of_log()):
        if step < 20:
            append(log, log.log_end_offset)
        if step == 2:
            log.delete_oldest()
    assert all(each.is_verified for each in log.segments)
    assert verify(log) == 0
    steps = Verification(log).of_log()
    next(steps)
    log.truncate_to(10)
    assert list(steps) == []


@pytest.mark.parametrize("value_bytes", [1000, 100_000, 600_000])
def test_a_read_verifies_batches_across_the_ends_of_its_buffer(value_bytes):
    disk, count = SimulatedDisk(), 2 + 600_000 // value_bytes
    log = Log.open(SimulatedFiles(disk), "/log", LogOptions())
    for offset in range(count):
        batch = build_batch([Record(0, 1, None, bytes(value_bytes))], base_offset=offset)
        log.stage(memoryview(batch), read_header(batch))
    log.close(sync=True)
    file = log.segments[0].file
    for position in (VERIFY_WINDOW_BYTES - 1, VERIFY_WINDOW_BYTES, file.size_bytes - 1):
        for is_intact in (False, True):
            disk.flip_bit(file.path, 8 * position)
            found = count_unbroken(file, 0, file.size_bytes, range(count), log.expected)
            assert found == count * is_intact


@pytest.mark.parametrize("value_bytes", [1, VERIFY_WINDOW_BYTES])
@pytest.mark.parametrize(
    "right_epochs",
    [(1, 1, 3, 3), (0, 1, 3, 3), (1, 2, 3, 3), (1, 1, 2, 3), (1, 1, 3, 4)],
    ids=["intact", "first", "end of an epoch", "start of an epoch", "last"],
)
def test_a_read_verifies_the_first_and_last_batch_of_each_epoch(right_epochs, value_bytes):
    epochs = (1, 1, 3, 3)
    log = Log.open(SimulatedFiles(SimulatedDisk()), "/log", LogOptions())
    for offset, epoch in enumerate(epochs):
        records = [Record(0, 1, None, bytes(value_bytes))]
        batch = build_batch(records, base_offset=offset, leader_epoch=epoch)
        log.stage(memoryview(batch), read_header(batch))
    log.close(sync=True)
    log.expected.has_right_epoch = lambda header: (
        header.partition_leader_epoch == right_epochs[header.base_offset]
    )
    file = log.segments[0].file
    found = count_unbroken(file, 0, file.size_bytes, range(len(epochs)), log.expected)
    assert found == (len(epochs) if epochs == right_epochs else 0)
