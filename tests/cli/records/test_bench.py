"""`minikafka bench` against a real broker."""

import asyncio
import json
import re
from typing import Any

import pytest

from minikafka import Consumer
from minikafka.sync import Producer
from minikafka.testing.broker import Broker

from ...support.commands import Command

LINE = r"2500 records {}, [\d.]+ records/sec \([\d.]+ MB/sec\)"


def test_produce_and_consume_print_the_format_of_producer_performance(
    on_broker: Command,
) -> None:
    options = ("--topic", "bench", "--records", "2500")
    latencies = r", [\d.]+ ms avg latency, [\d.]+ ms max latency, [\d.]+ ms 50th, .* 99\.9th\."
    # A slow run also prints a line every five seconds.
    *_, produced = on_broker("bench", "produce", *options, "--record-bytes", "50").out.splitlines()
    assert re.fullmatch(LINE.format("sent") + latencies, produced)
    *_, consumed = on_broker("bench", "consume", *options).out.splitlines()
    assert re.fullmatch(LINE.format("received") + r"\.", consumed)


def test_the_default_topic_is_deleted_at_the_end(on_broker: Command) -> None:
    for command in ("produce", "consume", "latency"):
        outcome = on_broker("bench", command, "--records", "20")
        assert (outcome.status, outcome.err) == (0, "")
        assert "20 records" in outcome.out
    assert "minikafka-bench" not in on_broker("topic", "list").out


def test_latency_measures_acknowledged_and_received_records(on_broker: Command) -> None:
    out = on_broker("bench", "latency", "--topic", "slow", "--records", "20", "-o", "json").out
    acknowledged, received = [json.loads(line) for line in out.splitlines()]
    assert (acknowledged["what"], received["what"]) == ("acknowledged", "received")
    assert acknowledged["records"] == received["records"] == 20
    assert acknowledged["p50_ms"] <= received["p50_ms"]


def test_consume_reads_to_the_end_of_a_topic_with_fewer_records_than_offsets(
    minikafka: Command, broker: Broker
) -> None:
    address = broker.bootstrap_servers
    with Producer(bootstrap_servers=address, transactional_id="bench") as producer:
        for _ in range(3):
            with producer.transaction():  # Its end takes an offset as well.
                producer.send_many("gaps", [b"1", b"2"])
    outcome = minikafka("bench", "consume", "--topic", "gaps", "-o", "json", "-b", address)
    assert (outcome.status, outcome.err) == (0, "")
    assert json.loads(outcome.out)["records"] == 6


def test_consume_stops_at_the_first_end_of_a_topic_that_is_being_written(
    on_broker: Command, shared_broker: Broker, monkeypatch: pytest.MonkeyPatch
) -> None:
    on_broker("topic", "create", "busy", "--partitions", "2")
    poll = Consumer.getmany
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:

        def write() -> None:
            producer.send_and_wait("busy", b"v", partition=0)  # Partition 1 stays empty.

        async def write_and_poll(consumer: Consumer, *options: Any) -> Any:
            await asyncio.to_thread(write)
            return await poll(consumer, *options)

        write()
        monkeypatch.setattr(Consumer, "getmany", write_and_poll)
        outcome = on_broker("bench", "consume", "--topic", "busy", "--records", "100", "-o", "json")
    assert json.loads(outcome.out)["records"] < 100


def test_producing_stops_when_records_are_refused(on_broker: Command) -> None:
    on_broker("topic", "create", "keyed-bench", "-c", "cleanup.policy=compact")
    outcome = on_broker("bench", "produce", "--topic", "keyed-bench", "--records", str(10**10))
    assert outcome.status == 1
    assert "compact" in outcome.err


def test_consuming_an_empty_topic_fails_with_a_remedy(on_broker: Command) -> None:
    on_broker("topic", "create", "hollow")
    outcome = on_broker("bench", "consume", "--topic", "hollow")
    assert outcome.status == 1
    assert "minikafka bench produce" in outcome.err
