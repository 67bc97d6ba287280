"""Whether the lifespan of a handler is open, in this process or in a child.

A lifespan is the context manager for the resources of a handler. It can end too early, for example
if a task in its TaskGroup fails. `tasks/lifespan.py` then enters it again, and reports each change:

    lifespan ──> LifespanWatch ──> tasks/worker/lifespan_guard      with tasks or threads
    lifespan ──> LifespanWatch ──> child_monitor ──> the same       with processes
"""

import math
from collections.abc import Callable
from contextvars import ContextVar
from typing import Final, NamedTuple

FIRST_WAIT_S: Final = 0.5
MAX_WAIT_S: Final = 15.0
_STATE: Final = "_minikafka_lifespan"


def next_wait_s(last_s: float) -> float:
    """Return the backoff for entering a lifespan or starting a child; `last_s` is 0 at first."""
    return min(2 * last_s or FIRST_WAIT_S, MAX_WAIT_S)


class LifespanState(NamedTuple):
    """The state of a lifespan. Times are by `monotonic_s`, which all processes of a host share."""

    problem: str = ""
    """Why the lifespan is closed; empty while it is open."""
    failing_since_s: float = math.inf
    """When the latest series of failures began."""
    ended_s: float = -math.inf
    """When the lifespan last ended too early."""


def attach_state[E: BaseException](error: E, state: LifespanState) -> E:
    """Store in a job's error the state by which the worker has to judge it; return the error.

    By default, the worker uses the present state in its own process. But a child has its own
    lifespan, and a signal of Django has already announced whether the job will run again.
    """
    vars(error)[_STATE] = state  # A frozen dataclass would refuse an assignment.
    return error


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

    def take_state(self, error: BaseException) -> LifespanState:
        """Remove and return the state that is attached to an error; without one, the latest."""
        return vars(error).pop(_STATE, None) or self.state


WATCH: Final = ContextVar[LifespanWatch | None]("lifespan_watch", default=None)
"""Set while a worker enters a lifespan, and in its jobs.

It is not an argument, because subclasses of `Queue` override the methods in between.
"""
