"""Transactions of real clients on a broker in a process of its own."""

from collections.abc import Iterator

import pytest
from confluent_kafka import Producer as ConfluentProducer

from minikafka import TopicPartition, sync
from minikafka.testing.broker import Broker

from ...support.waiting import DEADLINE_MS, DEADLINE_S


@pytest.fixture(scope="module")
def broker() -> Iterator[Broker]:
    """A running broker."""
    with Broker() as broker:
        yield broker


def committed(broker: Broker, topic: str) -> list[bytes | None]:
    """Return the committed records of a topic, sorted; a last one in each partition is `end`."""
    for partition in (0, 1):
        broker.produce(topic, b"end", partition=partition)
    with sync.Consumer(
        bootstrap_servers=broker.bootstrap_servers, isolation_level="read_committed"
    ) as consumer:
        consumer.assign([TopicPartition(topic, 0), TopicPartition(topic, 1)])
        consumer.seek_to_beginning()
        found: list[bytes | None] = []
        while found.count(b"end") < 2:
            for records in consumer.getmany(timeout_ms=DEADLINE_MS).values():
                found += [record.value for record in records]
        return sorted(found)


def test_our_producer_commits_and_aborts(broker: Broker) -> None:
    broker.create_topic("ours", 2)
    with sync.Producer(
        bootstrap_servers=broker.bootstrap_servers, transactional_id="ours"
    ) as producer:
        for number in range(4):
            producer.begin_transaction()
            for partition in (0, 1):
                producer.send("ours", b"%d" % number, partition=partition)
            if number % 2:
                producer.abort_transaction()
            else:
                producer.commit_transaction()
    assert committed(broker, "ours") == [b"0", b"0", b"2", b"2", b"end", b"end"]


def test_confluent_kafka_commits_and_aborts(broker: Broker) -> None:
    broker.create_topic("theirs", 2)
    producer = ConfluentProducer(
        {"bootstrap.servers": broker.bootstrap_servers, "transactional.id": "confluent"}
    )
    producer.init_transactions(DEADLINE_S)
    for number in range(4):
        producer.begin_transaction()
        for partition in (0, 1):
            producer.produce("theirs", b"%d" % number, partition=partition)
        if number % 2:
            producer.flush(DEADLINE_S)
            producer.abort_transaction(DEADLINE_S)
        else:
            producer.commit_transaction(DEADLINE_S)
    assert committed(broker, "theirs") == [b"0", b"0", b"2", b"2", b"end", b"end"]
