"""What the clients of a run do, with their default options. A failed attempt raises KafkaError."""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from itertools import count

from minikafka import AdminClient, Consumer, KafkaError, NewTopic, Producer, TopicPartition
from minikafka.protocol.errors import ErrorCode
from minikafka.tasks import Queue, QueueWorker
from minikafka.tasks.sending import Sender
from minikafka.worker.runners import Tasks

PARTITIONS = range(3)
PROTOCOLS = ("classic", "consumer")
type Operation = Callable[[], Awaitable[None]]


class Clients:
    """Long-lived clients, and operations that create their own. Each record has a new number."""

    orders = NewTopic("orders", len(PARTITIONS), 3)
    enqueue_timeout_s = 60

    def __init__(self, servers: str, spawn: Callable, seed: int) -> None:
        self.of_old_clients: dict[str, Operation] = {
            "write": self._write,
            "read": self._read,
            "commit": self._commit,
            "transaction": self._transact,
            "job": self._run_job,
        }
        self.rare: dict[str, Operation] = {
            "new producer": self._write_with_new_producer,
            "classic join": lambda: self._join("classic"),
            "consumer join": lambda: self._join("consumer"),
            "topic": lambda: self._create_topic(self._admin, "old"),
            "new admin": self._create_topic_with_new_client,
        }
        """These add state to the cluster, so they are repeated less often."""
        self._options = {"bootstrap_servers": servers}
        self._spawn = spawn
        self._tasks: list[asyncio.Task[None]] = []
        self._numbers = count()
        self._created = Counter[str]()
        self._acknowledged: set[tuple[str, int]] = set()
        self._received: defaultdict[int, asyncio.Event] = defaultdict(asyncio.Event)
        """Set when the group has read the record with this number, or the worker ran its job."""
        self._admin = AdminClient(**self._options)
        self._producer = Producer(**self._options)
        self._transactional: Producer | None = None
        self._reader = self._new_member("shipping", PROTOCOLS[seed % 2])
        self._committers = [self._new_member("audit", PROTOCOLS[1 - seed % 2])]
        share = seed % 3 != 2
        queue = Queue("mail", share=share, partitions=len(PARTITIONS), **self._options)
        self._task = queue.task(name="work")(self._work)
        self._sender = Sender(queue._cluster, queue._topic, self.enqueue_timeout_s, share)
        self._worker = QueueWorker(queue, concurrency=Tasks(16))

    async def start(self) -> None:
        """Create the topics, and start the clients."""
        await self._admin.start()
        await self._admin.create_topics([self.orders, NewTopic("bills", len(PARTITIONS), 3)])
        for client in self._producer, self._reader, *self._committers, self._worker:
            await client.start()
        self._tasks = [self._spawn(self._worker.run()), self._spawn(self._keep_reading())]

    async def close(self) -> None:
        """Close the long-lived clients; in a simulation, they simply end with it."""
        for task in self._tasks:
            task.cancel()
        await asyncio.wait(self._tasks)
        clients = self._worker, self._reader, *self._committers, self._producer, self._admin
        await asyncio.gather(
            *(e.close() for e in (*clients, self._transactional, self._sender) if e)
        )

    async def lost_or_doubled(self) -> Iterator[str]:
        """Read all records, and compare them with those that were acknowledged."""
        stored = Counter[tuple[str, int]]()
        options = {"auto_offset_reset": "earliest", "isolation_level": "read_committed"}
        async with Consumer("orders", "bills", **self._options, **options) as consumer:
            topics = await self._admin.describe_topics(["orders", "bills"])
            partitions = [
                TopicPartition(e.name, n) for e in topics for n in range(len(e.partitions))
            ]
            # Unlike the consumer's, these ends include a transaction that still lacks markers.
            ends = await self._admin.list_offsets(dict.fromkeys(partitions, -1))
            for partition, end in ends.items():
                while consumer.positions().get(partition, 0) < end.offset:
                    with suppress(TimeoutError):  # The last offset may be that of a marker.
                        record = await asyncio.wait_for(consumer.getone(), 0.1)
                        stored[record.topic, int(record.value)] += 1
        # A transaction writes its number to each partition.
        expected = {"orders": 1, "bills": len(PARTITIONS)}
        return (
            f"{topic} has {stored[topic, number]} records with the number {number}"
            for topic, number in sorted(self._acknowledged | stored.keys())
            if stored[topic, number] != expected[topic]
        )

    async def transact(self, producer: Producer, pauses_s: Sequence[float] = (0,)) -> None:
        """In one transaction, write a new number to each partition of "bills" before each pause."""
        numbers = [next(self._numbers) for _ in pauses_s]
        async with producer.transaction():
            for number, pause_s in zip(numbers, pauses_s, strict=True):
                for partition in PARTITIONS:
                    await producer.send("bills", b"%d" % number, partition=partition)
                await asyncio.sleep(pause_s)
        self._acknowledged.update(("bills", each) for each in numbers)

    async def _send(self, producer: Producer, partition: int, number: int) -> int:
        sent = await producer.send_and_wait("orders", b"%d" % number, partition=partition)
        self._acknowledged.add(("orders", number))
        return sent.offset

    async def _write(self, producer: Producer | None = None) -> list[int]:
        producer, numbers = producer or self._producer, [next(self._numbers) for _ in PARTITIONS]
        await asyncio.gather(*(self._send(producer, *each) for each in enumerate(numbers)))
        return numbers

    async def _write_with_new_producer(self) -> None:
        async with Producer(**self._options) as producer:
            await self._write(producer)

    async def _read(self) -> None:
        for number in await self._write():
            await self._received[number].wait()

    async def _keep_reading(self) -> None:
        async for record in self._reader:
            self._received[int(record.value)].set()

    async def _commit(self) -> None:
        for member in self._committers:
            await member.commit(await member.getone())

    def _new_member(self, group_id: str, protocol: str) -> Consumer:
        return Consumer(
            "orders",
            **self._options,
            group_id=group_id,
            group_protocol=protocol,
            auto_offset_reset="earliest",
            enable_auto_commit=group_id == "shipping",
        )

    async def _join(self, protocol: str) -> None:
        member = await self._new_member(f"new-{next(self._numbers)}", protocol).start()
        try:
            await member.commit(await member.getone())
        finally:
            self._spawn(member.close())

    async def _transact(self) -> None:
        """After an error, a new producer takes over the transactional id."""
        producer, self._transactional = self._transactional, None
        producer = producer or await Producer(**self._options, transactional_id="billing").start()
        await self.transact(producer)
        self._transactional = producer

    async def _run_job(self) -> None:
        number = next(self._numbers)
        await self._enqueue(number)
        await self._received[number].wait()

    async def _enqueue(self, number: int) -> None:
        await self._sender.send([self._task.job(number)])

    async def _work(self, number: int) -> None:
        self._received[number].set()

    async def _create_topic(self, admin: AdminClient, prefix: str) -> None:
        """A topic that an earlier attempt has created counts too."""
        try:
            await admin.create_topics([NewTopic(f"{prefix}-{self._created[prefix]}", 1, 2)])
        except KafkaError as error:
            if error.code != ErrorCode.TOPIC_ALREADY_EXISTS:
                raise
        self._created[prefix] += 1

    async def _create_topic_with_new_client(self) -> None:
        async with AdminClient(**self._options) as admin:
            await self._create_topic(admin, "new")
