"""The background tasks of a client, which share their event loop with the program.

Shutdown handlers often cancel every task of the loop, and then close the client. Without its tasks,
the client could neither deliver its last records nor notice a time limit. So a task that is
cancelled by anything but its client starts again. Its work must allow that at each `await`.
"""

import asyncio
from asyncio.tasks import sleep
from collections.abc import Callable, Coroutine, Iterable
from typing import Any, Final

from ..errors import ClientNotRunning, KafkaError

RESTART_S: Final = 0.05
"""The pause before a restart: a program that waits until the loop has no tasks must get there."""
MAX_RESTART_S: Final = 2.0
"""The pause doubles up to this, for a program that cancels tasks in a loop with a sleep."""

type TaskFunction = Callable[[], Coroutine[Any, Any, None]]
type OnEnd = Callable[[asyncio.Task[None]], object]


class BackgroundTask:
    """Runs `work` until it returns or raises, or until `stop` is called."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, work: TaskFunction, on_end: OnEnd | None = None
    ) -> None:
        """Start the work; unless it is stopped, `on_end` gets the finished asyncio task."""
        self._loop = loop
        self._work = work
        self._on_end = on_end
        self._is_stopped = False
        self._pause_s = RESTART_S
        self._run()

    @property
    def is_running(self) -> bool:
        """Whether the work is unfinished and continues."""
        return not self._is_stopped and (not self._task.done() or self._task.cancelled())

    @property
    def has_ended(self) -> bool:
        """Whether nothing of the work runs any more, not even its clean-up."""
        return self._task.done() and not self.is_running

    def stop(self) -> None:
        """Cancel the work for good."""
        self._is_stopped = True
        self._task.cancel()

    async def wait(self) -> None:
        """Wait until the work has ended."""
        while not self.has_ended:
            await (sleep(RESTART_S) if self._task.done() else asyncio.wait((self._task,)))

    def _run(self) -> None:
        if not self._is_stopped:
            self._task = self._loop.create_task(self._work())
            self._task.add_done_callback(self._ended)

    def _ended(self, task: asyncio.Task[None]) -> None:
        if self.is_running:
            self._loop.call_later(self._pause_s, self._run)
            self._pause_s = min(2 * self._pause_s, MAX_RESTART_S)
        elif not self._is_stopped and self._on_end is not None:
            self._on_end(task)


def task_error(task: asyncio.Task[None], consequence: str) -> KafkaError | None:
    """Return the exception of a finished task, or None.

    An exception that is not a KafkaError is an internal error. Its message begins with
    `consequence`.
    """
    error = task.exception()
    if error is None or isinstance(error, KafkaError):
        return error
    return KafkaError(f"{consequence} because of an internal error: {error!r}")


def require_loop(loop: asyncio.AbstractEventLoop) -> None:
    """Raise ClientNotRunning unless the caller runs in this loop, that of the client's tasks."""
    if asyncio.get_running_loop() is not loop:
        raise ClientNotRunning(
            "this client was started in another event loop, or before the process forked: create "
            "a client in each loop, or use minikafka.sync, which works in all threads and loops"
        )


async def all_of(works: Iterable[Coroutine[None, None, None]]) -> None:
    """Run coroutines at the same time; when all have ended, raise the first error."""
    for error in await asyncio.gather(*works, return_exceptions=True):
        if error is not None:
            raise error


async def shielded[Result](task: asyncio.Task[Result]) -> Result:
    """Like `asyncio.shield`, but log nothing if the task fails after the caller was cancelled.

    Python does so from 3.14 on, even if another caller handles the error.
    """
    if not task.done():
        task.add_done_callback(lambda _: task.cancelled() or task.exception())
        await asyncio.wait((task,))
    return task.result()
