"""The worker's runners: numbers of tasks and threads, timeouts, exceptions, and close."""

import asyncio
import contextlib
import threading
import time
from typing import Any

import pytest

from minikafka import (
    ConsumerRecord,
    Inline,
    Pool,
    Processes,
    Tasks,
    ThreadPerRecord,
    Threads,
)
from minikafka.worker.handler import CannotStartHandler, Handler, HandlerTimeout
from minikafka.worker.in_flight import Work
from minikafka.worker.runners import TURN_S, TaskRunner, ThreadRunner, make_runner, slots_of

from ..support.waiting import DEADLINE_S, until


@pytest.mark.parametrize(
    ("concurrency", "slots"),
    [
        (Inline(), 1),
        (Threads(3), 3),
        (Pool(), 10),
        (Pool(min=0, max=1), 1),
        (ThreadPerRecord(), 100),
        (Processes(2), 2),
        (Tasks(500), 500),
    ],
)
def test_the_number_of_concurrent_records(concurrency, slots):
    assert slots_of(concurrency) == slots


@pytest.mark.parametrize(
    "concurrency", [Threads(0), Pool(0, 0), ThreadPerRecord(0), Processes(-1), Tasks(0)]
)
def test_at_least_one_handler_must_be_allowed(concurrency):
    with pytest.raises(ValueError, match="1 handler"):
        slots_of(concurrency)


@pytest.mark.parametrize("concurrency", [Pool(6, 5), Pool(-1, 5)])
def test_the_minimum_of_a_pool_must_not_exceed_its_maximum(concurrency):
    with pytest.raises(ValueError, match="0 to max"):
        slots_of(concurrency)


def work(offset: int = 1) -> Work:
    return Work(ConsumerRecord("t", 0, offset, -1, 0, None, b"v", (), 0), 0.0)


async def errors_of(handler: Handler, count: int, timeout_s: float | None = None) -> list[Any]:
    """Process `count` records in two tasks; return their errors in the order of completion."""
    errors: list[Any] = []
    done = asyncio.Event()

    def finished(work: Work, ended_s: float, error: BaseException | None) -> None:
        assert 0 < work.began_s <= ended_s
        errors.append(error)
        if len(errors) == count:
            done.set()

    runner = TaskRunner(handler, 2, timeout_s, finished)
    for offset in range(count):
        runner.run(work(offset))
    async with asyncio.timeout(DEADLINE_S):
        await done.wait()
    await runner.close()
    return errors


async def test_a_handler_is_cancelled_after_its_timeout():
    ended: list[int] = []

    async def handle(record: ConsumerRecord) -> None:
        try:
            await asyncio.sleep(0 if record.offset else 3600)
        finally:
            ended.append(record.offset)

    last, first = await errors_of(handle, 2, timeout_s=0.05)
    assert last is None
    assert isinstance(first, HandlerTimeout)
    assert ended == [1, 0]


@pytest.mark.parametrize(
    "error",
    [
        ValueError(),
        TimeoutError(),
        asyncio.CancelledError(),
        SystemExit(1),
        BaseException(),
        GeneratorExit(),
    ],
)
async def test_an_exception_of_the_handler_is_reported(error):
    async def handle(record: ConsumerRecord) -> None:
        raise error

    assert await errors_of(handle, 3, timeout_s=10) == [error] * 3


@pytest.mark.parametrize("is_caught", [False, True])
async def test_a_task_that_its_handler_cancels_is_replaced(is_caught):
    async def handle(record: ConsumerRecord) -> None:
        asyncio.current_task().cancel()
        if not is_caught:
            await asyncio.sleep(3600)

    errors = await errors_of(handle, 5)
    assert {type(each) for each in errors} == {type(None) if is_caught else asyncio.CancelledError}


async def test_a_task_ends_at_close_although_its_handler_catches_the_cancellation():
    tasks: list[Any] = []

    async def handle(record: ConsumerRecord) -> None:
        tasks.append(asyncio.current_task())
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(3600)

    runner = TaskRunner(handle, 1, None, pytest.fail)
    runner.run(work())
    runner.run(work())
    await until(lambda: tasks)
    await runner.close()
    [task] = tasks
    assert task.done()


async def test_quick_handlers_yield_to_the_event_loop():
    turns = 0

    async def somebody_else() -> None:
        nonlocal turns
        while True:
            await asyncio.sleep(0)
            turns += 1

    def handle(record: ConsumerRecord) -> None:
        until_s = time.perf_counter() + TURN_S / 2
        while time.perf_counter() < until_s:
            pass

    other = asyncio.create_task(somebody_else())
    await errors_of(handle, 40)
    other.cancel()
    assert turns >= 10


class Calls:
    """Calls that block until `go` is set; keeps their threads and results."""

    def __init__(self) -> None:
        self.go = threading.Event()
        self.made = 0
        self.closed = 0
        self.threads: list[threading.Thread] = []
        self.finished: list[tuple[Work, BaseException | None]] = []
        self.error: BaseException | None = None

    def make(self) -> Calls:
        self.made += 1
        return self

    def __call__(self, record: ConsumerRecord, attempt: int, timeout_s: float | None, ask) -> None:
        self.threads.append(threading.current_thread())
        self.go.wait(DEADLINE_S)
        if self.error is not None:
            raise self.error

    start_error = None

    def prepare_next(self) -> None: ...

    def abandon(self) -> None: ...

    def close(self) -> None:
        self.closed += 1

    def take_back(self, work: Work, ended_s: float, error: Any) -> None:
        assert 0 < work.began_s <= ended_s
        self.finished.append((work, error))


async def test_the_size_of_a_pool_follows_the_load(monkeypatch):
    monkeypatch.setattr("minikafka.worker.runners.IDLE_S", 0.01)
    calls = Calls()
    runner = ThreadRunner(calls.make, 1, 3, calls.take_back)
    await until(lambda: calls.made == 1)
    for _ in range(3):
        runner.run(work())
    await until(lambda: len(calls.threads) == 3)
    assert calls.made == 3
    calls.go.set()
    await until(lambda: len(calls.finished) == 3 and calls.closed == 2)
    runner.run(work())
    await until(lambda: len(calls.finished) == 4)
    assert calls.made == 3
    await runner.close()
    assert calls.closed == 3


async def test_thread_per_record_starts_a_new_thread_each_time():
    calls = Calls()
    calls.go.set()
    runner = ThreadRunner(calls.make, 0, 2, calls.take_back, is_thread_per_record=True)
    for count in range(1, 6):
        runner.run(work())
        await until(lambda count=count: len(calls.finished) == count)
    assert len(set(calls.threads)) == 5
    await runner.close()
    assert calls.closed == 5


@pytest.mark.parametrize("error", [ValueError("no"), SystemExit(1)], ids=lambda each: repr(each))
async def test_a_thread_continues_after_an_exception_of_the_handler(error):
    calls = Calls()
    calls.go.set()
    calls.error = error
    runner = ThreadRunner(calls.make, 1, 1, calls.take_back)
    for count in (1, 2):
        runner.run(work())
        await until(lambda count=count: len(calls.finished) == count)
    assert [each for _, each in calls.finished] == [error, error]
    assert calls.made == 1
    await runner.close()


async def test_a_record_without_a_thread_is_reported(monkeypatch):
    def refuse(thread: threading.Thread) -> None:
        raise RuntimeError("can't start new thread")

    calls = Calls()
    calls.go.set()
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", refuse)
        runner = ThreadRunner(calls.make, 1, 1, calls.take_back)
        runner.run(work())
    runner.run(work())
    await until(lambda: len(calls.finished) == 2)
    assert [type(error) for _, error in calls.finished] == [CannotStartHandler, type(None)]
    await runner.close()


async def test_a_runner_is_not_ready_if_a_child_has_not_started():
    calls = Calls()
    calls.start_error = CannotStartHandler()
    runner = ThreadRunner(calls.make, 2, 2, calls.take_back)
    with pytest.raises(CannotStartHandler):
        await runner.wait_until_ready()
    await runner.close()


async def test_close_does_not_wait_for_a_handler_that_hangs():
    calls = Calls()
    runner = ThreadRunner(calls.make, 2, 2, calls.take_back)
    runner.run(work())
    await until(lambda: len(calls.threads) == 1)
    await runner.close()
    assert calls.closed == 1
    assert calls.threads[0].daemon
    calls.go.set()
    calls.threads[0].join(DEADLINE_S)


async def test_close_cancels_the_async_handlers_of_all_threads():
    tasks: list[Any] = []

    async def handle(record: ConsumerRecord) -> None:
        tasks.append(asyncio.current_task())
        await asyncio.Event().wait()

    runner = make_runner(Threads(3), handle, None, pytest.fail)
    for _ in range(3):
        runner.run(work())
    await until(lambda: len(tasks) == 3)
    await runner.close()
    await until(lambda: all(each.done() for each in tasks))


async def test_threads_neither_start_nor_report_a_record_after_close():
    calls = Calls()
    runner = ThreadRunner(calls.make, 1, 1, calls.take_back)
    runner.run(work())
    runner.run(work())
    await until(lambda: calls.threads)
    await runner.close()
    calls.go.set()
    await until(lambda: not runner._alive)
    assert (len(calls.threads), calls.finished) == (1, [])


async def test_close_cancels_the_timer_of_a_pool():
    calls = Calls()
    runner = ThreadRunner(calls.make, 0, 1, calls.take_back)
    await runner.close()
    assert runner._timer.cancelled()


async def test_queued_records_can_be_taken_back():
    calls = Calls()
    runner = ThreadRunner(calls.make, 0, 2, calls.take_back)
    works = [work() for _ in range(5)]
    for each in works:
        runner.run(each)
    await until(lambda: len(calls.threads) == 2)
    runner._queue.put(None)  # ends a thread
    assert runner.take_back() == works[2:]
    assert runner.take_back() == []
    calls.go.set()
    await until(lambda: len(calls.finished) == 2 and calls.closed == 1)
    await runner.close()
    assert calls.made == calls.closed == 2


async def test_a_record_runs_although_the_idle_task_was_just_cancelled():
    tasks, errors = [], []
    runner = TaskRunner(
        lambda _: tasks.append(asyncio.current_task()), 1, None, lambda *end: errors.append(end[2])
    )
    runner.run(work())
    await until(lambda: runner._idle)
    tasks[0].cancel()
    runner.run(work())
    await until(lambda: errors == [None, None])
    await runner.close()


async def test_a_pool_keeps_the_threads_that_it_has_needed_lately(monkeypatch):
    monkeypatch.setattr("minikafka.worker.runners.IDLE_S", 3600)
    ends, counts = [], []
    runner = make_runner(Pool(1, 5), lambda _: None, None, lambda *end: ends.append(end))
    for _ in range(3):
        runner.run(work())
    await until(lambda: len(ends) == 3)
    for _ in range(2):
        runner._shrink()
        counts.append(runner._wanted)
    await runner.close()
    assert counts == [3, 1]
