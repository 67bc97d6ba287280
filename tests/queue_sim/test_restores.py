"""A running worker notices a restored cluster, whose machines have closed no connection."""

import asyncio
from copy import deepcopy

import pytest

from ..support.effort import variants
from .programs import SenderProgram
from .stage import Setup
from .stories import warm_worker
from .world import QueueWorld


@pytest.mark.parametrize(
    "setup",
    variants(
        [Setup(share=share, nodes=nodes) for share in (False, True) for nodes in (1, 3)],
        Setup(share=False, nodes=1),
    ),
    ids=lambda setup: f"{'share' if setup.share else 'consumer'}-{setup.nodes}",
)
def test_a_worker_runs_all_new_jobs_after_a_power_loss_and_a_restore(setup):
    async def send(world: QueueWorld, count: int) -> None:
        await SenderProgram(world).send(*(world.job() for _ in range(count)))

    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        await asyncio.sleep(3)
        backups = [deepcopy(each.disk) for each in world.machines]
        with world.disturbed():
            for machine in world.machines:
                machine.kill()
            await world.heal()
        await send(world, 10)
        await world.finish_jobs()
        await asyncio.sleep(3)
        with world.disturbed():
            worker.process.pause()  # So the new jobs are there first.
            for machine, backup in zip(world.machines, backups, strict=True):
                machine.replace_disk()
                backup.end_process()
                backup.boot, machine.disk = machine.disk.boot, backup
            await world.heal()
            await send(world, 20)
            worker.process.resume()

    assert QueueWorld(setup).play(story) == []
