"""Log recovery after a crash: incomplete writes are truncated, confirmed records never are."""

import logging
from pathlib import Path

import pytest

from minikafka.broker.log.files import CorruptLog, File, Files
from minikafka.broker.log.log import Log, LogOptions
from minikafka.broker.log.recovery import Confirmed
from minikafka.broker.log.steps import STEP_BYTES, run_through
from minikafka.protocol.records import read_header

from .appending import PromptFiles, two_records

OPTIONS = LogOptions(segment_bytes=600, index_interval_bytes=100)
LOG = f"{0:020d}.log"


def write(directory: Path, *segments: tuple[int, bytes]) -> str:
    """Create the .log files of a log that was not closed; return the directory."""
    directory.mkdir(exist_ok=True)
    for base_offset, data in segments:
        (directory / f"{base_offset:020d}.log").write_bytes(data)
    return str(directory)


def content(directory: Path) -> dict[str, bytes]:
    """Return the content of each file."""
    return {path.name: path.read_bytes() for path in sorted(directory.iterdir())}


def recover(directory: Path, recovery_point: int = 0, high_watermark: int = 0) -> Log:
    """Open the log as after a crash."""
    return Log.open(
        PromptFiles(),
        str(directory),
        OPTIONS,
        recovery_point=recovery_point,
        high_watermark=high_watermark,
    )


VALID = two_records(0) + two_records(2) + two_records(4)


def test_a_valid_log_is_not_changed(tmp_path):
    write(tmp_path, (0, VALID), (6, two_records(6)))
    log = recover(tmp_path, 6)
    assert (log.log_end_offset, log.flushed_offset) == (8, 8)
    assert content(tmp_path)[LOG] == VALID


def test_an_incomplete_last_batch_is_truncated(tmp_path, caplog):
    kept = len(VALID) - len(two_records(4))
    for size_bytes in range(kept + 1, len(VALID)):
        write(tmp_path, (0, VALID[:size_bytes]))
        log = recover(tmp_path, 4)
        assert log.log_end_offset == 4
        assert content(tmp_path)[LOG] == VALID[:kept]
        log.stage(memoryview(two_records(4)), read_header(two_records(4)))
        log.write()
        assert recover(tmp_path, 4).log_end_offset == 6
        assert content(tmp_path)[LOG] == VALID
    assert {record.levelno for record in caplog.records} == {logging.WARNING}


def test_a_last_batch_with_any_damaged_byte_is_kept_beside_the_log(tmp_path):
    """It is not a torn write. In base offset or leader epoch it looks like a gap or a new epoch."""
    kept = len(VALID) - len(two_records(4))
    for position in [*range(kept + 8, kept + 12), *range(kept + 16, len(VALID))]:
        damaged = bytearray(VALID)
        damaged[position] ^= 0x40
        write(tmp_path, (0, bytes(damaged)))
        assert recover(tmp_path, 4).log_end_offset == 4
        cut = tmp_path / LOG.replace(".log", ".cut")
        assert content(tmp_path) == {LOG: VALID[:kept], cut.name: damaged[kept:]}
        cut.unlink()


@pytest.mark.parametrize("tail", [bytes(3), bytes(5000), b"\x02" * 5000, b"x" * 100])
def test_zeros_and_random_bytes_after_the_last_batch_are_truncated(tmp_path, tail):
    write(tmp_path, (0, VALID + tail))
    assert recover(tmp_path, 6).log_end_offset == 6
    assert content(tmp_path) == {LOG: VALID}


@pytest.mark.parametrize(
    ("second", "reason"),
    [
        (two_records(1), "base offset 1 follows offset 1"),
        (two_records(2, epoch=4), "leader epoch 4 follows 5"),
        (two_records(2**31, epoch=5), "too far"),
    ],
)
def test_header_fields_that_the_crc_does_not_cover_are_checked(tmp_path, caplog, second, reason):
    write(tmp_path, (0, two_records(0, epoch=5) + second))
    assert recover(tmp_path).log_end_offset == 2
    assert reason in caplog.text


def test_valid_batches_after_damage_are_kept_in_cut_files(tmp_path, caplog):
    first = len(two_records(0))
    damaged = bytearray(VALID)
    damaged[first + 70] ^= 1
    kept: dict[str, bytes] = {}
    for name in (f"{0:020d}.cut", *(f"{0:020d}.cut.{number}.cut" for number in range(2, 70))):
        write(tmp_path, (0, bytes(damaged)))
        log = recover(tmp_path, 2)
        kept[name] = bytes(damaged[first:])
        assert log.log_end_offset == 2
        assert content(tmp_path) == {LOG: VALID[:first], **kept}
    assert {record.levelno for record in caplog.records} == {logging.ERROR}
    assert "0.cut" in caplog.text


def test_with_damage_below_the_recovery_point_no_file_is_changed(tmp_path):
    damaged = bytearray(VALID)
    damaged[len(two_records(0)) + 70] ^= 1
    write(tmp_path, (0, bytes(damaged)))
    before = content(tmp_path)
    with pytest.raises(CorruptLog) as caught:
        recover(tmp_path, 3)
    assert caught.value.path == f"{tmp_path}/{LOG}"
    assert caught.value.position == len(two_records(0))
    assert caught.value.reason == "the CRC does not match"
    assert content(tmp_path) == before


def test_segments_after_an_incomplete_one_are_kept_in_cut_files(tmp_path, caplog):
    """A power failure can lose the end of an unflushed segment, but not the next segment."""
    kept = len(VALID) - len(two_records(4))
    for incomplete in (VALID[:-1], VALID[:kept], VALID[:-1] + b"?"):
        Files().remove_directory(str(tmp_path))
        write(tmp_path, (0, incomplete), (6, two_records(6)), (8, two_records(8)[:-1]), (10, b""))
        (tmp_path / f"{6:020d}.index").write_bytes(bytes(8))
        log = recover(tmp_path, 4)
        assert (log.log_end_offset, len(log.segments)) == (4, 1)
        expected = {LOG: VALID[:kept], f"{6:020d}.cut": two_records(6)}
        expected[f"{8:020d}.cut"] = two_records(8)[:-1]
        if incomplete[kept:]:
            expected[f"{0:020d}.cut"] = incomplete[kept:]
        assert content(tmp_path) == expected
        assert recover(tmp_path, 4).log_end_offset == 4
        assert content(tmp_path) == expected
    assert {record.levelno for record in caplog.records} == {logging.ERROR}


def test_later_segments_without_valid_batches_are_removed(tmp_path, caplog):
    write(tmp_path, (0, VALID[:-1]), (6, bytes(4096)), (8, b"x" * 100))
    assert recover(tmp_path, 4).log_end_offset == 4
    assert list(content(tmp_path)) == [LOG]
    assert {record.levelno for record in caplog.records} == {logging.WARNING}


@pytest.mark.parametrize(("recovery_point", "high_watermark"), [(5, 0), (0, 5), (5, 5)])
def test_with_damage_below_either_checkpoint_no_file_is_changed(
    tmp_path, recovery_point, high_watermark
):
    for incomplete in (VALID[:-1], VALID[:-1] + b"?"):
        write(tmp_path, (0, incomplete), (6, two_records(6)), (8, two_records(8)[:-1]))
        (tmp_path / "half.tmp").write_bytes(b"x")
        before = content(tmp_path)
        with pytest.raises(CorruptLog, match=LOG):
            recover(tmp_path, recovery_point, high_watermark)
        assert content(tmp_path) == before


def test_the_scan_begins_at_the_recovery_point_even_below_the_high_watermark(tmp_path):
    """Records below the high watermark must exist, but may not have been flushed."""
    damaged = VALID[:-1] + b"?"
    write(tmp_path, (0, damaged), (6, two_records(6)), (8, two_records(8)))
    with pytest.raises(CorruptLog, match="CRC"):
        recover(tmp_path, 0, 8)
    assert recover(tmp_path, 8, 8).log_end_offset == 10


def test_before_keeping_is_called_before_records_are_moved(tmp_path):
    write(tmp_path, (0, VALID[:-1]))
    calls: list[list[str]] = []

    def before_keeping(damage) -> None:
        assert damage.error.path == f"{tmp_path}/{LOG}"
        calls.append([path.name for path in tmp_path.iterdir()])

    Log.open(PromptFiles(), str(tmp_path), OPTIONS, before_keeping=before_keeping)
    assert calls == []  # No reader can have seen an incomplete batch.
    write(tmp_path, (0, VALID[:-1] + b"?" + two_records(6)))
    Log.open(PromptFiles(), str(tmp_path), OPTIONS, before_keeping=before_keeping)
    assert calls == [[LOG]]


def test_empty_segments_after_an_incomplete_one_are_removed(tmp_path):
    write(tmp_path, (0, VALID[:-1]), (6, b""))
    log = recover(tmp_path, 0)
    assert log.log_end_offset == 4
    assert list(content(tmp_path)) == [LOG]


def test_closed_segments_below_the_recovery_point_are_not_read(tmp_path):
    write(tmp_path, (0, VALID[:-1] + b"?"), (6, two_records(6)), (8, two_records(8)))
    log = recover(tmp_path, 8)
    assert log.log_end_offset == 10
    with pytest.raises(CorruptLog, match=LOG):
        log.offset_for_time(0, 10)


def test_overlapping_segments_are_corrupt_if_they_were_confirmed(tmp_path):
    write(tmp_path, (0, VALID), (4, two_records(4)))
    with pytest.raises(CorruptLog, match=r"offset 6\b.* 4\b"):
        recover(tmp_path, 0, 5)
    assert recover(tmp_path, 3, 4).log_end_offset == 6
    assert content(tmp_path) == {LOG: VALID, f"{4:020d}.cut": two_records(4)}


def test_after_a_clean_shutdown_an_incomplete_batch_is_corrupt(tmp_path):
    log = recover(tmp_path / "log")
    for offset in range(0, 20, 2):
        log.stage(memoryview(two_records(offset)), read_header(two_records(offset)))
        log.write()
    log.close()
    closed, active = (Path(log.segments[index].path("log")) for index in (0, -1))
    active.write_bytes(active.read_bytes()[:-5])
    closed.write_bytes(closed.read_bytes()[:-5])
    before = content(tmp_path / "log")
    with pytest.raises(CorruptLog, match=active.name):
        Log.open(PromptFiles(), str(tmp_path / "log"), OPTIONS, clean=True)
    assert content(tmp_path / "log") == before
    active.write_bytes(b"")
    log = Log.open(PromptFiles(), str(tmp_path / "log"), OPTIONS, clean=True)
    with pytest.raises(CorruptLog, match=closed.name):
        log.read(0, 1000, 18)


@pytest.mark.parametrize("clean", [False, True])
def test_a_log_that_ends_below_the_confirmed_offset_is_corrupt(tmp_path, clean):
    for segments in ([(0, VALID)], [(0, b"")], []):
        Files().remove_directory(str(tmp_path))
        write(tmp_path, *segments)
        with pytest.raises(CorruptLog, match="7"):
            Log.open(PromptFiles(), str(tmp_path), OPTIONS, recovery_point=7, clean=clean)
        with pytest.raises(CorruptLog, match="7"):
            Log.open(PromptFiles(), str(tmp_path), OPTIONS, high_watermark=7, clean=clean)


def test_a_missing_log_is_not_created_if_it_had_confirmed_records(tmp_path):
    with pytest.raises(CorruptLog, match="no segment"):
        recover(tmp_path / "gone", 7)
    assert not (tmp_path / "gone").exists()


def test_recovery_rebuilds_the_indexes_of_closed_segments(tmp_path):
    write(tmp_path, (0, VALID), (6, two_records(6)))
    (tmp_path / f"{0:020d}.index").write_bytes(bytes(16))
    (tmp_path / f"{6:020d}.timeindex").write_bytes(b"stale")
    recover(tmp_path, 0).close()
    log = Log.open(PromptFiles(), str(tmp_path), OPTIONS, recovery_point=8, clean=True)
    for offset in range(8):
        found = log.read(offset, 1, 8)
        assert found is not None
        assert read_header(found.read()).base_offset == offset // 2 * 2
    assert content(tmp_path)[f"{0:020d}.index"] != bytes(16)
    assert log.max_timestamp(8) == (6, 1006, 0)


def test_files_of_interrupted_operations_are_removed(tmp_path):
    write(tmp_path, (0, VALID))
    for name in ("partition.metadata.tmp", f"{9:020d}.log.deleted", f"{3:020d}.index"):
        (tmp_path / name).write_bytes(b"x")
    for name in ("leader-epoch-checkpoint", f"{0:020d}.cut", f"{6:020d}.snapshot"):
        (tmp_path / name).write_bytes(b"kept")
    recover(tmp_path, 0)
    names = {LOG, "leader-epoch-checkpoint", f"{0:020d}.cut", f"{6:020d}.snapshot"}
    assert set(content(tmp_path)) == names


def test_unknown_files_are_reported_and_left_alone(tmp_path, caplog):
    write(tmp_path, (0, VALID))
    names = ["7.log", f"{0:020d}.log.bak", f"{0:021d}.log", "thesis.tmp", "notes"]
    for name in names:
        (tmp_path / name).write_bytes(b"whose?")
    assert recover(tmp_path, 0).log_end_offset == 6
    assert set(content(tmp_path)) == {LOG, *names}
    assert sorted(caplog.messages) == sorted(
        f"ignoring {tmp_path}/{name}, which is not a log file" for name in names
    )


def test_batches_larger_than_a_window_are_checked_completely(tmp_path):
    large = two_records(0, value=bytes(range(256)) * 6000)
    write(tmp_path, (0, large + two_records(2)))
    assert recover(tmp_path, 4).log_end_offset == 4
    damaged = bytearray(large)
    damaged[-1000] ^= 1
    write(tmp_path, (0, bytes(damaged)))
    assert recover(tmp_path, 0).log_end_offset == 0


@pytest.mark.parametrize("ending", ["index", "timeindex"])
@pytest.mark.parametrize("left", [b"", bytes(24)])
def test_the_indexes_of_a_segment_that_ends_at_the_recovery_point_are_rebuilt(
    tmp_path, ending, left
):
    """All records were confirmed, but the indexes, written at the end, were lost."""
    write(tmp_path, (0, VALID), (6, b""))
    recover(tmp_path).close()
    intact = content(tmp_path)
    (tmp_path / f"{0:020d}.{ending}").write_bytes(left)
    log = recover(tmp_path, recovery_point=6)
    assert content(tmp_path) == intact
    assert log.offset_for_time(1004, 6) == (4, 1004, 0)
    assert log.max_timestamp(6) == (4, 1004, 0)


def test_segments_below_the_log_start_may_be_missing(tmp_path):
    """A power failure can undo the deletion of the first segment, but not that of the second."""
    write(tmp_path, (0, two_records(0)), (4, two_records(4)), (6, two_records(6)))
    log = Log.open(PromptFiles(), str(tmp_path), OPTIONS, log_start_offset=5, recovery_point=1)
    assert (log.log_start_offset, log.log_end_offset) == (5, 8)


@pytest.mark.parametrize("ending", [b"", two_records(8)], ids=["searched", "copied"])
def test_a_long_damaged_end_is_read_in_short_steps(tmp_path, monkeypatch, ending):
    read_bytes = [0]

    def counting(read):
        def count(file, wanted, position):
            result = read(file, wanted, position)
            read_bytes[-1] += result if isinstance(result, int) else len(result)
            return result

        return count

    for name in ("pread", "pread_into"):
        monkeypatch.setattr(File, name, counting(getattr(File, name)))
    tail = bytes(20 * STEP_BYTES) + ending
    directory = write(tmp_path, (0, VALID + tail))
    steps = Log.load(PromptFiles(), directory, OPTIONS, Confirmed(6), lambda _: None, clean=False)
    assert run_through(steps, lambda _: read_bytes.append(0)).log_end_offset == 6
    assert [each.read_bytes() for each in tmp_path.glob("*.cut")] == [tail] * bool(ending)
    assert max(read_bytes) < 6 * STEP_BYTES
