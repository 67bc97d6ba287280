"""aiokafka, and minikafka's own client, whose producers and consumers have the same methods.

Each call uses a new client, in an event loop of its own.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Generator
from contextlib import asynccontextmanager, contextmanager
from functools import wraps
from importlib import import_module
from typing import Any, ClassVar

from minikafka import AdminClient as MinikafkaAdminClient
from minikafka import Consumer, KafkaError, NewTopic, Producer, TopicPartition

from ..waiting import DEADLINE_S
from .clients import NOW, AdminClient, Cluster, PartitionView, Refused, pythonic, record_of

# The types that it comes with leave most things unknown.
aiokafka: Any = import_module("aiokafka")
aiokafka_admin: Any = import_module("aiokafka.admin")
errors: Any = import_module("aiokafka.errors")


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

        with _refusals():
            return asyncio.run(run())


class AiokafkaClient(AsyncioClient):
    """aiokafka, whose administration client returns the broker's responses as they are."""

    name = "aiokafka"
    producer = aiokafka.AIOKafkaProducer
    consumer = aiokafka.AIOKafkaConsumer
    admin = aiokafka_admin.AIOKafkaAdminClient
    partition = aiokafka.TopicPartition

    @with_client("admin")
    async def partitions(self, client, topic):
        (described,) = await client.describe_topics([topic])
        if described["error_code"]:
            raise Refused(described["error_code"], topic)
        return {
            each["partition"]: PartitionView(each["leader"], each["replicas"], each["isr"])
            for each in described["partitions"]
        }

    @with_client("admin")
    async def cluster(self, client):
        found = await client.describe_cluster()
        addresses = {each["node_id"]: f"{each['host']}:{each['port']}" for each in found["brokers"]}
        return Cluster(found["cluster_id"], found["controller_id"], addresses)

    @with_client("admin")
    async def create_topic(self, client, topic, partitions=1, configs=None):
        new = aiokafka_admin.NewTopic(topic, partitions, 1, topic_configs=dict(configs or {}))
        ((_, error_code, message),) = (await client.create_topics([new])).topic_errors
        if error_code:
            raise Refused(error_code, message)

    @with_client("admin")
    async def delete_topic(self, client, topic):
        ((_, error_code),) = (await client.delete_topics([topic])).topic_error_codes
        if error_code:
            raise Refused(error_code, topic)

    @with_client("admin")
    async def delete_records(self, client, topic, offset):
        wanted = aiokafka.TopicPartition(topic, 0)
        deletion = aiokafka_admin.RecordsToDelete(before_offset=offset)
        return (await client.delete_records({wanted: deletion}))[wanted]


class MinikafkaClient(AsyncioClient):
    """minikafka's own client."""

    name = "minikafka"
    producer = Producer
    consumer = Consumer
    admin = MinikafkaAdminClient
    partition = TopicPartition

    @with_client("admin")
    async def partitions(self, client, topic):
        (described,) = await client.describe_topics([topic])
        return {
            each.index: PartitionView(each.leader, list(each.replicas), list(each.in_sync_replicas))
            for each in described.partitions
        }

    @with_client("admin")
    async def cluster(self, client):
        found = await client.describe_cluster()
        addresses = {each.id: f"{each.host}:{each.port}" for each in found.brokers}
        return Cluster(found.cluster_id, found.controller_id, addresses)

    @with_client("admin")
    async def create_topic(self, client, topic, partitions=1, configs=None):
        await client.create_topics([NewTopic(topic, partitions, configs=dict(configs or {}))])

    @with_client("admin")
    async def delete_topic(self, client, topic):
        await client.delete_topics([topic])

    @with_client("admin")
    async def delete_records(self, client, topic, offset):
        return (await client.delete_records({(topic, 0): offset}))[topic, 0]


@asynccontextmanager
async def started(client: Any) -> AsyncGenerator[Any]:
    """Start a client of any kind, and stop it at the end."""
    await client.start()
    try:
        yield client
    finally:
        # aiokafka's producers and consumers have `stop`, all others `close`.
        await (client.close() if hasattr(client, "close") else client.stop())


@contextmanager
def _refusals() -> Generator[None]:
    try:
        yield
    except errors.BrokerResponseError as error:
        raise Refused(error.errno, error) from error
    except KafkaError as error:
        raise Refused(error.code, error) from error
