"""Runs long work in short steps, between which the event loop serves other clients.

    def expire(groups) -> Steps[None]:
        for group in list(groups):      a copy, because anything may change at a `yield`
            ...
            yield 1                     the number of entries that it has handled

A step ends after ENTRIES_PER_STEP entries, and not after some time, so that simulations repeat.
Work that fits into one step never waits.
"""

import asyncio
from collections.abc import Callable, Coroutine, Iterable
from contextlib import suppress
from typing import Any

from .step_type import Steps
from .tasks import start_task

ENTRIES_PER_STEP = 256
"""An entry is a record, a group or a partition, and takes 2 to 40 µs."""
STEPS_PER_TURN = 8
"""A task keeps its turn for some steps, because to pass it on costs an iteration of the loop."""


def take_step(work: Steps[Any]) -> None:
    """Do one step; raises StopIteration, with the result, at the end of the work."""
    entries = 0
    while entries < ENTRIES_PER_STEP:
        entries += next(work)


async def finish[T](work: Steps[T]) -> T:
    """Do one step in each iteration of the event loop, and return the result."""
    try:
        while True:
            take_step(work)
            await asyncio.sleep(0)
    except StopIteration as end:
        return end.value


def begin[T](work: Steps[T]) -> T | Coroutine[Any, Any, T]:
    """Do the first step; return the result, or a coroutine that does the other steps."""
    try:
        take_step(work)
    except StopIteration as end:
        return end.value
    return finish(work)


def collect[T](items: Iterable[T], keep: Callable[[T], bool] | None = None) -> Steps[list[T]]:
    """Return the items of a lazy iterable as a list, or only those that `keep` accepts."""
    found: list[T] = []
    for item in items:
        if keep is None or keep(item):
            found.append(item)
        yield 1
    return found


def release(entries: dict[Any, Any]) -> Steps[None]:
    """Empty a dict that is no longer used: even to free many objects takes long."""
    while entries:
        entries.popitem()
        yield 1


class Background:
    """Lets any number of tasks take turns, so that a client waits for only one of their steps."""

    def __init__(self) -> None:
        self._turn = asyncio.Lock()
        self._tasks: set[asyncio.Task[None]] = set()

    @property
    def is_idle(self) -> bool:
        """Whether all work of `start` is done."""
        return not self._tasks

    def start(self, work: Steps[None]) -> asyncio.Task[None] | None:
        """Do the first step now if no work waits, and return the task for the rest, if any."""
        if self.is_idle:
            try:
                take_step(work)
            except StopIteration:
                return None
        task = start_task(self.finish(work), "the upkeep of a coordinator")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def finish(self, work: Steps[None]) -> None:
        """Do each step in its turn. No other task runs between the last one and the return."""
        with suppress(StopIteration):
            while True:
                async with self._turn:
                    for _ in range(STEPS_PER_TURN):
                        await asyncio.sleep(0)
                        take_step(work)

    async def stop(self) -> None:
        """Drop the work of `start`."""
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)
