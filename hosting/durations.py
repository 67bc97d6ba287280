"""How long repeated operations took: number, sum, maximum and quantiles. PURE.

Each duration is counted in one of 400 buckets, each 5 % wider than the previous one, from a
microsecond to five minutes. So a quantile is at most 5 % too high, in constant memory; average and
maximum are exact.

A worker reports percentiles since its start. A broker reports recent quantiles: they cover the last
one to two minutes, if they are read at least once a minute.
"""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from itertools import accumulate
from operator import sub
from typing import Final

BUCKETS: Final = 400
LIMITS_S: Final = tuple(1e-6 * 1.05**step for step in range(1, BUCKETS))
"""The upper limit of each bucket but the last."""
WINDOW_S: Final = 60.0
_EMPTY: Final[tuple[int, ...]] = (0,) * BUCKETS


class Durations:
    """The durations of one kind of operation."""

    __slots__ = ("_at_earlier", "_at_window", "_buckets", "_window_s", "count", "max_s", "total_s")

    def __init__(self) -> None:
        """Start without durations."""
        self.count = 0
        self.total_s = 0.0
        self.max_s = 0.0
        self._buckets = list(_EMPTY)
        self._window_s = 0.0
        """The start of the current time window."""
        self._at_window: Sequence[int] = _EMPTY
        """The buckets at that time."""
        self._at_earlier: Sequence[int] = _EMPTY
        """The buckets at the start of the window before."""

    def __repr__(self) -> str:
        return f"<Durations: {self.count}, {self.average_ms:g} ms on average>"

    def add(self, duration_s: float) -> None:
        """Count one operation."""
        self.count += 1
        self.total_s += duration_s
        if duration_s > self.max_s:
            self.max_s = duration_s
        self._buckets[bisect_left(LIMITS_S, duration_s)] += 1

    @property
    def average_ms(self) -> float:
        """Return the arithmetic mean; 0 without durations."""
        return self.total_s * 1000 / self.count if self.count else 0.0

    def percentile_ms(self, percent: float) -> float:
        """Return what `percent` of the durations do not exceed, within 5 %; 0 without durations."""
        if not 0 < percent <= 100:
            raise ValueError(f"percent must be above 0 and at most 100, not {percent}")
        return self._limit_s(list(accumulate(self._buckets)), self.count * percent / 100) * 1000

    def quantiles_s(self, shares: Iterable[float], now_s: float) -> list[float]:
        """Return, for each share, the duration that this share of recent operations did not exceed.

        `now_s` is monotonic. The result is empty if there were no recent operations.
        """
        totals = list(accumulate(map(sub, self._buckets, self._at_earlier)))
        if now_s - self._window_s >= WINDOW_S:
            self._at_earlier, self._at_window = self._at_window, tuple(self._buckets)
            self._window_s = now_s
        return [self._limit_s(totals, share * totals[-1]) for share in shares] if totals[-1] else []

    def _limit_s(self, totals: list[int], rank: float) -> float:
        """Return the limit of the bucket in which the running totals reach `rank`."""
        index = bisect_left(totals, rank)
        return min(LIMITS_S[index], self.max_s) if index < len(LIMITS_S) else self.max_s
