"""An idle worker sends few requests, and still reacts at once."""

import asyncio

import pytest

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
