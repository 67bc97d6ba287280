"""On Apache Kafka too, a worker creates a dead-letter topic that does not expire."""

import asyncio
import uuid

from minikafka import AdminClient, ConfigResource, Consumer, Producer, Reject, Worker

from ..support.waiting import DEADLINE_S


def reject(record):
    raise Reject


async def test_a_rejected_record_goes_to_a_new_topic_without_retention(apache_kafka):
    topic, servers = str(uuid.uuid4()), apache_kafka.bootstrap_servers
    async with Producer(bootstrap_servers=servers) as producer:
        await producer.send(topic, b"1")
    consumer = Consumer(topic, bootstrap_servers=servers, auto_offset_reset="earliest")
    worker = Worker(consumer, reject, dead_letter_topic=f"{topic}.dead")
    async with asyncio.timeout(DEADLINE_S), worker:
        await worker.run(until=lambda statistics: statistics.failed == 1)
    dead = ConfigResource.topic(f"{topic}.dead")
    async with AdminClient(bootstrap_servers=servers) as admin:
        assert (await admin.describe_configs([dead]))[dead]["retention.ms"].value == "-1"
