"""Tests of the worker with a real broker: order, commits, failures, rebalances and concurrency.

The handlers record their calls; the tests read committed offsets from the broker.
"""

import asyncio
import multiprocessing
import os
import signal
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from minikafka import (
    AdminClient,
    Consumer,
    ConsumerRecord,
    DeadLetterTopic,
    Inline,
    KafkaError,
    NewTopic,
    Pool,
    Processes,
    Producer,
    ProducerRecord,
    RebalanceListener,
    Tasks,
    ThreadPerRecord,
    Threads,
    TopicPartition,
    Worker,
)
from minikafka.client.errors import ClientNotRunning
from minikafka.protocol.errors import ErrorCode
from minikafka.testing.broker import Broker

# The name under which another process can import it.
from minikafka.tests.worker.worker_handlers import NeedsDatabase, misbehave, note
from minikafka.worker.statistics import WorkStatistics

from ..support.waiting import DEADLINE_S, until
from .workers import consumer_of, read_all

pytestmark = pytest.mark.slow

COUNT = 300
KEYS = 7
PARTITIONS = 3
FAST: dict[str, Any] = {"retry_backoff_ms": 1, "retry_backoff_max_ms": 5, "stop_timeout_s": 30.0}


class CallLog:
    """Records the calls of handlers, from any thread."""

    def __init__(self) -> None:
        self.values: list[bytes] = []
        self.running: dict[bytes | None, int] = defaultdict(int)
        self.most_at_once = 0
        self.lock = threading.Lock()

    def begin(self, record: ConsumerRecord) -> None:
        """Note the start of a handler; no other may be working on its key."""
        with self.lock:
            self.running[record.key] += 1
            assert record.key is None or self.running[record.key] == 1, record
            self.most_at_once = max(self.most_at_once, sum(self.running.values()))

    def end(self, record: ConsumerRecord) -> None:
        """Note the end of a handler."""
        with self.lock:
            self.running[record.key] -= 1
            self.values.append(record.value)

    def plain(self, record: ConsumerRecord) -> None:
        """A handler for threads, which takes the same short time for each record."""
        self.begin(record)
        time.sleep(0.0005)
        self.end(record)

    async def waiting(self, record: ConsumerRecord) -> None:
        """An async handler."""
        self.begin(record)
        await asyncio.sleep(0.0005)
        self.end(record)

    def by_key(self) -> dict[int, list[int]]:
        """Return the numbers of each key, in the order of their completion."""
        numbers: dict[int, list[int]] = defaultdict(list)
        for value in self.values:
            numbers[int(value) % KEYS].append(int(value))
        return numbers


IN_ORDER = {key: list(range(key, COUNT, KEYS)) for key in range(KEYS)}


async def create(broker: Broker, name: str) -> None:
    """Create an empty topic."""
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        await admin.create_topics([NewTopic(name, PARTITIONS, 1)])


@pytest.fixture
async def topic(shared_broker: Broker, request: pytest.FixtureRequest) -> str:
    """Create a topic for this test, with COUNT numbered records of KEYS keys."""
    name = request.node.name.replace("[", "-").replace("]", "")
    await create(shared_broker, name)
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for number in range(COUNT):
            await producer.send(name, b"%d" % number, key=b"key %d" % (number % KEYS))
    return name


def all_done(statistics: WorkStatistics) -> bool:
    """Whether the worker has handled all records or given them up."""
    return statistics.done + statistics.failed >= COUNT


async def committed(broker: Broker, topic: str) -> dict[int, int]:
    """Return the group's committed offsets by partition, without those where it started."""
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        offsets = await admin.list_group_offsets(f"group of {topic}")
    return {name.partition: each.offset for name, each in offsets.items() if each.offset}


async def ends(broker: Broker, topic: str) -> dict[int, int]:
    """Return the end offset of each partition that has records."""
    async with Consumer(topic, bootstrap_servers=broker.bootstrap_servers) as consumer:
        offsets = await consumer.end_offsets([(topic, index) for index in range(PARTITIONS)])
    return {name.partition: offset for name, offset in offsets.items() if offset}


async def copy(record: ConsumerRecord) -> ProducerRecord:
    """Handle a record of topic `t` by copying it to `t-output`."""
    return ProducerRecord(f"{record.topic}-output", record.value)


async def refuse(record: ConsumerRecord) -> None:
    """Handle no record."""
    raise ValueError("never")


async def write_large(broker: Broker, topic: str, value: bytes, **options: Any) -> None:
    """Write a record that is larger than a producer allows by default."""
    options |= {"bootstrap_servers": broker.bootstrap_servers, "max_request_bytes": 20_000_000}
    async with Producer(**options) as producer:
        await producer.send_and_wait(topic, value)


def failing_with(code: ErrorCode) -> Callable[..., Awaitable[None]]:
    """Return a replacement for a method of the producer, which raises this error."""

    async def fail(*_: Any) -> None:
        raise KafkaError.of(code)

    return fail


async def within_deadline(waiting: Any) -> Any:
    """Wait with a time limit."""
    async with asyncio.timeout(DEADLINE_S):
        return await waiting


@pytest.mark.parametrize(
    "concurrency",
    [Inline(), Threads(4), Pool(2, 6), ThreadPerRecord(5)],
    ids=lambda each: type(each).__name__,
)
async def test_each_record_is_handled_once_in_the_order_of_its_key(
    shared_broker, topic, concurrency
):
    seen = CallLog()
    worker = Worker(consumer_of(shared_broker, topic), seen.plain, concurrency=concurrency)
    async with worker:
        await within_deadline(worker.run(until=all_done))
    assert seen.by_key() == IN_ORDER
    assert await committed(shared_broker, topic) == await ends(shared_broker, topic)
    assert worker.statistics.done == COUNT
    assert worker.statistics.in_flight == 0
    assert worker.statistics.work.count == COUNT


@pytest.mark.parametrize(
    "concurrency", [Inline(), Threads(3), Tasks(20)], ids=lambda each: type(each).__name__
)
async def test_an_async_handler_gets_each_record_once(shared_broker, topic, concurrency):
    seen = CallLog()
    worker = Worker(consumer_of(shared_broker, topic), seen.waiting, concurrency=concurrency)
    async with worker:
        await within_deadline(worker.run(until=all_done))
    assert seen.by_key() == IN_ORDER
    assert (seen.most_at_once > 1) == (concurrency != Inline())
    assert await committed(shared_broker, topic) == await ends(shared_broker, topic)


async def test_handlers_in_processes_get_each_record_once(shared_broker, tmp_path):
    name, path = "processes", tmp_path / "notes"
    await create(shared_broker, name)
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for number in range(50):
            await producer.send(name, b"%d" % number, key=os.fsencode(path))
    worker = Worker(consumer_of(shared_broker, name), note, concurrency=Processes(2))
    async with worker:
        await within_deadline(worker.run(until=lambda statistics: statistics.done == 50))
    notes = [line.split() for line in path.read_text().splitlines()]
    assert [int(number) for number, _ in notes] == list(range(50))
    assert str(os.getpid()) not in {pid for _, pid in notes}
    assert await committed(shared_broker, name) == await ends(shared_broker, name)


@pytest.mark.long
async def test_a_record_that_kills_its_process_becomes_a_dead_letter(shared_broker, tmp_path):
    name, path = "killers", tmp_path / "notes"
    await create(shared_broker, name)
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for value in (b"1", b"kill", b"2", b"hang", b"3"):
            await producer.send(name, value, key=os.fsencode(path), partition=0)
    worker = Worker(
        consumer_of(shared_broker, name),
        misbehave,
        concurrency=Processes(1),
        max_attempts=2,
        dead_letter_topic="killers.dead",
        handler_timeout_s=2.0,
        **FAST,
    )
    async with worker:
        await within_deadline(worker.run(until=lambda each: each.done + each.failed == 5))
    assert [line.split()[0] for line in path.read_text().splitlines()] == ["1", "2", "3"]
    assert (worker.statistics.failed, worker.statistics.retried) == (2, 2)
    assert worker.statistics.overdue == 2
    letters = await read_all(shared_broker, "killers.dead", 2)
    errors = [dict(letter.headers)["dead-letter.error"] for letter in letters]
    assert errors[0] == b"HandlerDied: the handler's process exited with signal 9"
    assert errors[1].startswith(b"HandlerTimeout: timed out after 2.0 s")
    assert await committed(shared_broker, name) == await ends(shared_broker, name)


@pytest.mark.parametrize(
    "concurrency", [Inline(), Threads(4)], ids=lambda each: type(each).__name__
)
async def test_a_failed_record_is_retried_before_later_ones(shared_broker, topic, concurrency):
    seen, tried = CallLog(), defaultdict[bytes, int](int)

    def handle(record: ConsumerRecord) -> None:
        tried[record.value] += 1
        if int(record.value) % 10 == 0 and tried[record.value] < 3:
            raise ValueError("not yet")
        seen.plain(record)

    worker = Worker(consumer_of(shared_broker, topic), handle, concurrency=concurrency, **FAST)
    async with worker:
        await within_deadline(worker.run(until=all_done))
    assert seen.by_key() == IN_ORDER
    assert worker.statistics.retried == 2 * COUNT / 10
    assert worker.statistics.wait.count == COUNT
    assert worker.statistics.work.count == COUNT + worker.statistics.retried


async def test_a_record_that_always_fails_becomes_a_dead_letter(shared_broker, topic, caplog):
    async def handle(record: ConsumerRecord) -> None:
        if record.value == b"100":
            raise ValueError("never")

    consumer = consumer_of(shared_broker, topic)
    dead = f"{topic}.dead"
    worker = Worker(consumer, handle, concurrency=Tasks(5), dead_letter_topic=dead, **FAST)
    async with worker:
        await within_deadline(worker.run(until=all_done))
    [letter] = await read_all(shared_broker, dead, 1)
    assert (letter.key, letter.value) == (b"key 2", b"100")
    headers = dict(letter.headers)
    assert headers["dead-letter.topic"] == topic.encode()
    assert headers["dead-letter.error"] == b"ValueError: never"
    assert headers["dead-letter.attempts"] == b"3"
    assert "ValueError: never" in caplog.text
    assert 'raise ValueError("never")' in caplog.text
    assert await committed(shared_broker, topic) == await ends(shared_broker, topic)


@pytest.mark.parametrize("exactly_once", [False, True])
async def test_only_the_topic_limits_the_size_of_dead_letters(shared_broker, exactly_once):
    topic, dead = f"large-{exactly_once}", f"large-{exactly_once}.dead"
    limit, value = {"max.message.bytes": "2000000"}, os.urandom(1_100_000)
    async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        await admin.create_topics([NewTopic(name, 1, 1, limit) for name in (topic, dead)])
    await write_large(shared_broker, topic, value)

    consumer = consumer_of(shared_broker, topic, isolation_level="read_committed")
    options: dict[str, Any] = {"dead_letter_topic": dead, "exactly_once": exactly_once}
    async with Worker(consumer, refuse, max_attempts=1, **options) as worker:
        await within_deadline(worker.run(until=lambda statistics: statistics.failed == 1))
    [letter] = await read_all(shared_broker, dead, 1)
    assert letter.value == value


@pytest.mark.parametrize("exactly_once", [False, True])
async def test_a_record_that_fits_only_compressed_becomes_a_dead_letter(
    shared_broker, exactly_once
):
    topic, value = f"compressed-{exactly_once}", os.urandom(1_000) * 17_000
    dead = f"{topic}.dead"
    await write_large(shared_broker, topic, value, compression_type="zstd")
    consumer = consumer_of(shared_broker, topic, isolation_level="read_committed")
    options: dict[str, Any] = {"dead_letter_topic": dead, "exactly_once": exactly_once}
    async with Worker(consumer, refuse, max_attempts=1, **options) as worker:
        await within_deadline(worker.run(until=lambda statistics: statistics.failed == 1))
    [letter] = await read_all(shared_broker, dead, 1)
    assert letter.value == value


@pytest.mark.parametrize(
    "concurrency", [Inline(), Pool(1, 3)], ids=lambda each: type(each).__name__
)
async def test_without_a_dead_letter_topic_the_worker_stops_at_the_record(
    shared_broker, topic, concurrency
):
    seen, failing = CallLog(), b"150"

    def handle(record: ConsumerRecord) -> None:
        if record.value == failing:
            raise ValueError("never")
        seen.plain(record)

    consumer = consumer_of(shared_broker, topic)
    async with Worker(consumer, handle, concurrency=concurrency, **FAST) as worker:
        with pytest.raises(ValueError, match="never") as failure:
            await within_deadline(worker.run(until=all_done))
        assert f"at {topic}-" in failure.value.__notes__[0]
        failing = b""
        await within_deadline(worker.run(until=lambda _: b"297" in seen.values))
    seen.values = list(dict.fromkeys(seen.values))
    assert seen.by_key()[150 % KEYS] == IN_ORDER[150 % KEYS]


async def test_a_new_group_that_starts_at_the_end_misses_no_later_record(shared_broker):
    """Neither one that failed, nor one that came to a quiet partition between two workers."""
    topic, options = "new-at-the-end", {"auto_offset_reset": "latest"}
    await create(shared_broker, topic)
    handled: set[bytes] = set()

    def fail(record: ConsumerRecord) -> None:
        raise ValueError("not yet")

    def handle(record: ConsumerRecord) -> None:
        handled.add(record.value)

    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        consumer = consumer_of(shared_broker, topic, **options)
        async with Worker(consumer, fail, max_attempts=1) as worker:
            running = asyncio.create_task(worker.run())
            await until(lambda: len(consumer.positions()) == PARTITIONS)
            await producer.send(topic, b"failed", partition=0)
            with pytest.raises(ValueError, match="not yet"):
                await within_deadline(running)
        await producer.send_and_wait(topic, b"between", partition=1)
        async with Worker(consumer_of(shared_broker, topic, **options), handle) as worker:
            await within_deadline(worker.run(until=lambda _: handled == {b"failed", b"between"}))


async def write_transaction(broker: Broker, topic: str) -> None:
    """Write two records to partition 0; the marker behind them has the offset 2."""
    servers = broker.bootstrap_servers
    async with (
        Producer(bootstrap_servers=servers, transactional_id=topic) as producer,
        producer.transaction(),
    ):
        for _ in range(2):
            await producer.send(topic, b"", partition=0)


async def test_the_committed_offset_passes_the_marker_of_a_transaction(shared_broker):
    """If retention deletes the marker, a worker that starts at its offset may skip records."""
    topic = "with-a-marker"
    await create(shared_broker, topic)
    consumer = consumer_of(shared_broker, topic, isolation_level="read_committed")
    async with Worker(consumer, lambda _: None, commit_interval_ms=10) as worker:
        running = asyncio.create_task(worker.run())
        await write_transaction(shared_broker, topic)
        partitions, first = worker._source._ledger.partitions, TopicPartition(topic, 0)
        await until(lambda: first in partitions and partitions[first].stored_offset == 3)
        assert await committed(shared_broker, topic) == {0: 3}
        worker.stop()
        await within_deadline(running)


async def test_the_last_commit_of_a_run_passes_the_marker_of_a_transaction(shared_broker):
    topic = "ending-with-a-marker"
    await create(shared_broker, topic)
    await write_transaction(shared_broker, topic)
    consumer = consumer_of(shared_broker, topic, isolation_level="read_committed")
    async with Worker(consumer, lambda _: None, commit_interval_ms=3_600_000) as worker:
        await within_deadline(worker.run(until=lambda statistics: statistics.done == 2))
    assert await committed(shared_broker, topic) == {0: 3}


async def test_a_record_that_an_exception_keeps_from_the_worker_is_not_committed(
    shared_broker, monkeypatch
):
    """A signal handler may raise SystemExit while the consumer decodes records, for example."""
    topic = "undecoded"
    await create(shared_broker, topic)
    consumer = consumer_of(shared_broker, topic)
    getmany = consumer.getmany

    async def lose_records(*arguments: Any) -> None:
        while not await getmany(*arguments):
            pass
        raise MemoryError

    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        await producer.send_and_wait(topic, b"", partition=0)
        async with Worker(consumer, lambda _: None) as worker:
            await within_deadline(worker.run(until=lambda statistics: statistics.done == 1))
            monkeypatch.setattr(consumer, "getmany", lose_records)
            await producer.send_and_wait(topic, b"", partition=0)
            with pytest.raises(MemoryError):
                await within_deadline(worker.run())
    assert await committed(shared_broker, topic) == {0: 1}


@pytest.mark.long_except("False")
@pytest.mark.broker_process
@pytest.mark.parametrize("exactly_once", [False, True])
async def test_a_deleted_topic_does_not_block_the_commits_of_others(exactly_once, caplog):
    """With assign(), the worker repeats unchanged offsets, and those of a deleted topic fail."""
    kept, deleted = TopicPartition("kept", 0), TopicPartition("deleted", 0)
    options: dict[str, Any] = {"commit_interval_ms": 10, "exactly_once": exactly_once}
    with Broker("-c", "auto.create.topics.enable=false") as broker:
        consumer = consumer_of(broker, "kept", isolation_level="read_committed")
        await consumer.unsubscribe()
        consumer.assign([kept, deleted])
        await create(broker, "kept")
        await create(broker, "deleted")
        async with (
            AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin,
            Producer(bootstrap_servers=broker.bootstrap_servers) as producer,
            Worker(consumer, lambda _: None, **options) as worker,
        ):
            for name in (kept, deleted):
                await producer.send_and_wait(name.topic, b"", partition=0)
            await within_deadline(worker.run(until=lambda statistics: statistics.done == 2))
            await admin.delete_topics(["deleted"])
            worker._source._commits._repeat_at_ms = 0.0
            running = asyncio.create_task(worker.run())
            await until(lambda: "commit failed" in caplog.text)
            await producer.send_and_wait("kept", b"", partition=0)
            await until(lambda: worker._source._ledger.partitions[kept].stored_offset == 2)
            worker.stop()
            await within_deadline(running)
        assert await committed(broker, "kept") == {0: 2}


@pytest.mark.parametrize("exactly_once", [False, True])
async def test_a_record_that_cannot_be_serialized_gets_a_letter_that_points_to_it(
    shared_broker, topic, exactly_once
):
    where = {"bootstrap_servers": shared_broker.bootstrap_servers}
    options: dict[str, Any] = {"transactional_id": topic} if exactly_once else {}
    async with Producer(**where, value_serializer=str.encode, **options) as producer:
        worker = Worker(
            consumer_of(shared_broker, topic, isolation_level="read_committed"),
            lambda record: refuse(record) if record.value == b"100" else None,
            max_attempts=1,
            dead_letter_topic=f"{topic}.dead",
            producer=producer,
            exactly_once=exactly_once,
        )
        async with worker:
            await within_deadline(worker.run(until=all_done))
    await read_all(shared_broker, f"{topic}.dead", 1)
    [letter] = [each async for each in DeadLetterTopic(f"{topic}.dead", **where).letters()]
    assert (letter.value, worker.statistics.side_failures) == (b"100", 1)
    assert await committed(shared_broker, topic) == await ends(shared_broker, topic)


@pytest.mark.parametrize(
    ("exactly_once", "producer_options"),
    [(False, None), (True, None), (False, {}), (False, {"value_serializer": b"%d".__mod__})],
    ids=["default", "exactly_once", "producer", "serializer"],
)
async def test_the_letter_of_a_deserialized_record_outlasts_the_original(
    shared_broker, topic, exactly_once, producer_options
):
    where = {"bootstrap_servers": shared_broker.bootstrap_servers}
    async with Producer(**where, **producer_options or {}) as producer:
        worker = Worker(
            consumer_of(shared_broker, topic, value_deserializer=int),
            lambda record: refuse(record) if record.value == 100 else None,
            max_attempts=1,
            dead_letter_topic=f"{topic}.dead",
            producer=None if producer_options is None else producer,
            exactly_once=exactly_once,
        )
        async with worker:
            await within_deadline(worker.run(until=all_done))
    [letter] = await read_all(shared_broker, f"{topic}.dead", 1)
    assert (letter.value, worker.statistics.side_failures) == (b"100", 0)


@pytest.mark.parametrize("form", ["send", "list", "send_many"])
async def test_a_record_fails_with_the_delivery_that_its_handler_returns(
    shared_broker, topic, form
):
    shared_broker.create_topic(f"{topic}.small", configs={"max.message.bytes": "1000"})
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:

        async def forward(record):
            small, values = f"{topic}.small", [b"", bytes(2000), bytes(2000)]
            if record.value != b"100":
                return None
            if form == "send_many":
                return await producer.send_many(small, values)
            if form == "list":
                return [await producer.send(small, each) for each in values]
            return await producer.send(small, values[-1])

        consumer = consumer_of(shared_broker, topic)
        worker = Worker(consumer, forward, max_attempts=1, dead_letter_topic=f"{topic}.dead")
        async with worker:
            await within_deadline(worker.run(until=all_done))
        assert worker.statistics.failed == 1


async def test_a_stop_does_not_wait_for_a_dead_letter_that_cannot_be_written(shared_broker, topic):
    worker = Worker(
        consumer_of(shared_broker, topic),
        lambda record: refuse(record) if record[1:3] == (0, 0) else None,
        max_attempts=1,
        dead_letter_topic="no name",
        stop_timeout_s=3600,
    )
    async with worker:
        await within_deadline(worker.run(until=lambda now: now.side_failures))
    assert (worker.statistics.failed, worker.statistics.in_flight) == (0, 0)
    assert 0 not in await committed(shared_broker, topic)


async def test_a_pattern_selects_no_topic_of_the_workers_dead_letters(shared_broker):
    for name in ("matches", "matches.dead", "matches.dead.resend-log", "matches.too"):
        shared_broker.produce(name, b"job")
    consumer = Consumer(bootstrap_servers=shared_broker.bootstrap_servers, group_id="matches")
    consumer.subscribe(pattern="matches.*")
    async with Worker(consumer, refuse, dead_letter_topic="matches.dead") as worker:
        await within_deadline(worker.run(until=lambda _: consumer.assignment()))
        assert consumer.subscription() == {"matches", "matches.too"}


async def test_stop_waits_for_running_handlers_and_starts_no_others(shared_broker, topic):
    release, seen = asyncio.Event(), CallLog()

    async def handle(record: ConsumerRecord) -> None:
        seen.begin(record)
        if len(seen.running) == 4 and not release.is_set():
            worker.stop()
        await release.wait()
        seen.end(record)

    consumer = consumer_of(shared_broker, topic)
    worker = Worker(consumer, handle, concurrency=Tasks(4), **FAST)
    async with worker:
        running = asyncio.create_task(worker.run())
        await until(lambda: worker._dispatcher.is_stopping and worker.statistics.in_flight == 4)
        release.set()
        await within_deadline(running)
        assert len(seen.values) == 4
        assert worker.statistics.in_flight == 0
        await within_deadline(worker.run(until=lambda _: len(set(seen.values)) == COUNT))
    firsts = CallLog()
    firsts.values = list(dict.fromkeys(seen.values))
    assert firsts.by_key() == IN_ORDER


async def test_a_run_after_a_cancelled_one_skips_no_record(shared_broker, topic):
    release, seen = asyncio.Event(), CallLog()

    async def handle(record: ConsumerRecord) -> None:
        seen.begin(record)
        if len(seen.values) >= 20:
            await release.wait()
        seen.end(record)

    consumer = consumer_of(shared_broker, topic)
    async with Worker(consumer, handle, concurrency=Tasks(4), **FAST) as worker:
        running = asyncio.create_task(worker.run())
        await until(lambda: sum(seen.running.values()) == 4)
        worker.stop()
        await until(lambda: worker._dispatcher.is_stopping and worker.statistics.in_flight == 4)
        running.cancel()
        await asyncio.wait([running])
        assert await committed(shared_broker, topic)
        release.set()
        await within_deadline(worker.run(until=lambda _: len(set(seen.values)) == COUNT))
    assert len(seen.values) == COUNT
    assert seen.by_key() == IN_ORDER
    assert await committed(shared_broker, topic) == await ends(shared_broker, topic)


async def test_stop_ends_a_worker_that_waits_for_records(shared_broker, monkeypatch):
    monkeypatch.setattr("minikafka.worker.partitions.source.TURN_MS", 1_000_000_000)
    await create(shared_broker, "idle")
    async with Worker(consumer_of(shared_broker, "idle"), lambda _: None) as worker:
        running = asyncio.create_task(worker.run())
        await until(worker._source.feed.consumer.assignment)
        worker.stop()
        await within_deadline(running)


async def test_stop_before_run_is_not_lost(shared_broker, topic):
    seen = CallLog()
    worker = Worker(consumer_of(shared_broker, topic), seen.plain)
    worker.stop()
    async with worker:
        await within_deadline(worker.run())
        assert not seen.values
        await within_deadline(worker.run(until=all_done))
    assert seen.by_key() == IN_ORDER


async def test_close_ends_a_running_worker(shared_broker, topic):
    seen = CallLog()

    def handle(record: ConsumerRecord) -> None:
        seen.plain(record)
        if len(seen.values) >= 5:
            time.sleep(0.02)  # Otherwise, no record may be left when a slow machine closes.

    async with Worker(consumer_of(shared_broker, topic), handle, concurrency=Threads(2)) as worker:
        running = asyncio.create_task(worker.run())
        await until(lambda: len(seen.values) >= 5)
    assert running.done()
    assert sum((await committed(shared_broker, topic)).values()) <= len(seen.values) < COUNT
    assert not any(seen.running.values())


@pytest.mark.parametrize("concurrency", [Tasks(2), Threads(2)])
@pytest.mark.parametrize("group_id", ["abandoned", None])
async def test_after_a_restart_records_of_abandoned_handlers_are_handled_again(
    shared_broker, topic, group_id, concurrency
):
    seen: set[bytes] = set()
    hangs = threading.Event()

    async def handle(record: ConsumerRecord) -> None:
        if record.value == b"0" and not hangs.is_set():
            hangs.set()
            await asyncio.Event().wait()
        seen.add(record.value)

    consumer = Consumer(
        bootstrap_servers=shared_broker.bootstrap_servers,
        group_id=group_id and f"{group_id} by {concurrency}",
        auto_offset_reset="earliest",
    )
    consumer.assign([(topic, index) for index in range(PARTITIONS)])
    worker = Worker(consumer, handle, concurrency=concurrency, stop_timeout_s=0.05)
    for enough in (COUNT // 2, COUNT):
        async with worker:
            ends = worker.run(until=lambda _, enough=enough: hangs.is_set() and len(seen) >= enough)
            await within_deadline(ends)


async def test_the_error_of_an_earlier_run_is_not_raised(shared_broker, topic):
    may_fail, has_failed = asyncio.Event(), asyncio.Event()

    async def handle(record: ConsumerRecord) -> None:
        if record.value == b"0" and not has_failed.is_set():
            worker.stop()
            await may_fail.wait()
            has_failed.set()
            raise ZeroDivisionError

    consumer = consumer_of(shared_broker, topic)
    options = {"max_attempts": 1, "stop_timeout_s": 0.05}
    async with Worker(consumer, handle, concurrency=Tasks(2), **options) as worker:
        await within_deadline(worker.run())
        may_fail.set()
        await within_deadline(has_failed.wait())
        await until(lambda: worker.statistics.failed == 1)
        await within_deadline(worker.run(until=lambda each: each.done == COUNT))


async def test_a_hanging_handler_is_logged_and_delays_no_other_partition(
    shared_broker, topic, caplog
):
    release = threading.Event()
    stuck: list[ConsumerRecord] = []

    def handle(record: ConsumerRecord) -> None:
        if record.value == b"0":
            stuck.append(record)
            release.wait(DEADLINE_S)

    worker = Worker(
        consumer_of(shared_broker, topic),
        handle,
        concurrency=Threads(2),
        handler_timeout_s=0.05,
        stop_timeout_s=0.05,
    )
    same_key = len(IN_ORDER[0])

    def is_logged() -> bool:
        """Whether the worker has warned of the record, perhaps after others on a slow machine."""
        names = [f"{topic}-{record.partition} offset {record.offset}" for record in stuck]
        warning = "its handler has been running for more than 0.05 s"
        return any(f"{name}: {warning}" in caplog.text for name in names)

    async with worker:
        await within_deadline(
            worker.run(until=lambda each: each.done == COUNT - same_key and is_logged())
        )
    release.set()
    [record] = stuck
    assert "records within 0.05 s" in caplog.text
    expected = await ends(shared_broker, topic)
    offsets = await committed(shared_broker, topic)
    assert offsets.pop(record.partition, 0) <= record.offset
    del expected[record.partition]
    assert offsets == expected


async def test_a_backlog_of_a_slow_key_leaves_room_for_other_partitions(shared_broker):
    topic, release = "backlog", asyncio.Event()
    await create(shared_broker, topic)
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for index in range(PARTITIONS):
            for _ in range(50):
                await producer.send(topic, b"", key=b"%d" % index, partition=index)

    async def handle(record: ConsumerRecord) -> None:
        if record.partition < PARTITIONS - 1:
            await release.wait()

    consumer = consumer_of(shared_broker, topic)
    worker = Worker(consumer, handle, concurrency=Tasks(4), max_in_flight=30, **FAST)
    async with worker:
        running = asyncio.create_task(worker.run(until=lambda each: each.done == 150))
        await until(lambda: worker.statistics.done == 50)
        release.set()
        await within_deadline(running)


async def test_a_single_busy_partition_occupies_all_handlers(shared_broker):
    topic, release = "single-busy", asyncio.Event()
    await create(shared_broker, topic)
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        await producer.send_many(topic, [b""] * 30, partition=0)
    began: list[int] = []

    async def handle(record: ConsumerRecord) -> None:
        began.append(record.offset)
        await release.wait()

    consumer = consumer_of(shared_broker, topic)
    worker = Worker(consumer, handle, concurrency=Tasks(10), max_in_flight=10, **FAST)
    async with worker:
        running = asyncio.create_task(worker.run(until=lambda each: each.done == 30))
        await until(lambda: len(began) == 10)
        release.set()
        await within_deadline(running)


async def test_a_worker_respects_max_in_flight(shared_broker, topic):
    sizes: list[int] = []

    async def handle(record: ConsumerRecord) -> None:
        sizes.append(worker.statistics.in_flight)
        await asyncio.sleep(0)

    consumer = consumer_of(shared_broker, topic)
    worker = Worker(consumer, handle, concurrency=Tasks(3), max_in_flight=20)
    async with worker:
        await within_deadline(worker.run(until=all_done))
    assert min(sizes) >= 1
    assert 3 <= max(sizes) <= 20


@pytest.mark.long_except("cooperative-sticky")
@pytest.mark.parametrize("strategy", ["range", "cooperative-sticky"])
async def test_revoked_partitions_are_finished_and_committed(shared_broker, topic, strategy):
    """A second worker joins and leaves while the first one works; no record is handled twice."""
    seen, have_gone = CallLog(), asyncio.Event()

    def worker_of() -> Worker:
        return Worker(
            consumer_of(
                shared_broker,
                topic,
                heartbeat_interval_ms=50,
                partition_assignment_strategy=strategy,
            ),
            seen.waiting,
            concurrency=Tasks(4),
            commit_interval_ms=20,
            **FAST,
        )

    async def produce_more() -> int:
        """Records as long as workers come and go; how many there are then."""
        number = COUNT
        async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
            while not have_gone.is_set():
                await producer.send(topic, b"%d" % number, key=b"key %d" % (number % KEYS))
                number += 1
                if not number % 20:
                    await producer.flush()
        return number

    async with worker_of() as first:
        more = asyncio.create_task(produce_more())
        run = asyncio.create_task(
            first.run(until=lambda _: more.done() and len(seen.values) >= more.result())
        )
        for _ in range(3):
            async with worker_of() as second:
                await within_deadline(second.run(until=lambda each: each.done >= 30))
        have_gone.set()
        await within_deadline(asyncio.gather(run, more))
    total = more.result()
    assert seen.by_key() == {key: list(range(key, total, KEYS)) for key in range(KEYS)}
    assert await committed(shared_broker, topic) == await ends(shared_broker, topic)


async def test_records_that_finish_after_the_loss_of_their_partition_run_once(shared_broker, topic):
    """The member is removed from its group while it handles its first records, and joins again."""
    release, seen = threading.Event(), CallLog()

    def handle(record: ConsumerRecord) -> None:
        seen.begin(record)
        release.wait(DEADLINE_S)
        seen.end(record)

    consumer = consumer_of(shared_broker, topic, heartbeat_interval_ms=50)
    worker = Worker(consumer, handle, concurrency=Threads(3), commit_interval_ms=10, **FAST)
    async with worker, AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        run = asyncio.create_task(worker.run(until=lambda _: len(set(seen.values)) == COUNT))
        await until(lambda: sum(seen.running.values()) == 3)
        at_work = list(worker._source._ledger.running)
        [(name, group)] = (await admin.describe_groups([consumer.group_id or ""])).items()
        members = [member.member_id for member in group.members]
        await admin.remove_group_members(name, member_ids=members)
        await until(lambda: not any(worker._source._ledger.owns(work) for work in at_work))
        assert await committed(shared_broker, topic) == {}
        release.set()
        await within_deadline(run)
    assert len(seen.values) == worker.statistics.done == COUNT
    assert await committed(shared_broker, topic) == await ends(shared_broker, topic)


async def test_the_users_listener_is_called_after_the_commit(shared_broker, topic):
    heard: list[tuple[str, dict[int, int]]] = []

    class Listener(RebalanceListener):
        async def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
            heard.append(("assigned", {}))

        async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
            heard.append(("revoked", await committed(shared_broker, topic)))

    consumer = consumer_of(shared_broker, topic)
    consumer.subscribe([topic], listener=Listener())
    async with Worker(consumer, lambda _: None) as worker:
        await within_deadline(worker.run(until=all_done))
    assert heard == [("assigned", {}), ("revoked", await ends(shared_broker, topic))]


async def test_run_raises_an_error_of_until(shared_broker, topic):
    def until(statistics: WorkStatistics) -> bool:
        raise ZeroDivisionError

    async with Worker(consumer_of(shared_broker, topic), lambda _: None) as worker:
        with pytest.raises(ZeroDivisionError):
            await within_deadline(worker.run(until=until))


async def test_without_a_group_no_offsets_are_committed(shared_broker, topic):
    seen = CallLog()
    consumer = Consumer(
        bootstrap_servers=shared_broker.bootstrap_servers, auto_offset_reset="earliest"
    )
    consumer.assign([(topic, index) for index in range(PARTITIONS)])
    async with Worker(consumer, seen.plain, commit_interval_ms=1) as worker:
        await within_deadline(worker.run(until=all_done))
    assert seen.by_key() == IN_ORDER


async def test_an_invalid_option_is_explained(shared_broker):
    def consumer() -> Consumer:
        return Consumer("t", bootstrap_servers=shared_broker.bootstrap_servers)

    def plain(record: ConsumerRecord) -> None: ...

    with pytest.raises(TypeError, match="async handler"):
        Worker(consumer(), plain, concurrency=Tasks(3))
    for concurrency in (10, Threads):
        with pytest.raises(TypeError, match="concurrency"):
            Worker(consumer(), plain, concurrency=concurrency)
    with pytest.raises(TypeError, match="import"):
        Worker(consumer(), plain, concurrency=Processes(3))
    with pytest.raises(ValueError, match=r"max_in_flight=20 .*Threads"):
        Worker(consumer(), plain, concurrency=Threads(30), max_in_flight=20)
    with pytest.raises(ValueError, match="1 or more"):
        Worker(consumer(), plain, max_attempts=0)
    with pytest.raises(ValueError, match="group_id"):
        Worker(consumer(), plain, exactly_once=True)
    uncommitted = Consumer("t", group_id="g", isolation_level="read_uncommitted")
    with pytest.raises(ValueError, match='isolation_level="read_committed"'):
        Worker(uncommitted, plain, exactly_once=True)
    with pytest.raises(TypeError, match="did you mean dead_letter_topic"):
        Worker(consumer(), plain, dead_letters_topic="x")
    with pytest.raises(ClientNotRunning, match="async with"):
        await Worker(consumer(), plain).run()
    async with consumer() as started:
        with pytest.raises(ValueError, match="Worker start"):
            Worker(started, plain)


async def test_an_exactly_once_worker_replaces_a_fenced_producer(shared_broker, topic):
    """The cluster fences it if a transaction takes too long, after a broken connection for example.

    Here, another producer with the same transactional id has the same effect.
    """
    output = f"{topic}-output"
    await create(shared_broker, output)

    consumer = consumer_of(shared_broker, topic, isolation_level="read_committed")
    async with Worker(consumer, copy, concurrency=Tasks(5), exactly_once=True) as worker:
        await within_deadline(worker.run(until=lambda statistics: statistics.done >= 100))
        fenced = worker._source._commits._producer
        async with Producer(
            bootstrap_servers=shared_broker.bootstrap_servers,
            transactional_id=fenced._transactional_id,
        ):
            await within_deadline(worker.run(until=all_done))
    assert await committed(shared_broker, topic) == await ends(shared_broker, topic)
    copies = await read_all(shared_broker, output, COUNT)
    assert sorted(int(each.value) for each in copies) == list(range(COUNT))


async def test_an_exactly_once_worker_commits_again_after_an_aborted_transaction(
    shared_broker, topic, monkeypatch
):
    """The cluster aborts a transaction that takes too long, and then refuses its commit.

    Here, the producer aborts it, and the commit fails with the same error code.
    """

    async def handle(record: ConsumerRecord) -> None: ...

    consumer = consumer_of(shared_broker, topic, isolation_level="read_committed")
    async with Worker(consumer, handle, concurrency=Tasks(5), exactly_once=True) as worker:
        first = worker._source._commits._producer
        commit = first.commit_transaction

        async def commit_too_late() -> None:
            await first.abort_transaction()
            await commit()

        monkeypatch.setattr(first, "commit_transaction", commit_too_late)
        await within_deadline(worker.run(until=all_done))
        assert worker._source._commits._producer is not first
    assert await committed(shared_broker, topic) == await ends(shared_broker, topic)


async def test_an_exactly_once_worker_replaces_a_producer_whose_id_has_expired(
    shared_broker, topic, monkeypatch
):
    """The cluster deletes a transactional id after a week without transactions."""
    output = f"{topic}-output"
    await create(shared_broker, output)

    fail = failing_with(ErrorCode.INVALID_PRODUCER_ID_MAPPING)
    consumer = consumer_of(shared_broker, topic, isolation_level="read_committed")
    async with Worker(consumer, copy, concurrency=Tasks(5), exactly_once=True) as worker:
        monkeypatch.setattr(worker._source._commits._producer, "send", fail)
        await within_deadline(worker.run(until=all_done))
    copies = await read_all(shared_broker, output, COUNT)
    assert sorted(int(each.value) for each in copies) == list(range(COUNT))


async def test_the_next_run_writes_the_output_of_a_failed_transaction(
    shared_broker, topic, monkeypatch
):
    output = f"{topic}-output"
    await create(shared_broker, output)

    fail = failing_with(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    consumer = consumer_of(shared_broker, topic, isolation_level="read_committed")
    async with Worker(consumer, copy, concurrency=Tasks(5), exactly_once=True) as worker:
        with monkeypatch.context() as patch:
            producer = worker._source._commits._producer
            patch.setattr(producer, "send_offsets_to_transaction", fail)
            await within_deadline(worker.run(until=all_done))
        await within_deadline(worker.run(until=all_done))
    assert worker.statistics.done == COUNT
    copies = await read_all(shared_broker, output, COUNT)
    assert sorted(int(each.value) for each in copies) == list(range(COUNT))
    assert await committed(shared_broker, topic) == await ends(shared_broker, topic)


async def test_sigterm_stops_the_documented_program_cleanly(shared_broker, topic):
    text = (Path(__file__).parents[2] / "docs" / "worker.md").read_text()
    _, _, section = text.partition("## In a program of your own")
    _, _, rest = section.partition("```python\n")
    program, _, _ = rest.partition("```")
    for old, new in {
        "localhost:9092": shared_broker.bootstrap_servers,
        "orders": topic,
        "billing": f"group of {topic}",
        "Pool(min=5, max=10)": "Pool(min=1, max=1)",  # Otherwise, lines could be mixed.
    }.items():
        assert program.count(old) == 1
        program = program.replace(old, new)
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", f"{program}print('end')", stdout=asyncio.subprocess.PIPE
    )
    assert process.stdout is not None
    lines = [await within_deadline(process.stdout.readline()) for _ in range(COUNT)]
    assert sorted(map(int, lines)) == list(range(COUNT))
    process.send_signal(signal.SIGTERM)
    assert await within_deadline(process.stdout.read()) == b"end\n"
    assert await process.wait() == 0
    assert await committed(shared_broker, topic) == await ends(shared_broker, topic)


@pytest.mark.long
async def test_a_script_without_a_main_guard_gets_an_explanation(shared_broker, topic, tmp_path):
    script = tmp_path / "script.py"
    script.write_text(
        "from minikafka import Consumer, Processes, Worker\n"
        "def handle(record): print(record)\n"
        f"consumer = Consumer({topic!r}, bootstrap_servers={shared_broker.bootstrap_servers!r},\n"
        f"    group_id='group of {topic}', auto_offset_reset='earliest')\n"
        "worker = Worker(consumer, handle, concurrency=Processes(1), dead_letter_topic='dead')\n"
        "worker.run_forever()\n"
    )
    process = await asyncio.create_subprocess_exec(
        sys.executable, script, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE
    )
    out, errors = await within_deadline(process.communicate())
    assert process.returncode == 1
    assert out == b""
    assert errors.count(b"RuntimeError: a handler process imported the main script") >= 3
    assert b"CannotStartHandler: the handler process exited 3 times" in errors
    assert await committed(shared_broker, topic) == {}


@pytest.mark.parametrize("max_jobs", [1, None], ids=["replaced", "killed"])
async def test_records_wait_for_a_child_that_cannot_start_during_an_outage(
    shared_broker, tmp_path, caplog, max_jobs
):
    topic, outage, notes = f"outage-{max_jobs}", tmp_path / "outage", tmp_path / "notes"
    await create(shared_broker, topic)
    concurrency = Processes(1, max_jobs_per_process=max_jobs)
    consumer, others = consumer_of(shared_broker, topic), set(multiprocessing.active_children())
    worker = Worker(consumer, NeedsDatabase(outage), concurrency=concurrency, max_attempts=1)

    def failed_starts() -> int:
        return sum(each.module == "handler_process" for each in caplog.records)

    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for value in b"1", b"2":
            await producer.send(topic, value, key=bytes(notes))
    async with worker:
        await worker._dispatcher.runner.wait_until_ready()
        outage.touch()
        if max_jobs is None:
            (child,) = set(multiprocessing.active_children()) - others
            child.kill()
            child.join()
        # This run also shows that the worker can stop during the outage.
        await within_deadline(worker.run(until=lambda _: failed_starts() >= 2))
        outage.unlink()
        await within_deadline(worker.run(until=lambda statistics: statistics.done == 2))
    assert notes.read_text().split()[::2] == ["1", "2"]
    process_ids = set(notes.read_text().split()[1::2])
    assert len(process_ids) == (2 if max_jobs else 1)
    assert worker.statistics.retried == worker.statistics.failed == 0
