"""The commands that read records, beside an aborted and an open transaction."""

import json

import pytest

from minikafka import ConfigChange, ConfigResource, sync
from minikafka.client import finite_consumer


@pytest.fixture
def topic(request) -> str:
    return request.node.originalname[-60:]


@pytest.fixture
def producer(shared_broker, topic, monkeypatch):
    """Offsets: 0 first, 1 aborted, 2 its marker, 3 second, 4 open, 5 last."""
    monkeypatch.setattr(finite_consumer, "TRANSACTION_WAIT_MS", 200)
    shared_broker.create_topic(topic, 1)
    with sync.Producer(**shared_broker.client_options, transactional_id=topic) as producer:
        shared_broker.produce(topic, "first")
        producer.begin_transaction()
        producer.send_and_wait(topic, b"aborted")
        producer.abort_transaction()
        shared_broker.records(topic)  # Waits for the marker.
        shared_broker.produce(topic, "second")
        producer.begin_transaction()
        producer.send_and_wait(topic, b"open")
        shared_broker.produce(topic, "last")
        yield producer


def test_exit_at_end_fails_and_names_the_transaction(on_broker, topic, producer):
    status, out, err = on_broker("consume", topic, "--exit-at-end")
    assert (status, out) == (1, "first\nsecond\n")
    assert f"transaction {topic!r} is still open" in err
    assert f"{topic}-0 from offset 4" in err
    assert on_broker("consume", topic, "--exit-at-end", "--max", "2")[:2] == (0, "first\nsecond\n")
    everything = on_broker("consume", topic, "--exit-at-end", "--isolation-level=read_uncommitted")
    assert everything[:2] == (0, "first\naborted\nsecond\nopen\nlast\n")


def test_exit_at_end_waits_for_the_transaction(on_broker, topic, producer, monkeypatch):
    wait = finite_consumer.FiniteConsumer.wait_for_transactions

    async def commit_and_wait(self, ends):
        if ends:
            producer.commit_transaction()
        await wait(self, ends, 30_000)

    monkeypatch.setattr(finite_consumer.FiniteConsumer, "wait_for_transactions", commit_and_wait)
    assert on_broker("consume", topic, "--exit-at-end")[:2] == (0, "first\nsecond\nopen\nlast\n")


def test_a_group_commits_what_it_wrote_before_the_transaction(on_broker, topic, producer):
    read = ("consume", topic, "--group", topic, "--exit-at-end")
    assert on_broker(*read)[:2] == (1, "first\nsecond\n")
    producer.abort_transaction()
    assert on_broker(*read) == (0, "last\n", "")
    assert on_broker(*read) == (0, "", "")


def test_the_transaction_does_not_move_the_start(on_broker, topic, producer):
    assert on_broker("consume", topic, "--from", "end", "--exit-at-end")[:2] == (0, "")
    assert on_broker("consume", topic, "--from", "-1", "--exit-at-end")[:2] == (1, "")


def test_a_share_group_keeps_the_isolation_of_the_broker(on_broker, shared_broker, topic, producer):
    start = ConfigChange("share.auto.offset.reset", "earliest")
    with sync.AdminClient(**shared_broker.client_options) as admin:
        admin.incremental_alter_configs({ConfigResource.group(topic): [start]})
    read = ("consume", topic, "--group", topic, "--share")
    assert on_broker(*read, "--max", "5") == (0, "first\naborted\nsecond\nopen\nlast\n", "")
    assert on_broker(*read, "--isolation-level", "read_committed").status == 2


def test_the_benchmark_reads_the_whole_log(on_broker, topic, producer):
    outcome = on_broker("bench", "consume", "--topic", topic, "-o", "json")
    assert json.loads(outcome.out.splitlines()[-1])["records"] == 5
