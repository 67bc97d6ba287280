"""Warns of an async task that blocks the event loop, and so all other async tasks.

A *step* is what a coroutine does between two waits. The process may be paused in any step, so a
task is named only if its slow steps add up.
"""

import logging
import types
from collections.abc import Coroutine, Generator
from typing import Any, Final

from ..hosting.real_time import monotonic_s

log = logging.getLogger("minikafka.tasks")

SLOW_STEP_S: Final = 0.02
MAX_BLOCKED_S: Final = 1.0
WINDOW_S: Final = 30.0

_windows: Final[dict[str, tuple[float, float]]] = {}
"""For each task: when its current WINDOW_S began, and how long it has blocked since then."""


@types.coroutine
def watched(coroutine: Coroutine[Any, Any, object], task: str) -> Generator[Any, None, object]:
    """Run a task's coroutine and return its result; warn if it blocks the loop. Await this."""
    error: BaseException | None = None
    while True:
        began_s = monotonic_s()
        try:
            future = coroutine.send(None) if error is None else coroutine.throw(error)
        except StopIteration as end:
            return end.value
        finally:
            error = None
            if (step_s := monotonic_s() - began_s) >= SLOW_STEP_S:
                _note(task, began_s, step_s)
        try:
            yield future
        except BaseException as thrown:  # noqa: BLE001 - the coroutine gets it in its next step
            # Without this frame, the traceback of a timeout ends where the task has waited.
            error = thrown.with_traceback(thrown.__traceback__ and thrown.__traceback__.tb_next)


def _note(task: str, began_s: float, step_s: float) -> None:
    start_s, blocked_s = _windows.get(task, (began_s, 0.0))
    if blocked_s >= MAX_BLOCKED_S:  # It has had its warning.
        return
    if began_s > start_s + WINDOW_S:
        start_s, blocked_s = began_s, 0.0
    blocked_s += step_s
    _windows[task] = start_s, blocked_s
    if blocked_s >= MAX_BLOCKED_S and not runs_alone():
        log.warning(
            "the async task %r has blocked the event loop for %.1f s, in which no other async task "
            "could run: declare it with `def`, or move its blocking calls to `asyncio.to_thread`",
            *(task, blocked_s),
        )


def runs_alone() -> bool:
    """Return whether this is a handler's child process, where blocking delays no other task.

    The imports are local, because they would slow down programs that only enqueue.
    """
    from multiprocessing import current_process

    from ..worker import PROCESS_NAME

    return current_process().name == PROCESS_NAME
