"""Schedules during deployments, in virtual time."""

import asyncio
from dataclasses import replace

import pytest

from .history import TICK_EVERY_S, Kind
from .programs import SenderProgram, WorkerProgram
from .stage import Setup
from .world import QueueWorld

SETUP = Setup(partitions=1, has_schedule=True)


def ticks_s(world: QueueWorld) -> list[float]:
    world.stored(world.names.topic)  # It notes those that no worker has read.
    return [job.planned_s for job in world.jobs if job.kind is Kind.TICK]


async def stop(world: QueueWorld, worker: WorkerProgram) -> None:
    worker.stop()
    await world.until(lambda: not world.workers)


@pytest.mark.parametrize("is_switched_off", [True, False])
def test_a_schedule_catches_up_only_after_an_outage(is_switched_off):
    async def story(world: QueueWorld) -> None:
        worker = WorkerProgram(world)
        await world.until(lambda: world.jobs)
        await stop(world, worker)
        if is_switched_off:
            world.setup = replace(SETUP, has_schedule=False)
            WorkerProgram(world)
        await asyncio.sleep(3.1 * TICK_EVERY_S - world.loop.now_s % TICK_EVERY_S)
        world.setup, returned_s = SETUP, world.loop.now_s
        WorkerProgram(world)
        await world.until(lambda: len(world.jobs) > 1)
        assert (ticks_s(world)[1] > returned_s) is is_switched_off

    assert QueueWorld(SETUP).play(story) == []


def test_a_worker_sends_no_tick_while_it_waits_for_its_last_job():
    async def story(world: QueueWorld) -> None:
        worker = WorkerProgram(world)
        await world.until(lambda: world.jobs)
        await SenderProgram(world).send(job := world.job(duration_s=2 * TICK_EVERY_S))
        await world.until(lambda: job in worker.running)
        stopped_s = world.loop.now_s
        await stop(world, worker)
        assert max(ticks_s(world)) < stopped_s

    assert QueueWorld(SETUP).play(story) == []
