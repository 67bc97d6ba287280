"""A queue with jobs, and the admin client that inspects it."""

import asyncio
import contextlib
import itertools
import json
import time
from collections.abc import AsyncIterator

import pytest

from minikafka import Consumer, NewTopic, Producer, ShareConsumer, Worker, sync
from minikafka.tasks import Queue, QueueWorker
from minikafka.tasks.admin.admin import Purged, PurgePlan, QueueAdmin
from minikafka.tasks.admin.state import QueueState
from minikafka.transport.connector import PLAINTEXT

from .agreement import create_topics
from .waiting import DEADLINE_MS

NUMBERS = itertools.count()
DAY_S = 24 * 3600
WAIT_S = 7000


def now_ms() -> int:
    return int(time.time() * 1000)


def envelope(task: str, *args: object) -> bytes:
    return json.dumps({"version": 1, "id": "0" * 32, "task": task, "args": args}).encode()


class Shop:
    """A topic with two partitions; its group has the same name."""

    def __init__(self, servers: str, admin: QueueAdmin, prefix: str = "") -> None:
        self.servers, self.admin = servers, admin
        self.name = f"{prefix}queue-{next(NUMBERS)}"
        create_topics(servers, NewTopic(self.name, 2, 1))

    async def send(self, *values: bytes, **when: float) -> None:
        async with Producer(bootstrap_servers=self.servers) as producer:
            send = producer.send_later if "delay_s" in when else producer.send
            for each in [await send(self.name, value, partition=0, **when) for value in values]:
                await each

    async def commit(self, offset: int, group: str | None = None) -> None:
        await self.admin.alter_group_offsets(group or self.name, {(self.name, 0): offset})

    def worker(self, handler, *, share: bool = False, **options) -> Worker:
        common = {"bootstrap_servers": self.servers, "group_id": self.name}
        consumer = (
            ShareConsumer(self.name, **common)
            if share
            else Consumer(
                self.name, **common, auto_offset_reset="earliest", enable_auto_commit=False
            )
        )
        return Worker(consumer, handler, max_attempts=1, commit_interval_ms=20, **options)

    async def state(self, **expected: object) -> QueueState:
        """Return the state as soon as it has these values."""
        while True:
            if self.name in [each.group_id for each in await self.admin.list_queues(now_ms())]:
                state = await self.admin.describe_queue(self.name, now_ms())
                if all(getattr(state, name) == value for name, value in expected.items()):
                    return state
            await asyncio.sleep(0.05)

    async def purge(self, *kinds: str) -> Purged:
        return await self.carry_out(await self.admin.plan_purge(await self.state(), kinds))

    async def carry_out(self, plan: PurgePlan) -> Purged:
        return await self.admin.purge(await self.state(), plan.deletions, now_ms())


def finish_second_of_three(queue: Queue, options: dict) -> list[str]:
    """Leave a finished job between two waiting ones, in a share group; return their ids."""
    task, topic = queue.task(name="send")(lambda number: None), queue.names.topic
    jobs = [task.job(number) for number in range(3)]
    with sync.AdminClient(**options) as admin, sync.Producer(**options) as producer:
        admin.create_topics([NewTopic(topic, 1)])
        admin.alter_share_group_offsets(topic, {(topic, 0): 0})
        for job in jobs:
            producer.send_and_wait(topic, job.envelope)
    options = options | {"group_id": topic, "acknowledgement_mode": "explicit"}
    with sync.ShareConsumer(topic, **options, configure_group=False) as consumer:
        for record in [consumer.getone() for _ in jobs]:
            consumer.acknowledge(record, "accept" if record.offset == 1 else "release")
    return [job.id for job in jobs]


@pytest.fixture
def servers(shared_broker) -> str:
    return shared_broker.bootstrap_servers


@pytest.fixture
async def admin(servers) -> AsyncIterator[QueueAdmin]:
    options = {"connector": PLAINTEXT, "request_timeout_ms": DEADLINE_MS}
    async with QueueAdmin(bootstrap_servers=servers, **options) as admin:
        yield admin


@contextlib.asynccontextmanager
async def working(queue: Queue):
    async with QueueWorker(queue) as worker:
        running = asyncio.create_task(worker.run())
        yield worker
    await running
