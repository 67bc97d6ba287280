"""Apache Kafka's tool `kafka-transactions` shows the transactions of a broker."""

from collections.abc import Iterator

import pytest
from confluent_kafka import Producer

from minikafka.sync import AdminClient
from minikafka.testing import Broker

from ..support.waiting import DEADLINE_S, until_complete
from .apache_kafka import KafkaTools

TOPIC = "tool"
COMPLETE = "CompleteCommit"


@pytest.fixture(scope="module")
def bootstrap(kafka_session_broker: Broker) -> Iterator[str]:
    """Return the address of a broker with a committed transaction and an open one."""
    kafka_session_broker.create_topic(TOPIC, 1)
    servers = kafka_session_broker.bootstrap_servers
    producers = [
        Producer({"bootstrap.servers": servers, "transactional.id": name})
        for name in ("committed", "open")
    ]
    for producer in producers:
        producer.init_transactions(DEADLINE_S)
        producer.begin_transaction()
        producer.produce(TOPIC, b"value")
        assert producer.flush(DEADLINE_S) == 0
    producers[0].commit_transaction(DEADLINE_S)
    with AdminClient(bootstrap_servers=servers) as admin:
        until_complete(admin, "committed")
    yield servers
    producers[1].abort_transaction(DEADLINE_S)


def test_list(kafka_tools: KafkaTools, bootstrap: str) -> None:
    rows = kafka_tools.transactions(bootstrap, "list")
    states = {each["TransactionalId"]: each["TransactionState"] for each in rows}
    assert states.items() >= {"committed": COMPLETE, "open": "Ongoing"}.items()


def test_describe(kafka_tools: KafkaTools, bootstrap: str) -> None:
    (row,) = kafka_tools.transactions(bootstrap, "describe", "--transactional-id", "open")
    assert row["TransactionState"] == "Ongoing"
    assert row["TransactionTimeoutMs"] == "60000"
    assert row["TopicPartitions"] == f"{TOPIC}-0"


def test_describe_producers(kafka_tools: KafkaTools, bootstrap: str) -> None:
    partition = ("--topic", TOPIC, "--partition", "0")
    rows = kafka_tools.transactions(bootstrap, "describe-producers", *partition)
    assert sorted(each["CurrentTransactionStartOffset"] for each in rows) == ["1", "None"]


def test_find_hanging(kafka_tools: KafkaTools, bootstrap: str) -> None:
    timeout = ("--max-transaction-timeout", "0")
    assert kafka_tools.transactions(bootstrap, "find-hanging", "--broker-id", "1", *timeout) == []
