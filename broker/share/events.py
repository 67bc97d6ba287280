"""The log lines that say why records came back or were given up.

A group gets one line of level "info" for each cause within INTERVAL_S. The others have the level
"debug", so `minikafka events` shows them only on request.
"""

import logging
from collections.abc import Callable, Hashable

from ...hosting.log_limit import LogLimit
from ..config.options import shown
from ..runtime.events import DECIDED_BY
from ..runtime.refusal_log import INTERVAL_S
from .sessions import ShareSessions
from .window import Cause, Returned, Window

_BECAUSE = {
    Cause.RELEASED: ("member {} has released {}", Window.acknowledge),
    Cause.REJECTED: ("member {} has rejected {}", Window.acknowledge),
    Cause.LOCK_EXPIRED: ("the lock of member {} has expired", Window.expire),
    Cause.SESSION_CLOSED: ("the share session of member {} has ended", Window.release_all),
}
"""The reason for each cause, and the function that decides."""
_BACK = "share group %s: %s of %s came back after delivery %d, because %s"
_REJECTED = "share group %s: gave up %s of %s after delivery %d, because %s"
_AT_LIMIT = "share group %s: gave up %s of %s, because delivery %d has reached the limit, and %s"
_DELETED = "share group %s: %d unfinished offsets of %s are deleted; the log starts at offset %d"
_STARTED = "share group %s: starts at offset %d of %s, because share.auto.offset.reset is %s"
_LOADED = (
    "share group %s: this broker delivers %s from offset %d in leader epoch %d; any records that "
    "an earlier leader had locked come back"
)

log = logging.getLogger("minikafka.share")


class ShareEvents:
    """Writes the log lines of all share partitions; `now` is a monotonic clock in seconds."""

    def __init__(self, now: Callable[[], float], sessions: ShareSessions) -> None:
        self._now = now
        self._sessions = sessions
        self._limit = LogLimit(INTERVAL_S)

    def returned(self, group_id: str, partition: object, returned: list[Returned]) -> None:
        """Log why records come back or are given up."""
        for run, cause, is_given_up in returned:
            level = self._level((group_id, cause, is_given_up))
            if not log.isEnabledFor(level):
                continue
            text = _REJECTED if cause is Cause.REJECTED else _AT_LIMIT if is_given_up else _BACK
            first, last, status = run.first_offset, run.end_offset - 1, run.status
            offsets = f"offset {first}" if first == last else f"offsets {first} to {last}"
            reason, function = _BECAUSE[cause]
            member = shown(self._sessions.member_name(group_id, status.member_id))
            because = reason.format(member, "it" if first == last else "them")
            values = shown(group_id), offsets, partition, status.delivery_count, because
            log.log(level, text, *values, extra={DECIDED_BY: function})

    def started(self, group_id: str, partition: object, offset: int, strategy: str) -> None:
        """Log where a group starts in a partition in which it had no start offset."""
        level = self._level((group_id, _STARTED))
        log.log(level, _STARTED, shown(group_id), offset, partition, strategy)

    def deleted(self, group_id: str, partition: object, count: int, log_start_offset: int) -> None:
        """Log that retention or DeleteRecords was faster than the group."""
        level = self._level((group_id, _DELETED))
        log.log(level, _DELETED, shown(group_id), count, partition, log_start_offset)

    def loaded(self, group_id: str, partition: object, offset: int, leader_epoch: int) -> None:
        """Log where a leader continues."""
        level = self._level((group_id, _LOADED, leader_epoch))
        log.log(level, _LOADED, shown(group_id), partition, offset, leader_epoch)

    def _level(self, kind: Hashable) -> int:
        return logging.INFO if self._limit.admit(self._now(), kind) else logging.DEBUG
