"""The topics for delayed jobs and dead letters; tests/worker/test_worker_side_tasks has more."""

import pytest

from minikafka import (
    AdminClient,
    ConfigResource,
    Consumer,
    DeadLetterTopic,
    ErrorCode,
    KafkaError,
    NewTopic,
    Producer,
    Reject,
    Worker,
)
from minikafka.client.administration import side_topics
from minikafka.client.administration.side_topics import KEEP_ALL
from minikafka.client.network.outcome import topic_outcome
from minikafka.testing import Cluster

pytestmark = pytest.mark.slow


async def test_side_topics_are_as_durable_as_their_most_durable_source():
    def reject(record) -> None:
        raise Reject

    durable = {"min.insync.replicas": "3", "flush.ms": "5"}
    async with (
        Cluster("-c", "default.replication.factor=1") as cluster,
        AdminClient(**(where := {"bootstrap_servers": cluster.bootstrap_servers})) as admin,
        Producer(**where) as producer,
    ):
        sources = NewTopic("logs", 1, 1, {"flush.ms": "9"}), NewTopic("orders", 1, 3, durable)
        await admin.create_topics(sources)
        await producer.send_later("orders", b"job", delay_s=3600)
        await producer.send_and_wait("logs", b"job")
        consumer = Consumer("logs", "orders", **where, auto_offset_reset="earliest")
        async with Worker(consumer, reject, dead_letter_topic="dead") as worker:
            await worker.run(until=lambda statistics: statistics.failed)
        await DeadLetterTopic("dead", **where).resend()
        topics = await admin.describe_topics(["minikafka-delay.orders", "dead", "dead.resend-log"])
        configs = await admin.describe_configs([ConfigResource.topic(each.name) for each in topics])
    assert [len(each.partitions[0].replicas) for each in topics] == [3] * 3
    wanted = KEEP_ALL | durable
    assert [{name: each[name].value for name in wanted} for each in configs.values()] == [
        wanted
    ] * 3


async def test_a_cluster_that_lets_every_topic_expire_gets_no_delay_topic(broker, monkeypatch):
    async def refuse(network, topics, *_):
        return [topic_outcome(topics[0].name, ErrorCode.POLICY_VIOLATION, None)]

    monkeypatch.setattr(side_topics, "create_topics", refuse)
    where = {"bootstrap_servers": broker.bootstrap_servers}
    async with Producer(**where) as producer, AdminClient(**where) as admin:
        with pytest.raises(KafkaError, match=r"retention\.ms=-1") as refusal:
            await producer.send_later("orders", b"job", delay_s=60)
        await producer.send_and_wait("new", b"record")
        assert await admin.list_topics() == ["new", "orders"]
    assert refusal.value.code is ErrorCode.POLICY_VIOLATION
