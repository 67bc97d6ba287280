"""An idle worker sends few requests, and still reacts at once."""

import asyncio
from itertools import pairwise
from unittest import mock

import pytest

from minikafka.protocol.api import ApiKey
from minikafka.tasks.worker.channel_watch import LOOK_EVERY_S
from minikafka.worker.shares import backlog

from .programs import SenderProgram, WorkerProgram
from .stage import Setup
from .waits import AFTER_KILL_S
from .world import QueueWorld

IDLE_S = 15


@pytest.mark.parametrize("delay_s", [0, 0.3], ids=["plain", "with-delay-topic"])
def test_an_idle_worker_sends_three_requests_a_second_and_starts_a_job_at_once(delay_s):
    async def story(world: QueueWorld) -> None:
        worker, sender, requests = WorkerProgram(world), SenderProgram(world), []
        await sender.send(world.job(delay_s=delay_s))
        await asyncio.sleep(IDLE_S)
        worker.on_request = requests.append
        await asyncio.sleep(30)
        assert len(requests) <= 3 * 30
        await sender.send(job := world.job(delay_s=delay_s))
        await world.finish_jobs()
        assert job.starts_s[0] < job.planned_s + (0.6 if delay_s else 0.1)

    assert QueueWorld(Setup(delete_every_s=10)).play(story) == []


@pytest.mark.parametrize("victim", [0, 1])
def test_an_idle_worker_takes_over_the_steps_of_a_killed_one(victim):
    async def story(world: QueueWorld) -> None:
        workers, sender = [WorkerProgram(world), WorkerProgram(world)], SenderProgram(world)
        await sender.send(world.job(delay_s=0.3))
        await asyncio.sleep(IDLE_S)
        workers[victim].kill()
        await sender.send(job := world.job(delay_s=0.25))
        await world.finish_jobs()
        assert job.starts_s[0] < workers[victim].killed_s + AFTER_KILL_S

    assert QueueWorld(Setup()).play(story) == []


def test_idle_workers_that_share_the_steps_send_a_heartbeat_every_second():
    async def story(world: QueueWorld) -> None:
        worker, _, requests = WorkerProgram(world), WorkerProgram(world), []
        await SenderProgram(world).send(world.job(delay_s=0.3))
        await asyncio.sleep(IDLE_S)
        worker.on_request = requests.append
        await asyncio.sleep(6)
        assert requests.count(ApiKey.HEARTBEAT) >= 6

    assert QueueWorld(Setup()).play(story) == []


def test_the_wait_for_a_missing_channel_does_not_count_as_reading_it():
    async def story(world: QueueWorld) -> None:
        worker, known_s = WorkerProgram(world), set()
        await world.until(lambda: worker.is_working)
        await asyncio.sleep(2)
        for _ in range(50):
            known_s.add(worker._worker._policy.known_s)
            await asyncio.sleep(0.1)
        assert min(b - a for a, b in pairwise(sorted(known_s))) > 0.9 * LOOK_EVERY_S

    assert QueueWorld(Setup()).play(story) == []


def test_an_idle_worker_neither_looks_for_stalls_nor_remembers_its_finished_jobs():
    async def story(world: QueueWorld) -> None:
        worker = WorkerProgram(world)
        await SenderProgram(world).send(world.job())
        await asyncio.sleep(IDLE_S)
        with mock.patch.object(backlog, "fetch_progress", wraps=backlog.fetch_progress) as looks:
            await asyncio.sleep(2 * backlog.CHECK_EVERY_S)
        assert not looks.called
        assert not any(worker._worker._source._backlog._taken.values())

    assert QueueWorld(Setup()).play(story) == []


def test_a_forwarder_does_not_check_its_topic_at_each_turn_while_nothing_is_due():
    async def story(world: QueueWorld) -> None:
        worker, requests = WorkerProgram(world), []
        await SenderProgram(world).send(job := world.job(delay_s=0.3))
        await world.until(lambda: job.successes)
        await asyncio.sleep(1)
        worker.on_request = requests.append
        await asyncio.sleep(2)
        assert requests.count(ApiKey.METADATA) <= 5, requests

    assert QueueWorld(Setup(delete_every_s=10)).play(story) == []


def test_a_worker_that_deletes_finished_jobs_looks_for_its_coordinator_only_once():
    async def story(world: QueueWorld) -> None:
        worker, sender, requests = WorkerProgram(world), SenderProgram(world), []
        await sender.send(world.job())
        await asyncio.sleep(IDLE_S)
        worker.on_request = requests.append
        for _ in range(3):
            await sender.send(world.job())
            await asyncio.sleep(world.setup.delete_every_s)
        assert ApiKey.DELETE_RECORDS in requests
        assert ApiKey.FIND_COORDINATOR not in requests

    assert QueueWorld(Setup()).play(story) == []


def test_a_worker_that_stops_deletes_the_jobs_that_it_has_finished_since_the_last_round():
    async def story(world: QueueWorld) -> None:
        worker = WorkerProgram(world)
        await asyncio.sleep(IDLE_S)
        await SenderProgram(world).send(job := world.job())
        await world.until(lambda: job.successes)
        assert world.stored(world.names.topic) == [job]
        worker.stop()
        await world.until(lambda: worker.process.is_dead)
        assert world.stored(world.names.topic) == []

    assert QueueWorld(Setup(delete_every_s=10)).play(story) == []
