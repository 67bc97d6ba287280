"""The retry policy of a worker: how often a record is tried, and where it waits in between.

RetriesInMemory   a `Worker` keeps the record, and so the order of its key
DelayedRetries    the worker of a queue writes it to the cluster (see tasks/worker)
"""

from collections.abc import Coroutine
from dataclasses import dataclass
from typing import Any, ClassVar, Protocol

from .pauses import Backoff
from .queue import Work


class RetryPolicy(Protocol):
    """What the dispatcher asks before a call of the handler, and after a failed one."""

    TRACES_FIRST_FAILURE: ClassVar[bool]
    """Whether the first failure logs its traceback, because the last one may be a day later."""

    def prepare(self, work: Work) -> None:
        """Give a record its name, its earlier failures and its time limit, before a call."""
        ...

    def limits_of(self, work: Work) -> tuple[int, Backoff]:
        """Return the attempts of a record, including the first, and its backoff."""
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

    def limits_of(self, work: Work) -> tuple[int, Backoff]:
        """Return the worker's limits."""
        return self.max_attempts, self.backoff

    def store(self, work: Work, delay_s: float, error: BaseException) -> None:
        """Write nothing."""

    def postpone(self, work: Work, delay_s: float) -> None:
        """Write nothing."""

    async def close(self) -> None:
        """Do nothing."""
