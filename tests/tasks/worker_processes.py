"""Workers of a queue as real processes, for tests that kill or suspend them."""

import subprocess
import sys
from datetime import timedelta
from pathlib import Path

from minikafka.tasks import Job, Queue
from minikafka.tasks.sending import close_senders

from ..support.waiting import DEADLINE_S, block_until

PROGRAM = """
import asyncio, os, sys
from minikafka import Tasks
from minikafka.tasks import Queue, QueueWorker

servers, name, share, partitions, notes = sys.argv[1:]
queue = Queue(name, bootstrap_servers=servers, share=share == "True", partitions=int(partitions))

@queue.task
async def note(text):
    with open(notes, "a") as file:
        print(text, os.getpid(), file=file)
    if text == "endless":
        await asyncio.Event().wait()

QueueWorker(queue, concurrency=Tasks(2), commit_interval_ms=50).run_forever()
"""


class WorkerProcesses:
    """Workers with two slots, whose one task notes its text; that of "endless" never returns."""

    def __init__(
        self, servers: str, name: str, folder: Path, share: bool = True, partitions: int = 8
    ) -> None:
        self.queue = Queue(
            name,
            bootstrap_servers=servers,
            share=share,
            partitions=partitions,
            enqueue_timeout_s=DEADLINE_S,
        )
        self._notes = folder / "notes"
        self._notes.touch()
        self._arguments = [servers, name, str(share), str(partitions), str(self._notes)]
        self._started: list[subprocess.Popen] = []

    def start(self) -> subprocess.Popen:
        self._started.append(
            subprocess.Popen([sys.executable, "-P", "-c", PROGRAM, *self._arguments])
        )
        return self._started[-1]

    def enqueue(self, text: str, count: int, delay_s: float = 0) -> None:
        run_after = timedelta(seconds=delay_s) or None
        self.queue.enqueue_many(
            Job.create("note", [text], run_after=run_after) for _ in range(count)
        )

    def runs_of(self, text: str) -> list[int]:
        """Return the process id of each call with this text."""
        lines = map(str.split, self._notes.read_text().splitlines())
        return [int(pid) for each, pid in lines if each == text]

    def wait_for(self, text: str, count: int) -> None:
        block_until(lambda: len(self.runs_of(text)) >= count, lambda: self.runs_of(text))

    def close(self) -> None:
        for process in self._started:
            process.kill()
            process.wait()
        close_senders(self.queue._cluster)
