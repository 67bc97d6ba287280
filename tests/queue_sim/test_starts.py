"""What a worker does while its jobs wait for a reading of the channel, and what it says."""

import asyncio
import logging
from unittest import mock

import pytest

from minikafka.protocol.api import ApiKey
from minikafka.tasks.channel import WAIT_MS, QueueChannel
from minikafka.tasks.worker.channel_watch import WARN_AFTER_S

from .faults import freeze, slow_loop
from .history import Kind
from .operators import OBEY_S, Operator
from .programs import SenderProgram, WorkerProgram
from .stage import LOCK_S, Setup
from .starts import MAX_TURNS, cancel_behind_new_child
from .stories import play, warm_worker
from .world import QueueWorld


@pytest.fixture
def quiet() -> None:
    """Keep the log, which other simulations turn off."""


def warnings_about_the_channel(caplog) -> list[logging.LogRecord]:
    return [
        each
        for each in caplog.records
        if each.module == "channel_watch" and each.levelno > logging.INFO
    ]


async def add_worker(world: QueueWorld) -> None:
    other = WorkerProgram(world)
    await world.until(lambda: other.is_working)


async def worker_with_waiting_job(world: QueueWorld):
    """Return a worker whose reading hangs, and the job in its slot."""
    await SenderProgram(world).send(world.job(delay_s=0.3))
    worker = await warm_worker(world)
    worker.lost_requests = {ApiKey.FETCH, ApiKey.LIST_OFFSETS}  # ShareFetch still arrives.
    await freeze(worker, OBEY_S)
    await SenderProgram(world).send(job := world.job())
    await world.until(lambda: job.holder == worker.host)
    await asyncio.sleep(0.5)
    assert not job.starts_s
    return worker, job


def test_a_job_that_is_cancelled_while_its_child_starts_is_dropped():
    async def story(world: QueueWorld) -> None:
        await warm_worker(world)
        await cancel_behind_new_child(world)
        cancelled = [job for job in world.jobs if job.is_cancelled]
        assert cancelled
        assert not any(job.starts_s for job in cancelled)

    assert QueueWorld(Setup(slots=1, has_children=True, child_restart_s=4)).play(story) == []


def test_a_worker_reads_a_new_instruction_without_asking_again_whether_there_is_one():
    async def story(world: QueueWorld) -> None:
        await SenderProgram(world).send(world.job(delay_s=0.3))  # This creates the channel.
        operator, worker = Operator(world), await warm_worker(world)
        with mock.patch.object(
            QueueChannel, "has_news", autospec=True, side_effect=QueueChannel.has_news
        ) as has_news:
            await operator.pause_queue()
            await world.until(lambda: "operator" in worker.pause_causes)
        assert {call.args[2:] for call in has_news.call_args_list} == {(WAIT_MS,)}
        await operator.resume()

    play(story)


def test_a_slow_worker_connects_again_and_starts_a_job():
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        with world.disturbed(), slow_loop(worker, 2):
            world.loop.network.reset(worker.host, world.machines[0].host, 1)
            await SenderProgram(world).send(job := world.job())
            while not job.starts_s and world.loop.now_s < 2 * 3 * MAX_TURNS:
                await asyncio.sleep(2)
            assert job.starts_s

    play(story)


def test_a_worker_that_stops_gives_back_a_waiting_job_at_once():
    async def story(world: QueueWorld) -> None:
        worker, job = await worker_with_waiting_job(world)
        await add_worker(world)
        worker.stop()
        await asyncio.sleep(1)
        assert job.successes == 1

    play(story)


def test_a_worker_that_cannot_read_the_channel_gives_back_its_jobs_and_says_so_once(caplog):
    async def story(world: QueueWorld) -> None:
        worker, job = await worker_with_waiting_job(world)
        await add_worker(world)
        await world.until(lambda: job.successes)
        assert [*worker.pause_causes] == ["cluster"]
        assert not warnings_about_the_channel(caplog)
        await asyncio.sleep(4 * WARN_AFTER_S)
        assert len(warnings_about_the_channel(caplog)) == 1
        worker.lost_requests = set()
        await world.until(lambda: not worker.pause_causes)

    play(story)


def test_a_slow_worker_says_why_its_jobs_start_late_but_a_frozen_one_does_not(caplog):
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        await freeze(worker, 2 * WARN_AFTER_S)
        await asyncio.sleep(OBEY_S)
        assert not warnings_about_the_channel(caplog)
        with slow_loop(worker, 2):
            await asyncio.sleep(5 * WARN_AFTER_S)
        assert len(warnings_about_the_channel(caplog)) == 1
        assert not worker.pause_causes

    play(story)


def test_a_worker_that_keeps_up_does_not_start_a_job_whose_lock_it_has_lost():
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        await SenderProgram(world).send(killer := world.job(Kind.KILLER))
        await world.until(lambda: killer.starts_s)
        killer.kind = Kind.GOOD
        await SenderProgram(world).send(job := world.job())
        await world.until(lambda: job.holder == worker.host and worker.starting_children)
        await add_worker(world)
        await freeze(worker, LOCK_S + 3)
        await asyncio.sleep(world.setup.child_restart_s)
        assert len(job.starts_s) == 1

    assert QueueWorld(Setup(slots=1, has_children=True, child_restart_s=20)).play(story) == []


def test_a_job_whose_child_is_starting_stays_out_of_a_quarantine_that_begins_meanwhile():
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        await SenderProgram(world).send(killer := world.job(Kind.KILLER))
        await world.until(lambda: killer.starts_s)
        killer.kind = Kind.GOOD
        await SenderProgram(world).send(job := world.job())
        await world.until(lambda: job.holder == worker.host and worker.starting_children)
        dispatcher = worker._worker._dispatcher
        dispatcher.is_held = True
        await world.until(lambda: not worker.starting_children)
        await asyncio.sleep(0.1)
        assert not job.starts_s
        dispatcher.is_held = False

    assert QueueWorld(Setup(slots=1, has_children=True, child_restart_s=4)).play(story) == []


def test_a_worker_forwards_no_delayed_job_until_it_knows_the_instructions():
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        await SenderProgram(world).send(world.job(delay_s=0.3))
        await world.finish_jobs()
        policy = worker._worker._policy
        with world.disturbed(), mock.patch.object(policy, "is_informed", return_value=False):
            await SenderProgram(world).send(job := world.job(delay_s=0.3))
            await asyncio.sleep(OBEY_S)
            assert job not in world.stored(world.names.topic)

    play(story)
