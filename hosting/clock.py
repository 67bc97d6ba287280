"""The clock for a worker's delays and backoff, which a test can advance."""

import time
from contextlib import AbstractContextManager, nullcontext
from typing import Final, Protocol


class Clock(Protocol):
    """The system's clock plus an offset, which a test can increase to skip delays.

    Each broker of `minikafka.testing` has such a clock.
    """

    @property
    def ahead_s(self) -> float:
        """The seconds by which this clock is ahead of the real time."""
        ...

    def keep_sessions(self, group_id: str | None) -> AbstractContextManager[object]:
        """Return a context in which advancing the clock does not time out this group's members."""
        ...


def time_s(clock: Clock) -> float:
    """Return the seconds since 1970 by this clock."""
    return time.time() + clock.ahead_s


class SystemClock:
    """A clock whose offset never changes."""

    def __init__(self, ahead_s: float = 0.0) -> None:
        self.ahead_s = ahead_s

    def keep_sessions(self, group_id: str | None) -> AbstractContextManager[object]:
        """Do nothing, because this clock never jumps."""
        return nullcontext()


REAL_CLOCK: Final[Clock] = SystemClock()
