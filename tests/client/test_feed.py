"""The released methods that a worker once called on its consumer keep working."""

import asyncio

import pytest

from minikafka import Consumer, RebalanceListener, ShareConsumer, TopicPartition
from minikafka.client.record import ConsumerRecord, ShareRecord

from ..support.waiting import DEADLINE_S


async def test_a_consumer_that_is_handed_over_obeys_and_commits_nothing(shared_broker):
    name, servers = TopicPartition("feed", 0), shared_broker.bootstrap_servers
    shared_broker.create_topic("feed", partitions=1)
    for value in (b"a", b"b"):
        shared_broker.produce("feed", value)
    consumer = Consumer(
        "feed", bootstrap_servers=servers, group_id="feed", auto_offset_reset="earliest"
    )
    consumer.hand_over(RebalanceListener(), holds_partitions=True)
    async with consumer:
        assert (await consumer.getone()).value == b"a"
        assert servers in consumer.known_servers()
        assert any(consumer.topic_id("feed"))
        assert (consumer.start_of(name), consumer.leaving()) == (None, set())
        consumer.release([name])
        consumer.limit({name: 0})
        asyncio.get_running_loop().call_soon(consumer.interrupt)
        async with asyncio.timeout(DEADLINE_S):
            assert await consumer.getmany(3_600_000) == {}
        with pytest.raises(ValueError, match="started before the Worker"):
            consumer.hand_over(RebalanceListener())
    async with consumer:
        assert await consumer.committed(name) is None


def test_a_share_consumer_that_is_handed_over_deserializes_on_request():
    consumer = ShareConsumer("feed", group_id="feed", value_deserializer=int)
    consumer.hand_over()
    record = ShareRecord.of(ConsumerRecord("feed", 0, 0, 0, 0, None, b"7", (), 0), 1, bytes(16))
    assert consumer.deserialized(record).value == 7
    assert consumer.known_servers() == consumer.bootstrap_servers
