"""Replaces damaged and missing batches by empty ones: `minikafka log repair --skip`.

    before    | 0-9 | 10-19 damaged | 20-29 |   (missing)   | 60-69 |
    after     | 0-9 | 10-19 empty   | 20-29 | 30-59 empty   | 60-69 |

Consumers skip an empty batch, as after compaction. All other records keep their offsets, and the
log has no gap. The old segment is first copied to a .cut file, and then replaced as after a
compaction (see `cleaner`). The node must not be running.
"""

import os
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ...protocol.batch import HEADER_BYTES, MAGIC, BatchHeader, read_header
from ...protocol.rewrite import empty_batch
from .files import CorruptLog, Files
from .index import NO_TIMESTAMP
from .recovery import copy_to_cut, rewriting
from .scan import MAX_OFFSET, find_batch, scan
from .segment import Segment


class Hole(NamedTuple):
    """Lost batches: their offsets, the leader epoch before them, and their place in the file."""

    start_offset: int
    end_offset: int
    leader_epoch: int
    damage: CorruptLog
    end_position: int


def find_holes(segments: Sequence[Segment], end_offset: int) -> dict[Segment, list[Hole]]:
    """Return the holes of each segment that has some; the log should reach `end_offset`."""
    found: dict[Segment, list[Hole]] = {}
    leader_epoch = 0
    for segment in segments:
        is_last = segment is segments[-1]
        limits = (end_offset, MAX_OFFSET) if is_last else (segment.next_offset,) * 2
        for part in _survey(segment, leader_epoch, *limits):
            if isinstance(part, Hole):
                found.setdefault(segment, []).append(part)
            else:
                leader_epoch = part.partition_leader_epoch
        segment.rest()
    return found


def _survey(
    segment: Segment, leader_epoch: int, min_end: int, max_end: int
) -> Iterator[BatchHeader | Hole]:
    """Yield the valid batches and the holes of a segment that ends between the two offsets."""
    file, offset, position = segment.file, segment.base_offset, 0
    while position < file.size_bytes:
        try:
            for at, header in scan(file, offset, leader_epoch, position, expected=segment.expected):
                if header.next_offset > max_end:
                    raise CorruptLog(file.path, at, "the batch ends after its segment")
                yield header
                offset, leader_epoch = header.next_offset, header.partition_leader_epoch
            position = file.size_bytes
        except CorruptLog as damage:
            position = find_batch(file, damage.position, offset) or file.size_bytes
            head = file.pread(HEADER_BYTES, position)
            resumed = read_header(head).base_offset if head else min_end
            end_offset = max(offset, min(resumed, max_end))
            yield Hole(offset, end_offset, leader_epoch, damage, position)
            offset = end_offset
    if offset < min_end:
        damage = CorruptLog(file.path, position, f"offsets {offset} to {min_end - 1} are missing")
        yield Hole(offset, min_end, leader_epoch, damage, position)


def fill_holes(files: Files, segment: Segment, holes: Sequence[Hole]) -> list[str]:
    """Rewrite a segment with an empty batch for each hole; return the path of its copy, if any."""
    old, position = segment.file, 0
    kept = copy_to_cut(files, segment, 0)
    with rewriting(files, os.path.dirname(old.path), segment.base_offset) as new:
        for hole in (*holes, None):
            while position < (old.size_bytes if hole is None else hole.damage.position):
                header = read_header(old.pread(HEADER_BYTES, position))
                new.append([(memoryview(old.pread(header.size_bytes, position)), header)])
                position += header.size_bytes
            if hole is not None:
                if hole.end_offset > hole.start_offset:
                    filler = _empty_batch(hole)
                    new.append([(memoryview(filler), read_header(filler))])
                position = hole.end_position
    segment.rest()
    return kept


def _empty_batch(hole: Hole) -> bytearray:
    header = BatchHeader(
        base_offset=hole.start_offset,
        batch_length=0,
        partition_leader_epoch=hole.leader_epoch,
        magic=MAGIC,
        crc=0,
        attributes=0,
        last_offset_delta=hole.end_offset - hole.start_offset - 1,
        base_timestamp=NO_TIMESTAMP,
        max_timestamp=NO_TIMESTAMP,
        producer_id=-1,
        producer_epoch=-1,
        base_sequence=-1,
        record_count=0,
    )
    return empty_batch(header)
