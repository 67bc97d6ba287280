"""The retry policy of a worker: how often a record is tried, and where it waits in between.

RetriesInMemory   a `Worker` keeps the record, and so the order of its key
DelayedRetries    the worker of a queue writes it to the cluster (see tasks/worker)
"""

from collections.abc import Coroutine
from dataclasses import dataclass
from typing import Any, ClassVar, NamedTuple, Protocol

from .handler import Decision, Reject
from .in_flight import Work
from .pauses import Backoff


class Tries(NamedTuple):
    """How often a record has been tried, how often it may be, and how long it waits in between."""

    made: int
    allowed: int
    backoff: Backoff
    are_attempts: bool = True
    """False if these tries do not use up attempts, because the worker lacked the job's task."""

    def are_over(self, decision: Decision | None) -> bool:
        """Return whether the worker gives the record up after a failure with this decision."""
        return self.made >= self.allowed or isinstance(decision, Reject)

    def delay_s(self) -> float:
        """Return the backoff before the next try."""
        return self.backoff.delay_s(self.made - 1)


class RetryPolicy(Protocol):
    """What the dispatcher asks before a call of the handler, and after a failed one."""

    TRACES_FIRST_FAILURE: ClassVar[bool]
    """Whether to log the traceback of the first failure: the last may come only a day later."""

    def prepare(self, work: Work) -> None:
        """Give a record its name, its earlier failures and its time limit, before a call."""
        ...

    def tries_of(self, work: Work, decision: Decision | None) -> Tries:
        """Return the record's tries so far, their limit and the backoff, after a failed call.

        The count includes that call. `decision` is the Retry or the like that it raised, if any.
        """
        ...

    def store(
        self, work: Work, delay_s: float, error: BaseException
    ) -> Coroutine[Any, Any, bool] | None:
        """Return a coroutine that stores the record in the cluster, for a retry after `delay_s`.

        If this returns None, or the coroutine returns False, the record waits in the worker
        instead.
        """
        ...

    def postpone(self, work: Work, delay_s: float) -> Coroutine[Any, Any, bool] | None:
        """Return a coroutine that stores the record for a later call, without using an attempt.

        If this returns None, or the coroutine returns False, the record waits in the worker
        instead.
        """
        ...

    async def close(self) -> None:
        """Close the policy's connections at once."""
        ...


@dataclass(frozen=True, slots=True)
class RetriesInMemory:
    """The retry policy of a plain worker: one limit for all records, which wait in its memory."""

    TRACES_FIRST_FAILURE: ClassVar[bool] = False

    max_attempts: int
    backoff: Backoff

    def prepare(self, work: Work) -> None:
        """Do nothing: the count of attempts starts again when a record is read."""

    def tries_of(self, work: Work, decision: Decision | None) -> Tries:
        """Return the attempts, with the worker's limits."""
        return Tries(work.failures + 1, self.max_attempts, self.backoff)

    def store(self, work: Work, delay_s: float, error: BaseException) -> None:
        """Return None, so that the record waits for its retry in the worker's memory."""

    def postpone(self, work: Work, delay_s: float) -> None:
        """Return None, so that the postponed record waits in the worker's memory."""

    async def close(self) -> None:
        """Do nothing."""
