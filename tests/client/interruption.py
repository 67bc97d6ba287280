"""Cancels a coroutine at a chosen await point."""

import asyncio
import itertools
import types
import uuid
from collections.abc import Coroutine, Generator
from typing import Any

MAX_POINTS = 60
"""Only a call that retries gets this far, and then repeats its await points."""


class Interruption:
    """Cancels one call at its await point with this number."""

    def __init__(self, address: str, point: int, moment: str) -> None:
        self.options: dict[str, Any] = {"bootstrap_servers": address, "retry_backoff_ms": 1}
        self.name = uuid.uuid4().hex
        """A new name for a group or a transactional id; it is also the key of the records."""
        self.has_happened = False
        self._point = point
        self._moment = moment
        self._scene = asyncio.current_task()

    async def run(self, call: Coroutine[Any, Any, Any]) -> Any:
        """Return the result of the call, or None if it was cancelled."""

        async def stepped() -> Any:
            return await self._steps(call)

        task = asyncio.create_task(stepped())
        await asyncio.wait([task])
        assert task.cancelled() == self.has_happened
        return None if task.cancelled() else task.result()

    @types.coroutine
    def _steps(self, call: Coroutine[Any, Any, Any]) -> Generator[Any, None, Any]:
        error: BaseException | None = None
        for point in itertools.count():
            try:
                awaited = call.send(None) if error is None else call.throw(error)
            except StopIteration as stop:
                return stop.value
            if point == self._point or (self.has_happened and self._moment == "always"):
                self.has_happened = True
                self._cancel(awaited)
            try:
                error = yield awaited
            except BaseException as thrown:  # noqa: BLE001 - it is passed on to the call
                error = thrown

    def _cancel(self, awaited: Any) -> None:
        task = asyncio.current_task()
        assert task is not None
        if self._moment == "after" and awaited is not None:
            awaited.add_done_callback(lambda _: task.cancel())
        else:
            for each in asyncio.all_tasks() - {self._scene} if self._moment == "all" else [task]:
                each.cancel()
