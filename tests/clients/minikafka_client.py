"""Our own client."""

from minikafka import AdminClient as MinikafkaAdminClient
from minikafka import Consumer, KafkaError, NewTopic, Producer, TopicPartition

from .asyncio_client import AsyncioClient, with_client
from .client import Cluster, PartitionView


class MinikafkaClient(AsyncioClient):
    """minikafka's own client."""

    name = "minikafka"
    error = KafkaError
    producer = Producer
    consumer = Consumer
    admin = MinikafkaAdminClient
    partition = TopicPartition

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
