"""Log lines for refused requests: at most one every ten seconds for each kind.

Clients retry many errors without reporting them, so the broker's log must contain the cause. But
they retry several times a second, which must not fill the log.
"""

import logging
from collections.abc import Callable, Hashable

from ...hosting.log_limit import LogLimit

INTERVAL_S = 10.0


class RefusalLog:
    """Logs refused requests, but not each repetition; `now` is a monotonic clock in seconds."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._limit = LogLimit(INTERVAL_S)

    def warn(
        self,
        log: logging.Logger,
        kind: Hashable,
        message: str,
        *values: object,
        level: int = logging.WARNING,
    ) -> None:
        """Log a refusal, unless one of the same kind was logged less than INTERVAL_S ago."""
        if not (count := self._limit.admit(self._now(), kind)):
            return
        if count > 1:
            message += f" (repeated {count - 1} times since the last line)"
        log.log(level, message, *values, stacklevel=2)
