"""Plays a story on a stage, and starts the workers that most stories need."""

from collections.abc import Awaitable, Callable

import pytest

from .history import JobHistory
from .programs import SenderProgram, WorkerProgram
from .stage import Setup
from .world import QueueWorld

PATIENCE_S = 15
both_groups = pytest.mark.parametrize("share", [True, False], ids=["share", "consumer"])


def play(
    story: Callable[[QueueWorld], Awaitable[None]], share: bool = True, delete_every_s: float = 1
) -> None:
    setup = Setup(share=share, partitions=1, delete_every_s=delete_every_s, patience_s=PATIENCE_S)
    world = QueueWorld(setup)
    violations = world.play(story)
    assert not violations, "\n".join(violations)


async def warm_worker(world: QueueWorld) -> WorkerProgram:
    """Return a worker that has finished a job."""
    worker = WorkerProgram(world)
    await SenderProgram(world).send(world.job())
    await world.finish_jobs()
    return worker


async def new_holder(world: QueueWorld, job: JobHistory) -> WorkerProgram:
    """Return a new worker when it runs this job."""
    worker = WorkerProgram(world)
    await world.until(lambda: job in worker.running)
    return worker
