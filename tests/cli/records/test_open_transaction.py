"""The commands that read records, beside an aborted and an open transaction."""

import contextlib
import json

import pytest

from minikafka import sync
from minikafka.cli.container import kafka_commands
from minikafka.cli.records import consume
from minikafka.client.consume import ends
from minikafka.tasks.formats.names import TASK_PREFIX

from ...support.dead_letters import new_shop
from ...support.queue_admin import envelope


@pytest.fixture
def topic(request) -> str:
    return request.node.originalname[-60:]


@pytest.fixture(autouse=True)
def short_wait(monkeypatch):
    monkeypatch.setattr(ends, "TRANSACTION_WAIT_MS", 200)


@pytest.fixture
def producer(shared_broker, topic):
    """Offsets: 0 first, 1 aborted, 2 its marker, 3 second, 4 open, 5 last."""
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
    write = consume._write

    async def write_and_commit(task, records, acknowledge):
        await write(task, records, acknowledge)
        if records[-1].value == b"second":
            producer.commit_transaction()

    monkeypatch.setattr(consume, "_write", write_and_commit)
    monkeypatch.setattr(ends, "TRANSACTION_WAIT_MS", 30_000)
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


def test_a_new_share_group_reads_only_committed_records(on_broker, topic, producer):
    read = ("consume", topic, "--group", topic, "--share")
    assert on_broker(*read, "--max", "2") == (0, "first\nsecond\n", "")
    assert on_broker(*read, "--isolation-level", "read_committed").status == 2


def test_the_benchmark_reads_the_whole_log(on_broker, topic, producer):
    outcome = on_broker("bench", "consume", "--topic", topic, "-o", "json")
    assert json.loads(outcome.out.splitlines()[-1])["records"] == 5


def test_the_console_consumer_has_the_default_of_kafka(shared_broker, topic, producer, capfd):
    arguments = ["--bootstrap-server", shared_broker.bootstrap_servers, "--topic", topic]
    arguments += ["--from-beginning", "--max-messages", "5"]
    assert kafka_commands.main("kafka-console-consumer", arguments) == 0
    assert capfd.readouterr().out == "first\naborted\nsecond\nopen\nlast\n"


@contextlib.contextmanager
def open_transaction(broker, topic: str, value: bytes, headers=()):
    """Write a record in a transaction that is aborted, and again in one that is open meanwhile."""
    with sync.Producer(**broker.client_options, transactional_id=topic) as producer:
        producer.begin_transaction()
        producer.send_and_wait(topic, value, headers=headers, partition=0)
        producer.abort_transaction()
        broker.records(topic)  # Waits for the marker.
        with producer.transaction():
            producer.send_and_wait(topic, value, headers=headers, partition=0)
            yield


@pytest.mark.parametrize("name", ["list", "show", "resend"])
def test_dead_letters_count_only_when_they_are_committed(on_broker, shared_broker, name):
    shop = new_shop(shared_broker.bootstrap_servers)
    shop.fail([b"failed"])
    (letter,) = shared_broker.records(shop.dead)
    with open_transaction(shared_broker, shop.dead, b"pending", letter.headers):
        status, out, err = on_broker("dead-letters", name, shop.dead, "-o", "json")
    assert (status, [json.loads(line)["offset"] for line in out.splitlines()]) == (1, [0])
    assert f"transaction {shop.dead!r} is still open" in err


def test_jobs_are_listed_only_when_they_are_committed(on_broker, shared_broker):
    topic = f"{TASK_PREFIX}beside"
    shared_broker.create_topic(topic, 1)
    shared_broker.produce(topic, envelope("welcome", 1))
    with open_transaction(shared_broker, topic, envelope("pending", 2)):
        status, out, _ = on_broker("queue", "show", "beside", "-o", "json")
        assert (status, "welcome" in out, "pending" in out) == (0, True, False)
        status, out, err = on_broker("queue", "jobs", "beside", "-o", "json")
        assert (status, "welcome" in out, "pending" in out) == (1, True, False)
        assert f"transaction {topic!r} is still open" in err
