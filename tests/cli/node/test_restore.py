"""`produce --input-format json` restores what `consume -o json` has printed."""

import asyncio
import json
import shlex
import time
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minikafka import Producer
from minikafka.cli.records.record_format import (
    MAX_JSON_GROWTH,
    is_json_line,
    json_lines,
    parse_json_line,
)
from minikafka.client.record import ConsumerRecord, ProducerRecord
from minikafka.protocol.records import Record, build_batch
from minikafka.testing.broker import Broker

from ...support import effort
from ...support.commands import Command, run_process

DATA = st.none() | st.binary() | st.text().map(str.encode) | st.just(b'{"base64": "AA=="}')
HEADERS = st.lists(st.tuples(st.text(), DATA), max_size=4).map(tuple)
JSON = ("--input-format", "json")
RECORD = ConsumerRecord("t", 0, 7, 1000, 0, None, b"apples", (), 0)


@pytest.fixture
def produce(on_broker: Command, tmp_path: Path) -> Command:
    """Return a function that runs `produce` with this input."""

    def run(text: str, *arguments: str):
        path = tmp_path / "input"
        path.write_bytes(text.encode())
        return on_broker("produce", "--file", str(path), *arguments)

    return run


def backup(on_broker: Command, *topics: str) -> str:
    return on_broker("consume", *topics, "--exit-at-end", "-o", "json").out


@settings(derandomize=True, max_examples=effort.scaled(100))
@given(st.integers(0, 2**31 - 1), st.integers(-1, 2**63 - 1), DATA, DATA, HEADERS)
def test_the_round_trip_is_exact(partition, timestamp, key, value, headers):
    line = json_lines([ConsumerRecord("t", partition, 7, timestamp, 0, key, value, headers, 0)])
    assert parse_json_line(line) == ProducerRecord("t", value, key, headers, partition, timestamp)
    assert is_json_line(line)
    assert len(line.decode().splitlines()) == 1


def test_json_has_no_control_characters():
    assert (
        json_lines([RECORD._replace(value="\x1b\x7f\x9b\u2028배".encode())])
        .decode()[:-1]
        .isprintable()
    )


@pytest.mark.parametrize("fields", [{"value": bytes(1000)}, {"headers": (("", None),) * 1000}])
def test_the_line_limit_has_room_for_the_longest_json(fields):
    record = RECORD._replace(**fields)
    batch = build_batch([Record(0, 0, record.key, record.value, record.headers)])
    assert len(json_lines([record])) <= MAX_JSON_GROWTH * len(batch)


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        (b'{"value": "app', "column 11"),
        (b'{"value": "\xe9"}', "UTF-8"),
        (b"[" * 100_000, "nested"),
        (b'["apples"]', "object"),
        (b'{"key": "k"}', '"value"'),
        (b'{"value": "v", "Key": "k"}', "'Key'"),
        (b'{"value": "v", "value": "w"}', "same name"),
        (b'{"value": 3}', '"value"'),
        (b'{"value": {"base64": "AA==", "amount": 3}}', '"value"'),
        (b'{"value": {"base64": "A A=="}}', '"value"'),
        (rb'{"value": "", "key": "\ud800"}', '"key"'),
        (b'{"value": "", "headers": {"a": "b"}}', '"headers"'),
        (b'{"value": "", "headers": ["ab"]}', '"headers"'),
        (b'{"value": "", "partition": -1}', '"partition"'),
        (b'{"value": "", "partition": true}', '"partition"'),
        (b'{"value": "", "timestamp": 1.5}', '"timestamp"'),
        (b'{"value": "", "topic": 1}', '"topic"'),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_an_invalid_line_is_rejected_with_its_cause(line: bytes, cause: str):
    with pytest.raises(ValueError, match=cause):
        parse_json_line(line)


def test_deleted_topics_are_restored(on_broker: Command, produce: Command, shared_broker: Broker):
    topics = ("saved-1", "saved-2")
    records = [
        ProducerRecord(topics[0], None, b"", [("a", None), ("a", b"\xff")], 2, 5000),
        ProducerRecord(topics[0], b"", None, [], 2, -1),
        ProducerRecord(topics[0], bytes(range(256)), b"\r\n", [("", b"")], 0, 0),
        ProducerRecord(topics[1], "\ufeff배\x85".encode(), b"key", [], 1, 1_700_000_000_000),
    ]

    async def write() -> None:
        async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
            for record in records:
                await producer.send_and_wait(*record)

    def create() -> None:
        for topic in topics:
            on_broker("topic", "create", topic, "--partitions", "3", "-c", "retention.ms=-1")

    create()
    asyncio.run(write())
    saved = backup(on_broker, *topics)
    assert [on_broker("topic", "delete", topic).status for topic in topics] == [0, 0]
    create()
    assert produce(saved, *JSON) == (0, "", "4 records acknowledged\n")
    assert sorted(backup(on_broker, *topics).splitlines()) == sorted(saved.splitlines())


def test_options_change_topic_partition_and_headers(on_broker: Command, produce: Command):
    line = json_lines([RECORD._replace(timestamp=-1, partition=5, headers=(("a", b"1"),))]).decode()
    assert produce(line, "renamed", *JSON, "--partition", "0", "--header", "b=2").status == 0
    assert json.loads(backup(on_broker, "renamed"))["headers"] == [["a", "1"], ["b", "2"]]


@pytest.mark.parametrize(
    "wrong", ["{", '{"value": ""}', '{"topic": "stopped", "value": "", "timestamp": 1e30}']
)
def test_the_command_stops_at_an_invalid_line(produce: Command, wrong: str):
    valid = '{"topic": "stopped", "value": "apples"}\n'
    status, _, err = produce(f"{valid}\n{wrong}\n{valid}", *JSON)
    assert status == 1
    assert err.startswith("1 record acknowledged\nminikafka: line 3: ")


@pytest.mark.parametrize("arguments", [(), ("t", *JSON, "-k", "k"), ("t", *JSON, "--raw")])
def test_wrong_usage(produce: Command, arguments: tuple[str, ...]):
    assert produce("", *arguments).status == 2


def test_a_backup_becomes_values_only_on_request(on_broker: Command, produce: Command):
    line = json_lines([RECORD]).decode()
    status, _, err = produce(f"\ufeff{line}", "envelopes")
    assert (status, err.count("--input-format json")) == (1, 1)
    for options in ("--input-format", "text"), ("--raw",):
        assert produce(line, "envelopes", *options).err == "1 record acknowledged\n"
    assert produce('{"value": "apples"}', "other-json").err == "1 record acknowledged\n"
    assert on_broker("consume", "envelopes", "--exit-at-end").out == 2 * line


def test_a_nul_is_text_only_on_request(on_broker: Command, produce: Command):
    assert produce("k\0v\n", "nul").status == 1
    for options in ("--input-format", "text"), ("--raw",), ("--key-delimiter", r"\x00"):
        assert produce("k\0v\n", "nul", *options).status == 0
    assert on_broker("consume", "nul", "--exit-at-end").out == "k\0v\nk\0v\nv\n"


def aged(topic: str, *ages_days: int) -> str:
    times_ms = (int(time.time() - each * 86_400) * 1000 for each in ages_days)
    return "".join(
        json.dumps({"topic": topic, "timestamp": e, "value": ""}) + "\n" for e in times_ms
    )


@pytest.mark.parametrize("exists", [True, False])
def test_a_file_with_an_expired_record_is_refused_before_any_write(on_broker, produce, exists):
    topic = f"aged-{exists}"
    if exists:
        on_broker("topic", "create", topic)
    status, _, err = produce(aged(topic, 1, 30), *JSON)
    assert (status, err.startswith("minikafka: line 2: ")) == (1, True)
    assert (topic in on_broker("topic", "list").out) == exists
    assert on_broker(*shlex.split(err.split("`")[1])[1:]).status == 0
    assert produce(aged(topic, 1, 30), *JSON) == (0, "", "2 records acknowledged\n")
    assert len(backup(on_broker, topic).splitlines()) == 2


def test_a_timestamp_in_seconds_is_named_and_can_be_restored(on_broker, produce):
    line = json.dumps({"topic": "seconds", "timestamp": 1_800_000_000, "value": ""})
    status, _, err = produce(line, *JSON)
    assert (status, "looks like seconds" in err) == (1, True)
    on_broker("topic", "create", "seconds", "-c", "retention.ms=-1")
    assert produce(line, *JSON).status == 0
    assert json.loads(backup(on_broker, "seconds"))["timestamp"] == 1_800_000_000


@pytest.mark.usefixtures("on_broker")
def test_a_pipe_stops_at_the_first_expired_record():
    status, _, err = run_process("produce", *JSON, stdin=aged("piped", 1, 30, 1).encode())
    assert (status, "`tail -n +2`" in err) == (1, True)
    assert err.startswith("1 record acknowledged\nminikafka: line 2: ")


@pytest.mark.parametrize(
    ("config", "options", "status"),
    [
        ("retention.ms=86400000", (), 1),
        ("retention.ms=86400000", ("--allow-expired",), 0),
        ("retention.ms=8640000000", (), 0),
        ("cleanup.policy=compact", (), 0),
        ("message.timestamp.type=LogAppendTime", (), 0),
    ],
)
def test_the_configs_of_the_topic_decide_what_has_expired(
    on_broker, produce, config, options, status
):
    topic = config.replace("=", "-") + "".join(options)
    on_broker("topic", "create", topic, "-c", config)
    line = aged("other", 30).replace('"value"', '"key": "k", "value"')
    assert produce(line, topic, *JSON, *options).status == status


@pytest.mark.usefixtures("on_broker")
@pytest.mark.parametrize("wrong", ["{\n", aged("long", 30)], ids=["invalid", "expired"])
def test_the_number_of_a_line_counts_those_of_earlier_reads(wrong: str):
    valid = aged("long", 1) * 5000
    err = run_process("produce", *JSON, stdin=f"{valid}\n{wrong}{valid}".encode()).err
    assert err.startswith("5000 records acknowledged\nminikafka: line 5002: ")
