"""aiokafka: a client for asyncio."""

from importlib import import_module
from typing import Any

from .asyncio_client import AsyncioClient, with_client
from .client import Cluster, PartitionView, Refused

# The types that it comes with leave most things unknown.
aiokafka: Any = import_module("aiokafka")
aiokafka_admin: Any = import_module("aiokafka.admin")
errors: Any = import_module("aiokafka.errors")
roundrobin: Any = import_module("aiokafka.coordinator.assignors.roundrobin")

ASSIGNORS = {"roundrobin": roundrobin.RoundRobinPartitionAssignor}
"""It has no cooperative strategy."""


class AiokafkaClient(AsyncioClient):
    """aiokafka, whose administration client returns the broker's responses as they are."""

    name = "aiokafka"
    error = errors.KafkaError
    producer = aiokafka.AIOKafkaProducer
    consumer = aiokafka.AIOKafkaConsumer
    admin = aiokafka_admin.AIOKafkaAdminClient
    partition = aiokafka.TopicPartition
    listener = aiokafka.ConsumerRebalanceListener

    def new_consumer(self, topic, on_change=None, **options):
        if strategy := options.get("partition_assignment_strategy"):
            options["partition_assignment_strategy"] = [ASSIGNORS[strategy]]
        return super().new_consumer(topic, on_change, **options)

    def code_of(self, error):
        return error.errno if isinstance(error, errors.BrokerResponseError) else None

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
