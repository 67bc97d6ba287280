"""The metadata log after a power failure: a torn write is cut off, and other damage is refused."""

from pathlib import Path

import pytest

from minikafka.broker.log.files import CorruptLog
from minikafka.broker.log.recovery import Confirmed
from minikafka.broker.log.scan import SECTOR_BYTES
from minikafka.broker.raft.metadata_log import METADATA_DIRECTORY, MetadataLog
from minikafka.protocol.records import Record, build_batch

from ..in_process import SetClock
from ..log.appending import PromptFiles

BATCHES = [
    bytes(build_batch([Record(0, 0, None, b"v" * 300)], base_offset=offset, leader_epoch=1))
    for offset in range(10)
]
BATCH_BYTES = len(BATCHES[0])
WHOLE = b"".join(BATCHES)
FLUSHED = 2
"""The number of batches before the last write."""


def write(data_dir: Path, content: bytes | bytearray, base_offset: int = 0) -> Path:
    """Write a segment of the metadata log."""
    path = data_dir / METADATA_DIRECTORY / f"{base_offset:020d}.log"
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(content)
    return path


def end_offset(data_dir: Path, confirmed_offset: int = 0) -> int:
    """Open the metadata log, and return its end."""
    confirmed = Confirmed(confirmed_offset, confirmed_offset)
    return MetadataLog.open(PromptFiles(), str(data_dir), SetClock(), confirmed).end_offset


def torn(sector: int) -> tuple[bytearray, int]:
    """Return the log without one sector of its last write, and the first offset that is hit."""
    start, end = max(sector * SECTOR_BYTES, FLUSHED * BATCH_BYTES), (sector + 1) * SECTOR_BYTES
    content = bytearray(WHOLE)
    content[start:end] = bytes(end - start)
    return content, start // BATCH_BYTES


@pytest.mark.parametrize("sector", range(1, 6))
def test_a_torn_write_is_cut_off_and_kept_aside(tmp_path, sector):
    content, offset = torn(sector)
    path = write(tmp_path, content)
    assert end_offset(tmp_path) == offset
    assert path.read_bytes() + path.with_suffix(".cut").read_bytes() == content


@pytest.mark.parametrize("size_bytes", [FLUSHED * BATCH_BYTES, 2 * SECTOR_BYTES])
def test_a_write_that_reached_only_the_next_segment_is_cut_off(tmp_path, size_bytes):
    write(tmp_path, WHOLE[:size_bytes])
    write(tmp_path, BATCHES[5], 5)
    assert end_offset(tmp_path) == FLUSHED


@pytest.mark.parametrize("batches", [1, 2])
def test_a_write_that_stops_at_any_byte_is_cut_off_although_the_file_has_grown(tmp_path, batches):
    start = FLUSHED * BATCH_BYTES
    for written in range(BATCH_BYTES - 1):  # The last byte of a batch is 0 anyway.
        write(tmp_path, WHOLE[: start + written].ljust(start + batches * BATCH_BYTES, b"\0"))
        assert end_offset(tmp_path) == FLUSHED, written


def test_a_write_that_lacks_only_the_start_of_its_offset_is_cut_off(tmp_path):
    def batch(base_offset: int, records: int, padding: int) -> bytes:
        values = [b"v" * (100 + padding), *[b""] * (records - 1)]
        content = [Record(0, 0, None, value) for value in values]
        return bytes(build_batch(content, base_offset=base_offset, leader_epoch=1))

    first = batch(0, 300, (-7 - len(batch(0, 300, 0))) % SECTOR_BYTES)
    assert len(first) % SECTOR_BYTES == SECTOR_BYTES - 7
    write(tmp_path, first + bytes(7) + batch(300, 1, 0)[7:])
    assert end_offset(tmp_path) == 300


def test_a_flipped_bit_in_the_last_batch_is_refused(tmp_path):
    for position in (*range(8, 12), *range(16, BATCH_BYTES)):  # No checksum covers the epoch.
        damaged = bytearray(WHOLE[: 2 * BATCH_BYTES])
        damaged[BATCH_BYTES + position] ^= 0x80
        write(tmp_path, damaged)
        with pytest.raises(CorruptLog):
            end_offset(tmp_path)


def test_a_batch_with_a_lower_epoch_than_the_one_before_it_is_refused(tmp_path):
    first = bytes(build_batch([Record(0, 0, None, b"v")], base_offset=0, leader_epoch=2))
    write(tmp_path, first)
    path = write(tmp_path, BATCHES[1], 1)
    with pytest.raises(CorruptLog) as raised:
        end_offset(tmp_path, 2)
    assert Path(raised.value.path) == path
    assert path.read_bytes() == BATCHES[1]


def test_zeros_in_confirmed_records_are_refused(tmp_path):
    content, offset = torn(3)
    path = write(tmp_path, content)
    with pytest.raises(CorruptLog):
        end_offset(tmp_path, offset + 1)
    assert path.read_bytes() == content


@pytest.mark.parametrize("content", [WHOLE, torn(4)[0]], ids=["alone", "before a torn write"])
def test_a_flipped_bit_is_refused_because_its_batch_may_have_been_acknowledged(tmp_path, content):
    for position in range(BATCH_BYTES + 8, 2 * BATCH_BYTES):
        damaged = bytearray(content)
        damaged[position] ^= 0x40
        path = write(tmp_path, damaged)
        with pytest.raises(CorruptLog):
            end_offset(tmp_path)
        assert path.read_bytes() == damaged
