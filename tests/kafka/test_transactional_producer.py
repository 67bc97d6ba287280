"""Our client's transactions with Apache Kafka itself, which confluent-kafka confirms.

The tests run with both protocols: up to level 1 of `transaction.version`, producers add partitions
to a transaction; from level 2 on, batches do (KIP-890).
"""

import asyncio
import uuid
from typing import Any

import confluent_kafka
import pytest

from minikafka import Consumer, KafkaError, NewTopic, Producer, ProducerFenced, sync
from minikafka.protocol.errors import ErrorCode

from ..support.agreement import create_topics
from ..support.waiting import DEADLINE_MS, DEADLINE_S
from .apache_kafka import ApacheKafka

POLL_MS = 100
LIMIT_MS = 2000


@pytest.fixture(scope="module", params=[0, 2], ids=["added-partitions", "implicit"])
def kafka(apache_kafka: ApacheKafka, request: Any) -> ApacheKafka:
    apache_kafka.set_feature("transaction.version", request.param)
    return apache_kafka


@pytest.fixture
async def topic(kafka: ApacheKafka) -> str:
    return await new_topic(kafka)


async def new_topic(kafka: ApacheKafka) -> str:
    """Create a topic with two partitions."""
    name = f"t-{uuid.uuid4()}"
    await asyncio.to_thread(create_topics, kafka.bootstrap_servers, NewTopic(name, 2, 1))
    return name


def producer_of(kafka: ApacheKafka, name: str, **options: Any) -> Producer:
    bootstrap = kafka.bootstrap_servers
    return Producer(bootstrap_servers=bootstrap, transactional_id=name, linger_ms=0, **options)


def committed_values(kafka: ApacheKafka, topic: str) -> list[bytes | None]:
    """Return the values that a foreign consumer with read_committed gets, sorted."""
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": kafka.bootstrap_servers,
            "group.id": "reader",
            "isolation.level": "read_committed",
            "enable.partition.eof": True,
            "enable.auto.commit": False,
        }
    )
    start = confluent_kafka.OFFSET_BEGINNING
    consumer.assign([confluent_kafka.TopicPartition(topic, each, start) for each in range(2)])
    values: list[bytes | None] = []
    ends = 0
    while ends < 2:
        message = consumer.poll(DEADLINE_S)
        assert message is not None
        if message.error():
            ends += 1
        else:
            values.append(message.value())
    consumer.close()
    return sorted(values, key=lambda value: value or b"")


async def our_values(kafka: ApacheKafka, topic: str, count: int) -> list[bytes | None]:
    """Return the first values that our consumer with read_committed gets, sorted."""
    values: list[bytes | None] = []
    async with Consumer(
        topic,
        bootstrap_servers=kafka.bootstrap_servers,
        isolation_level="read_committed",
        auto_offset_reset="earliest",
    ) as consumer:
        while len(values) < count:
            values.append((await consumer.getone(DEADLINE_MS)).value)
    return sorted(values, key=lambda value: value or b"")


async def test_only_committed_records_are_read(kafka, topic):
    async with producer_of(kafka, topic) as producer:
        for number in range(6):
            await producer.begin_transaction()
            for partition in range(2):
                await producer.send(topic, b"%d" % number, partition=partition)
            if number % 2:
                await producer.flush()
                await producer.abort_transaction()
            else:
                await producer.commit_transaction()
    expected = [b"0", b"0", b"2", b"2", b"4", b"4"]
    assert await our_values(kafka, topic, 6) == expected
    assert committed_values(kafka, topic) == expected


async def copy(kafka: ApacheKafka, topic: str, *values: bytes, commits: bool) -> None:
    """Copy the next records from partition 0 to another topic, each in a transaction."""
    async with (
        Consumer(
            topic,
            bootstrap_servers=kafka.bootstrap_servers,
            group_id=topic,
            enable_auto_commit=False,
            auto_offset_reset="earliest",
        ) as consumer,
        producer_of(kafka, topic) as producer,
    ):
        for value in values:
            record = await consumer.getone(DEADLINE_MS)
            assert record.value == value
            await producer.begin_transaction()
            await producer.send(f"{topic}-copy", value, partition=0)
            await producer.send_offsets_to_transaction(record, consumer.group_metadata())
            await (producer.commit_transaction() if commits else producer.abort_transaction())


@pytest.mark.long_except("implicit")
async def test_offsets_are_committed_with_the_records(kafka, topic):
    async with Producer(bootstrap_servers=kafka.bootstrap_servers) as producer:
        await producer.send_many(topic, [b"0", b"1", b"2"], partition=0)
    await asyncio.to_thread(create_topics, kafka.bootstrap_servers, NewTopic(f"{topic}-copy", 2, 1))
    await copy(kafka, topic, b"0", commits=True)
    await copy(kafka, topic, b"1", commits=False)
    await copy(kafka, topic, b"1", b"2", commits=True)
    assert committed_values(kafka, f"{topic}-copy") == [b"0", b"1", b"2"]
    foreign = confluent_kafka.Consumer(
        {"bootstrap.servers": kafka.bootstrap_servers, "group.id": topic}
    )
    (found,) = foreign.committed([confluent_kafka.TopicPartition(topic, 0)], DEADLINE_S)
    assert found.offset == 3
    foreign.close()


@pytest.mark.long_except("added-partitions")
async def test_offsets_of_a_former_member_abort(kafka, topic):
    async with Consumer(
        topic, bootstrap_servers=kafka.bootstrap_servers, group_id=topic, enable_auto_commit=False
    ) as consumer:
        while not consumer.assignment():
            await consumer.getmany(POLL_MS)
        former = consumer.group_metadata()
    async with producer_of(kafka, topic) as producer:
        await producer.begin_transaction()
        await producer.send(topic, b"lost")
        with pytest.raises(KafkaError) as caught:
            await producer.send_offsets_to_transaction({(topic, 0): 0}, former)
        assert caught.value.code is ErrorCode.UNKNOWN_MEMBER_ID
        with pytest.raises(KafkaError, match="aborted"):
            await producer.commit_transaction()
        await producer.abort_transaction()
        async with producer.transaction():
            await producer.send(topic, b"kept")
    assert committed_values(kafka, topic) == [b"kept"]


@pytest.mark.long_except("implicit")
async def test_a_second_producer_fences_the_first(kafka, topic):
    async with producer_of(kafka, topic) as first:
        await first.begin_transaction()
        await first.send_and_wait(topic, b"aborted")
        async with producer_of(kafka, topic) as second:
            with pytest.raises(ProducerFenced, match="another producer"):
                await first.commit_transaction()
            async with second.transaction():
                await second.send(topic, b"second")
    assert committed_values(kafka, topic) == [b"second"]


@pytest.mark.long
async def test_a_transaction_ends_at_its_timeout(kafka, topic):
    async with producer_of(kafka, topic, transaction_timeout_ms=LIMIT_MS) as slow:
        await slow.begin_transaction()
        await slow.send_and_wait(topic, b"late", partition=0)
        async with Producer(bootstrap_servers=kafka.bootstrap_servers) as producer:
            await producer.send_and_wait(topic, b"behind it", partition=0)
        # Readers get the second record only after the transaction has ended.
        assert await our_values(kafka, topic, 1) == [b"behind it"]
        with pytest.raises(KafkaError, match=f"transaction_timeout_ms={LIMIT_MS}"):
            await slow.commit_transaction()
    assert committed_values(kafka, topic) == [b"behind it"]


@pytest.mark.long
async def test_a_producer_continues_after_a_timeout(kafka, topic, request):
    is_implicit = request.node.callspec.params["kafka"] == 2
    async with producer_of(kafka, topic, transaction_timeout_ms=LIMIT_MS) as slow:

        async def write_slowly() -> None:
            async with slow.transaction():
                await slow.send_and_wait(topic, b"late", partition=0)
                async with Producer(bootstrap_servers=kafka.bootstrap_servers) as producer:
                    await producer.send_and_wait(topic, b"behind it", partition=0)
                await our_values(kafka, topic, 1)
                await slow.send(topic, b"too late", partition=0)

        with pytest.raises(ProducerFenced) as caught:
            await write_slowly()
        assert caught.value.retriable == is_implicit
        if is_implicit:
            async with slow.transaction():
                await slow.send(topic, b"next")
    assert committed_values(kafka, topic) == [b"behind it", b"next"][: 1 + is_implicit]


def write_and_divide_by_zero(producer: sync.Producer, topic: str) -> None:
    """Raise an exception in a transaction with one record."""
    with producer.transaction():
        producer.send_and_wait(topic, b"lost")
        raise ZeroDivisionError


@pytest.mark.long
def test_the_blocking_producer_has_transactions(kafka, topic):
    with sync.Producer(
        bootstrap_servers=kafka.bootstrap_servers, transactional_id=topic
    ) as producer:
        with producer.transaction():
            producer.send(topic, b"kept")
        with pytest.raises(ZeroDivisionError):
            write_and_divide_by_zero(producer, topic)
        producer.begin_transaction()
        producer.send_offsets_to_transaction({(topic, 0): 1}, "g")
        producer.commit_transaction()
    assert committed_values(kafka, topic) == [b"kept"]


@pytest.mark.long
async def test_a_transaction_survives_a_restart_of_the_broker(apache_kafka):
    topic = await new_topic(apache_kafka)
    async with producer_of(apache_kafka, topic) as producer:
        async with producer.transaction():
            await producer.send_and_wait(topic, b"before")
            await asyncio.to_thread(apache_kafka.shut_down)
            delivery = await producer.send(topic, b"meanwhile")
            await asyncio.to_thread(apache_kafka.start)
            await delivery
        async with producer.transaction():
            await producer.send(topic, b"next")
    assert committed_values(apache_kafka, topic) == [b"before", b"meanwhile", b"next"]
