"""A process that consumes the requests in the topic, as a member of a consumer group.

    topic ──> Worker ──> slot (the same waiting work as in the direct service) ──> sink ──> done

The process reads only as many records as it can process; the others wait in the topic. The offset
of a record is committed after the sink has stored its row. So a killed process loses no requests,
and the sink counts a request only once if it is processed again.
"""

import asyncio
import time
from collections import deque
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from ...client.consumer import Consumer
from ...client.record import ConsumerRecord
from ...worker.runners import Tasks
from ...worker.worker import Worker
from . import child
from .service import TOPIC
from .sink import Sink

GROUP: Final = "drain"
TASKS_PER_SLOT: Final = 3
"""There are more tasks than slots, because a task that waits for the sink needs no slot."""


@dataclass(frozen=True, slots=True)
class DrainSettings:
    """The settings that the lab passes to this process."""

    bootstrap: str
    index: int
    """The position among the workers, and the partition that this one gets."""
    slots: int
    work_s: float
    sink: str


def reserve_slot(slots_free_s: deque[float], now_s: float, work_s: float) -> float:
    """Occupy the slot that is free first, and return the time at which the request is done.

    Timers are a little late. With a semaphore, these delays would add up and cost capacity.
    """
    done_s = max(now_s, slots_free_s.popleft()) + work_s
    slots_free_s.append(done_s)
    return done_s


async def run(settings: DrainSettings) -> None:
    """Process requests until the lab stops this process."""
    sink = Sink(Path(settings.sink))
    slots_free_s = deque([0.0] * settings.slots)

    async def handle(record: ConsumerRecord) -> None:
        now_s = time.monotonic()
        await asyncio.sleep(reserve_slot(slots_free_s, now_s, settings.work_s) - now_s)
        await sink.add((record.value or b"").decode(errors="replace"))

    consumer = Consumer(
        TOPIC,
        bootstrap_servers=settings.bootstrap,
        group_id=GROUP,
        client_id=f"drain-{settings.index:02}",  # The assignor sorts the members by name.
        enable_auto_commit=False,
    )
    concurrency = Tasks(settings.slots * TASKS_PER_SLOT)
    async with Worker(consumer, handle, concurrency=concurrency) as worker:
        child.on_stop(worker.stop)
        child.say_ready()
        await worker.run()
    sink.close()


if __name__ == "__main__":
    child.run(run, DrainSettings)
