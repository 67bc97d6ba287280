"""`minikafka transaction` and the admin client with transactions of Apache Kafka.

committed   partition 0, of confluent-kafka
open        partition 0, of confluent-kafka
hanging     partition 1; the broker accepted its record without asking the coordinator
"""

import asyncio
import json
from collections.abc import Iterator
from typing import Any

import click
import pytest
from confluent_kafka import Producer

from minikafka import ConfigChange, ConfigResource, NewTopic, TopicPartition, sync
from minikafka.cli import main
from minikafka.cli.admin.transaction import describe
from minikafka.cli.command import Bootstrap
from minikafka.cli.terminal import completion

from ..broker.in_process import RawClient, batch_of, produce_request
from ..support.agreement import create_topics
from ..support.commands import Command, Outcome, read_output
from ..support.waiting import DEADLINE_S, until_complete
from .apache_kafka import ApacheKafka

TOPIC = "transactions"
COMPLETE = "CompleteCommit"
LAST_PRODUCE_WITHOUT_COORDINATOR = 11
"""In later versions, the broker itself adds the partition to the transaction (KIP-890)."""
VERIFICATION = "transaction.partition.verification.enable"
LOST_PRODUCER = (4242, 3, 0)
"""Producer id, epoch and base sequence of the hanging transaction."""


@pytest.fixture(scope="module")
def admin(apache_kafka: ApacheKafka) -> Iterator[sync.AdminClient]:
    """An admin client of the cluster with the topic."""
    create_topics(apache_kafka.bootstrap_servers, NewTopic(TOPIC, 2, 1))
    with sync.AdminClient(bootstrap_servers=apache_kafka.bootstrap_servers) as admin:
        yield admin


@pytest.fixture(scope="module")
def transactions(apache_kafka: ApacheKafka, admin: sync.AdminClient) -> Iterator[None]:
    """The three transactions; the open one ends after the tests."""
    producer_with_open_transaction(apache_kafka, "committed").commit_transaction(DEADLINE_S)
    until_complete(admin, "committed")
    opened = producer_with_open_transaction(apache_kafka, "open")
    hang(apache_kafka, admin)
    yield
    opened.abort_transaction(DEADLINE_S)


def producer_with_open_transaction(kafka: ApacheKafka, transactional_id: str) -> Producer:
    """Return a producer with one record in an open transaction."""
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "transactional.id": transactional_id}
    producer = Producer(settings)
    producer.init_transactions(DEADLINE_S)
    producer.begin_transaction()
    producer.produce(TOPIC, b"value", partition=0)
    assert producer.flush(DEADLINE_S) == 0
    return producer


def hang(kafka: ApacheKafka, admin: sync.AdminClient) -> None:
    """Write a transactional record of which no coordinator knows."""
    broker = ConfigResource.broker(1)
    admin.incremental_alter_configs({broker: [ConfigChange(VERIFICATION, "false")]})
    asyncio.run(asyncio.wait_for(write_lost_record(kafka), DEADLINE_S))
    admin.incremental_alter_configs({broker: [ConfigChange(VERIFICATION, "true")]})


async def write_lost_record(kafka: ApacheKafka) -> None:
    """Send the record until the broker applies the option and accepts it."""
    host, port = kafka.bootstrap_servers.split(":")
    client = await RawClient.connect((host, int(port)))
    batch = batch_of(producer=LOST_PRODUCER, transactional=True)
    request = produce_request(TOPIC, batch, index=1)
    request.transactional_id = "lost"
    error_code = -1
    while error_code:
        answer = await client.call(request, LAST_PRODUCE_WITHOUT_COORDINATOR)
        error_code = answer.responses[0].partition_responses[0].error_code
    await client.close()


@pytest.fixture
def on_kafka(
    apache_kafka: ApacheKafka, transactions: None, capfd: pytest.CaptureFixture[str]
) -> Command:
    """Return a function that runs `minikafka transaction ARGUMENTS` against the cluster."""

    def run(*arguments: str) -> Outcome:
        capfd.readouterr()
        status = main.run(("transaction", *arguments, "-b", apache_kafka.bootstrap_servers))
        return Outcome(status, *read_output(capfd))

    return run


def rows(outcome: Outcome) -> list[dict[str, Any]]:
    """Return the objects that a command printed with `-o json`."""
    assert outcome.status == 0, outcome.err
    return [json.loads(line) for line in outcome.out.splitlines()]


def test_transactional_ids_are_listed(on_kafka: Command, admin: sync.AdminClient) -> None:
    listed = rows(on_kafka("list", "-o", "json"))
    states = {each["transactional_id"]: each["state"] for each in listed}
    # Other tests use the same cluster.
    assert states.items() >= {"committed": COMPLETE, "open": "Ongoing"}.items()
    (opened,) = admin.list_transactions(transactional_id_pattern="ope.*")
    assert opened in admin.list_transactions(states=["Ongoing"])
    assert [opened] == admin.list_transactions(producer_ids=[opened.producer_id])
    assert opened not in admin.list_transactions(min_duration_ms=3_600_000)


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["list", "--pattern", "("], "the regular expression is invalid"),
        (["describe", "open", "nope"], "transactional id 'nope': the transactional id does not"),
        (["abort", TOPIC, "--partition", "1", "--start-offset", "5"], "no open transaction starts"),
        (["abort", TOPIC, "--partition", "0", "--start-offset", "2"], "is not hanging"),
        (["abort", TOPIC, "--partition", "9", "--start-offset", "0"], "has no partition 9"),
    ],
)
def test_an_error_is_one_sentence(on_kafka: Command, arguments: list[str], reason: str) -> None:
    status, out, err = on_kafka(*arguments)
    assert (status, out) == (1, "")
    assert reason in err
    assert err.count("\n") == 1


def test_an_unknown_state_is_an_error(admin: sync.AdminClient) -> None:
    with pytest.raises(ValueError, match="Sleeping"):
        admin.list_transactions(states=["Ongoing", "Sleeping"])


def test_transactions_are_described(on_kafka: Command) -> None:
    opened, committed = rows(on_kafka("describe", "open", "committed", "-o", "json"))
    assert (opened["state"], opened["partitions"]) == ("Ongoing", [f"{TOPIC}-0"])
    assert 0 <= opened["duration_ms"] < opened["timeout_ms"] == 60_000
    assert (committed["state"], committed["partitions"]) == (COMPLETE, [])
    assert committed["duration_ms"] is None


def test_transactional_ids_are_completed(
    on_kafka: Command, apache_kafka: ApacheKafka, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(completion, "TIMEOUT_MS", 30_000)
    context = click.Context(describe)
    context.params["bootstrap"] = Bootstrap(apache_kafka.bootstrap_servers)
    assert completion.transactional_ids(context, describe.params[0], "o") == ["open"]


def test_a_hanging_transaction_is_found_and_aborted(
    on_kafka: Command, admin: sync.AdminClient
) -> None:
    (hanging,) = rows(on_kafka("find-hanging", "--older-than", "0", "-o", "json"))
    producer_id, epoch, _ = LOST_PRODUCER
    assert (hanging["topic"], hanging["partition"], hanging["start_offset"]) == (TOPIC, 1, 0)
    assert (hanging["producer_id"], hanging["producer_epoch"]) == (producer_id, epoch)
    assert hanging["transactional_id"] is None
    outcome = on_kafka("abort", TOPIC, "--partition", "1", "--start-offset", "0")
    assert outcome.out == f"aborted the transaction at offset 0 of {TOPIC}-1\n"
    assert rows(on_kafka("find-hanging", TOPIC, "--older-than", "0", "-o", "json")) == []
    partition = TopicPartition(TOPIC, 1)
    (state,) = admin.describe_producers([partition])[partition]
    assert state.transaction_start_offset is None


def test_an_open_transaction_is_aborted_only_by_force(on_kafka: Command) -> None:
    """The last test, since the transaction can no longer be committed."""
    arguments = ("abort", TOPIC, "--partition", "0", "--start-offset", "2", "-o", "json")
    assert on_kafka(*arguments).status == 1
    (aborted,) = rows(on_kafka(*arguments, "--force"))
    assert aborted == {"topic": TOPIC, "partition": 0, "start_offset": 2, "aborted": True}
