"""What a worker counts and measures."""

import math
from dataclasses import dataclass, field
from typing import Final

BUCKETS: Final = 400
SMALLEST_S: Final = 1e-6
GROWTH: Final = 1.05
_SCALE: Final = 1 / math.log(GROWTH)


class Durations:
    """The distribution of many durations."""

    __slots__ = ("_buckets", "_sum_s", "count", "max_s")

    def __init__(self) -> None:
        """Start without durations."""
        self._buckets = [0] * BUCKETS
        self._sum_s = 0.0
        self.count = 0
        self.max_s = 0.0

    def add(self, duration_s: float) -> None:
        """Count a duration."""
        self.count += 1
        self._sum_s += duration_s
        if duration_s > self.max_s:
            self.max_s = duration_s
        steps = int(math.log(duration_s / SMALLEST_S) * _SCALE) if duration_s > SMALLEST_S else 0
        self._buckets[min(steps, BUCKETS - 1)] += 1

    @property
    def average_ms(self) -> float:
        """Return the arithmetic mean; 0 without durations."""
        return self._sum_s * 1000 / self.count if self.count else 0.0

    def percentile_ms(self, percent: float) -> float:
        """Return what `percent` of the durations do not exceed, within 5 %; 0 without durations."""
        if not 0 < percent <= 100:
            raise ValueError(f"percent must be above 0 and at most 100, not {percent}")
        wanted = self.count * percent / 100
        seen = 0
        for index, count in enumerate(self._buckets):
            seen += count
            if count and seen >= wanted:
                upper_s = SMALLEST_S * GROWTH ** (index + 1)
                # The last bucket has no upper bound; the maximum may be below that of the others.
                is_last = index == BUCKETS - 1
                return (self.max_s if is_last else min(upper_s, self.max_s)) * 1000
        return 0.0


@dataclass(slots=True)
class WorkStatistics:
    """The counters of one worker."""

    in_flight: int = 0
    """Records that wait or are being processed."""
    done: int = 0
    """Records that the handler processed."""
    failed: int = 0
    """Records whose last attempt failed: dead letters, or the one that stopped the worker."""
    retried: int = 0
    """Failed attempts that are repeated."""
    overdue: int = 0
    """Attempts that exceeded their time limit; each was logged once."""
    wait: Durations = field(default_factory=Durations)
    """Time from reading a record to the start of its first attempt."""
    work: Durations = field(default_factory=Durations)
    """Duration of each attempt."""
