"""The faults of a run. Each is a coroutine that returns when its fault is over.

A kill at a random moment hardly ever falls between two steps that are a millisecond apart. So two
faults widen such gaps: `lose_writes` and `replace_topic_before_deletion`.
"""

import asyncio
import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from random import Random

from minikafka.client.administration.topics import delete_topics
from minikafka.client.network.outcome import raise_first
from minikafka.protocol.api import ApiKey

from ..sim.process import NETWORK_CONTEXT
from .history import JobHistory
from .programs import Program, SenderProgram, WorkerProgram
from .stage import LOCK_S, log
from .world import QueueWorld

type Moment = Sequence[set[ApiKey]]
"""The moment at which a program has sent a request of each set, in this order."""

ASKS_FOR_PROGRESS: Moment = (
    {ApiKey.LIST_OFFSETS},
    {ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS, ApiKey.OFFSET_FETCH},
)
CHECKS_THE_TOPIC: Moment = (*ASKS_FOR_PROGRESS, {ApiKey.METADATA})
FROZEN_S = 3.0
CATCH_UP_S = 0.5
"""The time in which a worker that was late reads the channel, and starts the jobs that waited."""

# Faults of one worker


async def kill(worker: WorkerProgram, random: Random) -> None:
    """Send SIGKILL."""
    worker.kill()


async def vanish(worker: WorkerProgram, random: Random) -> None:
    """Turn off the worker's machine."""
    worker.kill(is_power_loss=True)


async def stop(worker: WorkerProgram, random: Random) -> None:
    """Send SIGTERM."""
    worker.stop()


async def pause(worker: WorkerProgram, random: Random) -> None:
    """Suspend the process, sometimes for longer than its locks and sessions last."""
    await freeze(worker, random.choice((0.5, 3, LOCK_S + 3)))


async def freeze(worker: WorkerProgram, length_s: float) -> None:
    """Suspend the process. It stays responsive, unless its jobs may be waiting for a reading."""
    stage, now_s = worker.stage, worker.stage.loop.now_s
    if now_s < max(stage.calm_from_s, worker.thawed_s + CATCH_UP_S, worker.responsive_from_s):
        worker.responsive_from_s = now_s + length_s + CATCH_UP_S
    worker.process.pause()
    await asyncio.sleep(length_s)
    log.info("%s continues", worker)
    worker.process.resume()
    worker.thawed_s = stage.loop.now_s


async def slow_down(worker: WorkerProgram, random: Random) -> None:
    """Block the worker's event loop in each of its next turns."""
    with slow_loop(worker, random.choice((0.3, 1, 2))):
        await asyncio.sleep(random.choice((3, 8)))


@contextmanager
def slow_loop(worker: WorkerProgram, turn_s: float) -> Iterator[None]:
    """In a `with` block, each turn takes this long, as beside a task that makes blocking calls."""
    loop, process = worker.stage.loop, worker.process

    async def block() -> None:
        while True:
            process.pause()
            loop.call_later(turn_s, process.resume, context=NETWORK_CONTEXT)
            await asyncio.sleep(0)

    worker.is_slow, worker.responsive_from_s = True, math.inf
    worker.stage.quick_from_s = math.inf
    blocking = process.create_task(block())
    try:
        yield
    finally:
        log.info("%s is quick again", worker)
        blocking.cancel()
        worker.is_slow, worker.thawed_s = False, loop.now_s + turn_s
        worker.responsive_from_s = worker.stage.quick_from_s = worker.thawed_s + CATCH_UP_S


async def lose_writes(program: Program, random: Random) -> None:
    """Let no record arrive, and then kill the program; it must not have relied on these records."""
    program.loses_writes = True
    await asyncio.sleep(random.uniform(2.5, 4))
    program.kill()


# Faults of the cluster


async def kill_broker(world: QueueWorld, random: Random) -> None:
    """Kill a node, or turn off its machine."""
    machine = random.choice(world.machines)
    random.choice((machine.kill, machine.lose_power))()
    await asyncio.sleep(random.choice((0.1, 2, 6)))


async def stop_broker(world: QueueWorld, random: Random) -> None:
    """Shut a node down, as in a rolling restart."""
    await world.shut_down(random.choice(world.machines))


async def pause_broker(world: QueueWorld, random: Random) -> None:
    """Suspend a node, which then continues with an old view of the cluster."""
    machine = random.choice(world.machines)
    machine.pause()
    await asyncio.sleep(random.choice((1, 6)))
    machine.resume()


async def reset_connections(world: QueueWorld, random: Random) -> None:
    """Reset half of the clients' connections."""
    for host in world.programs:
        for machine in world.machines:
            world.loop.network.reset(host, machine.host, 0.5)


async def empty_cluster(world: QueueWorld, random: Random) -> None:
    """Let all nodes come back without their data, as containers without volumes do."""
    world.note_dead_letters()
    for machine in world.machines:
        machine.replace_disk()
    for job in world.jobs:
        job.may_be_deleted = True


async def delete_topic(world: QueueWorld, random: Random) -> None:
    """Delete one of the queue's topics, which its clients then create again."""
    await delete(world, random.choice(list(_contents(world))))


async def replace_topic_before_deletion(world: QueueWorld, random: Random) -> None:
    """Suspend the workers before they delete finished jobs, and put new jobs at these offsets."""
    await replace_topic_at(world, random.choice((ASKS_FOR_PROGRESS, CHECKS_THE_TOPIC)))


async def replace_topic_at(world: QueueWorld, moment: Moment) -> None:
    """Do so at a given moment before the deletion."""
    for worker in (workers := [each for each in world.workers if each.is_working]):
        pause_at(worker, moment)
    await asyncio.sleep(world.setup.delete_every_s + FROZEN_S)
    await delete(world, world.names.topic)
    sender = SenderProgram(world)
    await sender.send(*(world.job(duration_s=0.02) for _ in range(min(len(world.jobs) + 20, 300))))
    sender.kill()
    for worker in workers:
        worker.on_request = lambda api: None
        worker.process.resume()


def pause_at(program: Program, moment: Moment) -> None:
    """Suspend a program at a later moment; its last request still gets a response."""
    left = list(moment)

    def on_request(api: ApiKey) -> None:
        if left and api in left[0]:
            del left[0]
            if not left:
                program.process.pause()

    program.on_request = on_request


def _contents(world: QueueWorld) -> dict[str, Callable[[JobHistory], bool]]:
    """Return for each topic a function that says whether a job may be in it."""
    return {
        world.names.topic: lambda job: job.planned_s <= world.loop.now_s,
        world.names.delay_topic: lambda job: job.uses_delay_topic,
        world.names.dead_letter_topic: lambda job: job.may_be_dead_letter and bool(job.starts_s),
    }


async def delete(world: QueueWorld, topic: str) -> None:
    """Delete a topic if it exists; the queue no longer owes the jobs that may be in it."""
    if not (old := world.topic_ids(topic)):
        return
    log.info("deleting %s", topic)
    world.note_dead_letters()
    async with world.admin() as admin:
        # As Kafka's tools do. `AdminClient.delete_topics` would delete the delayed jobs too.
        raise_first(await delete_topics(admin._require_running(), [topic], admin._timeout_ms))
    await world.until(lambda: old.isdisjoint(world.topic_ids(topic)))
    for job in filter(_contents(world)[topic], world.jobs):
        job.may_be_deleted = True


WORKER_FAULTS = (kill, vanish, stop, pause, slow_down, lose_writes)
CLUSTER_FAULTS = (
    kill_broker,
    stop_broker,
    pause_broker,
    reset_connections,
    empty_cluster,
    delete_topic,
    replace_topic_before_deletion,
)
