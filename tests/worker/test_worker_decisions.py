"""The handler decides with Reject, Retry and Pause; the program pauses and resumes the worker."""

import asyncio
import math
import os
import uuid
from typing import Any

import pytest

from minikafka import (
    ConfigResource,
    Consumer,
    ConsumerRecord,
    Inline,
    NewTopic,
    Pause,
    Processes,
    Producer,
    Reject,
    Retry,
    ShareConsumer,
    Tasks,
    Threads,
    TopicPartition,
    Worker,
    current_attempt,
)

# The name under which another process can import it.
from minikafka.tests.worker.worker_handlers import decide, decide_later
from minikafka.worker.partitions.ledger import WorkLedger
from minikafka.worker.pauses import PROBE_S, Backoff, Pauses

from ..support.waiting import DEADLINE_S, until
from .workers import consumer_of, read_all


@pytest.fixture
async def topic(admin) -> str:
    name = str(uuid.uuid4())
    await admin.create_topics([NewTopic(name, 1, 1, {"max.message.bytes": "3000000"})])
    return name


@pytest.fixture(params=["classic", "share"])
def consumer(request, shared_broker, topic) -> Consumer | ShareConsumer:
    if request.param == "classic":
        return consumer_of(shared_broker, topic)
    return ShareConsumer(topic, bootstrap_servers=shared_broker.bootstrap_servers, group_id=topic)


async def send(broker, topic: str, *values: bytes, key: bytes | None = None) -> None:
    async with Producer(bootstrap_servers=broker.bootstrap_servers) as producer:
        for value in values:
            await producer.send(topic, value, key)


async def finish(worker: Worker, count: int) -> None:
    async with asyncio.timeout(DEADLINE_S), worker:
        await worker.run(until=lambda statistics: statistics.done + statistics.failed >= count)


@pytest.mark.long_except("concurrency[01]-*")
@pytest.mark.parametrize(
    ("concurrency", "handler"),
    [
        (Inline(), decide),
        (Tasks(2), decide_later),
        (Threads(1), decide_later),
        (Processes(1), decide),
    ],
)
async def test_the_handler_decides(shared_broker, topic, tmp_path, concurrency, handler):
    notes = tmp_path / "notes"
    await send(shared_broker, topic, b"reject", b"retry", b"pause", b"ok", key=os.fsencode(notes))
    options: dict[str, Any] = {"dead_letter_topic": f"{topic}.dead", "retry_backoff_ms": 1}
    worker = Worker(consumer_of(shared_broker, topic), handler, concurrency=concurrency, **options)
    await finish(worker, 4)
    retries = ["retry 1", "retry 2", "retry 3"]
    assert notes.read_text().splitlines() == ["reject 1", *retries, *4 * ["pause 1"], "ok 1"]
    letters = await read_all(shared_broker, f"{topic}.dead", 2)
    attempts = {each.value: dict(each.headers)["dead-letter.attempts"] for each in letters}
    assert attempts == {b"reject": b"1", b"retry": b"3"}
    assert (worker.statistics.done, worker.statistics.retried) == (2, 2)


async def test_retry_replaces_the_backoff(shared_broker, topic, consumer):
    calls = []

    def handle(record: ConsumerRecord) -> None:
        calls.append((record.value, current_attempt()))
        if current_attempt() == 1:
            raise Retry(after_s=float(record.value))

    await send(shared_broker, topic, b"3600", b"0.01")
    hour: dict[str, Any] = {"retry_backoff_ms": 3_600_000, "retry_backoff_max_ms": 3_600_000}
    await finish(Worker(consumer, handle, concurrency=Threads(1), **hour), 1)
    assert calls == [(b"3600", 1), (b"0.01", 1), (b"0.01", 2)]


@pytest.mark.parametrize("decision", [Retry, Pause])
@pytest.mark.parametrize("after_s", [math.nan, math.inf])
def test_a_decision_needs_a_finite_time(decision, after_s):
    with pytest.raises(ValueError, match="after_s"):
        decision(after_s=after_s)


def reject(record: ConsumerRecord) -> None:
    raise Reject


async def test_without_a_dead_letter_topic_reject_stops_the_worker(shared_broker, topic):
    await send(shared_broker, topic, b"1")
    worker = Worker(consumer_of(shared_broker, topic), reject)
    with pytest.raises(Reject):
        await finish(worker, 2)
    assert worker.statistics.retried == 0


@pytest.mark.parametrize("exactly_once", [False, True])
async def test_a_dead_letter_topic_that_the_worker_creates_keeps_everything(
    shared_broker, admin, topic, exactly_once
):
    await send(shared_broker, topic, b"1", b"2")
    consumer = consumer_of(shared_broker, topic, isolation_level="read_committed")
    dead = f"{topic}.dead"
    await finish(Worker(consumer, reject, dead_letter_topic=dead, exactly_once=exactly_once), 2)
    (configs,) = (await admin.describe_configs([ConfigResource.topic(dead)])).values()
    assert (configs["retention.ms"].value, configs["max.message.bytes"].value) == ("-1", "6000000")


async def test_in_an_outage_one_record_probes_at_a_time(shared_broker, topic, consumer):
    running, at_once = set(), []

    async def handle(record: ConsumerRecord) -> None:
        if len(at_once) >= 4:  # The first calls are not probes, and may end after one has begun.
            running.add(record)
        at_once.append(len(running))
        await asyncio.sleep(0)
        running.discard(record)
        if len(at_once) <= 10:
            raise Pause

    await send(shared_broker, topic, *(b"%d" % number for number in range(20)))
    options: dict[str, Any] = {"max_attempts": 1, "retry_backoff_ms": 1}
    worker = Worker(consumer, handle, concurrency=Tasks(4), **options)
    await finish(worker, 20)
    assert at_once[4:11] == 7 * [1]
    assert max(at_once[11:]) == 4
    assert (worker.statistics.done, worker.is_paused) == (20, False)


async def test_a_record_that_always_pauses_does_not_stop_the_others(shared_broker, topic, consumer):
    async def handle(record: ConsumerRecord) -> None:
        if record.value == b"bad":
            raise Pause

    await send(shared_broker, topic, b"bad", b"1", b"2")
    worker = Worker(consumer, handle, concurrency=Tasks(1))
    await finish(worker, 2)
    assert (worker.statistics.done, worker.statistics.failed) == (2, 0)


async def test_a_record_that_pauses_again_after_a_probe_waits_alone(shared_broker, topic, consumer):
    attempts, done = [], []

    async def handle(record: ConsumerRecord) -> None:
        if record.value == b"bad":
            attempts.append((current_attempt(), len(done)))
            raise Pause(after_s=3600 if done else 0.01)
        done.append(record.value)

    await send(shared_broker, topic, b"bad", b"1")
    hour: dict[str, Any] = {"retry_backoff_ms": 3_600_000, "retry_backoff_max_ms": 3_600_000}
    worker = Worker(consumer, handle, concurrency=Tasks(1), max_attempts=1, **hour)
    running = asyncio.create_task(finish(worker, 2))
    await until(lambda: (1, 1) in attempts)
    assert not worker.is_paused
    await send(shared_broker, topic, b"2")
    await running
    assert (done, attempts[-1], worker.statistics.failed) == ([b"1", b"2"], (1, 1), 0)


async def test_a_paused_worker_joins_its_group_and_starts_nothing(shared_broker, admin, topic):
    await send(shared_broker, topic, b"1", b"2")
    calls = []
    worker = Worker(consumer_of(shared_broker, topic), calls.append)
    worker.pause()
    running = asyncio.create_task(finish(worker, 2))
    await until(lambda: worker.statistics.in_flight == 2)
    (group,) = (await admin.describe_groups([f"group of {topic}"])).values()
    assert [member.assignment for member in group.members] == [((topic, 0),)]
    assert (calls, worker.is_paused) == ([], True)
    worker.resume()
    await running
    assert len(calls) == 2


async def test_the_stop_condition_does_not_count_a_finished_record_as_in_flight(
    shared_broker, topic, consumer
):
    await send(shared_broker, topic, b"1")
    in_flight = []

    def is_complete(statistics) -> bool:
        if statistics.done:
            in_flight.append(statistics.in_flight)
        return bool(in_flight)

    async with asyncio.timeout(DEADLINE_S), Worker(consumer, lambda record: None) as worker:
        await worker.run(until=is_complete)
    assert in_flight == [0]


async def test_without_order_by_key_records_with_one_key_run_at_once(shared_broker, topic):
    await send(shared_broker, topic, b"1", b"2", key=b"key")
    both = asyncio.Barrier(2)

    async def handle(record: ConsumerRecord) -> None:
        await both.wait()

    consumer = consumer_of(shared_broker, topic)
    worker = Worker(consumer, handle, concurrency=Tasks(2), order_by_key=False)
    await finish(worker, 2)
    assert worker.statistics.done == 2


def test_only_a_probe_ends_an_outage_and_a_long_one_is_not_waited_for():
    ledger = WorkLedger(5, 10)
    records = [ConsumerRecord("t", 0, each, -1, 0, None, b"", (), 0) for each in range(5)]
    ledger.admit(TopicPartition("t", 0), records, 0)
    pauses, earlier = Pauses(ledger, Backoff(1, 1, lambda: 0.5)), ledger.take()
    assert pauses.begin_outage(0) > 0
    assert pauses.begin_outage(0) is None
    pauses.call_succeeded(earlier)
    assert pauses.take_probe(0.1) is None
    assert pauses.take_probe(1) is not None
    assert pauses.take_probe(PROBE_S) is None
    probe = pauses.take_probe(1 + PROBE_S)
    assert pauses.is_paused
    pauses.pause()
    pauses.call_succeeded(probe)
    assert pauses.is_paused
    assert pauses.take_probe(100 * PROBE_S) is None
    pauses.resume()
    assert not pauses.is_paused
