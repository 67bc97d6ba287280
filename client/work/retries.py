"""The retry policy of a worker: how often a record is tried, and where it waits in between.

RetriesInMemory   a `Worker` keeps the record, and so the order of its key
DelayedRetries    the worker of a queue writes it to the cluster (see tasks/worker)
"""

from collections.abc import Coroutine
from dataclasses import dataclass
from typing import Any, ClassVar, NamedTuple, Protocol

from .handler import Decision
from .in_flight import Work
from .pauses import Backoff


class Tries(NamedTuple):
    """How often a record has been tried, how often it may be, and how long it waits in between."""

    made: int
    allowed: int
    backoff: Backoff
    are_attempts: bool = True
    """False for the tries of workers that do not have the job's task."""

    def delay_s(self) -> float:
        """Return the backoff before the next try."""
        return self.backoff.delay_s(self.made - 1)


class RetryPolicy(Protocol):
    """What the dispatcher asks before a call of the handler, and after a failed one."""

    TRACES_FIRST_FAILURE: ClassVar[bool]
    """Whether the first failure logs its traceback, because the last one may be a day later."""

    def prepare(self, work: Work) -> None:
        """Give a record its name, its earlier failures and its time limit, before a call."""
        ...

    def tries_of(self, work: Work, decision: Decision | None) -> Tries:
        """Return the tries of a record, including the one that has just ended in this way."""
        ...

    def store(
        self, work: Work, delay_s: float, error: BaseException
    ) -> Coroutine[Any, Any, bool] | None:
        """Return the write of the next attempt; without one, or if it fails, the record stays."""
        ...

    def postpone(self, work: Work, delay_s: float) -> Coroutine[Any, Any, bool] | None:
        """Return the write of the same attempt for a later time, as `store` does."""
        ...

    async def close(self) -> None:
        """Close the policy's connections at once."""
        ...


@dataclass(frozen=True, slots=True)
class RetriesInMemory:
    """All records have the same limits, and back off in the worker."""

    TRACES_FIRST_FAILURE: ClassVar[bool] = False

    max_attempts: int
    backoff: Backoff

    def prepare(self, work: Work) -> None:
        """Do nothing: the count of attempts starts again when a record is read."""

    def tries_of(self, work: Work, decision: Decision | None) -> Tries:
        """Return the attempts, with the worker's limits."""
        return Tries(work.failures + 1, self.max_attempts, self.backoff)

    def store(self, work: Work, delay_s: float, error: BaseException) -> None:
        """Write nothing."""

    def postpone(self, work: Work, delay_s: float) -> None:
        """Write nothing."""

    async def close(self) -> None:
        """Do nothing."""
