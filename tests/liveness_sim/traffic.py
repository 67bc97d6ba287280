"""The clients of a run. Each record has a number, by which its delay is measured."""

import asyncio
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from itertools import count

from minikafka import AdminClient, Consumer, NewTopic, Producer
from minikafka.client.work.runners import Tasks
from minikafka.tasks import Queue, QueueWorker
from minikafka.tasks.sending import Sender

PARTITIONS = 3
INTERVAL_S = 0.25
ENQUEUE_TIMEOUT_S = 15
"""As docs/production.md advises."""


@dataclass
class Probe:
    """One operation. A "read" and a "job" begin when their record is sent."""

    kind: str
    began_s: float
    ended_s: float | None = None


class Traffic:
    """Clients with default options, which send something several times a second."""

    def __init__(self, servers: str, spawn: Callable, *, share: bool, protocol: str):
        self.probes: dict[tuple[str, int], Probe] = {}
        self.is_idle = False
        self.offsets: dict[tuple[int, int], int] = {}
        """The number of the record at each partition and offset that the group has read."""
        self.admin = AdminClient(bootstrap_servers=servers)
        self._producer = Producer(bootstrap_servers=servers)
        self._transactional = Producer(bootstrap_servers=servers, transactional_id="billing")
        self._consumer = Consumer(
            "orders",
            bootstrap_servers=servers,
            group_id="shipping",
            group_protocol=protocol,
            auto_offset_reset="earliest",
        )
        queue = Queue("mail", share=share, partitions=PARTITIONS, bootstrap_servers=servers)
        self._task = queue.task(name="work")(self._work)
        self._sender = Sender(queue.cluster, queue.topic, ENQUEUE_TIMEOUT_S, share)
        self._worker = QueueWorker(queue, concurrency=Tasks(16))
        self._servers = servers
        self._numbers = count()
        self._spawn = spawn
        self._now_s = asyncio.get_running_loop().time

    async def start(self) -> None:
        """Create the topics, and start the clients. They end with the simulation."""
        await self.admin.start()
        await self.admin.create_topics([NewTopic(e, PARTITIONS, 3) for e in ("orders", "bills")])
        for client in self._producer, self._transactional, self._consumer, self._worker:
            await client.start()
        for work in self._send_regularly, self._transact, self._read, self._worker.run:
            self._spawn(work())

    @property
    def stored_twice(self) -> list[int]:
        """The numbers of the records that the group has found at two offsets."""
        return [number for number, times in Counter(self.offsets.values()).items() if times > 1]

    async def create_topic(self) -> None:
        """Create a topic with a new client, which shares a connector as a worker's parts do."""
        number, connector = self._begin("admin call"), self._producer.connector
        async with AdminClient(bootstrap_servers=self._servers, connector=connector) as admin:
            await admin.create_topics([NewTopic(f"new-{number}", PARTITIONS, 3)])
        self._end("admin call", number)

    async def elect_preferred_leaders(self) -> None:
        """Change the cluster with a client that has been idle."""
        number = self._begin("admin call")
        await self.admin.elect_leaders(0)
        self._end("admin call", number)

    def _begin(self, *kinds: str) -> int:
        number = next(self._numbers)
        for kind in kinds:
            self.probes[kind, number] = Probe(kind, self._now_s())
        return number

    def _end(self, kind: str, number: int) -> None:
        if (probe := self.probes.get((kind, number))) and probe.ended_s is None:
            probe.ended_s = self._now_s()

    async def _send_regularly(self) -> None:
        for turn in count():
            await asyncio.sleep(INTERVAL_S)
            if not self.is_idle:
                self._spawn(self._write(turn % PARTITIONS))
                self._spawn(self._enqueue())

    async def _write(self, partition: int) -> None:
        number = self._begin("write", "read")
        await self._producer.send_and_wait("orders", b"%d" % number, partition=partition)
        self._end("write", number)

    async def _read(self) -> None:
        async for record in self._consumer:
            self.offsets[record.partition, record.offset] = int(record.value)
            self._end("read", int(record.value))

    async def _enqueue(self) -> None:
        number = self._begin("enqueue", "job")
        await self._sender.send([self._task.job(number)])
        self._end("enqueue", number)

    async def _work(self, number: int) -> None:
        self._end("job", number)

    async def _transact(self) -> None:
        while True:
            await asyncio.sleep(4 * INTERVAL_S)
            if not self.is_idle:
                number = self._begin("transaction")
                async with self._transactional.transaction():
                    for partition in range(PARTITIONS):
                        await self._transactional.send("bills", b"paid", partition=partition)
                self._end("transaction", number)
