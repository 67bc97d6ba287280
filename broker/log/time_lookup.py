"""Look-ups by timestamp, for ListOffsets (KIP-79 and KIP-734).

A look-up has three steps, each more precise and more expensive than the one before:

    segment   by its largest timestamp      from memory, or from its index files
    batch     by its max timestamp          from headers, beginning where the indexes point
    record    by its own timestamp          from the one batch that is read and decompressed

The broker has not checked the records of most batches. If the records of a batch are invalid, or
too many to read while other requests wait, the result is the batch's base offset and max timestamp.
The same happens after a look-up has opened MAX_OPENED batches without result: each header had a max
timestamp that none of its records has.

The indexes do not help if the largest timestamp is deleted, and little before their segment is
verified. With a `Walk`, such a look-up ends early, and a further one searches the rest.

All batches that a look-up reads are verified. It fails if its result could be in a hole.

Topics with LogAppendTime need no special case: all records of a batch have its max timestamp.
"""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import NamedTuple

from ...protocol.batch import BatchHeader
from ...protocol.primitives import ProtocolError
from .index import NO_TIMESTAMP
from .scan import open_batch
from .segment import Segment

MAX_OPENED = 8
"""Maximum number of batches that one look-up opens; after that, it uses the header of the next
one."""
HEADERS_PER_STEP = 1000


class FoundOffset(NamedTuple):
    """A record's offset, its timestamp in ms since 1970, and the leader epoch of its batch."""

    offset: int
    timestamp: int
    leader_epoch: int


class StoredBatch(NamedTuple):
    """A batch in a log: its segment, position and header."""

    segment: Segment
    position: int
    header: BatchHeader


class Walk:
    """Limits the headers that a look-up reads, and remembers where the next one must begin."""

    def __init__(self) -> None:
        self.is_paused = False
        self._offset = self._count = 0

    def resume(self, start_offset: int) -> int:
        """Begin a look-up in a log that starts at this offset; return where to search from."""
        self.is_paused, self._count = False, 0
        return max(start_offset, self._offset)

    def pauses_at(self, header: BatchHeader) -> bool:
        """Count a batch, and return whether it is left to the next look-up."""
        self._count += 1
        if self._count > HEADERS_PER_STEP:
            self.is_paused, self._offset = True, header.base_offset
        return self.is_paused


def first_at_or_after(
    segments: Sequence[Segment],
    timestamp_ms: int,
    start_offset: int,
    end_offset: int,
    walk: Walk | None = None,
) -> FoundOffset | None:
    """Return the first record in [start_offset, end_offset) with `timestamp_ms` or later."""
    start_offset, opened = walk.resume(start_offset) if walk else start_offset, 0
    for segment in segments:
        if segment.base_offset >= end_offset:
            return None
        if segment.next_offset <= start_offset or _is_older(segment, timestamp_ms):
            continue
        from_offset = max(segment.offset_before(timestamp_ms), start_offset)
        for position, header in segment.headers(from_offset):
            if header.base_offset >= end_offset or (walk and walk.pauses_at(header)):
                return None
            if header.max_timestamp < timestamp_ms:
                continue
            opened += 1
            if opened > MAX_OPENED:
                return _from_header(header)
            for found in _records(segment, position, header):
                if found.timestamp >= timestamp_ms and start_offset <= found.offset < end_offset:
                    return found
    return None


def latest(
    segments: Sequence[Segment], start_offset: int, end_offset: int, walk: Walk | None = None
) -> FoundOffset | None:
    """Return the record with the largest timestamp in [start_offset, end_offset).

    If several records have it, this is the first. None if no record has a timestamp.
    """
    start_offset = walk.resume(start_offset) if walk else start_offset
    best: StoredBatch | None = None
    partial: list[StoredBatch] = []  # Their max timestamp may be that of a record out of range.
    for segment in segments:
        if segment.base_offset >= end_offset or segment.next_offset <= start_offset:
            continue
        if best is not None and _is_older(segment, best.header.max_timestamp + 1):
            continue
        for batch in _latest_candidates(segment, start_offset, end_offset, walk):
            header = batch.header
            if not header.record_count:
                continue  # Compaction has removed the record with its max timestamp.
            if header.base_offset < start_offset or header.next_offset > end_offset:
                partial.append(batch)
            elif header.max_timestamp > (best.header.max_timestamp if best else NO_TIMESTAMP):
                best = batch
        if walk and walk.is_paused:
            break
    found = [
        record
        for batch in ([*partial, best] if best else partial)
        for record in _records(*batch)
        if start_offset <= record.offset < end_offset and record.timestamp > NO_TIMESTAMP
    ]
    return max(found, key=lambda record: (record.timestamp, -record.offset), default=None)


def _is_older(segment: Segment, timestamp_ms: int) -> bool:
    """Return whether all records of a segment are known to be older than `timestamp_ms`."""
    return not segment.holes and segment.largest.timestamp < timestamp_ms


def _latest_candidates(
    segment: Segment, start_offset: int, end_offset: int, walk: Walk | None
) -> Iterator[StoredBatch]:
    """Yield the batches that can have the segment's latest record between the two offsets.

    If the batch with the largest timestamp of the whole segment is between them, that is the only
    one. If it is later, the indexes narrow the search. If it is deleted, all batches between the
    offsets are candidates.
    """
    for hole in segment.holes:
        if hole.start_offset < end_offset and hole.end_offset > start_offset:
            raise hole.error(segment.path("log"))
    largest_offset = segment.largest.offset
    if start_offset <= largest_offset < end_offset:
        for position, header in segment.headers(largest_offset):
            if header.base_offset < start_offset:
                break
            yield StoredBatch(segment, position, header)
            return
    known = segment.largest_below(end_offset)
    if known is not None and start_offset <= known[0]:
        for position, header in islice(segment.headers(known[0]), 1):
            if header.base_offset >= start_offset:
                yield StoredBatch(segment, position, header)
                start_offset = max(known)
    for position, header in segment.headers(start_offset):
        if header.base_offset >= end_offset or (walk and walk.pauses_at(header)):
            return
        yield StoredBatch(segment, position, header)


def _records(segment: Segment, position: int, header: BatchHeader) -> Iterator[FoundOffset]:
    """Yield the records of the batch at `position`, or one for the whole batch if unreadable."""
    segment.check(header.last_offset, position + header.size_bytes)
    epoch = header.partition_leader_epoch
    try:
        records = list(open_batch(segment.file.pread(header.size_bytes, position), header))
    except ProtocolError:
        yield _from_header(header)
        return
    for record in records:
        yield FoundOffset(record.offset, record.timestamp, epoch)


def _from_header(header: BatchHeader) -> FoundOffset:
    """Return a batch's base offset and max timestamp, as the result if its records are not read."""
    return FoundOffset(header.base_offset, header.max_timestamp, header.partition_leader_epoch)
