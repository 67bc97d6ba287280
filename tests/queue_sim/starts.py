"""Episodes in which a worker is late, and the promises about the starts of its jobs.

1. A worker that can reach its cluster keeps running jobs, however slow its event loop is (stalled).
2. A responsive worker obeys in time, also if the job was about to start (see `operators`).
"""

import asyncio
from contextlib import ExitStack

from .faults import freeze, slow_loop
from .history import Kind
from .operators import OBEY_S, Operator
from .programs import SenderProgram
from .world import QueueWorld

TURN_S = 1.6
"""Longer than a worker trusts a reading. From 2 s on, a forwarder may lose its session."""
MAX_TURNS = 50
"""In so many turns of its event loop, a worker has to start a job, and forward a delayed one."""


async def block_event_loops(world: QueueWorld) -> None:
    """Keep all workers slow until they have started a job, and forwarded a new delayed one."""
    sender = SenderProgram(world)
    await sender.send(first := world.job(delay_s=0.3))
    await world.until(lambda: first.starts_s and all(each.is_working for each in world.workers))
    world.may_repeat = world.has_accidents = True  # Locks and sessions may expire.
    with ExitStack() as stack:
        for worker in world.workers:
            stack.enter_context(slow_loop(worker, TURN_S))
        await asyncio.sleep(2 * TURN_S)
        await sender.send(world.job(), delayed := world.job(delay_s=0.3))
        began_s = world.loop.now_s
        for _ in range(MAX_TURNS):
            await asyncio.sleep(TURN_S)
            has_started = any(job.starts_s[-1] > began_s for job in world.jobs if job.starts_s)
            has_forwarded = delayed.starts_s or delayed in world.stored(world.names.topic)
            if has_started and has_forwarded:
                return
    step = "forwarded" if has_started else "started"
    world.violation(f"stalled: no job was {step} in {MAX_TURNS} turns of {TURN_S} s")


async def instruct_frozen_workers(world: QueueWorld) -> None:
    """Freeze the workers while jobs are lined up behind running ones, and forbid these jobs."""
    await world.until(lambda: all(each.is_working for each in world.workers))
    count = 2 * world.setup.slots * len(world.workers)
    await SenderProgram(world).send(*(jobs := [world.job(duration_s=1) for _ in range(count)]))
    await world.until(lambda: any(job.starts_s for job in jobs))
    world.may_repeat = world.has_accidents = True
    operator = Operator(world)
    if world.setup.seed % 3:
        instructions = [operator.cancel(job) for job in jobs]
    else:
        instructions = [operator.pause_queue(3 * OBEY_S)]
    await asyncio.gather(*(freeze(each, 2 * OBEY_S) for each in world.workers), *instructions)
    await asyncio.sleep(OBEY_S)
    operator.check()


async def cancel_behind_new_child(world: QueueWorld) -> None:
    """Let a job kill its child, and cancel the next jobs while a new child starts for them."""
    sender, operator = SenderProgram(world), Operator(world)
    await sender.send(killer := world.job(Kind.KILLER))
    await world.until(lambda: killer.starts_s)
    await sender.send(*(jobs := [world.job() for _ in range(world.setup.slots)]))
    await asyncio.sleep(0.3)
    await asyncio.gather(*map(operator.cancel, filter(lambda job: not job.starts_s, jobs)))
    await asyncio.sleep(world.setup.child_restart_s)
    operator.check()
