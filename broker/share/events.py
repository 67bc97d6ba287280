"""The log lines that say why records came back or were given up.

A group gets one line of level "info" for each cause within INTERVAL_S. The others have the level
"debug", so `minikafka events` shows them only on request.
"""

import logging
from collections.abc import Callable, Hashable

from ..options import shown
from ..refusal_log import INTERVAL_S, MAX_KINDS
from .window import Cause, Returned

_BECAUSE = {
    Cause.RELEASED: "member {} has released them",
    Cause.REJECTED: "member {} has rejected them",
    Cause.LOCK_EXPIRED: "the lock of member {} has expired",
    Cause.SESSION_CLOSED: "the share session of member {} has ended",
}
_BACK = "share group %s: offsets %d to %d of %s come back after delivery %d, because %s"
_GIVEN_UP = "share group %s: offsets %d to %d of %s are given up after delivery %d, because %s"
_DELETED = "share group %s: %d unfinished offsets of %s are deleted; the log starts at offset %d"
_LOADED = (
    "share group %s: this broker delivers %s from offset %d in leader epoch %d; locks of an "
    "earlier leader have ended"
)

log = logging.getLogger("minikafka.share")


class ShareEvents:
    """Writes the log lines of all share partitions; `now` is a monotonic clock in seconds."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._logged_s: dict[Hashable, float] = {}

    def returned(self, group_id: str, partition: object, returned: list[Returned]) -> None:
        """Log why records come back or are given up."""
        for run, cause, is_given_up in returned:
            level = self._level((group_id, cause, is_given_up))
            if log.isEnabledFor(level):
                text, status = _GIVEN_UP if is_given_up else _BACK, run.status
                because = _BECAUSE[cause].format(shown(status.member_id))
                values = run.first_offset, run.end_offset - 1, partition, status.delivery_count
                log.log(level, text, shown(group_id), *values, because)

    def deleted(self, group_id: str, partition: object, count: int, log_start_offset: int) -> None:
        """Log that retention or DeleteRecords was faster than the group."""
        level = self._level((group_id, _DELETED))
        log.log(level, _DELETED, shown(group_id), count, partition, log_start_offset)

    def loaded(self, group_id: str, partition: object, offset: int, leader_epoch: int) -> None:
        """Log where a leader continues."""
        level = self._level((group_id, _LOADED, leader_epoch))
        log.log(level, _LOADED, shown(group_id), partition, offset, leader_epoch)

    def _level(self, kind: Hashable) -> int:
        now_s, logged_s = self._now(), self._logged_s.get(kind)
        if logged_s is not None and now_s - logged_s < INTERVAL_S:
            return logging.DEBUG
        if len(self._logged_s) == MAX_KINDS:
            self._logged_s.clear()
        self._logged_s[kind] = now_s
        return logging.INFO
