"""The warning about a task that blocks the event loop, by a clock that the test sets."""

import asyncio
from unittest import mock

import pytest

from minikafka.tasks import Queue, blocked_loop
from minikafka.tasks.calling import call_task


@pytest.mark.parametrize(
    ("blocks_s", "waits_s", "count", "is_named"),
    [(1, 0, 1, True), (0.25, 1, 40, True), (0.25, 20, 40, False), (0.01, 0.1, 200, False)],
    ids=["once", "often", "rarely", "briefly"],
)
async def test_a_task_is_named_once_if_its_slow_steps_add_up(
    name, monkeypatch, caplog, blocks_s, waits_s, count, is_named
):
    clock, queue = mock.Mock(return_value=100.0), Queue("mail")
    monkeypatch.setattr(blocked_loop, "monotonic_s", clock)

    def advance(seconds: float) -> None:
        clock.return_value += seconds

    @queue.task(name=name)
    async def work() -> str:
        asyncio.get_running_loop().call_soon(advance, waits_s)
        await asyncio.sleep(0)
        advance(blocks_s)
        return "done"

    for _ in range(count):
        assert await queue.call(work.job()) == "done"
    assert caplog.text.count(name) == is_named


async def test_a_watched_task_can_catch_a_cancellation_and_continue():
    async def work() -> None:
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0):
                await asyncio.Event().wait()
        await asyncio.sleep(0)
        raise KeyError

    with pytest.raises(KeyError):
        await asyncio.create_task(call_task("work", work, (), {}))
