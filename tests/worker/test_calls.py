"""One call of a handler, with each concurrency: its context, and what its result means."""

import asyncio
import contextlib
import functools
import gc
import os
import sys
import threading
import uuid
import weakref
from concurrent.futures import Future
from typing import Any

import pytest

from minikafka import (
    Consumer,
    ConsumerRecord,
    Inline,
    Pool,
    Processes,
    ProducerRecord,
    Tasks,
    ThreadPerRecord,
    Threads,
    Worker,
)
from minikafka.client.lifecycle.threads import in_thread
from minikafka.hosting.failure_report import report_of
from minikafka.tests.worker.worker_handlers import (
    TENANT,
    return_generator,
    swap_tenant,
    swap_tenant_later,
)
from minikafka.worker.calls import ThreadCall, worker_context
from minikafka.worker.handler import HandlerTimeout, outputs_of
from minikafka.worker.in_flight import Work
from minikafka.worker.runners import make_runner

from ..support.waiting import DEADLINE_S, until
from .workers import consumer_of

IN_PROCESS = pytest.mark.parametrize("concurrency", [Inline(), Threads(2)], ids=str)


def work(value: bytes = b"") -> Work:
    return Work(ConsumerRecord("t", 0, 0, -1, 0, None, value, (), 0), 0.0)


async def outcomes(concurrency, handler, *works: Work, timeout_s=None) -> list[Any]:
    """Return the result or the exception of each call; by default, make one."""
    works, errors = works or (work(),), {}

    def finished(work: Work, ended_s: float, error: BaseException | None) -> None:
        errors[work] = error

    runner = make_runner(concurrency, handler, timeout_s, finished, needs_results=True)
    try:
        for each in works:
            runner.run(each)
        await until(lambda: len(errors) == len(works))
    finally:
        await runner.close()
    return [each.result if errors[each] is None else errors[each] for each in works]


@pytest.mark.parametrize(
    ("concurrency", "handler"),
    [
        (Inline(), swap_tenant),
        (Tasks(2), swap_tenant_later),
        (Threads(1), swap_tenant),
        (Threads(1), swap_tenant_later),
        (ThreadPerRecord(3), swap_tenant),
        pytest.param(Processes(1), swap_tenant_later, marks=pytest.mark.slow),
    ],
)
async def test_each_call_starts_with_the_context_of_the_worker(concurrency, handler):
    TENANT.set(b"worker")
    base = b"none" if isinstance(concurrency, Processes) else b"worker"
    works = [work(value) for value in (b"a", b"b", b"c")]
    works[0].failures = 1
    results = await outcomes(concurrency, handler, *works)
    assert results == [(base, b"a", 2), (base, b"b", 1), (base, b"c", 1)]


async def test_a_context_variable_need_not_be_comparable():
    class Array:
        __eq__ = __hash__ = None

    base = Array()
    TENANT.set(base)
    results = await outcomes(Inline(), swap_tenant, work(Array()), work(Array()))
    assert [before is base for before, *_ in results] == [True, True]


def plain_decorator(function):
    return functools.wraps(function)(lambda record: function(record))


def async_decorator(function):
    async def wrapper(record):
        return function(record)

    return wrapper


def task_decorator(function):
    async def wrapper(record):
        return asyncio.create_task(function(record))

    return wrapper


@IN_PROCESS
@pytest.mark.parametrize("decorator", [plain_decorator, async_decorator, task_decorator])
async def test_a_decorated_async_handler_runs_to_its_end_in_the_workers_loop(
    concurrency, decorator
):
    @decorator
    async def handle(record: ConsumerRecord) -> object:
        await asyncio.sleep(0)
        return asyncio.get_running_loop()

    assert await outcomes(concurrency, handle, work(), work()) == 2 * [asyncio.get_running_loop()]


class Errors(Exception):
    """An exception that is false, which concurrent.futures takes for a success."""

    def __len__(self) -> int:
        return 0


@pytest.mark.parametrize("error", [Errors(), SystemExit(0), asyncio.CancelledError()], ids=repr)
async def test_a_thread_gets_any_exception_of_an_async_handler(error):
    async def handle(record: ConsumerRecord) -> None:
        raise error

    assert await outcomes(Threads(1), handle) == [error]


@IN_PROCESS
async def test_the_future_of_an_executor_is_awaited(concurrency):
    future, error = Future(), ValueError()
    future.set_exception(error)
    assert await outcomes(concurrency, lambda record: future) == [error]


@IN_PROCESS
@pytest.mark.parametrize("kind", [list, tuple])
async def test_all_futures_and_coroutines_in_a_list_are_awaited(concurrency, kind):
    future, error, ended = Future(), ValueError(), []
    future.set_exception(error)

    async def end() -> None:
        ended.append(True)

    assert await outcomes(concurrency, lambda record: kind([None, future, end()])) == [error]
    assert ended


async def test_an_awaitable_that_returns_itself_is_a_result():
    class Row:
        def __await__(self):
            yield from ()
            return self

    row = Row()
    assert await outcomes(Inline(), lambda record: row) == [row]


def generator(record: ConsumerRecord):
    yield


async def async_generator(record: ConsumerRecord):
    yield


@IN_PROCESS
@pytest.mark.parametrize(
    "handler",
    [
        plain_decorator(generator),
        plain_decorator(async_generator),
        async_decorator(generator),
        contextlib.contextmanager(generator),
        contextlib.asynccontextmanager(async_generator),
    ],
)
async def test_a_body_that_has_not_run_is_a_failure(concurrency, handler):
    [error] = await outcomes(concurrency, handler)
    assert isinstance(error, TypeError)


@pytest.mark.slow
async def test_a_body_that_has_not_run_is_a_failure_in_a_process():
    [error] = await outcomes(Processes(1), return_generator)
    assert "yield" in report_of(error).error


def test_a_worker_refuses_a_generator_and_accepts_a_decorated_handler_for_tasks():
    for handler in (generator, functools.partial(async_generator)):
        with pytest.raises(TypeError, match="yield"):
            Worker(Consumer("t"), handler)
    handler = functools.partial(plain_decorator(plain_decorator(swap_tenant_later)))
    Worker(Consumer("t"), handler, concurrency=Tasks(2))


@IN_PROCESS
async def test_a_timeout_shows_where_an_async_handler_has_waited(concurrency):
    async def hang(record: ConsumerRecord) -> None:
        await asyncio.sleep(3600)

    [error] = await outcomes(concurrency, hang, timeout_s=0.01)
    assert isinstance(error, HandlerTimeout)
    assert "in hang" in report_of(error).traceback


@pytest.mark.parametrize("concurrency", [Threads(1), Pool(0, 1), ThreadPerRecord(1)], ids=str)
@pytest.mark.parametrize("moment", ["called", "scheduled", "awaited"])
async def test_close_cancels_an_async_handler_of_a_thread(concurrency, moment, monkeypatch):
    """The runner closes at each step of the thread between the call and the wait for its result."""
    tasks, threads, closed = [], [], threading.Event()
    schedule = asyncio.run_coroutine_threadsafe

    def reach(step: str) -> None:
        if step == moment:
            threads.append(threading.current_thread())
            closed.wait(DEADLINE_S)

    class Waiting:
        def __init__(self, coroutine, loop) -> None:
            self.future = schedule(coroutine, loop)
            self.cancel = self.future.cancel
            reach("scheduled")

        def result(self) -> object:
            reach("awaited")
            return self.future.result()

    async def hang() -> None:
        tasks.append(asyncio.current_task())
        await asyncio.sleep(3600)

    def handle(record: ConsumerRecord) -> object:
        reach("called")
        return hang()

    monkeypatch.setattr(asyncio, "run_coroutine_threadsafe", Waiting)
    runner = make_runner(concurrency, handle, None, pytest.fail)
    runner.run(work())
    await until(lambda: threads)
    await runner.close()
    closed.set()
    await until(lambda: tasks and tasks[0].done() and not threads[0].is_alive())


@pytest.mark.parametrize("timeout_s", [None, DEADLINE_S])
async def test_a_call_that_begins_after_abandon_cancels_the_future_that_it_gets(timeout_s):
    """A thread may have taken its record just before the runner closes."""
    future = Future()
    call = ThreadCall(lambda _: future, worker_context(), asyncio.get_running_loop(), timeout_s)
    call.abandon()

    def serve() -> None:
        with pytest.raises(asyncio.CancelledError):
            call(work().record, 1)

    async with asyncio.timeout(DEADLINE_S):
        await in_thread(serve)
    await until(future.cancelled)


async def test_abandon_cancels_both_the_running_call_and_the_next_one():
    tasks = []

    async def hang(record: ConsumerRecord) -> None:
        tasks.append(asyncio.current_task())
        await asyncio.Event().wait()

    call = ThreadCall(hang, worker_context(), asyncio.get_running_loop(), None)

    def serve() -> None:
        for _ in range(2):
            with pytest.raises(asyncio.CancelledError):
                call(work().record, 1)

    serving = asyncio.ensure_future(in_thread(serve))
    await until(lambda: tasks)
    call.abandon()
    async with asyncio.timeout(DEADLINE_S):
        await serving


async def test_a_call_does_not_keep_the_result_of_an_async_handler():
    class Picture: ...

    async def handle(record: ConsumerRecord) -> Picture:
        return Picture()

    call = ThreadCall(handle, worker_context(), asyncio.get_running_loop(), None)
    picture = await in_thread(lambda: weakref.ref(call(work().record, 1)))
    await until(lambda: picture() is None)


@pytest.mark.slow
@IN_PROCESS
async def test_a_child_that_a_handler_has_forked_can_exit(concurrency):
    def handle(record: ConsumerRecord) -> int:
        if child := os.fork():
            return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        sys.exit(7)

    assert await outcomes(concurrency, handle) == [7]


@IN_PROCESS
async def test_the_locals_of_failed_calls_are_freed_without_a_collection(
    shared_broker, concurrency, monkeypatch
):
    monkeypatch.setattr("minikafka.worker.dispatcher.log.disabled", True)  # pytest keeps logs.
    topic, alive, counts = str(uuid.uuid4()), weakref.WeakSet(), []

    class Picture: ...

    def handle(record: ConsumerRecord) -> None:
        counts.append(len(alive))
        picture, error = Picture(), ValueError()
        alive.add(picture)
        raise error

    shared_broker.create_topic(topic)
    shared_broker.produce(topic, b"job")
    options: dict[str, Any] = {"dead_letter_topic": f"{topic}.dead", "retry_backoff_ms": 1}
    worker = Worker(consumer_of(shared_broker, topic), handle, concurrency=concurrency, **options)
    gc.disable()
    try:
        async with asyncio.timeout(DEADLINE_S), worker:
            await worker.run(until=lambda statistics: statistics.failed == 1)
            assert (counts, len(alive)) == ([0, 0, 0], 0)
    finally:
        gc.enable()


@pytest.mark.parametrize("result", [b"value", [ProducerRecord("t", b""), None], ("t", b"")])
def test_a_result_that_is_no_record_is_not_silently_dropped(result):
    with pytest.raises(TypeError):
        outputs_of(result)
