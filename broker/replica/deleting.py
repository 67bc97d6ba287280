"""Deleting the oldest records of a partition, by DeleteRecords and by retention.

Only the leader decides to move the log start, and only while it has a lease from the controller. If
a follower deleted records on its own, it would stay in sync without them, and pass the loss on when
it becomes the leader.

The log start never passes the high watermark, and the leader epochs below it are forgotten.
`housekeeping.py` decides when to delete, and makes each step durable.
"""

from ...protocol.errors import ErrorCode
from ..log.retention import UNLIMITED, Retention, count_below_start, count_deletable
from ..log.segment import Segment
from ..runtime.process import ExpirationClock
from .partition import Partition

TO_HIGH_WATERMARK = -1
"""In a DeleteRecords request, this offset means "delete up to the high watermark"."""


def delete_records(partition: Partition, offset: int) -> ErrorCode:
    """Move the log start to `offset` or TO_HIGH_WATERMARK; an earlier offset changes nothing.

    Retention deletes the segments below it later.
    """
    if not partition.config.allows_delete_records:
        return ErrorCode.POLICY_VIOLATION
    if offset == TO_HIGH_WATERMARK:
        offset = partition.high_watermark
    if not 0 <= offset <= partition.high_watermark:
        return ErrorCode.OFFSET_OUT_OF_RANGE
    move_start(partition, offset)
    return ErrorCode.NONE


def move_start(partition: Partition, offset: int) -> None:
    """Make `offset` the log start, unless that is later already."""
    if offset > partition.log.log_start_offset:
        partition.log.advance_start(offset)
        partition.epochs.truncate_to_start(offset)


def expired_segments(partition: Partition, clock: ExpirationClock) -> list[Segment]:
    """Return the oldest segments that exceed retention.ms or retention.bytes.

    Segments that are already entirely below the log start are left out.
    """
    config, log = partition.config, partition.log
    if not config.allows_deletion:
        return []
    retention = Retention(config.retention_ms, config.retention_bytes)
    now_ms = clock.now_ms(retention.retention_ms)
    count = count_deletable(
        log.segments, retention, log.log_start_offset, partition.high_watermark, now_ms
    )
    expired = log.segments[: _without_unsettled(partition, count)]
    return [each for each in expired if each.next_offset > log.log_start_offset]


def has_segment_below_start(partition: Partition) -> bool:
    """Whether the first segment of an open replica has only deleted records."""
    count = count_below_start(partition.log.segments, partition.log.log_start_offset)
    return not partition.is_removed and _without_unsettled(partition, count) > 0


def _without_unsettled(partition: Partition, count: int) -> int:
    """Limit `count`, a number of oldest segments to delete, to protect uncommitted records.

    The active segment is excluded unless the high watermark has reached the end of the log.
    """
    is_settled = partition.log.log_end_offset == partition.high_watermark
    return count if is_settled else min(count, len(partition.log.segments) - 1)


def has_first_segment_from_future(partition: Partition, now_ms: int) -> bool:
    """Whether timestamps in the future keep retention.ms from deleting the first segment.

    That blocks the deletion of all later segments too. The timestamps count only if they are
    further ahead than the topic permits, which shows that a clock was wrong at the time.
    """
    config = partition.config
    if not config.allows_deletion or config.retention_ms == UNLIMITED:
        return False
    latest_ms = now_ms + config.message_timestamp_after_max_ms
    return partition.log.segments[0].largest.timestamp > latest_ms
