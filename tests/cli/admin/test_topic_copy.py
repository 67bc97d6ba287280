"""`minikafka topic copy` between two clusters."""

import asyncio
import json
from functools import partial

import pytest

import minikafka as client
from minikafka import Consumer, NewTopic, OffsetAndMetadata, TopicPartition
from minikafka.sync import AdminClient, Producer
from minikafka.testing.broker import Broker

from ...support.commands import Command
from ...support.power_failure import lose_records

RECORDS = [
    (b"k", b"v", [("a", b"1"), ("a", None)], 1_700_000_000_000),
    (b"k", None, [], 1_700_000_000_001),
    (None, b"", [], 1_700_000_000_002),
    (b"", "é".encode(), [], 1_700_000_000_003),
]


def send(bootstrap: str, topic: str, partition: int) -> None:
    with Producer(bootstrap_servers=bootstrap) as producer:
        for key, value, headers, time_ms in RECORDS:
            producer.send(topic, value, key, headers, partition, time_ms)


def records(minikafka: Command, bootstrap: str, topic: str) -> list[dict[str, object]]:
    out = minikafka("consume", topic, "--exit-at-end", "-o", "json", "-b", bootstrap).out
    found = [json.loads(line) for line in out.splitlines()]
    return sorted(found, key=lambda each: (each["partition"], each["offset"]))


def test_records_options_and_group_offsets_are_copied_and_a_second_copy_adds_records(
    minikafka: Command, shared_broker: Broker, broker: Broker
) -> None:
    here, there = shared_broker.bootstrap_servers, broker.bootstrap_servers
    copy = ("topic", "copy", "copied", "stamped", "-b", here, "--to", there)
    options = {"retention.ms": "-1", "cleanup.policy": "delete"}
    with AdminClient(bootstrap_servers=here) as admin:
        admin.create_topics(
            [
                NewTopic("copied", 2, configs=options),
                NewTopic("stamped", 1, configs={"message.timestamp.type": "LogAppendTime"}),
            ]
        )
        for topic, partition in (("copied", 0), ("copied", 1), ("stamped", 0)):
            send(here, topic, partition)
        admin.delete_records({TopicPartition("copied", 1): 1})
        committed = {
            TopicPartition("copied", 0): OffsetAndMetadata(2, "text"),
            TopicPartition("copied", 1): OffsetAndMetadata(3),
        }
        admin.alter_group_offsets("readers", committed)
        admin.alter_share_group_offsets("sharers", {TopicPartition("copied", 1): 3})

    outcome = minikafka(*copy)
    assert (outcome.status, outcome.err) == (0, "")
    assert "copied 11 records in 3 partitions, and the offsets of 2 groups\n" in outcome.out
    expected = records(minikafka, here, "copied")
    for record in expected:
        record["offset"] -= record["partition"]  # One record of partition 1 was deleted.
    assert records(minikafka, there, "copied") == expected
    times = [each["timestamp"] for each in records(minikafka, here, "stamped")]
    assert [each["timestamp"] for each in records(minikafka, there, "stamped")] == times
    described = minikafka("topic", "describe", "copied", "stamped", "-b", there).out
    assert "copied: retention.ms=-1\n" in described
    assert "stamped: message.timestamp.type=LogAppendTime\n" in described
    with AdminClient(bootstrap_servers=there) as admin:
        found = admin.list_group_offsets("readers")
        assert admin.list_share_group_offsets("sharers") == {("copied", 1): (2, 1)}
    assert {each: (offset.offset, offset.metadata) for each, offset in found.items()} == {
        TopicPartition("copied", 0): (2, "text"),
        TopicPartition("copied", 1): (2, ""),
    }

    assert "copied 0 records" in minikafka(*copy).out
    send(here, "copied", 0)
    assert "copied 4 records" in minikafka(*copy).out
    assert len(records(minikafka, there, "copied")) == 11


def test_a_copy_resumes_before_the_record_that_the_destination_refused(
    minikafka: Command, shared_broker: Broker, broker: Broker
) -> None:
    here, there = shared_broker.bootstrap_servers, broker.bootstrap_servers
    sent = {"early": [b"large" * 1000, b"1", b"2"], "late": [b"1", b"2", b"large" * 1000, b"3"]}
    copy = ("topic", "copy", *sent, "-b", here, "--to", there)
    with Producer(bootstrap_servers=here) as producer:
        for topic, values in sent.items():
            minikafka("topic", "create", topic, "-b", here)
            minikafka("topic", "create", topic, "-b", there, "-c", "max.message.bytes=1000")
            producer.send_many(topic, values)
    for _ in range(2):
        outcome = minikafka(*copy)
        assert outcome.status == 1
        assert outcome.err.startswith("minikafka: the copy stopped: ")
        assert "max.message.bytes" in outcome.err
        assert outcome.err.count("\n") == 1

    for topic in sent:
        minikafka("topic", "alter", topic, "-b", there, "-c", "max.message.bytes=100000")
    assert minikafka(*copy).status == 0
    for topic in sent:
        assert records(minikafka, there, topic) == records(minikafka, here, topic)


@pytest.mark.long
def test_a_copy_resumes_after_ctrl_c_if_brokers_set_the_timestamps_of_the_topic(
    minikafka: Command, shared_broker: Broker, broker: Broker, monkeypatch: pytest.MonkeyPatch
) -> None:
    here, there, topic = shared_broker.bootstrap_servers, broker.bootstrap_servers, "interrupted"
    copy = ("topic", "copy", topic, "-b", here, "--to", there)
    minikafka("topic", "create", topic, "-b", here, "-c", "message.timestamp.type=LogAppendTime")
    send(here, topic, 0)

    def interrupt(_consumer: Consumer, _partition: TopicPartition) -> None:
        raise asyncio.CancelledError

    with monkeypatch.context() as patch:
        patch.setattr(Consumer, "pause", interrupt)  # The first call follows the last record.
        sends_at_close = partial(client.Producer, linger_ms=60_000)
        patch.setattr("minikafka.cli.copying.records.Producer", sends_at_close)
        assert minikafka(*copy).status == 130
    assert minikafka(*copy).err == ""
    times = [each["timestamp"] for each in records(minikafka, here, topic)]
    assert [each["timestamp"] for each in records(minikafka, there, topic)] == times


@pytest.mark.long_except("1")
@pytest.mark.parametrize("deleted_count", [1, 3])
def test_a_copy_cannot_resume_after_its_last_records_were_deleted_at_the_source(
    minikafka: Command, shared_broker: Broker, broker: Broker, deleted_count: int
) -> None:
    here, there, topic = shared_broker.bootstrap_servers, broker.bootstrap_servers, "expiring"
    copy = ("topic", "copy", topic, "-b", here, "--to", there)
    minikafka("topic", "delete", topic, "-b", here)
    minikafka("topic", "create", topic, "-b", here)
    minikafka("topic", "create", topic, "-b", there, "-c", "max.message.bytes=1000")
    with Producer(bootstrap_servers=here) as producer:
        producer.send_many(topic, [b"1", b"2", b"large" * 1000, b"3"])
    assert "the copy stopped" in minikafka(*copy).err

    with AdminClient(bootstrap_servers=here) as admin:
        admin.delete_records({TopicPartition(topic, 0): deleted_count})
    minikafka("topic", "alter", topic, "-b", there, "-c", "max.message.bytes=100000")
    outcome = minikafka(*copy)
    assert outcome.status == 1
    assert "deleted or lost" in outcome.err


@pytest.mark.long
def test_a_copy_continues_after_records_that_the_source_deletes_meanwhile(
    minikafka: Command, shared_broker: Broker, broker: Broker, monkeypatch: pytest.MonkeyPatch
) -> None:
    here, there, topic = shared_broker.bootstrap_servers, broker.bootstrap_servers, "shrinking"
    minikafka("topic", "create", topic, "-b", here)
    send(here, topic, 0)
    beginning_offsets = Consumer.beginning_offsets

    async def delete_then(consumer: Consumer, partitions: list[TopicPartition]):
        offsets = await beginning_offsets(consumer, partitions)
        async with client.AdminClient(bootstrap_servers=here) as admin:
            await admin.delete_records({TopicPartition(topic, 0): 2})
        return offsets

    monkeypatch.setattr(Consumer, "beginning_offsets", delete_then)
    assert "copied 2 records" in minikafka("topic", "copy", topic, "-b", here, "--to", there).out


@pytest.mark.long_except("1")
@pytest.mark.parametrize("new_count", [1, 2])
def test_a_topic_that_was_created_again_at_the_source_is_rejected(
    minikafka: Command, shared_broker: Broker, broker: Broker, new_count: int
) -> None:
    here, there, topic = shared_broker.bootstrap_servers, broker.bootstrap_servers, "replaced"
    copy = ("topic", "copy", topic, "-b", here, "--to", there)
    minikafka("topic", "create", topic, "-b", here)
    send(here, topic, 0)
    assert minikafka(*copy).status == 0
    minikafka("topic", "delete", topic, "-b", here)
    minikafka("topic", "create", topic, "-b", here)
    for _ in range(new_count):
        send(here, topic, 0)
    outcome = minikafka(*copy)
    assert outcome.status == 1
    assert "created again" in outcome.err


def test_a_source_that_lost_copied_records_is_rejected(
    minikafka: Command, shared_broker: Broker, broker: Broker
) -> None:
    here, there = shared_broker.bootstrap_servers, broker.bootstrap_servers
    partition = TopicPartition("unclean", 0)
    copy = ("topic", "copy", partition.topic, "-b", here, "--to", there)
    minikafka("topic", "create", partition.topic, "-b", here)
    send(here, partition.topic, 0)
    assert minikafka(*copy).status == 0
    with AdminClient(bootstrap_servers=here) as source:
        cluster_id = source.describe_cluster().cluster_id
    for copied_offset, status in ((4, 0), (5, 1)):
        # Older versions stored the progress without a topic id.
        progress = OffsetAndMetadata(4, f"{cluster_id} {copied_offset}")
        with AdminClient(bootstrap_servers=there) as target:
            target.alter_group_offsets("minikafka-copy", {partition: progress})
        outcome = minikafka(*copy)
        assert outcome.status == status
    assert "deleted or lost" in outcome.err


@pytest.mark.parametrize("side", ["source", "destination"])
def test_a_second_copy_is_rejected_after_a_power_failure_has_lost_copied_records(
    minikafka: Command, shared_broker: Broker, broker: Broker, side: str
) -> None:
    sides = broker.bootstrap_servers, shared_broker.bootstrap_servers
    here, there = sides if side == "source" else reversed(sides)
    copy = ("topic", "copy", side, "-b", here, "--to", there)
    minikafka("topic", "create", side, "-b", here)
    send(here, side, 0)
    assert minikafka(*copy).status == 0
    lose_records(broker, side)
    if side == "source":
        with Producer(bootstrap_servers=here) as producer:
            producer.send_many(side, [b"new"] * (len(RECORDS) + 1))
    outcome = minikafka(*copy)
    assert outcome.status == 1
    assert "lost" in outcome.err


def test_a_group_beyond_the_end_of_its_leader_epoch_is_copied_with_a_warning(
    minikafka: Command, shared_broker: Broker, broker: Broker
) -> None:
    here, there = broker.bootstrap_servers, shared_broker.bootstrap_servers
    partition = TopicPartition("rewound", 0)
    minikafka("topic", "create", partition.topic, "-b", here)
    for _ in range(2):
        send(here, partition.topic, 0)
    with AdminClient(bootstrap_servers=here) as source:
        for group, offset in ("behind", 3), ("beyond", 6):
            source.alter_group_offsets(group, {partition: OffsetAndMetadata(offset, "", 0)})
    lose_records(broker, partition.topic, first=4)
    send(here, partition.topic, 0)
    outcome = minikafka("topic", "copy", partition.topic, "-b", here, "--to", there)
    assert outcome.status == 0
    [warning] = outcome.err.splitlines()
    assert "'beyond'" in warning
    with AdminClient(bootstrap_servers=there) as target:
        found = [target.list_group_offsets(e)[partition].offset for e in ("behind", "beyond")]
    assert found == [3, 6]
    final = minikafka("topic", "copy", partition.topic, "-b", here, "--to", there, "--final")
    assert (final.status, "--allow-skipped" in final.err) == (1, True)


def test_a_group_beyond_the_end_of_the_source_is_copied_to_the_end(
    minikafka: Command, shared_broker: Broker, broker: Broker
) -> None:
    here, there = shared_broker.bootstrap_servers, broker.bootstrap_servers
    partition = TopicPartition("overtaken", 0)
    minikafka("topic", "create", partition.topic, "-b", here)
    send(here, partition.topic, 0)
    commits = {"far": OffsetAndMetadata(100), "unknown-epoch": OffsetAndMetadata(4, "", 99)}
    with AdminClient(bootstrap_servers=here) as source:
        for group, commit in commits.items():
            source.alter_group_offsets(group, {partition: commit})
    outcome = minikafka("topic", "copy", partition.topic, "-b", here, "--to", there)
    assert (outcome.status, outcome.err) == (0, "")
    with AdminClient(bootstrap_servers=there) as target:
        for group in commits:
            assert target.list_group_offsets(group) == {partition: OffsetAndMetadata(4)}


@pytest.mark.parametrize("side", ["source", "destination"])
def test_a_second_copy_continues_after_the_last_copied_record_was_deleted(
    minikafka: Command, shared_broker: Broker, broker: Broker, side: str
) -> None:
    here, there = shared_broker.bootstrap_servers, broker.bootstrap_servers
    partition = TopicPartition(f"emptied-{side}", 0)
    copy = ("topic", "copy", partition.topic, "-b", here, "--to", there)
    minikafka("topic", "create", partition.topic, "-b", here, "-c", "retention.ms=-1")
    send(here, partition.topic, 0)
    assert minikafka(*copy).status == 0
    with AdminClient(bootstrap_servers=here if side == "source" else there) as admin:
        admin.delete_records({partition: len(RECORDS)})
    send(here, partition.topic, 0)
    outcome = minikafka(*copy)
    assert (outcome.status, outcome.err) == (0, "")
    assert records(minikafka, there, partition.topic)[-1]["offset"] == 2 * len(RECORDS) - 1


def test_topics_with_other_records_are_rejected(
    minikafka: Command, shared_broker: Broker, broker: Broker
) -> None:
    here, there = shared_broker.bootstrap_servers, broker.bootstrap_servers
    for address in (here, there):
        minikafka("topic", "create", "taken", "-b", address)
        send(address, "taken", 0)
    copy = ("topic", "copy", "taken", "-b", here, "--to")
    outcome = minikafka(*copy, there)
    assert outcome.status == 1
    assert "no progress" in outcome.err
    assert "same cluster" in minikafka(*copy, here).err
