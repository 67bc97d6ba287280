"""Lets an option whose name ends with a unit of time also take a timedelta. PURE."""

import math
from datetime import timedelta


def in_seconds[T](duration: timedelta | T) -> float | T:
    """Return the seconds of a timedelta, and any other value as it is."""
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def in_ms[T](duration: timedelta | T) -> int | T:
    """Return the milliseconds of a timedelta, rounded up, and any other value as it is."""
    if isinstance(duration, timedelta):
        return math.ceil(duration / timedelta(milliseconds=1))
    return duration
