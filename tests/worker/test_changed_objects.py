"""A handler may change and reuse its objects: that affects no retry, no order and no output."""

import asyncio
import json

import pytest

from minikafka import (
    Consumer,
    DeserializationError,
    Inline,
    Pause,
    Producer,
    ProducerRecord,
    Retry,
    ShareConsumer,
    Tasks,
    Threads,
    Worker,
)
from minikafka.serializers import json_serializer

from ..support.waiting import DEADLINE_S


async def run(worker: Worker, count: int = 1) -> None:
    async with worker, asyncio.timeout(DEADLINE_S):
        await worker.run(until=lambda counts: counts.done + counts.failed == count)


def consumer_of(broker, kind=Consumer, **options):
    return kind("orders", group_id="billing", **broker.client_options, **options)


@pytest.mark.parametrize(
    ("kind", "concurrency", "failure"),
    [(Consumer, Inline(), Retry), (Consumer, Threads(2), Pause), (ShareConsumer, Inline(), Retry)],
)
async def test_each_call_gets_the_value_as_it_was_written(broker, kind, concurrency, failure):
    broker.produce("orders", '{"total": 5}')
    charged = []

    def charge(record):
        record.value["total"] *= 100
        charged.append(record.value["total"])
        if len(charged) < 3:
            raise failure(after_s=0)

    consumer = consumer_of(broker, kind, value_deserializer=json.loads)
    await run(Worker(consumer, charge, concurrency=concurrency))
    assert charged == [500, 500, 500]


async def test_a_deserializer_that_fails_before_a_retry_uses_that_attempt(broker):
    broker.produce("orders", "5")
    answers, calls = ["5", "no number", "5"], []

    def handle(record):
        calls.append(record.value)
        if len(calls) == 1:
            raise Retry(after_s=0)

    consumer = consumer_of(broker, value_deserializer=lambda _: int(answers.pop(0)))
    await run(worker := Worker(consumer, handle, retry_backoff_ms=1))
    assert (calls, worker.statistics.retried, worker.statistics.done) == ([5, 5], 2, 1)


async def test_a_producer_with_serializers_writes_the_letter_of_the_unchanged_record(broker):
    broker.produce("orders", '{"total":5}')

    def refuse(record):
        raise ValueError(record.value.pop("total"))

    consumer = consumer_of(broker, value_deserializer=json.loads)
    async with Producer(**broker.client_options, value_serializer=json_serializer) as producer:
        await run(
            Worker(consumer, refuse, max_attempts=1, dead_letter_topic="dead", producer=producer)
        )
    assert [each.value for each in broker.records("dead")] == [b'{"total":5}']


@pytest.mark.parametrize("exactly_once", [False, True])
async def test_a_deserializer_that_fails_for_such_a_letter_stops_the_worker(broker, exactly_once):
    broker.produce("orders", "5")
    answers = ["5", "no number"]

    def refuse(record):
        raise ValueError(record.value)

    consumer = consumer_of(broker, value_deserializer=lambda _: int(answers.pop(0)))
    options = {"transactional_id": "letters"} if exactly_once else {}
    letters = {"max_attempts": 1, "dead_letter_topic": "dead", "exactly_once": exactly_once}
    async with Producer(**broker.client_options, **options, value_serializer=json_serializer) as to:
        worker = Worker(consumer, refuse, producer=to, **letters)
        with pytest.raises(DeserializationError, match="the worker stopped at orders-0 offset 0"):
            await run(worker)
    assert (worker.statistics.failed, worker.statistics.done) == (1, 0)


async def test_keys_of_a_class_without_equality_keep_their_order(broker):
    class Customer:
        def __init__(self, name: bytes) -> None:
            self.name = name

    for value in "opened", "closed":
        broker.produce("orders", value, key="alice")
    failed, handled = [], []

    async def handle(record):
        await asyncio.sleep(0)
        if not failed:
            failed.append(record)
            raise Retry(after_s=0)
        handled.append(record.value)

    consumer = consumer_of(broker, key_deserializer=Customer)
    await run(Worker(consumer, handle, concurrency=Tasks(2)), 2)
    assert handled == [b"opened", b"closed"]


@pytest.mark.parametrize("concurrency", [Inline(), Threads(2)], ids=str)
async def test_exactly_once_writes_each_state_of_a_running_total(broker, concurrency):
    for _ in range(3):
        broker.produce("orders", "apples", key="alice")
    total = {"count": 0}

    def count(record):
        total["count"] += 1
        return ProducerRecord("totals", total, key=record.key)

    options = {"transactional_id": "totals", "value_serializer": json_serializer}
    async with Producer(**broker.client_options, **options) as producer:
        consumer = consumer_of(broker)
        await run(
            Worker(consumer, count, concurrency=concurrency, exactly_once=True, producer=producer),
            3,
        )
    assert [json.loads(each.value)["count"] for each in broker.records("totals")] == [1, 2, 3]


async def test_exactly_once_serializes_a_key_and_a_value_only_once(broker):
    broker.produce("orders", "apples")

    def total(_):
        return ProducerRecord("totals", [5], key="alice")

    options = dict.fromkeys(["key_serializer", "value_serializer"], json_serializer)
    async with Producer(**broker.client_options, transactional_id="totals", **options) as producer:
        await run(Worker(consumer_of(broker), total, exactly_once=True, producer=producer))
    assert [(each.key, each.value) for each in broker.records("totals")] == [(b'"alice"', b"[5]")]


async def test_exactly_once_lets_a_handler_reuse_its_buffer_headers_and_list(broker):
    for value in "a", "b":
        broker.produce("orders", value, key="alice")
    buffer, headers, outputs = bytearray(), {}, []

    def copy(record):
        buffer[:] = headers["source"] = record.value
        outputs[:] = [ProducerRecord("copies", buffer, buffer, headers, partition=0)]
        return outputs

    await run(Worker(consumer_of(broker), copy, exactly_once=True), 2)
    assert [(each.key, each.value, each.headers) for each in broker.records("copies")] == [
        (value, value, (("source", value),)) for value in (b"a", b"b")
    ]


async def test_an_output_that_was_invalid_when_it_was_returned_becomes_a_dead_letter(broker):
    for value in "invalid", "valid":
        broker.produce("orders", value, key="alice")
    headers = {}

    def copy(record):
        headers["source"] = b"shop" if record.value == b"valid" else 7
        return ProducerRecord("copies", record.value, headers=headers)

    await run(Worker(consumer_of(broker), copy, exactly_once=True, dead_letter_topic="dead"), 2)
    written = [[each.value for each in broker.records(name)] for name in ("copies", "dead")]
    assert written == [[b"valid"], [b"invalid"]]
