"""Log lines for refused requests: at most one every ten seconds for each kind.

Clients retry many errors without reporting them, so the broker's log must contain the cause. But
they retry several times a second, which must not fill the log.
"""

import logging
from collections.abc import Callable, Hashable

INTERVAL_S = 10.0
MAX_KINDS = 1000


class RefusalLog:
    """Logs refused requests, but not each repetition; `now` is a monotonic clock in seconds."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._kinds: dict[Hashable, tuple[float, int]] = {}  # (time of the line, repetitions)

    def warn(
        self,
        log: logging.Logger,
        kind: Hashable,
        message: str,
        *values: object,
        level: int = logging.WARNING,
    ) -> None:
        """Log a refusal, unless one of the same kind was logged less than INTERVAL_S ago."""
        now_s = self._now()
        logged_s, repeated = self._kinds.get(kind, (now_s - INTERVAL_S, 0))
        if now_s - logged_s < INTERVAL_S:
            self._kinds[kind] = logged_s, repeated + 1
            return
        self._kinds.pop(kind, None)
        if len(self._kinds) == MAX_KINDS:
            del self._kinds[next(iter(self._kinds))]
        self._kinds[kind] = now_s, 0
        if repeated:
            message, values = (
                f"{message} (repeated %d times since the last line)",
                (*values, repeated),
            )
        log.log(level, message, *values, stacklevel=2)
