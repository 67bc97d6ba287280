"""Stands in for the child processes of a worker, which cannot run on a simulated clock."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

from minikafka.client.work import dispatcher, handler_process
from minikafka.client.work.handler import CannotStartHandler
from minikafka.client.work.runners import Processes, TaskRunner, make_runner

START_S = 0.5


class Children(TaskRunner):
    """They need time to start, and then enter the lifespan; a job waits for that."""

    def __init__(self, concurrency, handler, timeout_s, finished) -> None:
        async def call(record):
            await self.wait_until_ready()
            return await handler(record)

        super().__init__(call, concurrency.count, timeout_s, finished)
        self._has_started = asyncio.create_task(self._start(handler))

    async def wait_until_ready(self) -> None:
        if not await asyncio.shield(self._has_started):
            raise CannotStartHandler("the handler process has exited")

    async def _start(self, handler) -> bool:
        await asyncio.sleep(START_S)
        try:
            async with handler.lifespan():
                return True
        except ConnectionError:
            return False


@contextmanager
def simulated_children() -> Iterator[None]:
    """Within a `with` block, `Processes` means these children."""

    def make(concurrency, *arguments, needs_results):
        maker = Children if isinstance(concurrency, Processes) else make_runner
        return maker(concurrency, *arguments)

    with (
        patch.object(dispatcher, "make_runner", make),
        patch.object(handler_process, "require_picklable", lambda handler: None),
    ):
        yield
