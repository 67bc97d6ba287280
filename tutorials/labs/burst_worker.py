"""The queue of the burst, and the process of one of its workers, with all defaults."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from ...tasks.queue import Queue, Task
from ...tasks.worker.queue_worker import QueueWorker
from . import child, journal


@dataclass(frozen=True, slots=True)
class QueueSettings:
    """The settings that the lab passes to this process."""

    bootstrap: str
    queue: str
    journal: str


def declare(settings: QueueSettings, write: Callable[[bytes], object]) -> Task[[int, str], Any]:
    """Return the queue's only task, which passes an entry for the journal to `write`."""
    queue = Queue(settings.queue, bootstrap_servers=settings.bootstrap)

    @queue.task
    async def note(number: int, text: str) -> None:
        now_s = time.monotonic()
        write(journal.pack(number, now_s, now_s))

    return note


async def run(settings: QueueSettings) -> None:
    """Run jobs until the lab ends this process."""
    # Without a buffer, the journal has every finished job, also if the process is killed.
    with Path(settings.journal).open("ab", buffering=0) as file:
        async with QueueWorker(declare(settings, file.write).queue) as worker:
            child.on_stop(worker.stop)
            child.say_ready()
            await worker.run()


if __name__ == "__main__":
    child.run(run, QueueSettings)
