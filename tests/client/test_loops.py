"""`until_end` and `batches`, the rule of one reader, and `commit()` during an exception.

Most consumers here have enable_auto_commit=True; test_acknowledging.py tests the default.
tests/kafka runs some of these tests with Apache Kafka too. consume/test_interrupted_loops.py has
those that need rebalances, crashes or long waits.
"""

import asyncio
import contextlib
import contextvars
import functools
import inspect
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import pytest

from minikafka import (
    Consumer,
    DeserializationError,
    OpenTransaction,
    TopicPartition,
    sync,
)
from minikafka.client.consume import ends

from ..support.waiting import DEADLINE_MS, DEADLINE_S, block_until, until
from . import orders as fixtures
from .orders import NO_TIMER, WARNING
from .orders import orders as orders
from .orders import servers as servers

pytestmark = pytest.mark.slow


KAFKAS_RULE = {"enable_auto_commit": True}

new_by_default = fixtures.new


@pytest.fixture
def new(new_by_default):
    return functools.partial(new_by_default, **KAFKAS_RULE)


@pytest.fixture(params=["until_end", "batches"])
def to_end(request):
    """Starts a loop over the records of a consumer, up to the end."""
    if request.param == "until_end":
        return lambda consumer: consumer.until_end()
    return lambda consumer: itertools.chain.from_iterable(consumer.batches(7, until_end=True))


def values(records) -> list[int]:
    return sorted(each.value for each in records)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_natural_end_commits_at_once(orders, new, to_end, protocol, caplog):
    for start, count in [(0, 0), (0, 30), (30, 0), (30, 4)]:
        orders.write(count)
        with new(group_protocol=protocol) as consumer:
            assert values(to_end(consumer)) == list(range(start, start + count))
            assert sum(orders.committed().values()) == start + count
    assert orders.committed() == {0: 17, 1: 17}
    assert WARNING not in caplog.text


def test_later_records_are_left_for_the_next_read(orders, new, to_end):
    orders.write(40)
    with new(group_id=None, max_partition_fetch_bytes=200) as consumer:
        records = to_end(consumer)
        first = next(records)
        orders.write(20)
        assert values([first, *records]) == list(range(40))
        assert values(itertools.islice(consumer, 20)) == list(range(40, 60))


def test_markers_aborted_and_deleted_records_do_not_hide_the_end(orders, servers, new, to_end):
    orders.write(6)
    orders.admin.delete_records({TopicPartition(orders.name, 1): 3})
    with sync.Producer(bootstrap_servers=servers, transactional_id=orders.name) as producer:
        with producer.transaction():
            producer.send(orders.name, b"6", partition=0)
        producer.begin_transaction()
        producer.send_and_wait(orders.name, b"7", partition=0)
        producer.abort_transaction()
    with new() as consumer:
        assert values(to_end(consumer)) == [0, 2, 4, 6]


def test_an_open_transaction_is_named_and_the_loop_can_go_on(
    orders, servers, new, to_end, monkeypatch
):
    monkeypatch.setattr(ends, "TRANSACTION_WAIT_MS", 0)
    orders.write(3, partitions=1)
    producer = sync.Producer(bootstrap_servers=servers, transactional_id=orders.name)
    with producer, new() as consumer:
        got, records = [], consumer.until_end()
        with producer.transaction():
            producer.send_and_wait(orders.name, b"3", partition=0)
            with pytest.raises(OpenTransaction, match=f"{orders.name!r} is still open.* offset 3"):
                got.extend(to_end(consumer))
            with pytest.raises(OpenTransaction):
                next(records)
        assert values(got) == [0, 1, 2]
        monkeypatch.setattr(ends, "TRANSACTION_WAIT_MS", DEADLINE_MS)
        assert values(records) == [3]


def test_a_committed_offset_beyond_the_log_is_no_end(orders, new, to_end):
    orders.write(4)
    with sync.Consumer(**orders.options) as consumer:
        consumer.commit({TopicPartition(orders.name, 0): 100})
    with new() as consumer:
        assert values(to_end(consumer)) == [0, 1, 2, 3]


def test_partitions_that_the_metadata_lacks_are_read(orders, new):
    with new(group_id=None) as consumer:
        assert list(consumer.until_end()) == []
        orders.admin.create_partitions({orders.name: 3})
        block_until(lambda: len(orders.admin.describe_topics([orders.name])[0].partitions) == 3)
        orders.write(3, partitions=3)
        assert values(consumer.until_end()) == [0, 1, 2]


def test_a_loop_without_topics_is_refused(servers):
    consumer = sync.Consumer(bootstrap_servers=servers)
    with consumer, pytest.raises(ValueError, match="no topics"):
        list(consumer.until_end())


def test_batches_are_full_while_records_arrive(orders, new):
    orders.write(53)
    with new() as consumer:
        batches = list(consumer.batches(10, DEADLINE_MS, until_end=True))
    assert [len(each) for each in batches] == [10] * 5 + [3]
    for partition in range(2):
        read = [each.value for each in itertools.chain(*batches) if each.partition == partition]
        assert read == list(range(partition, 53, 2))


@pytest.mark.parametrize("size", [2, 100])
def test_a_batch_is_processed_when_the_next_is_asked_for(orders, new, size, caplog):
    with sync.Producer(bootstrap_servers=orders.servers) as producer:
        producer.send_many(orders.name, [b"0"] * (3 * size), partition=0)
    with new() as consumer:
        assert len(list(itertools.islice(consumer.batches(size, DEADLINE_MS), 2))) == 2
    assert orders.committed() == {0: size}
    assert f"offset {size} and {size - 1} more: call commit(record)" in caplog.text


def test_a_batch_ends_after_its_time(orders, new):
    orders.write(1)
    with new() as consumer:
        assert values(next(consumer.batches(timeout_ms=1))) == [0]


def test_a_bad_record_ends_its_batch_and_the_loop_can_go_on(orders, new):
    orders.write(12, partitions=1)
    with new(value_deserializer=lambda data: int(data.replace(b"7", b"?"))) as consumer:
        got, batches = [], consumer.batches(5, DEADLINE_MS, until_end=True)
        with pytest.raises(DeserializationError) as caught:
            got.extend(map(values, batches))
        assert got == [[0, 1, 2, 3, 4], [5, 6]]
        consumer.seek(*caught.value.seek_to)
        assert list(map(values, batches)) == [[8, 9, 10, 11]]


LOOPS = {
    "for": lambda consumer: consumer,
    "until_end": lambda consumer: consumer.until_end(),
    "batches": lambda consumer: consumer.batches(1, until_end=True),
}


@pytest.mark.parametrize("form", LOOPS)
async def test_a_cancelled_step_does_not_end_the_loop(orders, form):
    orders.write(3)
    async with Consumer(orders.name, **orders.options, **KAFKAS_RULE) as consumer:
        steps = aiter(LOOPS[form](consumer))
        for _ in range(2):
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(0):
                    await anext(steps)
        assert all([await anext(steps, None) for _ in range(3)])
        assert form == "for" or await anext(steps, None) is None


@pytest.mark.parametrize("inner", ["batches", "getmany"])
def test_a_loop_stops_at_a_bad_record_that_a_call_inside_it_has_met(orders, new, inner):
    with sync.Producer(bootstrap_servers=orders.servers, linger_ms=60_000) as producer:
        producer.send_many(orders.name, [b"0", b"1", b"?", b"3"], partition=0)
    with new() as consumer:
        records = iter(consumer)
        assert next(records).value == 0
        [rest] = consumer.getmany().values() if inner == "getmany" else [next(consumer.batches())]
        assert values(rest) == [1]
        with pytest.raises(DeserializationError):
            next(records)


@pytest.mark.parametrize("goes_on", [False, True])
def test_ctrl_c_in_a_batch_loses_no_record(orders, new, goes_on):
    def deserialize(data: bytes) -> int:
        if data == b"7" and next(interrupts, False):
            raise Interrupt
        return int(data)

    class Interrupt(BaseException): ...

    got, interrupts = [], iter([True])
    orders.write(10, partitions=1)
    with new(value_deserializer=deserialize) as consumer:
        batches = consumer.batches(5, DEADLINE_MS)
        with pytest.raises(Interrupt):
            got.extend(map(values, batches))
        assert got == [[0, 1, 2, 3, 4]]
        assert not goes_on or values(next(batches)) == [5, 6, 7, 8, 9]
    assert orders.committed() == {0: 5}


async def test_no_commit_covers_records_that_are_being_collected(orders):
    name, seen = TopicPartition(orders.name, 0), []
    orders.write(13, partitions=1)
    options = orders.options | {"auto_commit_interval_ms": 1, "value_deserializer": seen.append}
    async with Consumer(orders.name, **options, **KAFKAS_RULE) as consumer:
        batches = consumer.batches(10, DEADLINE_MS)
        await anext(batches)
        collecting = asyncio.ensure_future(anext(batches))
        await until(lambda: len(seen) == 13)
        await consumer.commit()
        assert await consumer.committed(name) == await consumer.position(name) == 10
        collecting.cancel()
        assert (await consumer.getone()).offset == 10
    assert orders.committed() == {0: 10}


@pytest.mark.parametrize("kind", [Consumer, sync.Consumer])
@pytest.mark.parametrize(
    "arguments", [(0,), (1.5,), (True,), (1, -1), (1, None), (1, float("nan"))]
)
def test_bad_arguments_of_batches_are_refused_at_once(kind, arguments):
    with pytest.raises((TypeError, ValueError), match=r"^(size|timeout_ms) must be"):
        kind().batches(*arguments)


READS = {
    "for": lambda consumer: next(iter(consumer)),
    "until_end": lambda consumer: next(iter(consumer.until_end())),
    "batches": lambda consumer: next(iter(consumer.batches(1))),
    "getone": lambda consumer: consumer.getone(),
    "getmany": lambda consumer: consumer.getmany(DEADLINE_MS, 1),
}


@pytest.mark.parametrize("read", READS)
def test_a_thread_cannot_read_beside_the_loop_of_another(orders, read):
    orders.write(10, partitions=1)
    with (
        sync.Consumer(orders.name, **orders.options, **KAFKAS_RULE, **NO_TIMER) as consumer,
        ThreadPoolExecutor(1) as pool,
    ):
        for record in consumer:
            with pytest.raises(RuntimeError, match="another task or thread is reading"):
                pool.submit(READS[read], consumer).result()
            if record.offset == 2:
                break
        assert orders.committed() == {}
        assert pool.submit(READS[read], consumer).result()
    assert orders.committed() == {0: 3}


def test_nor_can_a_thread_that_has_the_context_of_the_looping_one(orders):
    """On a free-threaded build, each new thread has the context of its creator."""
    orders.write(3, partitions=1)
    aiter(Consumer(orders.name, **orders.options))  # An async iterator that no task has begun
    with (
        sync.Consumer(orders.name, **orders.options, **KAFKAS_RULE) as consumer,
        ThreadPoolExecutor(1) as pool,
    ):
        for _ in consumer:
            with pytest.raises(RuntimeError, match="another task or thread is reading"):
                pool.submit(contextvars.copy_context().run, consumer.getone).result()
            break


def test_threads_may_pass_a_consumer_and_its_loop_on(orders):
    def in_new_thread(function, *arguments) -> None:
        thread = threading.Thread(target=lambda: got.append(function(*arguments).offset))
        thread.start()
        thread.join(DEADLINE_S)

    got = []
    orders.write(6, partitions=1)
    with sync.Consumer(orders.name, **orders.options, **KAFKAS_RULE) as consumer:
        records = iter(consumer)
        for _ in range(3):
            in_new_thread(next, records)
            in_new_thread(consumer.getone)
    assert got == list(range(6))


@pytest.mark.parametrize("options", [{"enable_auto_commit": False}, {"group_id": None}], ids=str)
def test_threads_may_share_a_consumer_without_automatic_commits(orders, to_end, options):
    orders.write(200)
    options = orders.options | {"value_deserializer": int} | options
    with sync.Consumer(orders.name, **options) as consumer, ThreadPoolExecutor(3) as pool:
        parts = pool.map(lambda _: list(to_end(consumer)), range(3))
        assert values(itertools.chain(*parts)) == list(range(200))


async def test_a_task_cannot_read_beside_another(orders):
    async def read_after(event: asyncio.Event, read) -> None:
        await event.wait()
        await read()

    orders.write(2, partitions=1)
    async with Consumer(orders.name, **orders.options, **KAFKAS_RULE) as consumer:
        has_record = asyncio.Event()
        reads = [consumer.getone, lambda: anext(aiter(consumer)), lambda: anext(consumer.batches())]
        others = [asyncio.create_task(read_after(has_record, each)) for each in reads]
        async for _ in consumer:
            has_record.set()
            for other in others:
                with pytest.raises(RuntimeError, match="another task or thread is reading"):
                    await other
            assert (await asyncio.wait_for(consumer.getone(), DEADLINE_S)).offset == 1
            break
        waits = await asyncio.gather(consumer.getmany(1), consumer.getone(), return_exceptions=True)
        assert waits[0] == {}
        assert "another task or thread is reading" in str(waits[1])


@pytest.mark.parametrize("enable_auto_commit", [True, False])
def test_a_commit_in_finally_leaves_out_the_failed_record(orders, new, enable_auto_commit, caplog):
    orders.write(10, partitions=1)
    with contextlib.suppress(OSError), new(enable_auto_commit=enable_auto_commit) as consumer:
        try:
            for record in consumer:
                if record.value == 3:
                    raise OSError
        finally:
            consumer.commit()
    assert orders.committed() == {0: 3}
    assert (WARNING in caplog.text) == enable_auto_commit


def test_a_commit_in_a_handler_leaves_the_last_record_to_the_next_commit(orders, new):
    orders.write(10, partitions=1)
    with new(enable_auto_commit=False) as consumer:
        records = iter(consumer)
        try:
            raise OSError(next(records), next(records))
        except OSError:
            consumer.commit()
        assert orders.committed() == {0: 1}
        consumer.commit()
        assert orders.committed() == {0: 2}
        assert next(records).value == 2
    assert orders.committed() == {0: 2}


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_a_shielded_commit_sees_the_exception_of_its_caller(orders, is_cancelled):
    async def work() -> None:
        try:
            async for record in consumer:
                if record.offset == 3:
                    raise asyncio.CancelledError if is_cancelled else OSError
        finally:
            await asyncio.shield(consumer.commit())

    orders.write(10, partitions=1)
    async with Consumer(orders.name, **orders.options, **KAFKAS_RULE) as consumer:
        await asyncio.gather(work(), return_exceptions=True)
    assert orders.committed() == {0: 3}


async def test_commit_is_a_coroutine_function_for_mocks():
    assert inspect.iscoroutinefunction(Consumer.commit)
    await mock.create_autospec(Consumer, instance=True).commit()


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
async def test_a_member_ends_with_its_own_partitions(orders, protocol):
    options = orders.options | {"group_protocol": protocol, "value_deserializer": int}
    orders.write(10)
    async with Consumer(orders.name, **options, **KAFKAS_RULE) as other:
        await other.getone()
        other.pause(*other.assignment())
        other.seek((orders.name, 0), 0)
        other.seek((orders.name, 1), 0)
        polling = asyncio.create_task(other.getmany(DEADLINE_MS))
        async with Consumer(orders.name, **options, **KAFKAS_RULE) as consumer:
            got = [each async for each in consumer.until_end()]
            ((_, partition),) = consumer.assignment()
        polling.cancel()
        await asyncio.wait([polling])
    assert values(got) == list(range(partition, 10, 2))
