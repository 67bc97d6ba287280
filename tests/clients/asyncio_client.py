"""The base of aiokafka and of minikafka's own client, which have the same methods.

Each call uses a new client, in an event loop of its own.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from functools import wraps
from typing import Any, ClassVar

from ..waiting import DEADLINE_S
from .client import NOW, AdminClient, Refused, pythonic, record_of


def with_client(kind: str) -> Callable[[Any], Any]:
    """Make a coroutine method synchronous, and pass it a new client: "consumer" or "admin"."""

    def decorate(method: Any) -> Any:
        @wraps(method)
        def run(self: Any, *args: Any, **keywords: Any) -> Any:
            return self.run(kind, lambda client: method(self, client, *args, **keywords))

        return run

    return decorate


class AsyncioClient(AdminClient):
    """Everything but administration, which is different in each library."""

    producer: ClassVar[Any]
    consumer: ClassVar[Any]
    admin: ClassVar[Any]
    partition: ClassVar[Any]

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
