"""Chooses between a short and a long time limit, by how long the last attempt took. PURE.

A short limit soon ends the wait for something that will never come. But if the other side is only
slow, each retry would be just as late. So after a slow attempt, the next one gets more time.
"""

from math import inf


class Patience:
    """Whether a recurring operation has been slow. All times are monotonic, in milliseconds."""

    __slots__ = ("_memory_ms", "_slow_until_ms", "_usual_limit_ms")

    def __init__(self, usual_limit_ms: int, memory_ms: float = inf) -> None:
        """A slow attempt counts for `memory_ms` after its end, or until the next one has ended."""
        self._usual_limit_ms = usual_limit_ms
        self._memory_ms = memory_ms
        self._slow_until_ms = -inf

    def note(self, began_ms: float, now_ms: float) -> None:
        """Note the end of an attempt, by its result or by its time limit."""
        # A write waits for one or two flushes of a follower: the next may take twice as long.
        is_slow = 2 * (now_ms - began_ms) > self._usual_limit_ms
        self._slow_until_ms = now_ms + self._memory_ms if is_slow else -inf

    def limit_ms(self, long_limit_ms: int, now_ms: float) -> int:
        """Return the time limit of the next attempt."""
        return long_limit_ms if now_ms < self._slow_until_ms else self._usual_limit_ms
