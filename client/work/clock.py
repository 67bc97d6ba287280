"""The clock for a worker's delays and backoff, which a test can advance."""

import time
from contextlib import AbstractContextManager, nullcontext
from typing import Final, Protocol


class Clock(Protocol):
    """The system's clock, plus an advance; `minikafka.testing` has one for each broker."""

    @property
    def ahead_s(self) -> float:
        """The seconds by which this clock is ahead of the real time."""
        ...

    def keep_sessions(self, group_id: str | None) -> AbstractContextManager[object]:
        """Within a `with` block, do not let an advance end the sessions of this group."""
        ...


def time_s(clock: Clock) -> float:
    """Return the seconds since 1970 by this clock."""
    return time.time() + clock.ahead_s


class _RealClock:
    ahead_s = 0.0

    def keep_sessions(self, group_id: str | None) -> AbstractContextManager[object]:
        return nullcontext()


REAL_CLOCK: Final[Clock] = _RealClock()
