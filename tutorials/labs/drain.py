"""A process that consumes the requests in the topic, as a member of a consumer group.

    topic ──> Worker ──> slot (the same waiting work as in the direct service) ──> sink ──> done

The process reads only as many records as it can process; the others wait in the topic. The offset
of a record is committed after the sink has stored its row. So a killed process loses no requests,
and the sink counts a request only once if it is processed again.
"""

import asyncio
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from ...client.consumer import Consumer
from ...client.record import ConsumerRecord
from ...client.work.runners import Tasks
from ...client.worker import Worker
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
    slots: int
    work_s: float
    sink: str


async def run(settings: DrainSettings) -> None:
    """Process requests until the lab stops this process."""
    sink = Sink(Path(settings.sink))
    slots = asyncio.Semaphore(settings.slots)

    async def handle(record: ConsumerRecord) -> None:
        async with slots:
            await asyncio.sleep(settings.work_s)
        await sink.add((record.value or b"").decode(errors="replace"))

    consumer = Consumer(
        TOPIC, bootstrap_servers=settings.bootstrap, group_id=GROUP, enable_auto_commit=False
    )
    concurrency = Tasks(settings.slots * TASKS_PER_SLOT)
    async with Worker(consumer, handle, concurrency=concurrency) as worker:
        child.on_stop(worker.stop)
        child.say_ready()
        await worker.run()
    sink.close()


if __name__ == "__main__":
    child.run(run, DrainSettings)
