"""The worker goes on or ends with an error: odd exceptions, bad output, cancellation, signals."""

import asyncio
import os
import signal
import sys
from collections import Counter
from collections.abc import AsyncIterator, Callable, Coroutine, Generator
from dataclasses import dataclass
from itertools import count
from typing import Any

import freezegun
import pytest

from minikafka import (
    AdminClient,
    Consumer,
    ConsumerRecord,
    Inline,
    KafkaError,
    Producer,
    ProducerRecord,
    Tasks,
    Threads,
    Worker,
)
from minikafka.client.errors import ClientNotRunning
from minikafka.protocol.errors import ErrorCode
from minikafka.testing import Broker
from minikafka.worker.handler import HandlerCancelled
from minikafka.worker.statistics import WorkStatistics

from ..support.waiting import until
from .worker_handlers import Mute

pytestmark = [pytest.mark.slow, pytest.mark.broker_process]

COUNT = 6
BAD = 3
"""The offset of the record that fails."""
END_WITHIN_S = 45.0
"""Less than the time for which clients wait for a cluster that is down."""


@pytest.fixture(scope="module")
def node() -> Generator[Broker]:
    options = ("auto.create.topics.enable=false", "group.initial.rebalance.delay.ms=0")
    with Broker(*(word for each in options for word in ("-c", each))) as broker:
        yield broker


@pytest.fixture
def kafka(node: Broker) -> Broker:
    """A broker with COUNT numbered records in the topic `in`, and none in `out` and `dead`."""
    node.recover()
    node.reset()
    for name in ("in", "out", "dead"):
        node.create_topic(name, 1)
    for number in range(COUNT):
        node.produce("in", b"%d" % number, key=b"key")
    return node


def worker_of(kafka: Broker, handler: Any, **options: Any) -> Worker:
    consumer = Consumer(
        "in",
        bootstrap_servers=kafka.bootstrap_servers,
        group_id="g",
        auto_offset_reset="earliest",
        isolation_level="read_committed",
        fetch_max_wait_ms=10,
        retry_backoff_ms=5,
        key_deserializer=options.pop("key_deserializer", None),
    )
    return Worker(consumer, handler, **{"retry_backoff_ms": 1} | options)


def all_done(statistics: WorkStatistics) -> bool:
    return statistics.done + statistics.failed >= COUNT


async def work(worker: Worker) -> None:
    async with asyncio.timeout(END_WITHIN_S), worker:
        await worker.run(until=all_done)


async def committed(kafka: Broker) -> int:
    async with AdminClient(bootstrap_servers=kafka.bootstrap_servers) as admin:
        return sum(each.offset for each in (await admin.list_group_offsets("g")).values())


def numbers(kafka: Broker, topic: str, at_least: int = 0) -> list[int]:
    records = kafka.wait_for_records(topic, at_least, isolation_level="read_committed")
    return [int(each.value) for each in records]


def ignore(record: ConsumerRecord) -> None: ...


def copy(record: ConsumerRecord) -> ProducerRecord:
    return ProducerRecord("out", record.value)


@dataclass(frozen=True)
class Frozen(Exception):
    """An exception that takes no note."""


async def raise_mute() -> None:
    raise Mute


async def raise_frozen() -> None:
    raise Frozen


async def await_cancelled() -> None:
    future = asyncio.get_running_loop().create_future()
    future.cancel()
    await future


async def cancel_own_task() -> None:
    asyncio.current_task().cancel()
    await asyncio.sleep(0)


def failing(fail: Callable[[], Any]) -> Callable[[ConsumerRecord], Any]:
    return lambda record: fail() if record.offset == BAD else None


@pytest.mark.parametrize("concurrency", [Inline(), Threads(1)], ids=str)
@pytest.mark.parametrize("fail", [raise_mute, await_cancelled, cancel_own_task])
async def test_any_exception_of_a_handler_makes_a_dead_letter(kafka, fail, concurrency):
    await work(worker_of(kafka, failing(fail), concurrency=concurrency, dead_letter_topic="dead"))
    assert numbers(kafka, "dead") == [BAD]
    assert await committed(kafka) == COUNT


@pytest.mark.parametrize(
    ("fail", "kind"),
    [(raise_mute, Mute), (raise_frozen, Frozen), (await_cancelled, HandlerCancelled)],
)
async def test_run_raises_any_exception_of_a_handler(kafka, fail, kind):
    with pytest.raises(kind):
        await work(worker_of(kafka, failing(fail)))
    assert await committed(kafka) == BAD


async def test_ctrl_c_in_a_handler_stops_the_worker_without_a_dead_letter(kafka):
    def interrupt() -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        await work(worker_of(kafka, failing(interrupt), max_attempts=1, dead_letter_topic="dead"))
    assert await committed(kafka) == BAD


async def test_run_raises_any_exception_of_until(kafka):
    def is_done(statistics: WorkStatistics) -> bool:
        if statistics.done:
            raise Mute
        return False

    async with asyncio.timeout(END_WITHIN_S), worker_of(kafka, ignore) as worker:
        with pytest.raises(Mute):
            await worker.run(until=is_done)


async def test_a_key_without_a_hash_skips_no_record(kafka):
    await work(worker_of(kafka, ignore, key_deserializer=lambda key: memoryview(bytearray(key))))
    assert await committed(kafka) == COUNT


async def test_a_worker_retries_although_a_test_has_frozen_the_time(kafka):
    with freezegun.freeze_time("2020-01-01", real_asyncio=True):
        await work(worker_of(kafka, failing(raise_mute), dead_letter_topic="dead"))
    assert await committed(kafka) == COUNT


UNWRITABLE = {
    "TypeError": lambda: ProducerRecord("out", "text"),
    "ValueError": lambda: ProducerRecord("out", b"", partition=1),
    "MessageTooLarge": lambda: ProducerRecord("small", os.urandom(2000)),
    "MessageTooLarge: out": lambda: ProducerRecord("out", os.urandom(17 << 20)),
    "InvalidRecord": lambda: ProducerRecord("compacted", b"without a key"),
    "InvalidTimestamp": lambda: ProducerRecord("out", b"", timestamp_ms=2**60),
    "InvalidTopic": lambda: ProducerRecord("no name", b""),
    "UnknownTopicOrPartition": lambda: ProducerRecord("missing", b""),
}


def copy_but(unwritable: ProducerRecord, *offsets: int) -> Callable[[ConsumerRecord], Any]:
    """Return a handler that copies records, and adds a bad output to those with these offsets."""
    return lambda record: [copy(record), unwritable] if record.offset in offsets else copy(record)


@pytest.mark.parametrize("error", UNWRITABLE)
async def test_a_record_whose_output_cannot_be_written_becomes_a_dead_letter(
    kafka, error, monkeypatch
):
    monkeypatch.setattr("minikafka.client.network.network.UNKNOWN_TOPIC_GRACE_MS", 20)
    kafka.create_topic("small", configs={"max.message.bytes": "1000"})
    kafka.create_topic("compacted", configs={"cleanup.policy": "compact"})
    handler = copy_but(UNWRITABLE[error](), BAD)
    worker = worker_of(
        kafka, handler, exactly_once=True, dead_letter_topic="dead", stop_timeout_s=END_WITHIN_S
    )
    await work(worker)
    assert numbers(kafka, "out", COUNT - 1) == [each for each in range(COUNT) if each != BAD]
    [letter] = kafka.wait_for_records("dead", isolation_level="read_committed")
    assert int(letter.value) == BAD
    assert dict(letter.headers)["dead-letter.error"].decode().startswith(error)
    assert (worker.statistics.done, worker.statistics.failed) == (COUNT - 1, 1)
    assert await committed(kafka) == COUNT


@pytest.mark.parametrize("error", ["TypeError", "InvalidTimestamp"])
async def test_each_of_several_bad_outputs_is_found(kafka, error):
    handler = copy_but(UNWRITABLE[error](), 0, 1, 4, 5)
    await work(worker_of(kafka, handler, exactly_once=True, dead_letter_topic="dead"))
    assert (numbers(kafka, "out", 2), numbers(kafka, "dead", 4)) == ([2, 3], [0, 1, 4, 5])


async def test_a_dead_letter_that_cannot_be_written_holds_back_the_commit(kafka):
    handler = copy_but(UNWRITABLE["InvalidTimestamp"](), BAD)
    await work(worker := worker_of(kafka, handler, exactly_once=True, dead_letter_topic="no name"))
    assert worker.statistics.side_failures
    assert numbers(kafka, "out", BAD) == list(range(BAD))
    assert await committed(kafka) == BAD


async def test_without_a_dead_letter_topic_the_worker_stops_at_a_bad_output(kafka):
    handler = copy_but(UNWRITABLE["InvalidTimestamp"](), BAD)
    with pytest.raises(KafkaError) as failure:
        await work(worker_of(kafka, handler, exactly_once=True))
    assert failure.value.code is ErrorCode.INVALID_TIMESTAMP
    assert f"in-0 offset {BAD}" in failure.value.__notes__[0]
    assert numbers(kafka, "out", BAD) == list(range(BAD))
    assert await committed(kafka) == BAD


async def test_a_failure_of_the_cluster_makes_no_dead_letter(kafka):
    worker = worker_of(kafka, copy, exactly_once=True, dead_letter_topic="dead")
    with kafka.faults.error("Produce", "UNKNOWN_SERVER_ERROR"), pytest.raises(KafkaError):
        await work(worker)
    assert worker.statistics.failed == 0


@pytest.mark.parametrize("api", ["TxnOffsetCommit", "EndTxn"])
async def test_the_users_producer_continues_after_a_transaction_has_timed_out(kafka, api, caplog):
    producer = Producer(
        bootstrap_servers=kafka.bootstrap_servers, transactional_id="t", transaction_timeout_ms=4000
    )
    worker = worker_of(kafka, copy, exactly_once=True, producer=producer, commit_interval_ms=10)
    async with asyncio.timeout(END_WITHIN_S), producer, worker:
        await producer.partitions_for("out")
        with kafka.faults.error(api, "COORDINATOR_LOAD_IN_PROGRESS") as fault:
            if api == "EndTxn":  # The commit times out, so that its outcome is unknown.
                producer._max_block_ms = 100
            running = asyncio.create_task(worker.run())
            await until(lambda: fault.fired and (api != "EndTxn" or "commit failed" in caplog.text))
            producer._max_block_ms = 60_000
            kafka.clock.advance(seconds=5)
        await until(lambda: running.done() or worker.statistics.done == COUNT)
        worker.stop()
        await running
    assert numbers(kafka, "out", COUNT) == list(range(COUNT))
    assert await committed(kafka) == COUNT


@pytest.fixture
async def no_tasks_left() -> AsyncIterator[None]:
    yield
    await until(lambda: len(asyncio.all_tasks()) == 1)


@pytest.mark.long_except("options0-*", "*-pause")
@pytest.mark.parametrize(
    ("options", "ending"),
    [
        ({}, "kill"),
        ({"dead_letter_topic": "dead"}, "kill"),
        ({"exactly_once": True}, "kill"),
        ({"exactly_once": True}, "pause"),
    ],
)
async def test_a_worker_stops_in_time_although_the_broker_is_gone(
    kafka, options, ending, monkeypatch, caplog, no_tasks_left
):
    monkeypatch.setattr("minikafka.worker.partitions.source.LAST_COMMIT_S", 0.1)
    monkeypatch.setattr("minikafka.worker.partitions.commits.ABORT_S", 0.05)
    monkeypatch.setattr("minikafka.worker.partitions.transactions.ABORT_S", 0.05)
    monkeypatch.setattr("minikafka.client.group.driver.LEAVE_TIMEOUT_MS", 50)

    def handle(record: ConsumerRecord) -> ProducerRecord | None:
        if record.offset == BAD:
            getattr(kafka, ending)()
            worker.stop()
            if "dead_letter_topic" in options:
                raise ValueError
        return copy(record) if options.get("exactly_once") else None

    worker = worker_of(kafka, handle, stop_timeout_s=0.05, max_attempts=1, **options)
    await work(worker)
    assert "handled again" in caplog.text


async def test_a_worker_stops_in_time_although_a_rebalance_waits_for_its_commit(
    kafka, monkeypatch, no_tasks_left
):
    monkeypatch.setattr("minikafka.worker.partitions.source.LAST_COMMIT_S", 0.1)
    worker = worker_of(kafka, ignore, stop_timeout_s=0.05, commit_interval_ms=3_600_000)
    with kafka.faults.error("OffsetCommit", "COORDINATOR_LOAD_IN_PROGRESS") as fault:
        async with asyncio.timeout(END_WITHIN_S), worker:
            running = asyncio.create_task(worker.run())
            await until(lambda: worker.statistics.done == COUNT)
            kafka.faults.rebalance("g")
            await until(lambda: fault.fired)
        await running
    assert await committed(kafka) == 0


class Cancelling:
    """Awaits a coroutine, and cancels the task at these of its waits, counted from 0."""

    def __init__(self, coroutine: Coroutine[Any, Any, Any], *waits: int) -> None:
        self._coroutine = coroutine
        self._waits = waits

    def __await__(self) -> Generator[Any]:
        error = None
        for number in count():
            try:
                waiting = self._coroutine.throw(error) if error else self._coroutine.send(None)
            except StopIteration:
                return
            if number in self._waits:
                asyncio.current_task().cancel()
            try:
                error = yield waiting
            except BaseException as thrown:  # noqa: BLE001 - for the coroutine
                error = thrown


async def is_cancelled(coroutine: Coroutine[Any, Any, Any], *waits: int) -> bool:
    """Run a coroutine and cancel it at these waits; return False if it has ended before."""
    task = asyncio.ensure_future(Cancelling(coroutine, *waits))
    await asyncio.wait([task])
    return task.cancelled() or bool(task.result())


@pytest.mark.long_except("False-1", "True-3")
@pytest.mark.parametrize("repeats", [1, 3])
@pytest.mark.parametrize("exactly_once", [False, True])
async def test_after_a_cancellation_at_any_wait_the_worker_skips_nothing(
    kafka, exactly_once, repeats, no_tasks_left
):
    """Each round cancels `start`, `run` and `close` one wait later, until all of them complete."""
    handled: Counter[int] = Counter()
    total = COUNT

    async def handle(record: ConsumerRecord) -> ProducerRecord | None:
        await asyncio.sleep(0)
        handled[record.offset] += 1
        return copy(record) if exactly_once else None

    def is_done(statistics: WorkStatistics) -> bool:
        return len(handled) == total

    worker = worker_of(kafka, handle, concurrency=Tasks(2), exactly_once=exactly_once)
    async with (
        asyncio.timeout(END_WITHIN_S),
        Producer(bootstrap_servers=kafka.bootstrap_servers, linger_ms=0) as producer,
    ):
        for wait in count():
            waits = range(wait, wait + repeats)
            await producer.send_and_wait("in", b"%d" % total, key=b"key")
            total += 1
            outcomes = [await is_cancelled(worker.start(), *waits)]
            await worker.start()
            outcomes.append(await is_cancelled(worker.run(is_done), *waits))
            await worker.run(is_done)
            outcomes.append(await is_cancelled(worker.close(), *waits))
            if not any(outcomes):
                break
    assert wait > 0
    assert handled == dict.fromkeys(range(total), 1)
    assert await committed(kafka) == total
    if exactly_once:
        assert numbers(kafka, "out", total) == list(range(total))


async def test_close_during_the_start_leaves_nothing_open(kafka, no_tasks_left):
    worker = worker_of(kafka, copy, exactly_once=True)
    await asyncio.gather(worker.start(), worker.close(), worker.close())
    with pytest.raises(ClientNotRunning):
        await worker.run()


async def test_a_worker_runs_only_once_at_a_time(kafka):
    async with asyncio.timeout(END_WITHIN_S), worker_of(kafka, ignore) as worker:
        outcomes = await asyncio.gather(worker.run(all_done), worker.run(), return_exceptions=True)
    assert [type(each) for each in outcomes] == [type(None), RuntimeError]


async def test_a_program_that_cancels_all_tasks_makes_no_dead_letter(kafka):
    hangs = asyncio.Event()

    async def hang() -> None:
        hangs.set()
        await asyncio.sleep(3600)

    worker = worker_of(kafka, failing(hang), max_attempts=1, dead_letter_topic="dead")
    running = asyncio.create_task(work(worker))
    await hangs.wait()
    for task in asyncio.all_tasks() - {asyncio.current_task()}:
        task.cancel()
    await asyncio.wait([running])
    assert running.cancelled()
    assert (worker.statistics.done, worker.statistics.failed) == (BAD, 0)


PROGRAM = f"""
import sys, time
import minikafka.worker.waits
from minikafka import Consumer, Inline, Threads, Worker

def handle(record):
    if record.offset == {BAD}:
        print("hangs", flush=True)
        while True:
            time.sleep(0.05)  # Python misses a signal that comes just before a sleep.

minikafka.worker.waits.SHORT_WAIT_S = float(sys.argv[3])
consumer = Consumer("in", bootstrap_servers=sys.argv[1], group_id="g", auto_offset_reset="earliest")
Worker(consumer, handle, concurrency=eval(sys.argv[2]), stop_timeout_s=3600).run_forever()
"""


@pytest.mark.long_except("Threads*")
@pytest.mark.parametrize(("concurrency", "is_down"), [("Inline()", False), ("Threads(1)", True)])
async def test_a_second_signal_ends_the_waiting(kafka, concurrency, is_down):
    arguments = (kafka.bootstrap_servers, concurrency, "0.05" if is_down else "30")
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", PROGRAM, *arguments, stdout=asyncio.subprocess.PIPE
    )
    try:
        async with asyncio.timeout(END_WITHIN_S):
            assert await process.stdout.readline() == b"hangs\n"
            if is_down:
                kafka.pause()
            process.send_signal(signal.SIGINT)
            process.send_signal(signal.SIGTERM)
            assert await process.wait() == 0
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
    assert is_down or await committed(kafka) == BAD
