"""Recompression changes only batches with linked lz4 blocks, and only their compression."""

from pathlib import Path

import pytest

from minikafka.broker.log.files import CorruptLog, DiskFull, Files
from minikafka.broker.log.log import Log, LogOptions
from minikafka.broker.log.recompression import recompress_segment, segments_with_linked_blocks
from minikafka.protocol.compression import CompressionType
from minikafka.protocol.records import (
    Record,
    build_batch,
    crc_matches,
    iterate,
    iterate_batches,
    read_header,
)
from minikafka.protocol.rewrite import is_linked

from ..transactions import FOLDER as TRANSACTIONS
from .appending import PromptFiles
from .linked import linked_batch

CHANGED = {"batch_length", "crc"}


def records_from(offset: int) -> list[Record]:
    """Return two records, one with all fields and one with few."""
    headers = (("trace", b"7"), ("trace", None))
    return [
        Record(offset, 1000 + offset, b"key", b"value " * 50, headers),
        Record(offset + 1, 900, None, None),
    ]


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """A log of ten batches in several segments; every second batch is linked."""
    directory = tmp_path / "orders-0"
    log = Log.open(PromptFiles(), str(directory), LogOptions(segment_bytes=400))
    for offset in range(0, 20, 2):
        records = records_from(offset)
        lz4 = build_batch(records, CompressionType.lz4, offset, leader_epoch=0)
        batch = linked_batch(records, offset) if offset % 4 else bytes(lz4)
        log.stage(memoryview(batch), read_header(batch))
        log.write()
    log.close(sync=True)
    assert len(log.segments) > 2
    return directory


def batches_in(directory: Path) -> list[memoryview]:
    """Return the batches of all segments."""
    files = sorted(directory.glob("*.log"))
    return [each for path in files for each in iterate_batches(path.read_bytes())]


def recompress(files: Files, directory: Path) -> int:
    """Recompress like the command; return the number of changed batches."""
    total = 0
    for segment, count in segments_with_linked_blocks(files, str(directory)):
        recompress_segment(files, str(directory), segment.base_offset)
        total += count
    return total


def check_batches(directory: Path, before: list[memoryview]) -> None:
    """Check that Java can read each batch, and that only its compression has changed."""
    after = batches_in(directory)
    assert len(after) == len(before)
    for old, new in zip(before, after, strict=True):
        header, new_header = read_header(old), read_header(new)
        if not is_linked(old, header):
            assert new == old
            continue
        assert not is_linked(new, new_header)
        assert crc_matches(new, new_header)
        differences = {
            name for name in header._fields if getattr(header, name) != getattr(new_header, name)
        }
        assert differences <= CHANGED
        assert list(iterate(new)) == list(iterate(old))


def test_records_and_all_other_batches_stay_the_same(directory):
    before, names = batches_in(directory), sorted(directory.iterdir())
    assert recompress(PromptFiles(), directory) == 5
    check_batches(directory, before)
    assert sorted(directory.iterdir()) == names
    log = Log.open(PromptFiles(), str(directory), LogOptions(segment_bytes=400), clean=True)
    assert (log.log_start_offset, log.log_end_offset) == (0, 20)
    found = log.read(13, 1, 20, at_least_one=True)
    assert found is not None
    assert list(iterate(found.read())) == records_from(12)
    assert recompress(PromptFiles(), directory) == 0


def test_a_segment_without_linked_blocks_is_not_rewritten(directory):
    recompress(PromptFiles(), directory)
    written = {path: path.stat().st_mtime_ns for path in directory.iterdir()}
    assert recompress(PromptFiles(), directory) == 0
    assert {path: path.stat().st_mtime_ns for path in directory.iterdir()} == written


@pytest.mark.parametrize("steps", range(14))
def test_after_a_crash_the_log_is_valid_and_can_be_recompressed(directory, steps):
    class Interrupted(PromptFiles):
        left = steps

        def _step(self) -> None:
            if not self.left:
                raise KeyboardInterrupt
            self.left -= 1

        def rename(self, source: str, target: str) -> None:
            self._step()
            super().rename(source, target)

        def unlink(self, path: str) -> None:
            self._step()
            super().unlink(path)

    before = batches_in(directory)
    with pytest.raises(KeyboardInterrupt):
        recompress(Interrupted(), directory)
    log = Log.open(PromptFiles(), str(directory), LogOptions(segment_bytes=400))
    assert log.log_end_offset == 20
    log.close(sync=True)
    recompress(PromptFiles(), directory)
    check_batches(directory, before)


def test_a_full_disk_changes_nothing(directory):
    class Full(PromptFiles):
        def flush_now(self, files: object) -> None:
            raise DiskFull("no space left")

    before = {path: path.read_bytes() for path in directory.iterdir()}
    with pytest.raises(DiskFull):
        recompress(Full(), directory)
    assert {path: path.read_bytes() for path in directory.iterdir()} == before


def test_a_damaged_segment_is_left_alone(directory):
    path = min(directory.glob("*.log"))
    damaged = bytearray(path.read_bytes())
    damaged[-1] ^= 1
    path.write_bytes(damaged)
    with pytest.raises(CorruptLog, match="CRC"):
        recompress(PromptFiles(), directory)
    assert path.read_bytes() == damaged


@pytest.mark.parametrize(
    "index", [(TRANSACTIONS / f"{11:020d}.txnindex").read_bytes(), b""], ids=["valid", "to rebuild"]
)
def test_a_recompressed_segment_keeps_its_aborted_transactions(directory, index):
    path = directory / f"{0:020d}.txnindex"
    path.write_bytes(index)
    assert recompress(PromptFiles(), directory)
    assert path.read_bytes() == index
    assert len(list(directory.glob("*.txnindex*"))) == 1
