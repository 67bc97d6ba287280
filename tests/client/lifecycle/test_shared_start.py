"""Tests of the start that several tasks share: its errors, and what cancelling one of them does."""

import asyncio

import pytest

from minikafka.client.lifecycle.shared_start import SharedStart

from ...support.waiting import until


class Starts:
    """Counts the starts; each waits until the test sets its result."""

    def __init__(self) -> None:
        self.results: list[asyncio.Future[None]] = []
        self.shared = SharedStart(self._start)

    async def _start(self) -> None:
        self.results.append(asyncio.get_running_loop().create_future())
        await self.results[-1]

    async def call(self, count: int) -> list[asyncio.Task[None]]:
        """Let this many tasks call the start, and wait until it runs."""
        tasks = [asyncio.create_task(self.shared()) for _ in range(count)]
        before = len(self.results)
        await until(lambda: len(self.results) != before)
        return tasks


async def test_all_tasks_get_the_error_of_one_start():
    starts = Starts()
    tasks = await starts.call(3)
    starts.results[0].set_exception(OSError("down"))
    errors = await asyncio.gather(*tasks, return_exceptions=True)
    assert [str(error) for error in errors] == ["down"] * 3
    (task,) = await starts.call(1)
    starts.results[1].set_result(None)
    await task


async def test_the_start_continues_after_one_of_its_tasks_is_cancelled():
    starts = Starts()
    first, second = await starts.call(2)
    first.cancel()
    await asyncio.wait((first,))
    starts.results[0].set_result(None)
    await second
    assert len(starts.results) == 1


async def test_the_start_ends_when_all_its_tasks_are_cancelled():
    starts = Starts()
    (task,) = await starts.call(1)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert starts.results[0].cancelled()


async def test_a_call_during_the_clean_up_starts_again():
    cleaned_up = asyncio.Event()
    starts = 0

    async def start() -> None:
        nonlocal starts
        starts += 1
        if starts == 1:
            try:
                await asyncio.Event().wait()
            finally:
                await cleaned_up.wait()

    shared = SharedStart(start)
    first = asyncio.create_task(shared())
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    first.cancel()
    await asyncio.sleep(0)
    second = asyncio.create_task(shared())
    await asyncio.sleep(0)
    cleaned_up.set()
    await second
    assert starts == 2


async def test_an_error_is_not_logged_because_another_task_was_cancelled(caplog):
    starts = Starts()
    first, second = await starts.call(2)
    first.cancel()
    await asyncio.wait((first,))
    starts.results[0].set_exception(OSError("down"))
    with pytest.raises(OSError, match="down"):
        await second
    assert caplog.messages == []
