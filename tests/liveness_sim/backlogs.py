"""Checks progress for each partition: a group that keeps working may still neglect some of them.

One node leads all partitions of a topic and of a task queue. Each has a backlog that outlasts the
bound of the check, so no partition gets its turn merely because the others are empty.
"""

import asyncio
from collections.abc import Callable

from minikafka import AdminClient, NewTopic, Producer, ShareConsumer
from minikafka.client.administration.configs import ConfigChange, ConfigResource, ConfigResourceType
from minikafka.tasks import Queue, QueueWorker
from minikafka.tasks.sending import Sender
from minikafka.worker.runners import Tasks

PARTITIONS = range(6)
BACKLOG = 100
"""The records or jobs of each partition."""
WORK_S = 0.5
"""The time that each of them takes."""
NAME = "backlog"


class Backlogs:
    """A share group and a task queue, each of which handles one record at a time."""

    def __init__(self, servers: str, spawn: Callable) -> None:
        self._options, self._spawn = {"bootstrap_servers": servers}, spawn
        self._queue = Queue(f"{NAME}-jobs", partitions=len(PARTITIONS), **self._options)
        self._task = self._queue.task(name="work")(self._work)
        self._with_jobs_run = [asyncio.Event() for _ in PARTITIONS]

    async def create(self) -> None:
        """Create the topic and the queue, and fill them."""
        replicas = {each: [1, 2, 3] for each in PARTITIONS}
        names = NAME, self._queue.names.topic
        topics = [NewTopic(each, replica_assignments=replicas) for each in names]
        earliest = ConfigChange("share.auto.offset.reset", "earliest")
        async with AdminClient(**self._options) as admin, Producer(**self._options) as producer:
            await admin.create_topics(topics)
            group = ConfigResource(ConfigResourceType.GROUP, NAME)
            await admin.incremental_alter_configs({group: [earliest]})
            for partition in [*PARTITIONS] * BACKLOG:
                await producer.send(NAME, b"", partition=partition)
        sender = Sender(self._queue._cluster, self._queue._topic, None, is_share=True)
        # One call gives each partition an equal run of the jobs.
        await sender.send([self._task.job(n) for n in PARTITIONS for _ in range(BACKLOG)])
        await sender.close()

    async def serve_each_partition(self) -> None:
        """Return when each partition has delivered a record, and a job."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._read_each())
            tasks.create_task(self._run_each())

    async def _read_each(self) -> None:
        missing = set(PARTITIONS)
        options = {"group_id": NAME, "max_poll_records": 1}
        async with ShareConsumer(NAME, **options, **self._options) as member:
            while missing:
                record = await member.getone()
                await asyncio.sleep(WORK_S)
                member.acknowledge(record)
                missing.discard(record.partition)

    async def _run_each(self) -> None:
        async with QueueWorker(self._queue, concurrency=Tasks(1)) as worker:
            running = self._spawn(worker.run())
            try:
                for each in self._with_jobs_run:
                    await each.wait()
            finally:
                running.cancel()

    async def _work(self, run: int) -> None:
        self._with_jobs_run[run].set()
        await asyncio.sleep(WORK_S)
