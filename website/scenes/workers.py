"""A queue with workers that the visitor adds and kills.

    send_burst ──> topic with 4 partitions ──> a `Worker` in each simulated process

The lag and the members come from the brokers. The handlers count the jobs that they finish, so that
the page can show those that ran twice.
"""

import asyncio
from collections.abc import AsyncGenerator
from itertools import count
from typing import Final

from ...client.admin import AdminClient, NewTopic
from ...client.consumer import Consumer
from ...client.producer import Producer
from ...client.record import ConsumerRecord
from ...client.work.runners import Tasks
from ...client.worker import Worker
from ...protocol.topic_partition import TopicPartition
from ...tests.sim.process import Process
from ...ui.reading import ClusterReader, Fields
from .simulation import Simulation

TOPIC: Final = "jobs"
GROUP: Final = "workers"
PARTITIONS: Final = 4
BURST_JOBS: Final = 100
MAX_WAITING_JOBS: Final = 500
"""Retention must not reach a job that waits."""
MAX_WORKERS: Final = PARTITIONS + 1
JOB_S: Final = 0.2
SESSION_TIMEOUT_MS: Final = 6000
HEARTBEAT_INTERVAL_MS: Final = 500
COMMIT_INTERVAL_MS: Final = 500
STATE_INTERVAL_S: Final = 0.5


class Workers:
    """The topic, its workers, and the counts of its jobs."""

    def __init__(self, simulation: Simulation, reader: ClusterReader) -> None:
        self._simulation = simulation
        self._reader = reader
        self._running: dict[int, Process] = {}
        self._numbers = count(1)
        self._sent = self._done = self._repeated = 0
        self._next_offsets = [0] * PARTITIONS
        """The offset after the last job that was done, in each partition."""

    async def prepare(self) -> None:
        """Create the topic, and start the first worker."""
        async with AdminClient(bootstrap_servers=self._simulation.bootstrap) as admin:
            await admin.create_topics([NewTopic(TOPIC, PARTITIONS)])
            starts = {TopicPartition(TOPIC, index): 0 for index in range(PARTITIONS)}
            await admin.alter_group_offsets(GROUP, starts)
        self.add()

    async def send_burst(self) -> None:
        """Write BURST_JOBS jobs; raises ValueError if too many wait."""
        if not self._has_room:
            raise ValueError(f"at most {MAX_WAITING_JOBS} jobs may wait: add a worker")
        self._sent += BURST_JOBS
        async with Producer(bootstrap_servers=self._simulation.bootstrap) as producer:
            for number in range(BURST_JOBS):
                await producer.send(TOPIC, b"job", partition=number % PARTITIONS)

    def add(self) -> None:
        """Start a worker in a new process; raises ValueError if MAX_WORKERS run."""
        if len(self._running) == MAX_WORKERS:
            raise ValueError(f"at most {MAX_WORKERS} workers may run: kill one")
        number = next(self._numbers)
        process = self._running[number] = self._simulation.loop.new_process("127.0.3.1", "worker")
        process.create_task(self._work(number))

    def kill(self, number: int) -> None:
        """End a worker like SIGKILL, if it runs: it neither commits nor leaves its group."""
        if (process := self._running.pop(number, None)) is not None:
            self._simulation.loop.kill(process)

    async def states(self) -> AsyncGenerator[Fields]:
        """Yield the group, the numbers of the running workers, and the counts, again and again."""
        while True:
            group = await self._reader.describe_group(GROUP)
            yield {
                "group": group,
                "running": list(self._running),
                "sent": self._sent,
                "done": self._done,
                "repeated": self._repeated,
                "can_send": self._has_room,
                "can_add": len(self._running) < MAX_WORKERS,
            }
            await asyncio.sleep(STATE_INTERVAL_S)

    @property
    def _has_room(self) -> bool:
        return self._sent - self._done + BURST_JOBS <= MAX_WAITING_JOBS

    async def _work(self, number: int) -> None:
        consumer = Consumer(
            TOPIC,
            bootstrap_servers=self._simulation.bootstrap,
            client_id=str(number),
            group_id=GROUP,
            session_timeout_ms=SESSION_TIMEOUT_MS,
            heartbeat_interval_ms=HEARTBEAT_INTERVAL_MS,
        )
        async with Worker(
            consumer, self._handle, concurrency=Tasks(1), commit_interval_ms=COMMIT_INTERVAL_MS
        ) as worker:
            await worker.run()

    async def _handle(self, job: ConsumerRecord) -> None:
        await asyncio.sleep(JOB_S)
        if job.offset < self._next_offsets[job.partition]:
            self._repeated += 1
        else:
            self._next_offsets[job.partition] = job.offset + 1
            self._done += 1
