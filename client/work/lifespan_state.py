"""Whether a queue's lifespan is open, and what it means for a job if it is not.

A lifespan is the context manager for the resources of tasks. It can end too early, for example if
a task in its TaskGroup fails. `tasks/lifespan.py` then enters it again, and reports each change:

    lifespan ──> LifespanWatch ──> tasks/worker/lifespan_guard      with tasks or threads
    lifespan ──> LifespanWatch ──> child_monitor ──> the same       with processes
"""

import math
from collections.abc import Callable
from contextvars import ContextVar
from typing import Final, NamedTuple

from .handler import CannotStartHandler, Postpone, Retry, decision_of

FIRST_WAIT_S: Final = 0.5
MAX_WAIT_S: Final = 15.0
_STATE: Final = "_minikafka_lifespan"


def next_wait_s(last_s: float) -> float:
    """Return the backoff for entering a lifespan or starting a child; `last_s` is 0 at first."""
    return min(2 * last_s or FIRST_WAIT_S, MAX_WAIT_S)


def may_be_excused(error: BaseException) -> bool:
    """Return whether an error is an ordinary failure, which the end of a lifespan may explain."""
    stops_worker = isinstance(error, KeyboardInterrupt | CannotStartHandler)
    return not stops_worker and isinstance(decision_of(error), Retry | None)


class LifespanEnded(Postpone):
    """Replaces the error of a job whose lifespan ended while it ran, so that it uses no attempt."""


class LifespanState(NamedTuple):
    """The state of a lifespan. Times are by `monotonic_s`, which all processes of a host share."""

    problem: str = ""
    """Why the lifespan is closed; empty while it is open."""
    failing_since_s: float = math.inf
    """When the latest series of failures began."""
    ended_s: float = -math.inf
    """When the lifespan last ended too early."""

    def outcome_of(
        self, error: BaseException, began_s: float, *, is_repeat: bool = False
    ) -> BaseException:
        """Return LifespanEnded if that may explain the failure of a call, and otherwise `error`.

        `is_repeat` says that the job was already postponed in this attempt, for whatever reason.
        """
        # The job itself may be what ends the lifespan. If each of its calls were excused, it would
        # never become a dead letter, and would keep interrupting the other jobs.
        if is_repeat or self.ended_s < began_s or not may_be_excused(error):
            return error
        decision = decision_of(error)
        delay_s = decision.after_s if isinstance(decision, Retry) else None
        ended = LifespanEnded("it ended while the job ran", after_s=delay_s or FIRST_WAIT_S)
        ended.__cause__ = error
        return ended


def attach_state[E: BaseException](error: E, state: LifespanState) -> E:
    """Store in a job's error the state by which the worker has to judge it; return the error.

    By default, the worker uses the present state in its own process. But a child has its own
    lifespan, and a signal of Django has already announced whether the job will run again.
    """
    vars(error)[_STATE] = state  # A frozen dataclass would refuse an assignment.
    return error


def take_state(error: BaseException) -> LifespanState | None:
    """Remove and return the state that `attach_state` has stored in an error, if any."""
    return vars(error).pop(_STATE, None)


class LifespanWatch:
    """Has the latest state of a lifespan, which any thread may read."""

    def __init__(self, on_change: Callable[[LifespanState], None] = lambda _: None) -> None:
        """`on_change` is called in the thread of the lifespan's event loop."""
        self.state = LifespanState()
        self._on_change = on_change

    def update(self, state: LifespanState) -> None:
        """Store a new state, and pass it on."""
        self.state = state
        self._on_change(state)


WATCH: Final = ContextVar[LifespanWatch | None]("lifespan_watch", default=None)
"""Set while a worker enters a lifespan, and in its jobs.

It is not an argument, because subclasses of `Queue` override the methods in between.
"""
