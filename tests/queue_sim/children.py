"""Stands in for the child processes of a worker, which cannot run on a simulated clock."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from unittest.mock import patch

from minikafka.worker import dispatcher, handler_process
from minikafka.worker.calls import finish
from minikafka.worker.handler import CannotStartHandler, HandlerDied
from minikafka.worker.runners import Processes, TaskRunner, make_runner

from ..sim.process import PROCESS
from .stage import Stage

START_S = 0.5


class Children(TaskRunner):
    """They need time to start, and then enter the lifespan; a job waits for that.

    After a child has died, the next job waits for a new one, and only then asks whether it may
    start, as in `HandlerProcess`. Its time limit does not count these waits.
    """

    def __init__(self, stage: Stage, concurrency, handler, timeout_s, finished, starts) -> None:
        async def call(record):
            await self.wait_until_ready()
            if self._dead_count:
                await self._replace_child()
            await starts.wait_in_task(work := self._tasks[asyncio.current_task()])
            try:
                return await finish(handler(record), self._limits_s[work])
            except HandlerDied:
                self._dead_count += 1
                raise

        super().__init__(call, concurrency.count, timeout_s, finished)
        self._restart_s = stage.setup.child_restart_s
        self._program = stage.programs[PROCESS.get().host]
        self._dead_count = 0
        self._limits_s = {}
        self._has_started = asyncio.create_task(self._start(handler))

    def run(self, work) -> None:
        self._limits_s[work], work.timeout_s = work.timeout_s, None
        super().run(work)

    async def _replace_child(self) -> None:
        self._dead_count -= 1
        self._program.starting_children += 1
        await asyncio.sleep(self._restart_s)
        self._program.starting_children -= 1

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
def simulated_children(stage: Stage) -> Iterator[None]:
    """Within a `with` block, `Processes` means these children."""

    def make(concurrency, *arguments, needs_results):
        maker = partial(Children, stage) if isinstance(concurrency, Processes) else make_runner
        return maker(concurrency, *arguments)

    with (
        patch.object(dispatcher, "make_runner", make),
        patch.object(handler_process, "require_picklable", lambda handler: None),
    ):
        yield
