"""Deleting the oldest records of a partition, by DeleteRecords and by retention.

Only a leader with a lease moves the log start. If a follower did, it would stay in sync without the
records, and pass the loss on when it becomes the leader.

The log start never passes the high watermark, and the leader epochs below it are forgotten.
`housekeeping.py` decides when to delete, and makes each step durable.
"""

from ...protocol.errors import ErrorCode
from ..log.retention import UNLIMITED, Retention, count_below_start, count_deletable
from ..process import ExpirationClock
from .partition import Partition

TO_HIGH_WATERMARK = -1
"""The offset with which a DeleteRecords request stands for the high watermark."""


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
    if offset > partition.log.log_start_offset:
        partition.log.advance_start(offset)
        partition.epochs.truncate_to_start(offset)
    return ErrorCode.NONE


def count_deletable_segments(partition: Partition, clock: ExpirationClock) -> int:
    """Return the number of segments at the start of the log that retention may delete."""
    config, log = partition.config, partition.log
    if partition.is_leader:
        retention = Retention()
        if config.allows_deletion:
            retention = Retention(config.retention_ms, config.retention_bytes)
        now_ms = clock.now_ms(retention.retention_ms)
        count = count_deletable(
            log.segments, retention, log.log_start_offset, partition.high_watermark, now_ms
        )
    else:
        count = count_below_start(log.segments, log.log_start_offset)
    is_settled = log.log_end_offset == partition.high_watermark
    return count if is_settled else min(count, len(log.segments) - 1)


def has_first_segment_from_future(partition: Partition, now_ms: int) -> bool:
    """Whether wrong timestamps protect the first segment, and all later ones, from deletion.

    They are further ahead than the topic permits, so a clock was wrong when they were written.
    """
    config = partition.config
    if not config.allows_deletion or config.retention_ms == UNLIMITED:
        return False
    latest_ms = now_ms + config.message_timestamp_after_max_ms
    return partition.log.segments[0].largest.timestamp > latest_ms


def delete_oldest_segment(partition: Partition) -> None:
    """Delete the first segment of the log, which must not be the active one."""
    partition.log.delete_oldest()
    partition.epochs.truncate_to_start(partition.log.log_start_offset)
