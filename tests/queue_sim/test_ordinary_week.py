"""A healthy queue logs no warning, while its workers and nodes are restarted and upgraded.

tests/production has the same story with real processes. Only here is the machine never too slow,
so that no warning has an excuse.
"""

import asyncio
import gc
import logging
from itertools import cycle

import pytest

from minikafka.protocol.api.elect_leaders import ElectionType

from .history import MAX_ATTEMPTS, Kind
from .operators import Operator
from .programs import SenderProgram, WorkerProgram
from .stage import Setup
from .world import QueueWorld


async def keep_sending(world: QueueWorld) -> None:
    sender = SenderProgram(world)
    for duration_s, delay_s in cycle([(0, 0), (0, 0.6), (1.5, 0)]):
        sender.send(world.job(duration_s=duration_s, delay_s=delay_s))
        await asyncio.sleep(0.3)


async def replace(world: QueueWorld, worker: WorkerProgram, *, is_old: bool) -> None:
    WorkerProgram(world, is_old=is_old)
    await asyncio.sleep(1)
    worker.stop()
    await world.until(lambda: worker.process.is_dead)


async def week(world: QueueWorld) -> None:
    sending = asyncio.create_task(keep_sending(world))
    for _ in range(2):
        WorkerProgram(world, is_old=True)
    await SenderProgram(world).send(world.job(Kind.FLAKY))
    await asyncio.sleep(3)
    operator = Operator(world)
    await operator.pause_queue()
    await operator.resume()
    with world.disturbed():
        for machine in world.machines:
            await world.shut_down(machine)
            await asyncio.sleep(1)
            await world.heal()
            await asyncio.sleep(2)
        async with world.admin() as admin:
            await admin.elect_leaders(ElectionType.PREFERRED)
    await replace(world, world.workers[0], is_old=True)
    await SenderProgram(world).send(world.job(is_new_task=True))
    for worker in world.workers:
        await replace(world, worker, is_old=False)
    sending.cancel()


@pytest.mark.long_except("3-True")
@pytest.mark.parametrize("share", [True, False])
@pytest.mark.parametrize("nodes", [1, 3])
def test_only_the_failing_job_causes_warnings(nodes, share, caplog):
    gc.collect()  # The remains of an earlier simulation log errors when they are collected.
    logging.disable(logging.INFO)
    setup = Setup(nodes=nodes, share=share, has_schedule=True, has_hook=True, keeps_done=True)
    world = QueueWorld(setup)
    assert world.play(week) == []
    [flaky] = [job for job in world.jobs if job.kind is Kind.FLAKY]
    assert [each for each in caplog.messages if flaky.job_id not in each] == []
    assert len(caplog.messages) == MAX_ATTEMPTS - 1
