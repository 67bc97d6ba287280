"""The base of aiokafka and of minikafka's own client, which have the same methods.

Each single call uses a new client, in an event loop of its own.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from functools import wraps
from typing import Any, ClassVar

from ..waiting import DEADLINE_S
from .client import NOW, Consumer, Library, Listener, Producer, Refused, pythonic, record_of, row_of


def with_client(kind: str) -> Callable[[Any], Any]:
    """Make a coroutine method synchronous, and pass it a new client: "consumer" or "admin"."""

    def decorate(method: Any) -> Any:
        @wraps(method)
        def run(self: Any, *args: Any, **keywords: Any) -> Any:
            return self.run(kind, lambda client: method(self, client, *args, **keywords))

        return run

    return decorate


class AsyncioProducer(Producer):
    def __init__(self, producer: Any, partition: Any) -> None:
        self._producer, self._partition = producer, partition
        self.start = producer.start
        if hasattr(producer, "send_many"):
            self.send_many = producer.send_many
        self.begin = producer.begin_transaction
        self.commit = producer.commit_transaction
        self.abort = producer.abort_transaction
        self.transaction = producer.transaction

    async def send(self, topic, value, partition, on_end):
        future = await self._producer.send(topic, value, partition=partition)
        future.add_done_callback(lambda done: on_end(done.exception()))

    async def send_and_wait(self, topic, *values, partition=None):
        for value in values:
            await self._producer.send_and_wait(topic, value, partition=partition)

    async def pause(self):
        await asyncio.sleep(0.001)

    async def send_offsets(self, topic, offsets, group_metadata):
        named = {self._partition(topic, each): offset for each, offset in offsets.items()}
        await self._producer.send_offsets_to_transaction(named, group_metadata)

    async def close(self):
        await self.__aexit__(None, None, None)

    async def __aexit__(self, *error):
        await self._producer.__aexit__(*error)


class AsyncioConsumer(Consumer):
    def __init__(self, consumer: Any, topic: str, group: str, partition: Any) -> None:
        self._consumer, self._topic, self._partition = consumer, topic, partition
        # aiokafka identifies a member only by its group.
        self.group_metadata = getattr(consumer, "group_metadata", lambda: group)
        self.start = consumer.start

    async def poll(self, timeout_ms, max_records):
        batches = await self._consumer.getmany(timeout_ms=timeout_ms, max_records=max_records)
        return [row_of(each) for batch in batches.values() for each in batch]

    async def get_one(self):
        async with asyncio.timeout(DEADLINE_S):
            return row_of(await self._consumer.getone())

    async def commit(self, offsets=None):
        await self._consumer.commit(
            offsets and {self._partition(self._topic, each): offsets[each] for each in offsets}
        )

    async def close(self):
        await self._consumer.__aexit__(None, None, None)


class AsyncioClient(Library):
    """Everything but administration, which is different in each library."""

    producer: ClassVar[Any]
    consumer: ClassVar[Any]
    admin: ClassVar[Any]
    partition: ClassVar[Any]
    listener: ClassVar[Any]

    def new_producer(self, timeout_s=DEADLINE_S, **options):
        producer = self.producer(bootstrap_servers=self.bootstrap, **options)
        return AsyncioProducer(producer, self.partition)

    def new_consumer(self, topic, on_change=None, **options):
        class OwnListener(Listener, self.listener):
            pass

        consumer = self.consumer(bootstrap_servers=self.bootstrap, **options)
        consumer.subscribe([topic], listener=on_change and OwnListener(on_change))
        return AsyncioConsumer(consumer, topic, options["group_id"], self.partition)

    def send(self, topic, records, partition=0, settings=None):
        async def send(producer: Any) -> None:
            futures = [
                await producer.send(
                    topic,
                    each.value,
                    each.key,
                    partition=partition,
                    timestamp_ms=None if each.timestamp == NOW else each.timestamp,
                    headers=list(each.headers),
                )
                for each in records
            ]
            for answer in await asyncio.gather(*futures, return_exceptions=True):
                if isinstance(answer, BaseException):
                    raise answer

        self.run("producer", send, **pythonic(settings))

    @with_client("consumer")
    async def read(self, consumer, topic, count, partition=0, start=0):
        wanted = self.partition(topic, partition)
        consumer.assign([wanted])
        consumer.seek(wanted, start)
        return [record_of(await consumer.getone()) for _ in range(count)]

    @with_client("consumer")
    async def read_since(self, consumer, topic, count, timestamp_ms):
        wanted = self.partition(topic, 0)
        consumer.assign([wanted])
        found = await consumer.offsets_for_times({wanted: timestamp_ms})
        consumer.seek(wanted, found[wanted].offset)
        return [record_of(await consumer.getone()) for _ in range(count)]

    @with_client("consumer")
    async def watermarks(self, consumer, topic, partition=0):
        wanted = self.partition(topic, partition)
        first = await consumer.beginning_offsets([wanted])
        end = await consumer.end_offsets([wanted])
        return first[wanted], end[wanted]

    @with_client("admin")
    async def topics(self, admin):
        return set(await admin.list_topics())

    def run(self, kind: str, work: Callable[[Any], Any], **settings: Any) -> Any:
        """Run `work` with a new client of a kind."""

        async def run() -> Any:
            client = getattr(self, kind)(bootstrap_servers=self.bootstrap, **settings)
            async with started(client), asyncio.timeout(DEADLINE_S):
                return await work(client)

        try:
            return asyncio.run(run())
        except self.error as error:
            if (code := self.code_of(error)) is None:
                raise
            raise Refused(code, error) from error

    def code_of(self, error: Any) -> int | None:
        """Return the broker's error code in an exception; None if it is the client's own."""


@asynccontextmanager
async def started(client: Any) -> AsyncGenerator[Any]:
    """Start a client of any kind, and stop it at the end."""
    await client.start()
    try:
        yield client
    finally:
        # aiokafka's producers and consumers have `stop`, all others `close`.
        await (client.close() if hasattr(client, "close") else client.stop())
