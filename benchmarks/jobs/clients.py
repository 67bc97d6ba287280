"""The same work with each Python client.

All have acks=all, idempotence, batches of 64 KiB, the linger time of the job, and otherwise their
defaults. The methods of the blocking clients are coroutines too, but never await anything.
"""

import asyncio
import os
import threading
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Sequence, Sized
from contextlib import asynccontextmanager, contextmanager
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, Final, NamedTuple

from ..process import DEADLINE_S, Meter, memory_bytes

BATCH_BYTES: Final = 65_536
LINGER_MS: Final = 5
POLL_RECORDS: Final = 500
POLL_MS: Final = 20
PARTITIONS: Final = 6


class Job(NamedTuple):
    """A client, its topic, and the size of the work."""

    library: str
    bootstrap: str
    topic: str
    records: int = 0
    record_bytes: int = 0
    linger_ms: int = LINGER_MS


class Client(ABC):
    """The loops of an asyncio client. The `read` methods touch each value, so that it is decoded.

    A subclass imports its library only when it is used, so that a process loads no other one.
    """

    def __init__(self, job: Job) -> None:
        self.job = job

    @abstractmethod
    def new_producer(self) -> Any: ...

    @abstractmethod
    def new_consumer(self, **options: Any) -> Any: ...

    @asynccontextmanager
    async def opened(self, client: Any) -> AsyncGenerator[Any]:
        async with client:
            yield client

    async def send(self, producer: Any, count: int) -> None:
        topic, value = self.job.topic, bytes(self.job.record_bytes)
        for _ in range(count):
            await producer.send(topic, value)
        await producer.flush()

    async def send_and_wait(self, producer: Any, value: bytes) -> None:
        await producer.send_and_wait(self.job.topic, value)

    async def read_singly(self, consumer: Any, count: int) -> None:
        async for record in consumer:
            count -= bool(record.value)
            if not count:
                return

    async def read_batches(self, batches: Any, count: int) -> None:
        async for batch in batches:
            count -= sum([bool(record.value) for record in batch])
            if count <= 0:
                return

    async def read_list(self, consumer: Any) -> int:
        lists = await consumer.getmany(timeout_ms=POLL_MS, max_records=POLL_RECORDS)
        return sum([bool(record.value) for records in lists.values() for record in records])


class BlockingClient(Client):
    """The same loops for a blocking client, with the method names of kafka-python."""

    @asynccontextmanager
    async def opened(self, client: Any) -> AsyncGenerator[Any]:
        yield client
        client.close()

    async def send(self, producer: Any, count: int) -> None:
        topic, value = self.job.topic, bytes(self.job.record_bytes)
        for _ in range(count):
            producer.send(topic, value)
        producer.flush()

    async def send_and_wait(self, producer: Any, value: bytes) -> None:
        producer.send(self.job.topic, value).get()

    async def read_singly(self, consumer: Any, count: int) -> None:
        for record in consumer:
            count -= bool(record.value)
            if not count:
                return

    async def read_batches(self, batches: Any, count: int) -> None:
        for batch in batches:
            count -= sum([bool(record.value) for record in batch])
            if count <= 0:
                return

    async def read_list(self, consumer: Any) -> int:
        lists = consumer.poll(POLL_MS, POLL_RECORDS)
        return sum([bool(record.value) for records in lists.values() for record in records])


class Minikafka(Client):
    """minikafka's asyncio client."""

    def new_producer(self) -> Any:
        from minikafka import Producer

        return Producer(
            bootstrap_servers=self.job.bootstrap,
            batch_size_bytes=BATCH_BYTES,
            linger_ms=self.job.linger_ms,
        )

    def new_consumer(self, **options: Any) -> Any:
        from minikafka import Consumer

        return Consumer(self.job.topic, bootstrap_servers=self.job.bootstrap, **options)


class MinikafkaSync(BlockingClient):
    """minikafka's blocking client."""

    def new_producer(self) -> Any:
        from minikafka.sync import Producer

        return Producer(
            bootstrap_servers=self.job.bootstrap,
            batch_size_bytes=BATCH_BYTES,
            linger_ms=self.job.linger_ms,
        )

    def new_consumer(self, **options: Any) -> Any:
        from minikafka.sync import Consumer

        return Consumer(self.job.topic, bootstrap_servers=self.job.bootstrap, **options)

    @asynccontextmanager
    async def opened(self, client: Any) -> AsyncGenerator[Any]:
        with client:
            yield client

    async def send_and_wait(self, producer: Any, value: bytes) -> None:
        producer.send_and_wait(self.job.topic, value)

    async def read_list(self, consumer: Any) -> int:
        lists = consumer.getmany(POLL_MS, POLL_RECORDS)
        return sum([bool(record.value) for records in lists.values() for record in records])


class Aiokafka(Client):
    """aiokafka."""

    def new_producer(self) -> Any:
        from aiokafka import AIOKafkaProducer

        return AIOKafkaProducer(
            bootstrap_servers=self.job.bootstrap,
            enable_idempotence=True,
            max_batch_size=BATCH_BYTES,
            linger_ms=self.job.linger_ms,
        )

    def new_consumer(self, **options: Any) -> Any:
        from aiokafka import AIOKafkaConsumer

        return AIOKafkaConsumer(self.job.topic, bootstrap_servers=self.job.bootstrap, **options)


class KafkaPython(BlockingClient):
    """kafka-python."""

    def new_producer(self) -> Any:
        from kafka import KafkaProducer

        return KafkaProducer(
            bootstrap_servers=self.job.bootstrap,
            enable_idempotence=True,
            batch_size=BATCH_BYTES,
            linger_ms=self.job.linger_ms,
        )

    def new_consumer(self, **options: Any) -> Any:
        from kafka import KafkaConsumer

        return KafkaConsumer(self.job.topic, bootstrap_servers=self.job.bootstrap, **options)


class Confluent(BlockingClient):
    """confluent-kafka, whose consumer needs a group."""

    def new_producer(self) -> Any:
        from confluent_kafka import Producer

        settings = {"bootstrap.servers": self.job.bootstrap, "enable.idempotence": True}
        return Producer(settings | {"batch.size": BATCH_BYTES, "linger.ms": self.job.linger_ms})

    def new_consumer(self, **options: Any) -> Any:
        from confluent_kafka import Consumer

        settings = {"bootstrap.servers": self.job.bootstrap, "group.id": f"of-{os.getpid()}"}
        consumer = Consumer(settings | {k.replace("_", "."): v for k, v in options.items()})
        consumer.subscribe([self.job.topic])
        return consumer

    async def send(self, producer: Any, count: int) -> None:
        topic, value = self.job.topic, bytes(self.job.record_bytes)
        while count:
            try:
                producer.produce(topic, value)
                producer.poll(0)
                count -= 1
            except BufferError:
                producer.poll(POLL_MS / 1000)
        producer.flush()

    async def send_and_wait(self, producer: Any, value: bytes) -> None:
        producer.produce(self.job.topic, value)
        producer.flush()

    async def read_singly(self, consumer: Any, count: int) -> None:
        while count:
            if (message := consumer.poll(1.0)) is not None:
                count -= bool(message.value())

    async def read_list(self, consumer: Any) -> int:
        return sum([bool(each.value()) for each in consumer.consume(POLL_RECORDS, POLL_MS / 1000)])


LIBRARIES: Final[dict[str, type[Client]]] = {
    "minikafka": Minikafka,
    "minikafka.sync": MinikafkaSync,
    "aiokafka": Aiokafka,
    "kafka-python": KafkaPython,
    "confluent-kafka": Confluent,
}
type Figures = dict[str, float]
type Work = Callable[[Client, Job], Coroutine[None, None, Figures]]


def run(pipe: Connection, work: Work, job: Job) -> Figures:
    """Do one of the kinds of work below."""
    return asyncio.run(work(LIBRARIES[job.library](job), job))


async def send(library: Client, job: Job) -> Figures:
    """Send one record after the other, and wait for the acknowledgements at the end."""
    async with library.opened(library.new_producer()) as producer:
        await library.send(producer, 100)
        with Meter([os.getpid()]) as meter:
            await library.send(producer, job.records)
    return _rate(meter, job)


async def send_and_wait(library: Client, job: Job) -> Figures:
    """Wait for the acknowledgement of each record before the next one is sent."""
    value = bytes(job.record_bytes)
    async with library.opened(library.new_producer()) as producer:
        await library.send(producer, 100)
        with Meter([os.getpid()]) as meter:
            for _ in range(job.records):
                await library.send_and_wait(producer, value)
    return _rate(meter, job)


async def read_singly(library: Client, job: Job) -> Figures:
    """Read one record after the other."""
    async with _reading(library) as consumer:
        with Meter([os.getpid()]) as meter:
            await library.read_singly(consumer, job.records)
    return _rate(meter, job)


async def read_until_end(library: Client, job: Job) -> Figures:
    """Read with `until_end`, which only minikafka has."""
    async with _reading(library) as consumer:
        with Meter([os.getpid()]) as meter:
            await library.read_singly(consumer.until_end(), job.records)
    return _rate(meter, job)


async def read_batches(library: Client, job: Job) -> Figures:
    """Read with `batches`, which only minikafka has."""
    async with _reading(library) as consumer:
        with Meter([os.getpid()]) as meter:
            await library.read_batches(consumer.batches(), job.records)
    return _rate(meter, job)


async def read_lists(library: Client, job: Job) -> Figures:
    """Read up to 500 records per call."""
    async with _reading(library) as consumer:
        with Meter([os.getpid()]) as meter:
            left = job.records
            while left > 0:
                left -= await library.read_list(consumer)
    return _rate(meter, job)


async def read_slowly(library: Client, job: Job) -> Figures:
    """Read one record every 10 ms."""
    unopened = library.new_consumer(auto_offset_reset="earliest")
    with _memory_growth() as figures:
        async with library.opened(unopened) as consumer:
            for _ in range(job.records):
                await library.read_singly(consumer, 1)
                await asyncio.sleep(0.01)
    return figures


async def rebalance(library: Client, job: Job) -> Figures:
    """Start a classic group of three members, each in a thread, and close one of them."""
    owned: list[Sized] = [(), (), ()]
    leaves = threading.Event()

    async def be_member(index: int) -> None:
        member = library.new_consumer(group_id=job.topic, enable_auto_commit=True)
        async with library.opened(member) as consumer:
            while index or not leaves.is_set():
                await library.read_list(consumer)
                owned[index] = consumer.assignment()

    async def balance_ms(indexes: Sequence[int]) -> float:
        with Meter([]) as meter:
            async with asyncio.timeout(DEADLINE_S):
                while any(len(owned[each]) != PARTITIONS // len(indexes) for each in indexes):
                    await asyncio.sleep(0.002)
        return meter.seconds * 1000

    async with library.opened(library.new_consumer()):
        pass  # This imports the library.
    for index in range(3):
        threading.Thread(target=asyncio.run, args=[be_member(index)], daemon=True).start()
    start_ms = await balance_ms([0, 1, 2])
    leaves.set()
    return {"start, ms": start_ms, "a member leaves, ms": await balance_ms([1, 2])}


@asynccontextmanager
async def _reading(library: Client) -> AsyncGenerator[Any]:
    """Yield a consumer that has read its first record."""
    async with library.opened(library.new_consumer(auto_offset_reset="earliest")) as consumer:
        await library.read_singly(consumer, 1)
        yield consumer


def _rate(meter: Meter, job: Job) -> Figures:
    return {
        "records/s": job.records / meter.seconds,
        "CPU, µs per record": meter.cpu_us(job.records),
    }


@contextmanager
def _memory_growth() -> Generator[Figures]:
    figures: Figures = {}
    Path("/proc/self/clear_refs").write_text("5")  # This resets the peak.
    before_bytes = memory_bytes(os.getpid())
    yield figures
    figures["growth of memory, MB"] = (memory_bytes(os.getpid(), is_peak=True) - before_bytes) / 1e6
