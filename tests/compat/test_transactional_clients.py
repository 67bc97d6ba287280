"""Each client commits and aborts transactions, and only committed records are read."""

import itertools
import re
from collections.abc import Iterator
from typing import Any

import pytest

from minikafka.testing import Broker

from ..support.adapters.transactions import CLIENTS, END, missing, transactions_of

pytestmark = pytest.mark.heavy

FENCED = re.compile("fenced|epoch", re.IGNORECASE)
"""Two errors tell a producer that another one has its transactional id."""
numbers = itertools.count()


@pytest.fixture(scope="module")
def cluster(kafka_session_broker: Broker) -> Broker:
    """A node for all clients, or the one in KAFKA_TEST_BOOTSTRAP_SERVERS."""
    return kafka_session_broker


@pytest.fixture(scope="module", params=CLIENTS)
def transactions(cluster: Broker, request: pytest.FixtureRequest) -> Iterator[Any]:
    """Each client in turn."""
    if reason := missing(request.param):
        pytest.skip(reason)
    client = transactions_of(request.param, cluster.bootstrap_servers)
    yield client
    client.close()


@pytest.fixture
def topic(cluster: Broker) -> str:
    """A new topic."""
    name = f"topic-{next(numbers)}"
    cluster.create_topic(name, 1)
    return name


def test_only_committed_records_are_read(transactions, topic):
    transactions.start("one", topic)
    transactions.begin("one")
    transactions.send("one", topic, b"1", b"2")
    transactions.commit("one")
    transactions.begin("one")
    transactions.send("one", topic, b"3")
    transactions.abort("one")
    transactions.begin("one")
    transactions.send("one", topic, b"4", END.encode())
    transactions.commit("one")
    assert transactions.read(topic) == ["1", "2", "4"]


def test_a_newer_producer_fences_the_older_one(transactions, topic):
    transactions.start("older", topic)
    transactions.begin("older")
    transactions.send("older", topic, b"aborted")
    transactions.start("newer", topic)
    with pytest.raises(transactions.error) as caught:
        transactions.commit("older")
    assert FENCED.search(repr(caught.value))
    transactions.begin("newer")
    transactions.send("newer", topic, b"committed", END.encode())
    transactions.commit("newer")
    assert transactions.read(topic) == ["committed"]


@pytest.mark.long_except("confluent", "aiokafka", "minikafka", "kafkajs")
def test_offsets_are_committed_with_the_records(transactions, cluster, topic):
    target = f"{topic}-copy"
    cluster.create_topic(target, 1)
    for value in (b"1", b"2", END.encode()):
        cluster.produce(topic, value)
    transactions.start("copier", topic)
    for end in (
        transactions.abort,
        transactions.commit,
        transactions.abort,
        transactions.commit,
        transactions.commit,
    ):
        transactions.begin("copier")
        transactions.copy("copier", topic, target, topic)
        end("copier")
    assert transactions.read(target) == ["1", "2"]
