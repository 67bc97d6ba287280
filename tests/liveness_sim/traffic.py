"""The clients of `operations` under a steady load. Each operation is a probe, with its delay."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from itertools import cycle, permutations

from minikafka import AdminClient, Consumer, NewTopic, Producer

from .operations import PARTITIONS, Clients

INTERVAL_S = 0.25
REPLICAS = dict(enumerate(map(list, permutations((1, 2, 3)))))
"""Each node leads two partitions of "orders", which have different successors."""
GROUPS = ("audit-0", "audit-1", "audit-2")
"""One for each partition of `__consumer_offsets`, so that each node coordinates one."""


@dataclass
class Probe:
    """One operation. A "read" and a "job" begin when their record is sent."""

    kind: str
    began_s: float
    ended_s: float | None = None


class Traffic(Clients):
    """Clients that send something several times a second, and never change the metadata."""

    orders = NewTopic("orders", replica_assignments=REPLICAS)
    enqueue_timeout_s = 15
    """As docs/production.md advises."""

    def __init__(self, servers: str, spawn: Callable, seed: int) -> None:
        super().__init__(servers, spawn, seed)
        self.probes: list[Probe] = []
        self.is_idle = False
        self._committers = [
            Consumer(**self._options, group_id=each, enable_auto_commit=False) for each in GROUPS
        ]

    async def start(self) -> None:
        """Create the topics, and start the clients. They end with the simulation."""
        await super().start()
        self._spawn(self._send_regularly())
        self._spawn(self._repeat("transaction", self._transact))
        for each in self._committers:
            self._spawn(self._repeat("commit", lambda e=each: e.commit({("orders", 0): 0})))

    @asynccontextmanager
    async def producer_of(self, partitions: Sequence[int]) -> AsyncIterator[None]:
        """Add a producer that needs only some partitions, and so has few connections."""

        async def keep_writing() -> None:
            while True:
                for each in () if self.is_idle else partitions:
                    self._start_write(producer, each)
                await asyncio.sleep(INTERVAL_S)

        async with Producer(**self._options) as producer:
            writing = self._spawn(keep_writing())
            yield
            writing.cancel()
            await asyncio.sleep(0)  # The last writes reach the producer before it closes.

    async def create_topic(self) -> None:
        """Create a topic with a new client, which shares a connector as a worker's parts do."""

        async def create() -> None:
            async with AdminClient(**self._options, connector=self._producer.connector) as admin:
                topic = NewTopic(f"new-{next(self._numbers)}", len(PARTITIONS), 3)
                await admin.create_topics([topic])

        await self.measure("admin call", create())

    async def elect_preferred_leaders(self) -> None:
        """Change the cluster with a client that has been idle."""
        await self.measure("admin call", self._admin.elect_leaders(0))

    async def write(self, producer: Producer, partition: int) -> int:
        """Write a new record to "orders", and return its offset."""
        return await self._send(producer, partition, next(self._numbers))

    async def measure(self, kind: str, operation: Awaitable[object]) -> None:
        """Await an operation as a probe."""
        now_s = asyncio.get_running_loop().time
        self.probes.append(probe := Probe(kind, now_s()))
        try:
            await operation
        finally:  # An error is a violation of its own.
            probe.ended_s = now_s()

    async def _send_regularly(self) -> None:
        for partition in cycle(REPLICAS):
            await asyncio.sleep(INTERVAL_S)
            if not self.is_idle:
                self._start_write(self._producer, partition)
                number = next(self._numbers)
                self._spawn(self.measure("enqueue", self._enqueue(number)))
                self._spawn(self.measure("job", self._received[number].wait()))

    def _start_write(self, producer: Producer, partition: int) -> None:
        number = next(self._numbers)
        self._spawn(self.measure("write", self._send(producer, partition, number)))
        self._spawn(self.measure("read", self._received[number].wait()))

    async def _repeat(self, kind: str, operation: Callable[[], Awaitable[object]]) -> None:
        while True:
            await asyncio.sleep(4 * INTERVAL_S)
            if not self.is_idle:
                await self.measure(kind, operation())
