"""Ordinary events in the life of a queue, none of which may cost a job anything; see `calls`."""

import asyncio

from minikafka.client.admin import ConfigResource
from minikafka.client.share.group_setup import WINDOW
from minikafka.protocol.api.elect_leaders import ElectionType

from .history import ALWAYS_FAILING, Kind
from .programs import SenderProgram, WorkerProgram
from .world import QueueWorld


async def deploy_new_task(world: QueueWorld) -> None:
    """Send the jobs of a new task while an old worker still runs."""
    old, sender = WorkerProgram(world, is_old=True), SenderProgram(world)
    for kind in (Kind.GOOD, Kind.FLAKY, Kind.GOOD) * 3:
        await asyncio.sleep(0.3)
        sender.send(world.job(kind, is_new_task=True))
    await asyncio.sleep(1)
    old.stop()


async def fail_to_start(world: QueueWorld) -> None:
    """Start a worker whose lifespan fails, again and again."""
    sender = SenderProgram(world)
    for _ in range(3):
        worker = WorkerProgram(world, cannot_start=True)
        while not worker.process.is_dead:
            await sender.send(world.job())
            await asyncio.sleep(0.3)


async def restart_brokers(world: QueueWorld) -> None:
    """Restart one node after the other beside long jobs, and move the leaders back."""
    sender, length_s = SenderProgram(world), 3 + 4 * world.setup.nodes
    for duration_s in length_s, length_s, 0, length_s, 1:
        await sender.send(world.job(duration_s=duration_s))
        await asyncio.sleep(0.3)
    with world.disturbed():
        for machine in world.machines:
            await world.shut_down(machine)
            await asyncio.sleep(1)
            # One worker comes back later than the others.
            slow = [each for each in world.workers if each.running and each.is_working][:1]
            for worker in slow:
                worker.process.pause()
            healing = asyncio.create_task(world.heal())
            await asyncio.sleep(1.5)
            for worker in slow:
                worker.process.resume()
            await healing
        async with world.admin() as admin:
            await admin.elect_leaders(ElectionType.PREFERRED)


async def send_bad_jobs(world: QueueWorld) -> None:
    """Send a job for each way of failing in all attempts, beside good jobs that take longer."""
    bad = [world.job(kind, duration_s=0.1) for kind in ALWAYS_FAILING]
    await SenderProgram(world).send(*(world.job(duration_s=each) for each in (0, 0.4, 2.5)), *bad)


async def narrow_window(world: QueueWorld, size: int) -> None:
    """Set the group's window, before any worker starts."""
    world.has_narrow_window = True
    async with world.admin() as admin:
        await admin.alter_configs({ConfigResource.group(world.names.group): {WINDOW: str(size)}})


async def wait_for_lock(world: QueueWorld, length_s: float = 9) -> None:
    """Let many jobs postpone themselves for as long as one job runs."""
    sender, world.lock_until_s = SenderProgram(world), world.loop.now_s + length_s
    await sender.send(world.job(duration_s=length_s))
    await sender.send(*(world.job(Kind.POSTPONED) for _ in range(20)))
