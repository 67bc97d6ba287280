"""The start of a client, which several tasks may call at the same time."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from .tasks import shielded


class SharedStart:
    """Runs `start` once for all tasks that wait for it; each of them gets its error.

    If all these tasks are cancelled, so is `start`. The next call after the end runs it again.
    """

    def __init__(self, start: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """`start` returns at once if the client runs already."""
        self._start = start
        self._task: asyncio.Task[None] | None = None
        self._waiting_count = 0

    async def __call__(self) -> None:
        """Wait for the start; raises its error."""
        if self._task is not None and self._task.cancelling():
            await asyncio.wait((self._task,))
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._start())
        task = self._task
        self._waiting_count += 1
        try:
            await shielded(task)
        finally:
            self._waiting_count -= 1
            if not self._waiting_count:
                task.cancel()
                await asyncio.wait((task,))
