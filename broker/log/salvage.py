"""Replaces damaged and missing batches by empty ones: `minikafka log repair --skip`.

    before    | 0-9 | 10-19 damaged | 20-29 |   (missing)   | 60-69 |
    after     | 0-9 | 10-19 empty   | 20-29 | 30-59 empty   | 60-69 |

Consumers skip an empty batch, as after compaction. All other records keep their offsets, and the
log has no gap. The old segment is first copied to a .cut file, and then replaced as after a
compaction (see `cleaner`). The node must not be running.
"""

import os
from collections.abc import Sequence
from typing import NamedTuple

from ...protocol.batch import HEADER_BYTES, MAGIC, BatchHeader, read_header
from ...protocol.rewrite import empty_batch
from .files import Files
from .holes import Hole, survey
from .index import NO_TIMESTAMP
from .recovery import copy_to_cut, rewriting
from .scan import MAX_OFFSET, Expectations
from .segment import Batch, Segment
from .steps import run_through


class Skip(NamedTuple):
    """A hole, and the leader epoch of the batch before it."""

    hole: Hole
    leader_epoch: int


def find_holes(segments: Sequence[Segment], end_offset: int) -> dict[Segment, list[Skip]]:
    """Return the holes of each segment that has some; the log should reach `end_offset`."""
    found: dict[Segment, list[Skip]] = {}
    leader_epoch = 0

    def has_right_epoch(header: BatchHeader) -> bool:
        is_in_order = header.partition_leader_epoch >= leader_epoch
        return is_in_order and segments[0].expected.has_right_epoch(header)

    for segment in segments:
        expected = Expectations(segment.expected.gaps._replace(between_segments=0))
        expected.has_right_epoch = has_right_epoch
        is_last = segment is segments[-1]
        min_end, max_end = (end_offset, MAX_OFFSET) if is_last else (segment.next_offset,) * 2
        for part in survey(segment.file, segment.base_offset, min_end, max_end, expected):
            if isinstance(part, Hole):
                found.setdefault(segment, []).append(Skip(part, leader_epoch))
            elif part is not None:
                leader_epoch = part[1].partition_leader_epoch
        segment.rest()
    return found


def fill_holes(files: Files, segment: Segment, skips: Sequence[Skip]) -> list[str]:
    """Rewrite a segment with an empty batch for each hole; return the path of its copy, if any."""
    old, position = segment.file, 0
    kept = run_through(copy_to_cut(files, segment, 0))
    with rewriting(files, os.path.dirname(old.path), segment.base_offset) as new:
        for hole, leader_epoch in (*skips, (None, 0)):
            while position < (old.size_bytes if hole is None else hole.position):
                header = read_header(old.pread(HEADER_BYTES, position))
                new.append([(memoryview(old.pread(header.size_bytes, position)), header)])
                position += header.size_bytes
            if hole is not None:
                if hole.end_offset > hole.start_offset:
                    new.append([filler(hole.start_offset, hole.end_offset, leader_epoch)])
                position = hole.end_position
        old.close()
    segment.rest()
    return kept


def is_skipped(header: BatchHeader) -> bool:
    """Return whether a batch stands for records that an operator has given up."""
    is_anonymous = header.max_timestamp == NO_TIMESTAMP and header.producer_id < 0
    return is_anonymous and not header.record_count


def padding(start_offset: int, end_offset: int, epoch: int) -> Batch:
    """Return an empty batch for offsets that retention or compaction has removed."""
    return filler(start_offset, end_offset, max(epoch, 0), timestamp_ms=0)


def filler(
    start_offset: int, end_offset: int, epoch: int, timestamp_ms: int = NO_TIMESTAMP
) -> Batch:
    """Return an empty batch with these offsets. Without a timestamp, it `is_skipped`."""
    header = BatchHeader(
        base_offset=start_offset,
        batch_length=0,
        partition_leader_epoch=epoch,
        magic=MAGIC,
        crc=0,
        attributes=0,
        last_offset_delta=end_offset - start_offset - 1,
        base_timestamp=NO_TIMESTAMP,
        max_timestamp=timestamp_ms,
        producer_id=-1,
        producer_epoch=-1,
        base_sequence=-1,
        record_count=0,
    )
    batch = memoryview(empty_batch(header))
    return batch, read_header(batch)
