"""Retention: which of a log's oldest segments can be deleted. PURE.

    a segment is deleted if                                           in topics with cleanup.policy
    the next one begins at or below the log start                     any
    the log without it still has `retention.bytes`                    delete
    its newest record is older than `retention.ms`                    delete
        (without timestamps: the file was last modified before that)

Whole segments are deleted, from the oldest on, up to the first that must stay. So a record with a
timestamp in the future keeps its segment, and all later ones, until that time has passed.
`message.timestamp.after.max.ms` limits the timestamps that producers may send, unless the broker's
clock is wrong too; `housekeeping` warns of such segments. Records at or above the high watermark
are never deleted. The active segment can be deleted too: the caller rolls the log first.

Only the leader applies these rules. Other replicas delete what is below the log start, which they
get from the leader: `count_below_start`.

Not supported: retention in tiered storage.
"""

from collections.abc import Sequence
from typing import Protocol

from ...protocol.lazy_dataclass import dataclass

UNLIMITED = -1


class RetainedSegment(Protocol):
    """The attributes of a segment that retention and compaction need."""

    base_offset: int
    next_offset: int

    @property
    def size_bytes(self) -> int:
        """The size of the .log file."""
        ...

    @property
    def newest_ms(self) -> int:
        """The largest timestamp in the segment, or the time of its last write if it has none."""
        ...


@dataclass(frozen=True, slots=True)
class Retention:
    """A topic's options `retention.bytes` and `retention.ms`; UNLIMITED for no limit."""

    retention_ms: int = UNLIMITED
    retention_bytes: int = UNLIMITED


def count_deletable(
    segments: Sequence[RetainedSegment],
    retention: Retention,
    log_start_offset: int,
    high_watermark: int,
    now_ms: int,
) -> int:
    """Return how many of the oldest segments can be deleted. An empty active one always stays."""
    committed = _count_committed(segments, high_watermark)
    count = 0
    closed = min(committed, len(segments) - 1)
    while count < closed and segments[count + 1].base_offset <= log_start_offset:
        count += 1
    if count == committed - 1 and segments[count].next_offset <= log_start_offset:
        count += 1  # The active segment may be all that fills a small volume.
    if retention.retention_bytes != UNLIMITED:
        surplus_bytes = sum(one.size_bytes for one in segments[count:]) - retention.retention_bytes
        while count < committed and surplus_bytes >= segments[count].size_bytes:
            surplus_bytes -= segments[count].size_bytes
            count += 1
    if retention.retention_ms != UNLIMITED:
        oldest_ms = now_ms - retention.retention_ms
        while count < committed and segments[count].newest_ms < oldest_ms:
            count += 1
    return count


def count_below_start(segments: Sequence[RetainedSegment], log_start_offset: int) -> int:
    """Return the number of segments that have records, and only below the log start.

    That may include the active one: the leader has then deleted all its records.
    """
    count = 0
    while count < len(segments) and segments[count].next_offset <= log_start_offset:
        count += 1
    return count - (count == len(segments) and not segments[-1].size_bytes)


def _count_committed(segments: Sequence[RetainedSegment], high_watermark: int) -> int:
    """Return the number of segments that have records, and only below the high watermark."""
    count = len(segments)
    while count and (
        segments[count - 1].next_offset > high_watermark or not segments[count - 1].size_bytes
    ):
        count -= 1
    return count
