"""`produce --input-format json` restores what `consume -o json` has printed."""

import asyncio
import json
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minikafka import Producer
from minikafka.cli.records.record_format import (
    MAX_JSON_GROWTH,
    is_json_line,
    json_line,
    parse_json_line,
)
from minikafka.client.record import ConsumerRecord, ProducerRecord
from minikafka.protocol.records import Record, build_batch
from minikafka.testing.broker import Broker

from ...support import effort
from ...support.commands import Command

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
    line = json_line(ConsumerRecord("t", partition, 7, timestamp, 0, key, value, headers, 0))
    assert parse_json_line(line) == ProducerRecord("t", value, key, headers, partition, timestamp)
    assert is_json_line(line)
    assert len(line.decode().splitlines()) == 1


def test_json_has_no_control_characters():
    assert (
        json_line(RECORD._replace(value="\x1b\x7f\x9b\u2028배".encode()))
        .decode()[:-1]
        .isprintable()
    )


@pytest.mark.parametrize("fields", [{"value": bytes(1000)}, {"headers": (("", None),) * 1000}])
def test_the_line_limit_has_room_for_the_longest_json(fields):
    record = RECORD._replace(**fields)
    batch = build_batch([Record(0, 0, record.key, record.value, record.headers)])
    assert len(json_line(record)) <= MAX_JSON_GROWTH * len(batch)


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
    line = json_line(RECORD._replace(partition=5, headers=(("a", b"1"),))).decode()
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


def test_as_text_the_lines_become_values_with_a_warning(on_broker: Command, produce: Command):
    line = json_line(RECORD).decode()
    status, _, err = produce(line, "envelopes")
    assert (status, err.count("--input-format json")) == (0, 1)
    assert produce(line, "envelopes", "--input-format", "text").err == "1 record acknowledged\n"
    assert produce('{"value": "apples"}', "other-json").err == "1 record acknowledged\n"
    assert on_broker("consume", "envelopes", "--exit-at-end").out == 2 * line
