"""Our own client."""

from typing import Any

from minikafka import AdminClient as MinikafkaAdminClient
from minikafka import (
    Consumer,
    KafkaError,
    NewTopic,
    Producer,
    RebalanceListener,
    TopicPartition,
    sync,
)

from .asyncio_client import AsyncioClient, with_client
from .client import Cluster, Delivery, PartitionView, ShareConsumer


class MinikafkaShareConsumer(ShareConsumer):
    def __init__(self, consumer: Any, max_records: int | None) -> None:
        self._consumer, self._max_records = consumer, max_records
        self.close = consumer.close

    def poll(self, timeout_ms):
        return [
            Delivery(each.partition, each.offset, each.delivery_count, each.value, each)
            for batch in self._consumer.getmany(timeout_ms, self._max_records).values()
            for each in batch
        ]

    def acknowledge(self, delivery, kind):
        self._consumer.acknowledge(delivery.original, kind)

    def commit(self):
        return {name.partition: error.code for name, error in self._consumer.commit().items()}


class MinikafkaClient(AsyncioClient):
    """minikafka's own client."""

    name = "minikafka"
    error = KafkaError
    producer = Producer
    consumer = Consumer
    admin = MinikafkaAdminClient
    partition = TopicPartition
    listener = RebalanceListener

    def new_share_consumer(self, topic, config, max_records=None):
        config = {"bootstrap.servers": self.bootstrap, **config}
        consumer = sync.ShareConsumer.from_config(config, topic).start()
        return MinikafkaShareConsumer(consumer, max_records)

    def code_of(self, error):
        return error.code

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
