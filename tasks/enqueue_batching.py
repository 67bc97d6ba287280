"""Sends the jobs of concurrent `aenqueue` calls together.

    calls ──> waiting ──one batch──> background loop ──> one result for each call

The way to the background loop and back costs more than a job does. So the calls that arrive while
a batch is sent form the next one, and share that way, a request and a flush. A lone call waits for
nothing.
"""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from functools import partial
from typing import Any, Final

from .job import Job

PATIENCE_S: Final = 0.02
"""If sending a batch of jobs takes longer, as in an outage, the next starts concurrently."""

type Store = Callable[[Sequence[Job]], Coroutine[Any, Any, Sequence[BaseException | None]]]
"""Writes jobs, and returns the error of each; raises an error that concerns them all."""
type _Calls = dict[asyncio.Future[None], Job]


class EnqueueBatcher:
    """Collects the concurrent `aenqueue` calls of an event loop, and sends their jobs together."""

    def __init__(self, store: Store, on_idle: Callable[[], object]) -> None:
        """Prepare to pass the jobs of concurrent `aenqueue` calls to `store` in batches.

        Create this in the callers' loop; `on_idle` is called when all calls have ended.
        """
        self._loop = asyncio.get_running_loop()
        self._store = store
        self._on_idle = on_idle
        self._waiting: _Calls = {}
        self._running: set[object] = set()
        self._next: asyncio.Handle | None = None

    def add(self, job: Job) -> asyncio.Future[None]:
        """Queue a job for the next batch, and return a future that is done when it is stored.

        If the future is cancelled, the job may still be sent.
        """
        result: asyncio.Future[None] = self._loop.create_future()
        self._waiting[result] = job
        if self._next is None:
            self._next = self._loop.call_later(PATIENCE_S if self._running else 0, self._begin)
        return result

    def _begin(self) -> None:
        if self._next is not None:
            self._next.cancel()
        calls = {result: job for result, job in self._waiting.items() if not result.done()}
        self._waiting, self._next = {}, None
        if calls:
            task = self._loop.create_task(self._store([*calls.values()]))
            self._running.add(task)
            task.add_done_callback(partial(self._ended, calls))
        elif not self._running:
            self._on_idle()

    def _ended(self, calls: _Calls, task: asyncio.Future[Sequence[BaseException | None]]) -> None:
        self._running.remove(task)
        for index, result in enumerate(calls):
            if task.cancelled():
                result.cancel()
                continue
            error = task.exception() or task.result()[index]
            if result.done():
                continue
            if error is None:
                result.set_result(None)
            else:
                result.set_exception(error)
        self._begin()
