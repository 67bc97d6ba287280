"""`minikafka group` against a real broker, with the groups of another client library."""

import json
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import confluent_kafka as confluent
import pytest

from minikafka.cli.admin.group import lag_rows
from minikafka.client.admin import AdminClient
from minikafka.client.administration.groups import GroupDescription, GroupMember
from minikafka.client.administration.lag import measure_lag, partition_lags
from minikafka.client.administration.positions import Position
from minikafka.protocol.topic_partition import TopicPartition
from minikafka.testing.broker import Broker

from ...support.commands import Command
from ...support.waiting import DEADLINE_S

PARTITIONS = 3
STABLE_CLASSIC = {
    "state": "Stable",
    "type": "classic",
    "assignor": "range",
    "group_epoch": None,
    "assignment_epoch": None,
}


@pytest.fixture
def topic(request: pytest.FixtureRequest, on_broker: Command) -> str:
    """A topic of the test's own name."""
    name = "".join(each if each.isalnum() else "-" for each in request.node.name)
    on_broker("topic", "create", name, "--partitions", str(PARTITIONS))
    return name


def produce(broker: Broker, topic: str, records: int, partition: int = 0) -> None:
    """Write records whose timestamps are one second apart, from 1970 on."""
    producer = confluent.Producer({"bootstrap.servers": broker.bootstrap_servers})
    for number in range(records):
        producer.produce(topic, b"v", partition=partition, timestamp=1000 * (number + 1))
    assert producer.flush(DEADLINE_S) == 0


def commit(broker: Broker, group: str, topic: str, **offsets: int) -> None:
    """Commit offsets for a group without members: p0=5 is partition 0."""
    consumer = confluent.Consumer(
        {"bootstrap.servers": broker.bootstrap_servers, "group.id": group}
    )
    wanted = [
        confluent.TopicPartition(topic, int(name[1:]), offset) for name, offset in offsets.items()
    ]
    consumer.commit(offsets=wanted, asynchronous=False)
    consumer.close()


@contextmanager
def reader_of(broker: Broker, group: str, topic: str) -> Iterator[Any]:
    """Run a member that is assigned the topic, and reads and commits on request."""
    settings = {
        "bootstrap.servers": broker.bootstrap_servers,
        "group.id": group,
        "client.id": "till",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
    consumer = confluent.Consumer(settings)
    assigned: list[Any] = []
    consumer.subscribe([topic], on_assign=lambda _, partitions: assigned.extend(partitions))
    consumer.consume(0)
    for _ in range(int(DEADLINE_S)):
        if assigned:
            break
        message = consumer.poll(1.0)
        if message is not None:
            consumer.seek(confluent.TopicPartition(topic, message.partition(), message.offset()))
    assert assigned
    try:
        yield consumer
    finally:
        consumer.close()


def rows_of(outcome: Any) -> list[dict[str, Any]]:
    """Return the JSON rows of a successful command."""
    assert outcome.status == 0, outcome.err
    return [json.loads(line) for line in outcome.out.splitlines()]


def offsets_of(on_broker: Command, group: str) -> dict[int, int | None]:
    """Return the committed offset of each partition that has one."""
    described = rows_of(on_broker("group", "describe", group, "-o", "json"))
    offsets = {row["partition"]: row["committed_offset"] for row in described}
    return {index: offset for index, offset in offsets.items() if offset is not None}


def test_groups_are_listed_with_their_state_and_filtered_by_it(
    on_broker: Command, shared_broker: Broker, topic: str
) -> None:
    with reader_of(shared_broker, "lively", topic):
        commit(shared_broker, "idle", topic, p0=0)
        listed = rows_of(on_broker("group", "list", "-o", "json"))
        lively = {"group": "lively", "state": "Stable", "protocol_type": "consumer"}
        assert lively | {"type": "classic"} in listed
        assert {
            "group": "idle",
            "type": "classic",
            "state": "Empty",
            "protocol_type": None,
        } in listed
        header, *rows = on_broker("group", "list", "--state", "Stable").out.splitlines()
        assert header.split() == ["GROUP", "TYPE", "STATE", "PROTOCOL", "TYPE"]
        assert ["lively", "classic", "Stable", "consumer"] in [row.split() for row in rows]
        assert not any(row.startswith("idle ") for row in rows)


def test_the_lag_is_exact_while_producers_pause(
    on_broker: Command, shared_broker: Broker, topic: str
) -> None:
    produce(shared_broker, topic, 10)
    produce(shared_broker, topic, 4, partition=1)
    with reader_of(shared_broker, "paused", topic) as consumer:
        wanted = [confluent.TopicPartition(topic, 0, 7), confluent.TopicPartition(topic, 1, 4)]
        consumer.commit(offsets=wanted, asynchronous=False)
        rows = rows_of(on_broker("group", "describe", "paused", "-o", "json"))
        figures = [(each["committed_offset"], each["log_end_offset"], each["lag"]) for each in rows]
        assert figures == [(7, 10, 3), (4, 4, 0), (None, 0, None)]
        (member_id,) = {row["member_id"] for row in rows}
        assert rows[0] == {
            "group": "paused",
            "topic": topic,
            "partition": 0,
            "committed_offset": 7,
            "log_end_offset": 10,
            "lag": 3,
            "client_id": "till",
            "host": "127.0.0.1",
            "member_id": member_id,
            **STABLE_CLASSIC,
        }
        headline, header, *table = on_broker("group", "describe", "paused").out.splitlines()
        assert headline.startswith("paused: Stable, 1 member, assignor ")
        assert headline.endswith(", coordinated by broker 1")
        assert header.split()[:3] == ["GROUP", "TOPIC", "PARTITION"]
        assert table[2].split()[2:6] == ["2", "-", "0", "-"]
        total = sum(int(lag) for row in table[:2] if (lag := row.split()[5]) != "-")
        assert table[3].startswith(f"total lag of paused: {total}, without ")
    (first, *_) = rows_of(on_broker("group", "describe", "paused", "-o", "json"))
    assert (first["state"], first["member_id"], first["lag"]) == ("Empty", None, 3)


@pytest.mark.long
def test_the_lag_is_never_negative_while_records_are_written(
    on_broker: Command, shared_broker: Broker, topic: str
) -> None:
    over = threading.Event()

    def write() -> None:
        producer = confluent.Producer({"bootstrap.servers": shared_broker.bootstrap_servers})
        while not over.is_set():
            for _ in range(50):
                producer.produce(topic, b"v", partition=0)
            producer.flush(DEADLINE_S)

    def read() -> None:
        with reader_of(shared_broker, "busy", topic) as consumer:
            while not over.is_set():
                if consumer.consume(50, 0.05):
                    consumer.commit(asynchronous=False)

    workers = [threading.Thread(target=each) for each in (write, read)]
    for each in workers:
        each.start()
    try:
        seen: list[dict[str, Any]] = []
        deadline_s = time.monotonic() + DEADLINE_S
        while len(seen) < 30:
            assert time.monotonic() < deadline_s
            described = on_broker("group", "describe", "busy", "-o", "json")
            rows = [json.loads(line) for line in described.out.splitlines()]
            seen += [each for each in rows if each["lag"] is not None]
        assert all(each["committed_offset"] <= each["log_end_offset"] for each in seen)
        assert all(
            each["lag"] == each["log_end_offset"] - each["committed_offset"] for each in seen
        )
    finally:
        over.set()
        for each in workers:
            each.join(DEADLINE_S)


def test_the_lag_is_0_if_the_log_ends_before_the_committed_offset() -> None:
    partition, gone = TopicPartition("t", 0), TopicPartition("gone", 0)
    member = GroupMember("m", None, "c", "10.0.0.7", ("t",), (partition,))
    group = GroupDescription("g", "Stable", "consumer", "range", None, (member,))
    committed = {partition: Position(50), gone: Position(5)}
    lags = partition_lags(committed, committed, {partition: 40}, is_share=False)
    assert lag_rows(group, lags) == [
        ("g", "gone", 0, 5, None, None, None, None, None),
        ("g", "t", 0, 50, 40, 0, "c", "10.0.0.7", "m"),
    ]


async def test_a_deleted_topic_has_no_end_offset_and_does_not_delay_the_command(
    shared_broker: Broker,
) -> None:
    member = GroupMember("m", None, "c", "10.0.0.7", ("gone",), (TopicPartition("gone", 0),))
    group = GroupDescription("gone", "Stable", "consumer", "range", None, (member,))
    async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        (row,) = lag_rows(group, await measure_lag(admin, group))
    assert (row.topic, row.member_id) == ("gone", "m")
    assert (row.committed_offset, row.log_end_offset, row.lag) == (None, None, None)


def test_members_are_shown_with_their_assignments(
    on_broker: Command, shared_broker: Broker, topic: str
) -> None:
    with reader_of(shared_broker, "shown", topic):
        (row,) = rows_of(on_broker("group", "describe", "shown", "--members", "-o", "json"))
        assert row.pop("member_id").startswith("till-")
        assert row == {
            "group": "shown",
            "instance_id": None,
            "client_id": "till",
            "host": "127.0.0.1",
            "topics": [topic],
            "assignment": [f"{topic}-{index}" for index in range(PARTITIONS)],
            **dict.fromkeys(("member_epoch", "target_assignment", "pattern")),
            **STABLE_CLASSIC,
        }
        table = on_broker("group", "describe", "shown", "--members").out
        assert f"{topic}-0,{topic}-1,{topic}-2" in table


def test_an_unknown_group_is_reported_in_one_sentence_with_status_1(on_broker: Command) -> None:
    for command in (("group", "describe"), ("group", "delete")):
        outcome = on_broker(*command, "nobody")
        assert (outcome.status, outcome.out) == (1, "")
        assert "'nobody'" in outcome.err
        assert outcome.err.count("\n") == 1


@pytest.mark.parametrize(
    ("where", "after"),
    [("beginning", 0), ("end", 10), ("4", 4), ("-3", 7), ("@4500", 4), ("@9999999", 10)],
)
def test_offsets_are_reset_to_the_given_position(
    on_broker: Command, shared_broker: Broker, topic: str, where: str, after: int
) -> None:
    produce(shared_broker, topic, 10)
    commit(shared_broker, topic, topic, p0=5)
    options = ("--topic", f"{topic}:0", "--to", where, "-o", "json")
    row = {"topic": topic, "partition": 0, "before": 5, "after": after}
    tried = on_broker("group", "reset-offsets", topic, *options, "--dry-run")
    assert rows_of(tried) == [row]
    assert tried.err == "dry run: no offset was changed\n"
    assert offsets_of(on_broker, topic) == {0: 5}
    assert rows_of(on_broker("group", "reset-offsets", topic, *options)) == [row]
    assert offsets_of(on_broker, topic) == {0: after}


def test_partitions_are_chosen_by_topic_by_number_or_by_committed_offset(
    on_broker: Command, shared_broker: Broker, topic: str
) -> None:
    commit(shared_broker, "choosy", topic, p1=5)
    reset = ("group", "reset-offsets", "choosy", "--to", "end", "-o", "json", "--dry-run")

    def chosen(*options: str) -> list[tuple[int, int | None]]:
        rows = rows_of(on_broker(*reset, *options))
        return [(row["partition"], row["before"]) for row in rows]

    assert chosen("--all-topics") == chosen("--topic", topic) == [(0, None), (1, 5), (2, None)]
    shift = on_broker(*reset[:3], "--all-topics", "--shift-by", "-1", *reset[5:])
    assert [row["partition"] for row in rows_of(shift)] == [1]
    assert (
        "without 2 partitions whose lag is unknown" in on_broker("group", "describe", "choosy").out
    )
    assert chosen("--topic", f"{topic}:2,0", "--topic", f"{topic}:0") == [(0, None), (2, None)]
    missing = on_broker(*reset, "--topic", f"{topic}:7")
    assert (missing.status, missing.out) == (1, "")
    assert "partition 7" in missing.err


def test_a_shift_starts_at_the_committed_offsets(
    on_broker: Command, shared_broker: Broker, topic: str
) -> None:
    produce(shared_broker, topic, 10)
    reset = ("group", "reset-offsets", "shifted", "--topic", f"{topic}:0")
    on_broker(*reset, "--to", "-4")
    for distance, offset in ((-2, 4), (0, 4), (3, 7), (99, 10), (-99, 0)):
        outcome = on_broker(*reset, "--shift-by", str(distance))
        assert (outcome.status, bool(outcome.err)) == (0, abs(distance) == 99)
        assert offsets_of(on_broker, "shifted") == {0: offset}
    for options, status in ((["--dry-run"], 0), (["--topic", f"{topic}:1"], 1), (["--to", "3"], 2)):
        assert on_broker(*reset, "--shift-by", "1", *options).status == status
        assert offsets_of(on_broker, "shifted") == {0: 0}


def test_an_offset_outside_the_log_is_replaced_with_a_message(
    on_broker: Command, shared_broker: Broker, topic: str
) -> None:
    produce(shared_broker, topic, 10)
    produce(shared_broker, topic, 3, partition=1)
    options = ("--topic", f"{topic}:0,1", "--to", "5")
    outcome = on_broker("group", "reset-offsets", "clamped", *options)
    assert outcome.status == 0
    assert outcome.err == f"{topic}-1 begins at 0 and ends at 3: using 3 instead of 5\n"
    header, *rows = outcome.out.splitlines()
    assert header.split() == ["TOPIC", "PARTITION", "BEFORE", "AFTER"]
    assert [row.split()[1:] for row in rows] == [["0", "-", "5"], ["1", "-", "3"]]
    assert offsets_of(on_broker, "clamped") == {0: 5, 1: 3}


def test_a_group_with_members_is_not_reset(
    on_broker: Command, shared_broker: Broker, topic: str
) -> None:
    with reader_of(shared_broker, "alive", topic) as consumer:
        consumer.commit(offsets=[confluent.TopicPartition(topic, 0, 0)], asynchronous=False)
        for options in ((), ("--dry-run",)):
            outcome = on_broker(
                *("group", "reset-offsets", "alive", "--topic", topic, "--to", "end"), *options
            )
            assert (outcome.status, outcome.out) == (1, "")
            assert "(till at 127.0.0.1)" in outcome.err
        deleted = on_broker("group", "delete", "alive")
        assert deleted.status == 1
        assert "group 'alive'" in deleted.err
    assert on_broker("group", "delete", "alive") == (0, "deleted group alive\n", "")
    assert on_broker("group", "describe", "alive").status == 1


def test_a_group_without_committed_offsets_needs_a_topic(on_broker: Command) -> None:
    outcome = on_broker("group", "reset-offsets", "blank", "--all-topics", "--to", "end")
    assert outcome.status == 1
    assert outcome.err == (
        "minikafka: group 'blank' has no committed offsets: check its name, or choose "
        "topics with --topic\n"
    )


def test_an_unknown_topic_is_named(on_broker: Command) -> None:
    outcome = on_broker("group", "reset-offsets", "lost", "--topic", "nowhere", "--to", "end")
    assert outcome.status == 1
    assert "'nowhere'" in outcome.err


def test_several_groups_are_deleted_at_once(
    on_broker: Command, shared_broker: Broker, topic: str
) -> None:
    commit(shared_broker, "first", topic, p0=1)
    commit(shared_broker, "second", topic, p0=1)
    deleted = rows_of(on_broker("group", "delete", "first", "second", "-o", "json"))
    assert deleted == [{"group": name, "deleted": True} for name in ("first", "second")]


def test_the_options_of_a_group_are_set_shown_and_reset(on_broker: Command) -> None:
    limit = "share.delivery.count.limit"

    def shown() -> tuple[str, str]:
        rows = rows_of(on_broker("group", "config", "tuned", "-o", "json"))
        return next((row["value"], row["set_by"]) for row in rows if row["option"] == limit)

    assert on_broker("group", "config", "tuned", "-c", f"{limit}=3").status == 0
    for wrong in (["-c", f"{limit}=11"], ["--delete-config", f"{limit}s"]):
        assert on_broker("group", "config", "tuned", *wrong).status == 1
    assert shown() == ("3", "group")
    assert on_broker("group", "config", "tuned", "--delete-config", limit).status == 0
    assert shown() == ("5", "broker")
