"""Calls into the background loop from the tasks of other event loops."""

import asyncio
import os
import threading

import pytest

from minikafka.client.blocking import background_loop as module
from minikafka.client.blocking.background_loop import background_loop


async def test_a_task_gets_the_result_or_the_error_from_the_background_loop():
    background = background_loop()

    async def divide(divisor):
        return 6 / divisor, background.is_current_thread

    assert await background.arun(divide(2)) == (3, True)
    with pytest.raises(ZeroDivisionError):
        await background.arun(divide(0))


def test_a_cancelled_task_cancels_its_call_which_may_outlive_the_callers_loop():
    background = background_loop()
    may_end, calls, errors = asyncio.Event(), asyncio.Queue(), []

    async def wait_for_ever():
        try:
            await asyncio.Event().wait()
        finally:
            calls.put_nowait(asyncio.current_task())
            await may_end.wait()

    async def start():
        task = asyncio.create_task(background.arun(wait_for_ever()))
        await asyncio.sleep(0)
        return task

    async def finish():
        handler = background.loop.get_exception_handler()
        background.loop.set_exception_handler(lambda _, context: errors.append(context))
        call = await calls.get()
        may_end.set()
        await asyncio.wait([call])
        background.loop.set_exception_handler(handler)
        return call

    assert asyncio.run(start()).cancelled()
    assert background.run(asyncio.wait_for(finish(), 60)).cancelled()
    assert errors == []


def test_a_loop_whose_thread_cannot_start_is_not_used_again(monkeypatch):
    def refuse(_):
        raise RuntimeError("can't start new thread")

    of_parent = {os.getppid(): object()}
    monkeypatch.setattr(module, "_loops", dict(of_parent))
    monkeypatch.setattr(threading.Thread, "start", refuse)
    for _ in range(2):
        with pytest.raises(RuntimeError, match="new thread"):
            background_loop()
    assert module._loops == of_parent


def test_a_backlog_of_callbacks_ends_when_they_have_run(monkeypatch):
    monkeypatch.setattr(module, "MAX_BACKLOG", 1)
    background, may_end = background_loop(), threading.Event()

    async def add():
        background.callbacks.add(may_end.wait)
        return background.callbacks.is_full

    was_full = background.run(add())
    may_end.set()
    background.wait_for_callbacks()
    assert (was_full, background.callbacks.is_full) == (True, False)
