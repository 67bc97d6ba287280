"""Clients read a partition with transactions that Apache Kafka wrote, in both isolation levels."""

import json
from collections.abc import Iterator
from typing import Any

import aiokafka
import confluent_kafka
import kafka
import pytest

from minikafka import NewTopic
from minikafka.cli import main
from minikafka.sync import AdminClient, Consumer
from minikafka.testing.broker import Broker

from ..broker.transactions import EXPECTED, TOPIC, install
from ..support.waiting import DEADLINE_MS, DEADLINE_S, time_limit

LEVELS = ("read_uncommitted", "read_committed")


@pytest.fixture(scope="module")
def bootstrap(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Return the address of a broker with the partition."""
    data_dir = tmp_path_factory.mktemp("transactions") / "node-1"
    with Broker(data_dir=data_dir) as broker:
        with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
            admin.create_topics([NewTopic(TOPIC, 1)])
        broker.stop()
        install(data_dir)
        broker.start()
        yield broker.bootstrap_servers


def expected(level: str) -> list[tuple[int, str]]:
    """Return the offsets and values that Apache Kafka returned."""
    return [(each["offset"], each["value"]) for each in EXPECTED[level]["records"]]


def shown(record: Any) -> tuple[int, str]:
    """Return the offset and the value of a record."""
    return record.offset, record.value.decode()


@pytest.mark.parametrize("level", LEVELS)
def test_confluent(bootstrap: str, level: str) -> None:
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "any",
            "isolation.level": level,
            "enable.partition.eof": True,
        }
    )
    consumer.assign([confluent_kafka.TopicPartition(TOPIC, 0, 0)])
    found: list[tuple[int, str]] = []
    while (message := consumer.poll(DEADLINE_S)) is not None and not message.error():
        found.append((message.offset() or 0, bytes(message.value() or b"").decode()))
    consumer.close()
    assert message is not None
    assert found == expected(level)


@pytest.mark.parametrize("level", LEVELS)
def test_kafka_python(bootstrap: str, level: str) -> None:
    consumer = kafka.KafkaConsumer(
        bootstrap_servers=bootstrap, isolation_level=level, consumer_timeout_ms=DEADLINE_MS
    )
    partition = kafka.TopicPartition(TOPIC, 0)
    consumer.assign([partition])
    consumer.seek_to_beginning(partition)
    assert consumer.end_offsets([partition])[partition] == EXPECTED[level]["end_offset"]
    wanted = expected(level)
    assert [shown(next(consumer)) for _ in wanted] == wanted
    assert not consumer.poll(100)
    consumer.close()


@pytest.mark.parametrize("level", LEVELS)
async def test_aiokafka(bootstrap: str, level: str) -> None:
    consumer = aiokafka.AIOKafkaConsumer(bootstrap_servers=bootstrap, isolation_level=level)
    await consumer.start()
    try:
        partition = aiokafka.TopicPartition(TOPIC, 0)
        consumer.assign([partition])
        consumer.seek(partition, 0)
        wanted = expected(level)
        assert [shown(await consumer.getone()) for _ in wanted] == wanted
        assert not await consumer.getmany(timeout_ms=100)
    finally:
        await consumer.stop()


@pytest.mark.parametrize("level", LEVELS)
def test_minikafka(bootstrap: str, level: Any) -> None:
    with Consumer(
        TOPIC, bootstrap_servers=bootstrap, isolation_level=level, auto_offset_reset="earliest"
    ) as consumer:
        wanted = expected(level)
        assert [shown(consumer.getone()) for _ in wanted] == wanted
        assert not consumer.getmany(timeout_ms=100)


@pytest.mark.parametrize("level", LEVELS)
def test_the_command_line(bootstrap: str, level: str, capfd: pytest.CaptureFixture[str]) -> None:
    options = ("--exit-at-end", "-o", "json", "--isolation-level", level)
    with time_limit():
        status = main.run(("consume", TOPIC, "-b", bootstrap, *options))
    assert status == (level == "read_committed")  # The last transaction is still open.
    rows = [json.loads(line) for line in capfd.readouterr().out.splitlines()]
    assert [(row["offset"], row["value"]) for row in rows] == expected(level)
