"""Finds in the log what a window offers, by the headers of batches: no record is decoded.

Offsets without a record to deliver are *gaps*: transaction markers, batches that compaction has
removed or emptied, and with `read_committed` the batches of aborted transactions. A gap inside a
compacted batch is not visible here. It is acquired, and the member acknowledges it as a gap.
"""

from typing import NamedTuple

from ...protocol.api.list_offsets import EARLIEST_TIMESTAMP, LATEST_TIMESTAMP
from ...protocol.batch import CONTROL_BIT, BatchHeader
from ..log.aborted import AbortedTransaction
from ..log.log import Log
from ..log.scan import walk
from ..log.segment import FileSlice
from ..log.time_lookup import Walk
from ..log.transaction_indexes import check_aborted
from ..replica.partition import Partition
from .window import Offer


class Found(NamedTuple):
    """What the log has from an offer's first offset up to `end_offset`, the end of a batch."""

    records: FileSlice | None
    gaps: list[tuple[int, int]]
    """(First offset, end offset) of each gap."""
    end_offset: int


def find(log: Log, offer: Offer, part: FileSlice, *, reads_committed: bool) -> Found:
    """Return the batches of an offer; `part` is an unverified read from its first offset.

    All batches that the result depends on are verified, so damage uses up no delivery attempt.
    """
    offset, gaps = offer.first_offset, list[tuple[int, int]]()
    if reads_committed:
        check_aborted(log)
    aborted = log.aborted.between(offset, offer.end_offset) if reads_committed else []
    start = end = -1
    used_bytes = 0
    for position, header in walk(part.file, part.position, part.position + part.length):
        if offset >= offer.end_offset or (header.base_offset < offset and position > part.position):
            break
        used_bytes += header.size_bytes
        if header.base_offset > offset:
            gaps.append((offset, header.base_offset))
            offset = header.base_offset
            if offset >= offer.end_offset:
                break
        next_offset = header.next_offset
        is_gap = header.attributes & CONTROL_BIT or not header.record_count
        if is_gap or (aborted and _is_aborted(header, aborted)):
            gaps.append((offset, next_offset))
        else:
            start, end = position if start < 0 else start, position + header.size_bytes
        offset = next_offset
    log.read(offer.first_offset, used_bytes, max(part.end_offset, offset))
    records = None if start < 0 else FileSlice(part.file, start, end - start, offset)
    return Found(records, gaps, offset)


def _is_aborted(header: BatchHeader, aborted: list[AbortedTransaction]) -> bool:
    return header.is_transactional and any(
        each.producer_id == header.producer_id
        and each.first_offset <= header.base_offset <= each.last_offset
        for each in aborted
    )


def last_gap(log: Log, offset: int, end_offset: int) -> Found:
    """Return the gap at `offset`, after a read has found no whole batch below `end_offset`."""
    log.read(offset, 1, log.written_offset)
    header = next(log.headers(offset), None)
    gap_end = end_offset if header is None else min(header.base_offset, end_offset)
    return Found(None, [(offset, gap_end)] if gap_end > offset else [], gap_end)


def first_offset(partition: Partition, timestamp: int, walk: Walk) -> int:
    """Return the offset at which a group starts, for a timestamp as in ListOffsets.

    Call it again while `walk` is paused.
    """
    if timestamp == EARLIEST_TIMESTAMP:
        return partition.log.log_start_offset
    if timestamp == LATEST_TIMESTAMP:
        return partition.high_watermark
    found = partition.log.offset_for_time(timestamp, partition.high_watermark, walk)
    return partition.high_watermark if found is None else found.offset
