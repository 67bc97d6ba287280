"""A job's next place has it before its last place gives it up.

Each test loses the write to the next place, kills the program, and lets a new worker finish the
job. Each has a mutant in tests/mutants.
"""

import asyncio
from collections.abc import Awaitable, Callable
from random import Random

import pytest

from .faults import lose_writes, replace_topic_in_sweep
from .history import Kind
from .programs import SenderProgram, WorkerProgram
from .stage import Setup
from .world import QueueWorld

PATIENCE_S = 50

both_groups = pytest.mark.parametrize("share", [True, False], ids=["share", "consumer"])


def play(story: Callable[[QueueWorld], Awaitable[None]], share: bool = True) -> None:
    world = QueueWorld(Setup(share=share, partitions=1, sweep_every_s=1, patience_s=PATIENCE_S))
    assert world.play(story) == []


async def warm_worker(world: QueueWorld) -> WorkerProgram:
    """Return a worker that has finished a job."""
    worker = WorkerProgram(world)
    await SenderProgram(world).send(world.job())
    await world.finish_jobs()
    return worker


@pytest.mark.parametrize("delay_s", [0, 1])
def test_enqueue_returns_only_when_its_job_is_stored(delay_s):
    async def story(world: QueueWorld) -> None:
        sender, job = SenderProgram(world), world.job(delay_s=delay_s)
        sender.send(job)
        await lose_writes(sender, Random(0))
        assert sender.hanging
        assert not job.is_acknowledged

    play(story)


@both_groups
@pytest.mark.parametrize("kind", [Kind.FLAKY, Kind.REJECTED], ids=["retry", "letter"])
def test_a_failed_job_is_finished_only_when_its_copy_is_stored(kind, share):
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        SenderProgram(world).send(world.job(kind))
        await lose_writes(worker, Random(0))
        assert worker.hanging

    play(story, share)


def test_a_delayed_job_leaves_its_step_only_when_its_next_place_has_it():
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        await SenderProgram(world).send(world.job(delay_s=0.3))
        worker.loses_writes = True
        await world.until(lambda: worker.hanging)
        await lose_writes(worker, Random(0))

    play(story)


def test_a_delayed_job_stays_in_its_step_while_a_worker_holds_it():
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        await SenderProgram(world).send(world.job(delay_s=8.1))
        await asyncio.sleep(6)
        worker.kill()

    play(story)


@both_groups
def test_a_running_job_is_neither_acknowledged_nor_deleted_with_those_behind_it(share):
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        long, quick = world.job(duration_s=3), world.job()
        await SenderProgram(world).send(long, quick)
        await asyncio.sleep(2.5)
        assert (long.successes, quick.successes) == (0, 1)
        assert len(world.stored(world.names.topic)) == 2
        worker.kill()

    play(story, share)


@both_groups
def test_the_progress_in_a_deleted_topic_deletes_no_job_of_the_new_one(share):
    async def story(world: QueueWorld) -> None:
        await warm_worker(world)
        await SenderProgram(world).send(*(world.job() for _ in range(30)))
        with world.disturbed():
            await replace_topic_in_sweep(world, Random(0))

    play(story, share)
