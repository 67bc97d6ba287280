"""A worker waits in a long fetch while its jobs run, and that delays nothing."""

import asyncio
from collections import Counter
from unittest import mock

import pytest

from minikafka.broker.share.sessions import ShareSession
from minikafka.client.share.pace import HOLDING_MS
from minikafka.protocol.api import ApiKey
from minikafka.tasks.worker.delayed_retries import DelayedRetries
from minikafka.worker import dispatcher
from minikafka.worker.dispatcher import TURN_MS
from minikafka.worker.shares import backlog

from .history import JobHistory, Kind
from .programs import SenderProgram, WorkerProgram
from .stage import LOCK_S, Setup
from .world import QueueWorld

WARM_UP_S = 15
AT_ONCE_S = 0.03


@pytest.fixture(params=[True, False], ids=["minikafka", "like-kafka"])
def either_broker(request, monkeypatch):
    """Also run with a broker on which acknowledgements wait behind the fetch."""
    if not request.param:
        monkeypatch.setattr(ShareSession, "accepts_while_waiting", False)


async def busy_worker(world: QueueWorld, *durations_s: float) -> WorkerProgram:
    """Return a worker that has just begun jobs of these lengths, and waits for more."""
    worker, sender = WorkerProgram(world), SenderProgram(world)
    await sender.send(world.job())
    await asyncio.sleep(WARM_UP_S)
    await sender.send(*(world.job(duration_s=each) for each in durations_s))
    await asyncio.sleep(AT_ONCE_S)
    assert len(worker.running) == len(durations_s)
    return worker


async def new_job(world: QueueWorld) -> JobHistory:
    await SenderProgram(world).send(job := world.job())
    await asyncio.sleep(AT_ONCE_S)
    return job


@pytest.mark.parametrize("delay_s", [0, 0.3], ids=["plain", "with-delay-topic"])
def test_two_jobs_a_second_cost_at_most_four_requests_each(delay_s):
    job_count, requests = 120, []

    async def story(world: QueueWorld) -> None:
        worker, sender = WorkerProgram(world), SenderProgram(world)
        await sender.send(world.job(delay_s=delay_s))
        await asyncio.sleep(WARM_UP_S)
        worker.on_request = sender.on_request = requests.append
        for _ in range(job_count):
            sender.send(job := world.job(duration_s=0.2))
            await asyncio.sleep(0.5)
            assert job.starts_s[0] < job.planned_s + AT_ONCE_S
        worker.on_request = lambda api: None

    assert QueueWorld(Setup(delete_every_s=10)).play(story) == []
    assert len(requests) <= 4 * job_count, Counter(requests)


@pytest.mark.usefixtures("either_broker")
def test_a_crash_repeats_no_job_that_has_ended_before_a_short_fetch_would_have():
    async def story(world: QueueWorld) -> None:
        worker = await busy_worker(world, 0.2, 0.21, 0.5)
        await asyncio.sleep(0.5 - AT_ONCE_S + HOLDING_MS / 1000 + 0.01)
        worker.kill()
        WorkerProgram(world)
        await asyncio.sleep(2 * LOCK_S)
        assert [len(job.starts_s) for job in world.jobs] == [1, 1, 1, 1]

    assert QueueWorld(Setup()).play(story) == []


@pytest.mark.usefixtures("either_broker")
def test_a_long_job_keeps_its_lock_and_new_jobs_start_beside_it():
    async def story(world: QueueWorld) -> None:
        await busy_worker(world, 3 * LOCK_S)
        for _ in range(6):
            await asyncio.sleep(LOCK_S / 2)
            assert (await new_job(world)).successes == 1
        assert [job.delivery_count for job in world.jobs] == [1] * 8

    assert QueueWorld(Setup()).play(story) == []


@pytest.mark.usefixtures("either_broker")
def test_a_stop_does_not_wait_for_the_end_of_a_long_fetch():
    async def story(world: QueueWorld) -> None:
        worker = await busy_worker(world, 0.1)
        worker.stop()
        await asyncio.sleep(0.3)
        assert worker.process.is_dead

    assert QueueWorld(Setup()).play(story) == []


@pytest.mark.usefixtures("either_broker")
def test_a_paused_worker_ends_its_fetch_and_leaves_new_jobs_to_others():
    async def story(world: QueueWorld) -> None:
        worker = await busy_worker(world, 1)
        worker.process.call(worker._worker.pause)
        await asyncio.sleep(0.2)
        job = await new_job(world)
        assert job.delivery_count == 0
        worker.process.call(worker._worker.resume)

    assert QueueWorld(Setup()).play(story) == []


@pytest.mark.usefixtures("either_broker")
def test_a_cancelled_run_confirms_its_acceptances_without_waiting_for_a_long_fetch():
    async def story(world: QueueWorld) -> None:
        worker = await busy_worker(world, 0.1)
        await asyncio.sleep(0.1)
        worker.process.call(worker.life.cancel)
        await asyncio.sleep(0.2)
        assert worker.life.cancelled()
        worker.kill()
        WorkerProgram(world)
        await asyncio.sleep(2 * LOCK_S)
        assert [len(job.starts_s) for job in world.jobs] == [1, 1]

    assert QueueWorld(Setup()).play(story) == []


@pytest.mark.parametrize("is_stored", [True, False], ids=["response", "request"])
def test_a_finished_job_is_not_called_again_if_its_acceptance_is_lost(is_stored):
    async def story(world: QueueWorld) -> None:
        worker = await busy_worker(world, 0.1)
        lets_through, used = worker.lets_through, []

        def watch(transport, request: bytes) -> bool:
            if int.from_bytes(request[4:6]) == ApiKey.SHARE_ACKNOWLEDGE and not used:
                used.append(transport)
                return is_stored
            return lets_through(transport, request)

        worker.lets_through = watch
        await asyncio.sleep(0.2)
        with world.disturbed():  # The response still waits behind that of the fetch.
            worker.process.call(used[0].abort)
        await asyncio.sleep(2 * LOCK_S)
        assert (await new_job(world)).successes == 1
        job = world.jobs[1]
        assert (len(job.starts_s), job.delivery_count) == (1, 1 if is_stored else 2)

    assert QueueWorld(Setup()).play(story) == []


def test_a_stop_just_after_the_start_of_a_job_begins_no_long_fetch():
    async def story(world: QueueWorld) -> None:
        worker = await busy_worker(world)
        SenderProgram(world).send(world.job(duration_s=0.1))
        while not worker.running:  # The worker lingers for a millisecond before its next fetch.
            await asyncio.sleep(0.0001)
        worker.stop()
        await asyncio.sleep(0.3)
        assert worker.process.is_dead

    assert QueueWorld(Setup()).play(story) == []


def test_a_claim_does_not_wait_for_the_end_of_a_long_fetch():
    async def story(world: QueueWorld) -> None:
        worker, requests = await busy_worker(world, 1), []
        source, worker.on_request = worker._worker._source, requests.append
        [work] = source.jobs.running
        worker.process.call(lambda: source.feed.claim(work.delivery))
        await asyncio.sleep(AT_ONCE_S)
        assert ApiKey.SHARE_FETCH in requests

    assert QueueWorld(Setup()).play(story) == []


def test_the_fetch_of_a_claim_does_not_wait_and_so_is_not_interrupted():
    async def story(world: QueueWorld) -> None:
        worker, requests = await busy_worker(world, 1), []
        source = worker._worker._source
        [work] = source.jobs.running

        def claim_again_during_the_first_fetch(api: ApiKey) -> None:
            if api is ApiKey.SHARE_FETCH and api not in requests:
                asyncio.get_running_loop().call_soon(source.feed.claim, work.delivery)
            requests.append(api)

        worker.on_request = claim_again_during_the_first_fetch
        worker.process.call(lambda: source.feed.claim(work.delivery))
        await asyncio.sleep(AT_ONCE_S)
        assert ApiKey.SHARE_FETCH in requests
        assert requests.count(ApiKey.SHARE_ACKNOWLEDGE) == 1  # It has ended the long fetch.

    assert QueueWorld(Setup()).play(story) == []


def test_an_overdue_job_is_reported_during_a_long_fetch(monkeypatch):
    async def story(world: QueueWorld) -> None:
        worker = await busy_worker(world, 1)
        await asyncio.sleep(0.5)
        assert worker._worker.statistics.overdue == 1

    monkeypatch.setattr(dispatcher, "OVERDUE_S", 0.3)
    assert QueueWorld(Setup()).play(story) == []


def test_a_job_that_waits_in_the_worker_starts_even_if_its_timer_fires_early(monkeypatch):
    """The timers of uvloop can do so, because they count whole milliseconds."""

    async def story(world: QueueWorld) -> None:
        await busy_worker(world)
        world.postpone_s, world.lock_until_s = 0.5, world.loop.now_s + 0.25
        await SenderProgram(world).send(job := world.job(Kind.POSTPONED))
        await world.until(lambda: job.successes)
        first_s, second_s = job.starts_s
        assert second_s - first_s < world.postpone_s + TURN_MS / 1000 + AT_ONCE_S

    def fire_early(self, delay_s: float) -> None:
        dispatch_after(self, delay_s - 0.001)

    dispatch_after = dispatcher.Dispatcher._dispatch_after
    monkeypatch.setattr(dispatcher.Dispatcher, "_dispatch_after", fire_early)
    monkeypatch.setattr(DelayedRetries, "postpone", mock.AsyncMock(return_value=False))
    assert QueueWorld(Setup()).play(story) == []


def test_a_busy_worker_of_a_cluster_begins_no_long_fetch():
    async def story(world: QueueWorld) -> None:
        worker = WorkerProgram(world)
        await SenderProgram(world).send(world.job(duration_s=2))
        await world.until(lambda: worker.running)
        await asyncio.sleep(1)  # Each broker has answered a fetch by then.
        source = worker._worker._source
        assert not source.feed.accepts_while_waiting
        for _ in range(10):
            assert source._awaited_count == 0
            await asyncio.sleep(AT_ONCE_S)

    assert QueueWorld(Setup(nodes=3, partitions=3)).play(story) == []


def test_a_worker_with_an_old_job_looks_for_stalled_partitions():
    async def story(world: QueueWorld) -> None:
        await busy_worker(world, backlog.CHECK_EVERY_S + 3)
        await asyncio.sleep(backlog.STALLS_AFTER_S + 0.1)
        with mock.patch.object(backlog, "fetch_progress", wraps=backlog.fetch_progress) as looks:
            await asyncio.sleep(backlog.CHECK_EVERY_S + 0.1)
        assert looks.called

    assert QueueWorld(Setup()).play(story) == []


def test_a_long_fetch_asks_for_no_more_jobs_than_can_start_at_once():
    async def story(world: QueueWorld) -> None:
        source, counts = (await busy_worker(world))._worker._source, set()
        SenderProgram(world).send(*(world.job() for _ in range(20)))
        for _ in range(500):
            counts.add(source._awaited_count)
            await asyncio.sleep(0.001)
        assert max(counts) == world.setup.slots

    assert QueueWorld(Setup()).play(story) == []
