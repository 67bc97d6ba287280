"""The event loop and the lifespan of tasks, in workers and in the test kit."""

import asyncio
import contextlib
import time
from types import SimpleNamespace

import pytest

from minikafka import Threads
from minikafka.tasks import Queue, QueueWorker

from ..support.waiting import DEADLINE_S, block_until


@pytest.fixture
def app(name, queues):
    """Two queues with one lifespan and a job each."""
    app = SimpleNamespace(events=[], loops=set())

    async def note(event):
        app.events.append(event)
        app.loops.add(asyncio.get_running_loop())

    @contextlib.asynccontextmanager
    async def lifespan():
        await note("open")
        task = asyncio.current_task()
        yield
        await note("close" if asyncio.current_task() is task else "closed by another task")

    app.queues = [Queue(name + each, partitions=1, lifespan=lifespan) for each in "ab"]
    for queue in app.queues:
        queue.task(note).enqueue("job")
    return app


async def test_workers_share_a_lifespan(app):
    first, second = QueueWorker(app.queues[0]), QueueWorker(app.queues[1], concurrency=Threads(2))
    async with first:
        await second.start()
        await first.run(until=lambda statistics: statistics.done)
    async with second:
        await second.run(until=lambda statistics: statistics.done)
    assert app.events == ["open", "job", "job", "close"]
    assert app.loops == {asyncio.get_running_loop()}


async def test_a_worker_is_closed_only_when_its_lifespan_has_ended(name, queues):
    events = []

    @contextlib.asynccontextmanager
    async def lifespan():
        yield
        await asyncio.sleep(0.3)
        events.append("closed")

    async with QueueWorker(Queue(name, lifespan=lifespan)):
        pass
    assert events == ["closed"]


def test_all_runs_of_the_kit_have_one_loop(app, queues):
    for queue in app.queues:
        queues.run(queue)
    assert (app.events, len(app.loops)) == (["open", "job", "close"] * 2, 1)


async def test_arun_uses_the_loop_of_the_test(app, queues):
    app.queues[0].task(timeout_s=0.01, max_attempts=1)(asyncio.Event().wait).enqueue()
    app.queues[0].task(abs).enqueue(1)
    assert await queues.arun(*app.queues) == (3, 0, 1)
    assert app.events == ["open", "job", "job", "close"]
    assert app.loops == {asyncio.get_running_loop()}


async def test_a_worker_does_not_start_if_its_lifespan_fails(name, queues, tmp_path):
    with pytest.raises(FileNotFoundError):
        await QueueWorker(Queue(name, partitions=1, lifespan=(tmp_path / "none").open)).start()


async def undecorated():
    yield


@pytest.mark.parametrize("lifespan", [undecorated, lambda app: None, contextlib.nullcontext()])
def test_what_is_no_lifespan_is_refused(lifespan):
    with pytest.raises(TypeError, match="lifespan"):
        Queue("mail", lifespan=lifespan)


def test_in_the_kit_only_an_advance_makes_a_job_due(queue, queues, shared_broker):
    fail = queue.task(name="fail", max_attempts=2, retry_backoff_s=0.6)(lambda: 1 / 0)
    fail.enqueue()
    assert queues.run(queue) == (0, 1, 0)
    due_s = time.time() + 0.6
    block_until(lambda: time.time() > due_s)
    assert queues.run(queue) == (0, 0, 0)
    shared_broker.clock.advance(seconds=1)
    assert queues.run(queue) == (0, 0, 1)


async def test_a_worker_that_starts_again_reads_the_instructions_again(queue):
    calls = []
    task, worker = queue.task(calls.append, name="note"), QueueWorker(queue)
    await queue.acancel((await task.aenqueue("cancelled")).id)
    for number in range(2):
        await task.aenqueue(number)
        async with asyncio.timeout(DEADLINE_S), worker:
            await worker.run(until=lambda _, number=number: number in calls)
    assert calls == [0, 1]
