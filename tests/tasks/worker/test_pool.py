"""Jobs that a worker has taken ahead wait in its pool of threads, where its rules still apply."""

import asyncio
import contextlib
import threading
from unittest import mock

import pytest

from minikafka import Tasks, ThreadPerRecord, Threads
from minikafka.tasks import Pause, Queue, QueueWorker, current_attempt
from minikafka.tasks.worker import jobs_in_flight

from ...support.waiting import DEADLINE_S, until

COUNT, SLOW = 40, 20
"""The number of jobs, and the one that keeps the worker's only thread."""


class Busy:
    """A worker whose thread is in a slow job, with the following jobs in its pool."""

    def __init__(self, name: str) -> None:
        self.queue = Queue(name, partitions=1)
        self.seen: list[int] = []
        self.attempts: set[int] = set()
        self.release = threading.Event()
        self.error: BaseException | None = None
        """What the slow job and the following ones raise."""
        task = self.queue.task(name="work")(lambda number: self._work(number))
        self.jobs = [task.job(number) for number in range(COUNT)]
        self.worker = QueueWorker(self.queue, concurrency=Threads(1))

    def _work(self, number: int) -> None:
        self.seen.append(number)
        self.attempts.add(current_attempt())
        if number == SLOW:
            self.release.wait(DEADLINE_S)
        if self.error is not None:
            raise self.error

    @property
    def in_pool(self) -> int:
        return len(self.worker._dispatcher.running) - 1

    async def run_another_worker(self) -> None:
        async with QueueWorker(self.queue) as other:
            await other.run(until=lambda _: len(self.seen) >= COUNT)


@pytest.fixture
async def busy(name, queues, monkeypatch):
    monkeypatch.setattr(jobs_in_flight, "AHEAD_S", 1000)
    monkeypatch.setattr(jobs_in_flight, "HOLD_S", 1000)
    busy = Busy(name)
    await busy.queue.aenqueue_many(busy.jobs)
    async with busy.worker:
        busy.running = asyncio.create_task(busy.worker.run())
        with contextlib.ExitStack() as stack:
            stack.callback(busy.worker.stop)
            stack.callback(busy.release.set)
            await until(lambda: SLOW in busy.seen and busy.worker.statistics.done == SLOW)
            assert busy.in_pool > 1
            yield busy
        await busy.running


async def test_the_thread_goes_on_while_the_event_loop_is_blocked(busy):
    expected = list(range(SLOW + 1 + busy.in_pool))
    busy.worker._policy.known_s = float("inf")  # It could not read instructions meanwhile.
    busy.release.set()
    for _ in range(int(DEADLINE_S * 100)):
        if busy.seen != expected:
            threading.Event().wait(0.01)
    assert busy.seen == expected


async def test_other_workers_get_the_jobs_behind_a_slow_one(busy, monkeypatch):
    monkeypatch.setattr(jobs_in_flight, "HOLD_S", 0)
    await until(lambda: busy.worker.statistics.in_flight == 1)
    monkeypatch.setattr(jobs_in_flight, "HOLD_S", 1000)
    await busy.run_another_worker()
    assert (sorted(busy.seen), busy.attempts) == (list(range(COUNT)), {1})


async def test_a_stop_gives_the_jobs_to_other_workers(busy):
    busy.worker.stop()
    await busy.run_another_worker()
    busy.release.set()
    await busy.running
    assert (sorted(busy.seen), busy.attempts) == (list(range(COUNT)), {1})
    assert busy.worker.statistics.done == SLOW + 1


async def test_a_cancelled_job_does_not_start(busy):
    cancelled = busy.jobs[SLOW + 2].id
    await busy.queue.acancel(cancelled)
    await until(lambda: cancelled in busy.worker._policy.channel.instructions.cancelled)
    busy.release.set()
    await until(lambda: busy.worker.statistics.done == COUNT - 1)
    assert busy.seen == [number for number in range(COUNT) if number != SLOW + 2]


async def test_no_job_starts_in_a_pause(busy):
    busy.worker.pause()
    busy.release.set()
    await until(lambda: busy.worker.statistics.done > SLOW and busy.in_pool < 0)
    assert busy.seen == list(range(SLOW + 1))
    busy.worker.resume()
    await until(lambda: busy.worker.statistics.done == COUNT)
    assert (busy.seen, busy.attempts) == (list(range(COUNT)), {1})


async def test_no_job_follows_one_that_has_raised_pause(busy):
    busy.error = Pause("too many requests", after_s=1000)
    busy.release.set()
    threading.Event().wait(0.05)  # The event loop is late.
    await until(lambda: busy.worker.is_paused and busy.in_pool < 0)
    assert busy.seen == list(range(SLOW + 1))


async def test_a_job_that_has_lost_its_lock_behind_a_slow_one_is_not_claimed(busy, monkeypatch):
    source = busy.worker._source
    with monkeypatch.context() as patch:
        patch.setattr(jobs_in_flight, "HOLD_S", 0)
        patch.setattr(type(source._consumer), "holds", lambda *_: False)
        patch.setattr(type(source.feed), "claim", claim := mock.Mock())
        await until(lambda: claim.called)
    assert [each.args[0].offset for each in claim.mock_calls] == [SLOW]


async def test_the_jobs_are_given_back_for_a_suspect_of_another_queue(busy):
    quarantine, other = busy.worker._source.quarantine, mock.MagicMock()
    quarantine.add(other.dispatcher, other)
    other.jobs.has_waited_enough.return_value = False
    quarantine.update()
    await until(lambda: busy.worker.statistics.in_flight == 1)
    assert other.dispatcher.is_held
    busy.release.set()
    await until(lambda: not other.dispatcher.is_held)
    assert busy.seen == list(range(SLOW + 1))
    quarantine.remove(other.dispatcher)
    await until(lambda: busy.worker.statistics.done == COUNT)
    assert (sorted(busy.seen), busy.attempts) == (list(range(COUNT)), {1})


@pytest.mark.parametrize("concurrency", [ThreadPerRecord(2), Tasks(2)])
def test_without_a_pool_no_job_is_queued_ahead(name, queues, concurrency):
    assert QueueWorker(Queue(name), concurrency=concurrency)._source._ahead == 0


async def test_no_job_starts_once_the_condition_of_a_run_is_true(name, queues, monkeypatch):
    def is_over(statistics) -> bool:
        threading.Event().wait(0.002)  # The thread would get ahead.
        return statistics.done >= SLOW - 2

    monkeypatch.setattr(jobs_in_flight, "AHEAD_S", 1000)
    busy = Busy(name)
    busy.release.set()
    await busy.queue.aenqueue_many(busy.jobs)
    async with busy.worker:
        await busy.worker.run(until=is_over)
    assert len(busy.seen) == SLOW - 2
