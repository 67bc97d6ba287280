"""A lifespan that ends too early; test_modes.py has the usual case for each kind of worker."""

import asyncio
import contextlib

import pytest

from minikafka import DeadLetterTopic, Processes, Tasks, Threads
from minikafka.tasks import Queue, QueueWorker, current_attempt, lifespan
from minikafka.tasks.interrupted_jobs import LifespanEnded, outcome_of
from minikafka.tasks.lifespan import in_lifespan
from minikafka.tasks.service import metrics
from minikafka.tests.tasks.database_app import replaced, rest
from minikafka.worker import lifespan_state
from minikafka.worker.handler import Pause, Reject, Retry
from minikafka.worker.lifespan_state import WATCH, LifespanState, LifespanWatch

from ..support.waiting import DEADLINE_S, until


class Fragile:
    """A lifespan that a test can break, and hold up while it opens or closes."""

    def __init__(self) -> None:
        self.entry_count, self.is_open = 0, False
        self.may_open, self.may_close = asyncio.Event(), asyncio.Event()
        self.may_open.set()
        self.may_close.set()

    @contextlib.asynccontextmanager
    async def __call__(self):
        self.entry_count += 1
        await self.may_open.wait()
        try:
            async with asyncio.TaskGroup() as self._group:
                self.is_open = True
                yield
        finally:
            self.is_open = False
            await self.may_close.wait()

    def start_failing_task(self) -> asyncio.Task:
        async def refresh():
            raise ConnectionError("no token")

        return self._group.create_task(refresh())

    async def fail(self) -> None:
        await until(lambda: self.is_open)
        self.start_failing_task()
        while self.is_open:
            await asyncio.sleep(0)


@pytest.fixture
def fragile(monkeypatch) -> Fragile:
    monkeypatch.setattr(lifespan_state, "FIRST_WAIT_S", 0.01)
    return Fragile()


async def health_of(worker) -> tuple[int, bytes]:
    status, body, *_ = await metrics.page({"mail": worker}, {}, "/health/live")
    return status, b"".join(body)


async def test_all_queues_of_a_lifespan_wait_for_it(fragile, name, queues, monkeypatch):
    calls, workers = [], []

    async def note():
        calls.append((fragile.is_open, current_attempt()))

    async with asyncio.timeout(DEADLINE_S), contextlib.AsyncExitStack() as stack:
        for share in True, False:
            queue = Queue(f"{name}{share}", share=share, partitions=1, lifespan=fragile)
            await queue.task(note).aenqueue()
            workers.append(await stack.enter_async_context(QueueWorker(queue)))
        fragile.may_open.clear()
        await fragile.fail()
        runs = asyncio.gather(*(each.run(until=lambda counts: counts.done) for each in workers))
        await until(lambda: all("lifespan" in each.pause_causes for each in workers))
        assert await health_of(workers[0]) == (200, b"alive\n")
        monkeypatch.setattr(metrics, "MAX_FAILING_S", 0)
        assert (await health_of(workers[0]))[0] == 503
        fragile.may_open.set()
        await runs
    assert (calls, fragile.entry_count) == ([(True, 1)] * 2, 2)


@pytest.mark.parametrize("is_stored", [True, False], ids=["stored", "in memory"])
@pytest.mark.parametrize(
    ("concurrency", "share"), [(Tasks(1), True), (Threads(1), False)], ids=["tasks", "threads"]
)
async def test_a_job_that_ends_the_lifespan_is_excused_once_in_each_attempt(
    fragile, name, queues, shared_broker, concurrency, share, is_stored
):
    queue, attempts = Queue(name, partitions=1, share=share, lifespan=fragile), []

    @queue.task(max_attempts=2, retry_backoff_s=0.01)
    async def log_in():
        attempts.append(current_attempt())
        if len(attempts) == 4:
            faults.close()  # The dead letter needs its topic.
        await fragile.start_failing_task()

    await log_in.aenqueue()
    async with asyncio.timeout(DEADLINE_S), QueueWorker(queue, concurrency=concurrency) as worker:
        with contextlib.ExitStack() as faults:
            if not is_stored:
                refusal = shared_broker.faults.error("CreateTopics", "TOPIC_AUTHORIZATION_FAILED")
                faults.enter_context(refusal)
            await worker.run(until=lambda counts: counts.failed or len(attempts) > 4)
    assert attempts == [1, 1, 2, 2]
    assert (worker.statistics.side_failures == 0) == is_stored


@pytest.mark.parametrize("concurrency", [Tasks(2), Threads(2)], ids=str)
async def test_a_job_finishes_although_another_ends_the_lifespan_in_each_of_its_attempts(
    fragile, name, queues, concurrency
):
    queue = Queue(name, partitions=1, lifespan=fragile, max_attempts=2, retry_backoff_s=0.01)
    attempts, running = [], set()

    def is_alone() -> bool:
        return worker._source.quarantine.suspect is not None

    @queue.task
    async def bad():
        await until(lambda: running or is_alone())
        await fragile.start_failing_task()

    @queue.task
    async def innocent():
        attempts.append(current_attempt())
        if not is_alone():
            running.add(entry_count := fragile.entry_count)
            while fragile.is_open and fragile.entry_count == entry_count:
                await asyncio.sleep(0)
            running.clear()
            raise ConnectionError("the connection is closed")

    await queue.aenqueue_many([bad.job(), innocent.job()])
    async with asyncio.timeout(DEADLINE_S), QueueWorker(queue, concurrency=concurrency) as worker:
        await worker.run(until=lambda counts: counts.done + counts.failed == 2)
    assert (worker.statistics.done, attempts) == (1, [1, 1, 2, 2])


async def test_a_job_with_one_attempt_need_not_run_alone_after_an_outage(fragile, name, queues):
    queue, suspects = Queue(name, partitions=1, lifespan=fragile, max_attempts=1), []

    @queue.task(retry_backoff_s=0.01)
    async def interrupted():
        suspects.append(worker._source.quarantine.suspect)
        if len(suspects) == 1:
            await fragile.start_failing_task()

    await interrupted.aenqueue()
    async with asyncio.timeout(DEADLINE_S), QueueWorker(queue) as worker:
        await worker.run(until=lambda counts: counts.done + counts.failed)
    assert suspects == [None, None]


async def test_a_resent_job_is_excused_again_after_an_old_worker_has_passed_it_on(
    fragile, name, queues, shared_broker
):
    queue, attempts = Queue(name, partitions=1, lifespan=fragile), []

    @queue.task(max_attempts=1, retry_backoff_s=0.01)
    async def log_in():
        attempts.append(current_attempt())
        await fragile.start_failing_task()

    async def run_until_dead():
        async with asyncio.timeout(DEADLINE_S), QueueWorker(queue) as worker:
            await worker.run(until=lambda counts: counts.failed)

    await log_in.aenqueue()
    await run_until_dead()
    assert attempts == [1, 1]
    letters = DeadLetterTopic(queue.names.dead_letter_topic, **shared_broker.client_options)
    await letters.resend()
    async with asyncio.timeout(DEADLINE_S), QueueWorker(Queue(name, partitions=1)) as old:
        await old.run(until=lambda counts: counts.retried)
    await run_until_dead()
    assert attempts == [1, 1, 1, 1]


async def test_a_worker_pauses_only_if_no_child_has_its_lifespan(name, queues, monkeypatch):
    closed = LifespanState("closed")
    queue = Queue(name, partitions=1)
    queue.task(health_of)
    async with QueueWorker(queue) as worker:
        for other, is_paused in (closed, True), (LifespanState(), False):
            monkeypatch.setattr(worker._policy.lifespan, "states", [closed, other].copy)
            worker._dispatcher.check(now_s=0)
            assert ("lifespan" in worker.pause_causes) == is_paused


@pytest.mark.parametrize(("stable_s", "waits_s"), [(0, [0.01, 0.01]), (3600, [0.01, 0.02])])
async def test_only_a_lifespan_that_lasts_has_recovered(
    fragile, monkeypatch, caplog, stable_s, waits_s
):
    monkeypatch.setattr(lifespan, "STABLE_S", stable_s)
    WATCH.set(watch := LifespanWatch())
    async with in_lifespan(fragile):
        await fragile.fail()
        first = watch.state
        await fragile.fail()
        await until(lambda: fragile.is_open)
    assert [each.args[0] for each in caplog.records if each.exc_info] == waits_s
    assert (watch.state.failing_since_s == first.failing_since_s) == bool(stable_s)


async def test_jobs_stop_before_a_slow_clean_up_has_ended(fragile, monkeypatch, caplog):
    monkeypatch.setattr(lifespan, "SLOW_EXIT_S", 0)
    WATCH.set(watch := LifespanWatch())
    async with in_lifespan(fragile):
        fragile.may_close.clear()
        await fragile.fail()
        assert "interrupted" in watch.state.problem
        await until(lambda: "interrupted" in caplog.text)
        fragile.may_close.set()
    assert "ConnectionError: no token" in caplog.text


async def test_a_stop_does_not_wait_for_a_lifespan_to_open_again(fragile):
    WATCH.set(LifespanWatch())
    async with asyncio.timeout(DEADLINE_S), in_lifespan(fragile):
        fragile.may_open.clear()
        await fragile.fail()
        await until(lambda: fragile.entry_count == 2)


async def test_the_kit_raises_the_error_of_a_lifespan(fragile, name, queues):
    queue = Queue(name, partitions=1, lifespan=fragile)
    await queue.task(fragile.fail).aenqueue()
    with pytest.raises(ExceptionGroup) as failure:
        await queues.arun(queue)
    assert failure.group_contains(ConnectionError, match="no token")


def test_only_failures_that_the_lifespan_may_explain_are_excused():
    state = LifespanState(ended_s=5)
    for error in OSError(), asyncio.CancelledError(), Retry():
        assert isinstance(outcome_of(error, state, began_s=4), LifespanEnded)
        assert outcome_of(error, state, began_s=6) is error
    for error in Reject(), Pause(), KeyboardInterrupt():
        assert outcome_of(error, state, began_s=4) is error
    assert outcome_of(error := OSError(), state, began_s=4, is_repeat=True) is error
    assert outcome_of(Retry(30), state, began_s=4).after_s == 30


async def test_a_child_that_cannot_be_replaced_fails_the_health_check(
    queues, monkeypatch, tmp_path, caplog
):
    monkeypatch.setattr(metrics, "MAX_FAILING_S", 0)
    monkeypatch.setenv("DATABASE", str(database := tmp_path / "database"))
    database.touch()
    await replaced.aenqueue_many([rest.job(), rest.job()])
    async with QueueWorker(replaced, concurrency=Processes(1, max_jobs_per_process=1)) as worker:
        database.unlink()
        run = asyncio.create_task(worker.run(until=lambda counts: counts.done == 2))
        await until(lambda: "did not start" in caplog.text and "lifespan" in worker.pause_causes)
        status, text = await health_of(worker)
        assert (status, b"FileNotFoundError" in text) == (503, True)
        database.touch()
        await asyncio.wait_for(run, DEADLINE_S)
        assert await health_of(worker) == (200, b"alive\n")
