"""The partitions of delayed jobs, also in a topic that was deleted since its last use."""

import pytest

from minikafka import AdminClient, ErrorCode, KafkaError, NewTopic, Producer
from minikafka.testing import Broker

pytestmark = pytest.mark.slow


async def use_and_delete(producer: Producer, admin: AdminClient) -> None:
    await admin.create_topics([NewTopic("orders", 50)])
    await producer.send_and_wait("orders", b"now")
    await admin.delete_topics(["orders"])


async def test_a_delayed_job_creates_its_deleted_topic_again(broker):
    where = {"bootstrap_servers": broker.bootstrap_servers}
    async with Producer(**where) as producer, AdminClient(**where) as admin:
        await use_and_delete(producer, admin)
        stored = await (await producer.send_later("orders", b"later", delay_s=60))
        assert (stored.topic, stored.offset) == ("minikafka-delay.orders", 0)
        assert await admin.list_topics() == ["minikafka-delay.orders", "orders"]


async def test_a_delayed_job_needs_a_partition_of_the_new_topic(broker):
    where = {"bootstrap_servers": broker.bootstrap_servers}
    async with Producer(**where) as producer, AdminClient(**where) as admin:
        await use_and_delete(producer, admin)
        with pytest.raises(ValueError, match="no partition 49"):
            await producer.send_later("orders", b"later", partition=49, delay_s=60)


async def test_a_delayed_job_names_its_deleted_topic_if_the_broker_creates_none():
    async with (
        Broker("-c", "auto.create.topics.enable=false") as broker,
        Producer(**broker.client_options) as producer,
        AdminClient(**broker.client_options) as admin,
    ):
        await use_and_delete(producer, admin)
        with pytest.raises(KafkaError, match="no topic 'orders'") as refusal:
            await producer.send_later("orders", b"later", delay_s=60)
    assert refusal.value.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


async def test_delayed_jobs_without_keys_change_their_partition_with_full_batches(broker):
    where = {"bootstrap_servers": broker.bootstrap_servers}
    async with Producer(batch_size_bytes=1000, **where) as producer, AdminClient(**where) as admin:
        await admin.create_topics([NewTopic("orders", 20)])
        choose = producer._partitioner.partition
        chosen = []
        producer._partitioner.partition = lambda *args: chosen.append(choose(*args)) or chosen[-1]
        for _ in range(50):
            await producer.send_later("orders", bytes(300), delay_s=60)
    assert len(set(chosen)) > 1
