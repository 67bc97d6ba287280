"""The compaction of a log on disk: fewer bytes, the same offsets, and undisturbed readers."""

import shutil
from contextlib import closing
from pathlib import Path

import pytest

from minikafka.broker.log.files import CorruptLog, DiskFull, File, Files
from minikafka.broker.log.index import Indexes
from minikafka.broker.log.log import Log, LogOptions
from minikafka.broker.log.scan import scan
from minikafka.protocol.primitives import Buffer
from minikafka.protocol.records import (
    BatchBuilder,
    Record,
    build_batch,
    iterate,
    iterate_batches,
    read_header,
)
from minikafka.protocol.rewrite import is_linked

from .appending import PromptFiles, bases
from .compacting import (
    DAY_MS,
    NOW_MS,
    append_pairs,
    compact,
    dirty_part,
    newest_values,
    records_in,
    round_of,
)
from .linked import linked_batch

NEWEST = {b"key 0": b"value 18", b"key 1": b"value 19", b"key 2": b"value 17"}
OPTIONS = LogOptions(segment_bytes=400, index_interval_bytes=100)


@pytest.fixture
def files() -> Files:
    return PromptFiles()


@pytest.fixture
def directory(tmp_path: Path) -> str:
    return str(tmp_path / "orders-0")


@pytest.fixture
def log(files: Files, directory: str) -> Log:
    return filled(files, directory)


def filled(files: Files, directory: str) -> Log:
    """Return a log with twenty records of three keys, in segments of five."""
    log = Log.open(files, directory, OPTIONS)
    for number in range(20):
        append_pairs(log, (b"key %d" % (number % 3), b"value %d" % number))
    assert len(log.segments) >= 4
    return log


def log_names(log: Log) -> set[str]:
    """Return the names of the .log files in the directory, with any ending."""
    return {path.name for path in Path(log.directory).iterdir() if ".log" in path.name}


def walk_through(log: Log, max_bytes: int = 1000) -> list[Record]:
    """Read the whole log like a consumer; each read must return another batch."""
    found: list[Record] = []
    offset = log.log_start_offset
    while offset < log.log_end_offset:
        part = log.read(offset, max_bytes, log.log_end_offset)
        assert part is not None, f"a consumer stalls at offset {offset}"
        for batch in iterate_batches(part.read()):
            found += [each for each in iterate(batch) if each.offset >= offset]
            assert read_header(batch).next_offset > offset
            offset = read_header(batch).next_offset
    return found


def test_the_newest_record_of_each_key_keeps_its_offset(files, log):
    before, active = records_in(log), log.segments[-1].base_offset
    one_round = compact(files, round_of(log))
    assert one_round.cleaned_offset == active
    after = records_in(log)
    assert newest_values(after) == newest_values(before)
    assert [each for each in before if each in after] == after
    closed = [each for each in after if each.offset < active]
    assert [each.offset for each in closed] == [active - 3, active - 2, active - 1]
    assert [each for each in after if each.offset >= active] == [
        each for each in before if each.offset >= active
    ]
    assert one_round.removed_bytes > 0
    assert (log.log_start_offset, log.log_end_offset) == (0, 20)


def test_small_segments_are_merged(files, log):
    count = len(log.segments)
    sizes = [each.size_bytes for each in log.segments[:-1]]
    compact(files, round_of(log))
    first_bases = bases(log)
    compact(files, round_of(log))
    assert len(bases(log)) < len(first_bases) <= count
    assert bases(log)[0] == 0
    assert all(each.size_bytes <= max(OPTIONS.segment_bytes, *sizes) for each in log.segments)


@pytest.mark.parametrize("max_bytes", [1, 200, 100_000])
def test_a_consumer_reads_all_remaining_records(files, log, max_bytes):
    compact(files, round_of(log))
    left = records_in(log)
    assert walk_through(log, max_bytes) == left
    for start in range(20):
        log.advance_start(start)
        assert walk_through(log, max_bytes) == [each for each in left if each.offset >= start]


def test_look_ups_by_timestamp_find_the_remaining_records(files, log):
    compact(files, round_of(log))
    left = records_in(log)
    for timestamp in range(990, 1025):
        expected = next(((o, t) for o, t, *_ in left if t >= timestamp), None)
        found = log.offset_for_time(timestamp, 20)
        assert (found[:2] if found else None) == expected
    assert log.max_timestamp(20) == (19, 1019, 0)
    for end in range(20):
        below = [(o, t) for o, t, *_ in left if o < end]
        found = log.max_timestamp(end)
        assert (found[:2] if found else None) == max(below, key=lambda one: one[1], default=None)


def test_an_empty_batch_has_no_timestamp(files, directory):
    """Its header still has the max timestamp of a removed record."""
    log = Log.open(files, directory, LogOptions(index_interval_bytes=0))

    def append(key: bytes, timestamp: int, producer_id: int = -1) -> None:
        builder = BatchBuilder()
        builder.append(timestamp, key, b"v")
        batch = builder.build(log.log_end_offset, producer_id, 0, 0, 0)
        log.stage(memoryview(batch), read_header(batch))
        log.write()

    append(b"a", 5000)
    append(b"gone", 9000, producer_id=7)
    append(b"b", 7000)
    append(b"gone", 9500)
    log.roll()
    append(b"gone", 1000)
    log.roll()
    compact(files, round_of(log, last_offsets={7: 1}))
    assert [each.record_count for each in log.headers(0)] == [1, 0, 1, 1]
    for again in (log, Log.open(files, directory, log.options, recovery_point=5)):
        assert again.max_timestamp(5) == (2, 7000, 0)
        assert again.max_timestamp(2) == (0, 5000, 0)
        assert again.offset_for_time(6000, 5) == (2, 7000, 0)
        assert again.offset_for_time(8000, 5) is None
        assert again.segments[0].largest.timestamp == 7000


def test_lz4_that_java_cannot_read_is_recompressed(files, directory):
    """Both in batches that lose records and in batches that keep all."""
    log = Log.open(files, directory, OPTIONS)
    for offset, keys in ((0, (b"a", b"b")), (2, (b"c", b"d")), (4, (b"a", b"e"))):
        records = [Record(0, 1000, key, b"value" * 60) for key in keys]
        log.stage(memoryview(batch := linked_batch(records, offset)), read_header(batch))
        log.write()
    append_pairs(log, (b"a", b"the active segment"), (b"f", b"value" * 60))
    append_pairs(log, (b"f", b"value" * 60))
    assert len(log.segments) > 1
    compact(files, round_of(log))
    batches = [
        each
        for segment in log.segments[:-1]
        for each in iterate_batches(segment.file.pread(segment.size_bytes, 0))
    ]
    assert not any(is_linked(each, read_header(each)) for each in batches)
    kept = [(each.offset, each.key) for each in records_in(log)]
    assert kept[:4] == [(1, b"b"), (2, b"c"), (3, b"d"), (5, b"e")]


def test_a_gap_before_the_next_segment_counts_as_clean(files, tmp_path):
    """Kafka can leave such gaps."""
    for base_offset in (0, 50, 60):
        batch = build_batch([Record(0, 0, b"k", b"v")], base_offset=base_offset, leader_epoch=0)
        (tmp_path / f"{base_offset:020d}.log").write_bytes(batch)
    log = Log.open(files, str(tmp_path), LogOptions(segment_bytes=1), clean=True)
    one_round = compact(files, round_of(log))
    assert one_round.cleaned_offset == 60
    assert dirty_part(log, one_round.cleaned_offset).dirty_bytes == 0


def test_the_indexes_match_the_new_segments(files, log, directory):
    compact(files, round_of(log))
    for segment in log.segments[:-1]:
        expected = Indexes(segment.base_offset, OPTIONS.index_interval_bytes)
        for position, header in scan(segment.file, segment.base_offset, -1):
            expected.note(position, header.size_bytes, header)
        expected.finish()
        assert Path(segment.path("index")).read_bytes() == bytes(expected.offsets)
        assert Path(segment.path("timeindex")).read_bytes() == bytes(expected.times)
    names = {path.suffix for path in Path(directory).iterdir()}
    assert names <= {".log", ".index", ".timeindex"}


def test_records_above_the_high_watermark_stay(files, log):
    before = records_in(log)
    part = dirty_part(log, high_watermark=bases(log)[2] - 1)
    assert part.end_offset == bases(log)[1]
    compact(files, round_of(log, part))
    assert [each for each in records_in(log) if each.offset >= part.end_offset] == [
        each for each in before if each.offset >= part.end_offset
    ]


def test_several_rounds_with_little_memory_have_the_same_result(files, directory):
    log = Log.open(files, directory, OPTIONS)
    for number in range(60):
        append_pairs(log, (b"key %d" % (number % 7), b"value %d" % number))
    before, cleaned, rounds = records_in(log), 0, 0
    active = log.segments[-1].base_offset
    while (part := dirty_part(log, cleaned)).dirty_bytes:
        cleaned = compact(files, round_of(log, part, max_keys=3)).cleaned_offset
        assert cleaned > part.start_offset
        rounds += 1
    assert rounds > 3
    after = records_in(log)
    assert newest_values(after) == newest_values(before)
    closed = [each.key for each in after if each.offset < active]
    assert len(closed) == len(set(closed)) == 7


def test_tombstones_are_removed_after_delete_retention_ms(files, directory):
    log = Log.open(files, directory, OPTIONS)
    append_pairs(log, (b"a", b"1"), (b"b", b"1"))
    append_pairs(log, (b"a", None))
    log.roll()
    append_pairs(log, (b"c", b"1"))
    compact(files, round_of(log))
    assert newest_values(records_in(log)) == {b"a": None, b"b": b"1", b"c": b"1"}
    compact(files, round_of(log, now_ms=NOW_MS + DAY_MS - 1))
    assert newest_values(records_in(log)) == {b"a": None, b"b": b"1", b"c": b"1"}
    compact(files, round_of(log, now_ms=NOW_MS + DAY_MS))
    assert newest_values(records_in(log)) == {b"b": b"1", b"c": b"1"}
    assert len(walk_through(log)) == 2


def test_a_deleted_key_does_not_come_back_below_the_log_start(files, directory):
    """After a crash, a follower may have an older log start than when it was compacted."""
    log = Log.open(files, directory, OPTIONS)
    append_pairs(log, (b"a", b"1"))
    log.roll()
    cleaned_offset = compact(files, round_of(log)).cleaned_offset
    append_pairs(log, (b"a", None))
    log.roll()
    append_pairs(log, (b"b", b"1"))
    log.roll()
    log.advance_start(2)
    part = dirty_part(log, cleaned_offset)
    cleaned_offset = compact(files, round_of(log, part)).cleaned_offset
    append_pairs(log, (b"b", b"2"))
    log.roll()
    part = dirty_part(log, cleaned_offset)
    compact(files, round_of(log, part, now_ms=NOW_MS + DAY_MS))
    assert newest_values(records_in(log)) == {b"b": b"2"}


def test_the_last_sequence_number_of_a_producer_stays(files, directory):
    log = Log.open(files, directory, OPTIONS)
    for sequence in range(3):
        append_pairs(log, (b"a", b"1"), producer=(7, sequence))
    append_pairs(log, (b"a", b"2"))
    append_pairs(log, (b"a", b"2"))
    log.roll()
    compact(files, round_of(log, last_offsets={7: 2}))
    headers = list(log.headers(0))
    assert [(each.producer_id, each.base_sequence, each.record_count) for each in headers] == [
        (7, 2, 0),
        (-1, -1, 1),
    ]


def test_a_file_slice_stays_readable_after_a_round(files, log):
    before = log.read(0, 1000, 20)
    assert before is not None
    data = before.read()
    compact(files, round_of(log))
    assert before.read() == data


def test_readers_find_all_keys_at_each_step(files, log):
    whole = newest_values(records_in(log))
    steps = 0

    def read_everything() -> None:
        nonlocal steps
        steps += 1
        assert newest_values(walk_through(log)) == whole
        for offset in (0, 7, 19):
            assert log.read(offset, 100, 20) is not None
        assert log.max_timestamp(20) == (19, 1019, 0)

    compact(files, round_of(log), read_everything)
    assert steps > 20


def test_records_can_be_appended_during_a_round(files, log):
    def append_more() -> None:
        append_pairs(log, (b"key 0", b"more"))

    compact(files, round_of(log), append_more)
    assert log.log_end_offset > 40
    assert newest_values(walk_through(log))[b"key 0"] == b"more"


@pytest.mark.parametrize("stop_at", range(60))
def test_a_round_ends_if_its_segments_are_deleted(files, log, directory, stop_at):
    steps = 0

    def delete_oldest() -> None:
        nonlocal steps
        steps += 1
        if steps == stop_at and len(log.segments) > 1:
            log.delete_oldest()

    one_round = compact(files, round_of(log), delete_oldest)
    left = records_in(log)
    assert [each.offset for each in left] == sorted({each.offset for each in left})
    assert newest_values(left) == NEWEST
    assert one_round.cleaned_offset in (0, log.segments[-1].base_offset)
    names = {path.name for path in Path(directory).iterdir()}
    assert not [name for name in names if name.endswith((".cleaned", ".swap"))]
    assert {name for name in names if name.endswith(".log")} == {
        f"{base:020d}.log" for base in bases(log)
    }


def test_a_round_ends_if_the_log_is_emptied(files, log):
    steps = round_of(log).steps()
    next(steps)
    log.restart_at(50)
    for step in steps:
        files.flush_now(step)
    assert bases(log) == [50]


@pytest.mark.parametrize("stop_at", range(0, 60, 3))
def test_an_abandoned_round_leaves_a_valid_log(files, log, directory, stop_at):
    whole = newest_values(records_in(log))
    steps = round_of(log).steps()
    for _, step in zip(range(stop_at), steps, strict=False):
        files.flush_now(step)
    steps.close()
    assert newest_values(walk_through(log)) == whole
    assert not list(Path(directory).glob("*.cleaned"))
    log.close(sync=True)
    again = Log.open(files, directory, OPTIONS, recovery_point=20, clean=True)
    assert newest_values(walk_through(again)) == whole
    compact(files, round_of(again))
    assert newest_values(walk_through(again)) == whole


def abandon_at(files: Files, log: Log, stop_at: int) -> bool:
    """Begin a compaction and close it after `stop_at` steps; return whether it was unfinished."""
    with closing(round_of(log).steps()) as steps:
        for number, step in enumerate(steps):
            files.flush_now(step)
            if number == stop_at:
                return True
    return False


def test_compaction_can_be_repeated_after_it_was_abandoned_at_any_step(tmp_path):
    files, stop_at, is_unfinished = PromptFiles(), 0, True
    while is_unfinished:
        log = filled(files, str(tmp_path / f"orders-{stop_at}"))
        is_unfinished = abandon_at(files, log, stop_at)
        compact(files, round_of(log))
        assert newest_values(walk_through(log)) == NEWEST
        assert log_names(log) == {f"{base:020d}.log" for base in bases(log)}
        stop_at += 1
    assert stop_at > 30


@pytest.mark.long_except("0", "5")
@pytest.mark.parametrize("offset", [0, 2, 5, 7])
def test_records_written_after_a_truncation_survive_a_compaction(tmp_path, offset):
    """An unclean leader election truncates below the high watermark, also during a compaction."""
    files, stop_at, is_unfinished = PromptFiles(), 0, True
    while is_unfinished:
        log = filled(files, str(tmp_path / f"orders-{stop_at}"))
        is_unfinished = False
        for number, step in enumerate(round_of(log).steps()):
            files.flush_now(step)
            if number == stop_at:
                is_unfinished = True
                log.truncate_to(offset)
                append_pairs(log, (b"new", b"1"), (b"key 0", b"2"))
                log.roll()
                append_pairs(log, (b"key 1", b"3"))
                expected = records_in(log)
        if is_unfinished:
            assert records_in(log) == expected
            compact(files, round_of(log))
            assert newest_values(records_in(log)) == newest_values(expected)
            assert log_names(log) == {f"{base:020d}.log" for base in bases(log)}
        stop_at += 1
    assert stop_at > 30


def test_a_failed_rename_loses_no_records(tmp_path):
    """Some file systems need space to rename a file."""

    class Full(PromptFiles):
        """Renames fail after `renames_left` have succeeded."""

        renames_left = -1

        def rename(self, source: str, target: str) -> None:
            if self.renames_left == 0:
                raise DiskFull(source)
            self.renames_left -= 1
            super().rename(source, target)

    files, count, is_full = Full(), 0, True
    while is_full:
        directory = str(tmp_path / f"orders-{count}")
        log = filled(files, directory)
        files.renames_left = count
        try:
            compact(files, round_of(log))
            is_full = False
        except DiskFull:
            assert newest_values(walk_through(log)) == NEWEST
        files.renames_left = -1
        copy = shutil.copytree(directory, f"{directory}-killed")
        compact(files, round_of(log))
        killed = Log.open(files, str(copy), OPTIONS, recovery_point=20)
        for each in (log, killed):
            assert newest_values(walk_through(each)) == NEWEST
            assert log_names(each) == {f"{base:020d}.log" for base in bases(each)}
        count += 1
    assert count > 10


@pytest.mark.parametrize("position", [0, 3, 7, 9, 16, 20, 30, 60, 70])
def test_a_flipped_bit_ends_the_round(files, log, position):
    """In the bytes that the CRC covers, and in the offset, length and magic byte before them."""
    path = Path(log.segments[1].path("log"))
    data = bytearray(path.read_bytes())
    data[position] ^= 4
    path.write_bytes(data)
    log.segments[1].rest()
    before = bases(log)
    with pytest.raises(CorruptLog):
        compact(files, round_of(log))
    assert bases(log) == before
    assert not list(path.parent.glob("*.cleaned"))


@pytest.mark.parametrize("ending", [".cleaned", ".swap"])
def test_a_compacted_segment_does_not_take_over_a_stale_transaction_index(files, log, ending):
    """A deletion leaves it if no descriptor is free to flush the directory."""
    Path(log.segments[0].path("txnindex") + ending).write_bytes(b"stale")
    compact(files, round_of(log))
    assert list(Path(log.directory).glob("*.txnindex*")) == []


def test_a_full_disk_changes_nothing(log, directory):
    class Full(File):
        """A file without free space."""

        __slots__ = ()

        def append(self, chunks: list[Buffer]) -> None:  # type: ignore[override]
            raise DiskFull(self.path)

    class FullFiles(Files):
        """Opens each .cleaned file as a Full one."""

        def open(self, path: str, *, create: bool = False) -> File:
            opened = super().open(path, create=create)
            if path.endswith(".cleaned"):
                opened.__class__ = Full
            return opened

    before = bases(log)
    log.files = FullFiles()
    with pytest.raises(DiskFull):
        compact(Files(), round_of(log))
    assert bases(log) == before
    assert not list(Path(directory).glob("*.cleaned"))
