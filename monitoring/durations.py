"""How long repeated operations took: number, sum and quantiles, for metrics. PURE.

Each duration is counted in one of 64 classes. Their limits grow by a quarter, from 50 µs to about a
minute, so a quantile is at most a quarter too high. Quantiles cover the last one to two minutes, if
they are read at least once a minute.
"""

from bisect import bisect_left
from collections.abc import Sequence
from itertools import accumulate
from typing import Final

LIMITS_S: Final = tuple(50e-6 * 1.25**step for step in range(63))
WINDOW_S: Final = 60.0


class Durations:
    """The durations of one kind of operation."""

    __slots__ = ("_counts", "_earlier_counts", "_since_s", "count", "total_s")

    def __init__(self) -> None:
        self.count = 0
        self.total_s = 0.0
        self._counts = _no_counts()
        """The operations of each class since `_since_s`."""
        self._earlier_counts = _no_counts()
        """The same for the time window before."""
        self._since_s = 0.0

    def add(self, duration_s: float) -> None:
        """Count one operation."""
        self.count += 1
        self.total_s += duration_s
        self._counts[bisect_left(LIMITS_S, duration_s)] += 1

    def quantiles_s(self, shares: Sequence[float], now_s: float) -> list[float]:
        """Return, for each share, the duration that this share of recent operations did not exceed.

        `now_s` is monotonic. The result is empty if there were no recent operations.
        """
        totals = list(accumulate(map(sum, zip(self._counts, self._earlier_counts, strict=True))))
        if now_s - self._since_s >= WINDOW_S:
            self._earlier_counts, self._counts = self._counts, _no_counts()
            self._since_s = now_s
        if not totals[-1]:
            return []
        classes = (bisect_left(totals, share * totals[-1]) for share in shares)
        return [LIMITS_S[min(each, len(LIMITS_S) - 1)] for each in classes]


def _no_counts() -> list[int]:
    return [0] * (len(LIMITS_S) + 1)
