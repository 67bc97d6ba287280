"""Keeps a lasting or repeated problem from filling the log. PURE.

if limit.admit(now_s):
    log.warning("cannot fetch from broker %d", broker_id)
"""

from collections.abc import Hashable
from math import inf
from typing import Final

MAX_KINDS: Final = 1000
"""With more kinds of line, the one whose last line is the oldest is forgotten."""


class LogLimit:
    """Admits one line of each kind in `interval_s`, and none before the time `first_s`.

    All times are seconds of a monotonic clock.
    """

    def __init__(self, interval_s: float, first_s: float = -inf) -> None:
        self._interval_s = interval_s
        self._first_s = first_s
        self._kinds: dict[Hashable, tuple[float, int]] = {}
        """For each kind, when its next line is due, and how many were left out since its last."""

    def is_due(self, now_s: float, kind: Hashable = None) -> bool:
        """Return whether a line would be admitted now."""
        return now_s >= self._kinds.get(kind, (self._first_s, 0))[0]

    def admit(self, now_s: float, kind: Hashable = None) -> int:
        """Return 0 if a line must be left out, or else the number of lines that it stands for."""
        due_s, left_out = self._kinds.get(kind, (self._first_s, 0))
        is_due = now_s >= due_s
        if is_due:
            self._kinds.pop(kind, None)
        self._kinds[kind] = (now_s + self._interval_s, 0) if is_due else (due_s, left_out + 1)
        if len(self._kinds) > MAX_KINDS:
            del self._kinds[next(iter(self._kinds))]
        return left_out + 1 if is_due else 0
