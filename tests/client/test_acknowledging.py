"""By default, a consumer commits only what the program has acknowledged.

tests/kafka runs these tests with Apache Kafka too. consume/test_interrupted_loops.py has those with
crashes and seeks at random times.
"""

import asyncio
import contextlib
import copy
import itertools
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from random import Random

import pytest

from minikafka import (
    Consumer,
    DeserializationError,
    KafkaError,
    KafkaTimeout,
    RebalanceListener,
    TopicPartition,
    sync,
)
from minikafka.client import consumer as consumer_module
from minikafka.client.blocking import lending
from minikafka.client.record import records_in

from ..support.waiting import DEADLINE_MS, DEADLINE_S, block_until, until
from .orders import NO_TIMER, WARNING
from .orders import new as new
from .orders import orders as orders
from .orders import servers as servers

pytestmark = pytest.mark.slow

REFUSAL = "asks for more records, but has not acknowledged"
READS = {
    "for": iter,
    "until_end": lambda consumer: iter(consumer.until_end()),
    "batches": lambda consumer: iter(consumer.batches(2, DEADLINE_MS)),
    "getone": lambda consumer: iter(consumer.getone, None),
    "getmany": lambda consumer: iter(lambda: consumer.getmany(DEADLINE_MS, 2), None),
}
ASYNC_READS = {
    "for": lambda consumer: anext(aiter(consumer)),
    "batches": lambda consumer: anext(consumer.batches(2, DEADLINE_MS)),
    "getone": lambda consumer: consumer.getone(),
    "getmany": lambda consumer: consumer.getmany(DEADLINE_MS, 2),
}


@pytest.fixture(autouse=True)
def _no_checks_on_time(monkeypatch):
    """Let no time limit hide a missing check."""
    monkeypatch.setattr(lending, "OFFER_S", 10**6)


def write_one_batch(orders, count: int) -> None:
    with sync.Producer(bootstrap_servers=orders.servers, linger_ms=60_000) as producer:
        producer.send_many(orders.name, [b"%d" % each for each in range(count)], partition=0)


def offsets(result) -> list[int]:
    return [each.offset for each in records_in(result)]


@pytest.mark.parametrize("deserializer", [None, int])
@pytest.mark.parametrize("read", READS)
def test_a_read_is_refused_until_the_last_one_is_acknowledged(
    orders, new, read, deserializer, caplog
):
    write_one_batch(orders, 20)
    with new(value_deserializer=deserializer) as consumer:
        results = READS[read](consumer)
        for _ in range(2):
            consumer.acknowledge(next(results))
        third = next(results)
        first_open = offsets(third)[0]
        for _ in range(2):
            with pytest.raises(
                RuntimeError, match=f"{REFUSAL} {orders.name}-0 offset {first_open}"
            ):
                next(results)
        consumer.acknowledge(third)
        fourth = offsets(next(results))
        assert fourth[0] == offsets(third)[-1] + 1
    assert orders.committed() == {0: fourth[0]}
    assert caplog.text.count(f"{WARNING} {orders.name}-0 offset {fourth[0]}") == 1


def test_a_batch_needs_all_its_records_also_if_the_program_has_changed_the_list(orders, new):
    write_one_batch(orders, 20)
    with new(value_deserializer=None) as consumer:
        batches = iter(consumer.batches(3, DEADLINE_MS))
        batch = next(batches)
        first = batch.pop(0)
        consumer.acknowledge(batch)
        with pytest.raises(RuntimeError, match=REFUSAL):
            next(batches)
        consumer.acknowledge(copy.copy(first))
        assert offsets(next(batches)) == [3, 4, 5]


@pytest.mark.parametrize("assigns", [False, True])
def test_a_restart_returns_the_open_record_again(orders, new, assigns):
    orders.write(5, partitions=1)
    consumer = new()
    if assigns:
        consumer.unsubscribe()
        consumer.assign([(orders.name, 0)])
    with consumer:
        consumer.acknowledge(consumer.getone())
        assert consumer.getone().offset == 1
    with consumer:
        assert consumer.getone().offset == 1


@pytest.mark.parametrize("options", [{}, {"enable_auto_commit": True}], ids=str)
def test_commits_go_on_while_the_program_works(orders, options):
    orders.write(5, partitions=1)
    options = orders.options | options | {"auto_commit_interval_ms": 10}
    with sync.Consumer(orders.name, **options) as consumer:
        for record in itertools.islice(consumer, 3):
            block_until(lambda: orders.committed().get(0, 0) == record.offset)  # noqa: B023
            if "enable_auto_commit" not in options:
                consumer.acknowledge(record)


def test_the_end_of_a_loop_commits_at_once(orders, new, caplog):
    orders.write(9)
    with new(**NO_TIMER) as consumer:
        for batch in consumer.batches(4, DEADLINE_MS, until_end=True):
            assert orders.committed() == {}
            consumer.acknowledge(batch)
        assert orders.committed() == {0: 5, 1: 4}
    assert not caplog.messages


def test_the_end_of_a_loop_commits_nothing_without_automatic_commits(orders, new):
    orders.write(4)
    with new(enable_auto_commit=False) as consumer:
        assert len(list(consumer.until_end())) == 4
    assert orders.committed() == {}


@pytest.mark.parametrize("is_open_at_end", [False, True])
def test_a_refused_commit_at_the_end_is_raised(orders, new, shared_broker, is_open_at_end):
    def export() -> None:
        with new(max_unacknowledged=9) as consumer:
            records = []
            for record in consumer.until_end():
                (records.append if is_open_at_end else consumer.acknowledge)(record)
            consumer.acknowledge(records)

    orders.write(4)
    refusing = shared_broker.faults.error("OffsetCommit", "GROUP_AUTHORIZATION_FAILED")
    with refusing, pytest.raises(KafkaError, match="not committed"):
        export()


@pytest.mark.parametrize("end", ["finished", "unfinished", "exception", "another read"])
def test_close_checks_the_records_that_were_open_at_the_end(orders, new, end, caplog):
    orders.write(4, partitions=1)
    expected = {
        "unfinished": pytest.raises(RuntimeError, match=r"closed before .* offset 2, so"),
        "exception": pytest.raises(ZeroDivisionError),
    }
    with expected.get(end, contextlib.nullcontext()), new(max_unacknowledged=9) as consumer:
        records = list(consumer.until_end())
        consumer.acknowledge([each for each in records if end == "finished" or each.offset != 2])
        if end == "exception":
            raise ZeroDivisionError
        if end == "another read":
            assert consumer.getmany() == {}
    assert orders.committed() == {0: 4 if end == "finished" else 2}
    assert (WARNING in caplog.text) == (end != "finished")


@pytest.mark.parametrize("read", ["for", "getone", "getmany"])
def test_a_read_waits_at_the_limit(orders, new, read):
    write_one_batch(orders, 20)
    with new(max_unacknowledged=3, default_api_timeout_ms=DEADLINE_MS) as consumer:
        results, got = READS[read](consumer), []
        while len(got) < 3:
            got += records_in(next(results))
        assert offsets(got) == [0, 1, 2]
        assert consumer.getmany(1) == {}
        with pytest.raises(KafkaTimeout, match=r"max_unacknowledged is 3, .* offset 0 and 2 more"):
            consumer.getone(1)
        consumer.acknowledge(got[1])
        assert offsets(next(results)) == [3]
        consumer.commit()
        assert orders.committed() == {}
        consumer.commit(got[0])
        assert orders.committed() == {0: 2}


def test_a_thread_takes_no_more_than_the_limit_without_the_loop(orders):
    write_one_batch(orders, 20)
    with sync.Consumer(orders.name, **orders.options, max_unacknowledged=3) as consumer:
        assert offsets([consumer.getone() for _ in range(3)]) == [0, 1, 2]
        with pytest.raises(KafkaTimeout):
            consumer.getone(1)


def test_a_batch_is_full_although_it_exceeds_the_limit(orders, new):
    write_one_batch(orders, 20)
    with new(max_unacknowledged=3) as consumer:
        assert offsets(next(consumer.batches(5, DEADLINE_MS))) == [0, 1, 2, 3, 4]
        assert consumer.getmany(1) == {}


async def test_an_acknowledgement_of_another_thread_wakes_the_read(orders, monkeypatch):
    monkeypatch.setattr(consumer_module, "CHECK_MS", 10**9)
    orders.write(2, partitions=1)
    options = orders.options | {"fetch_max_wait_ms": 10**6}  # No response wakes the read.
    async with Consumer(orders.name, **options, max_unacknowledged=1) as consumer:
        first = await consumer.getone()
        second = asyncio.create_task(consumer.getone(10**9))
        await until(lambda: consumer._open.wake)
        threading.Thread(target=consumer.acknowledge, args=[first]).start()
        assert (await asyncio.wait_for(second, DEADLINE_S)).offset == 1


@pytest.mark.parametrize("form", ["until_end", "batches"])
def test_no_commit_passes_a_record_in_a_pool(orders, form):
    def process(result) -> None:
        for _ in range(random.randrange(3)):
            check_commits()
        done.update(each[1:3] for each in records_in(result))
        consumer.commit(result) if random.random() < 0.2 else consumer.acknowledge(result)

    def check_commits() -> None:
        for partition, end in orders.committed().items():
            assert all((partition, offset) in done for offset in range(end))

    orders.write(200)
    random, done = Random(0), Counter()
    options = orders.options | {"max_unacknowledged": 20, "auto_commit_interval_ms": 1}
    with sync.Consumer(orders.name, **options) as consumer, ThreadPoolExecutor(4) as pool:
        loop = consumer.batches(3, until_end=True) if form == "batches" else consumer.until_end()
        for job in [pool.submit(process, each) for each in loop]:
            job.result()
    assert (len(done), set(done.values()), orders.committed()) == (200, {1}, {0: 100, 1: 100})


@pytest.mark.parametrize("end", ["rebalance", "close"])
async def test_what_a_listener_waits_for_is_committed(orders, end):
    class Listener(RebalanceListener):
        def on_partitions_revoked(self, revoked) -> None:
            consumer.acknowledge(records)

    orders.write(3, partitions=1)
    async with Consumer(**orders.options, max_unacknowledged=3) as consumer:
        consumer.subscribe([orders.name], listener=Listener())
        records = [await consumer.getone() for _ in range(3)]
        if end == "rebalance":
            async with Consumer(orders.name, **orders.options):
                while len(consumer.assignment()) != 1:  # The read waits at its limit meanwhile.
                    assert await consumer.getmany(20) == {}
                assert orders.committed() == {0: 3}
    assert orders.committed() == {0: 3}


@pytest.mark.parametrize(("end", "limit"), [("close", None), ("close", 3), ("rebalance", 3)])
async def test_a_listener_gets_the_position_at_which_the_next_owner_starts(orders, end, limit):
    class Listener(RebalanceListener):
        async def on_partitions_revoked(self, revoked) -> None:
            if not seen:
                seen.extend([await consumer.position(name), consumer.positions()[name]])
                await consumer.commit({name: seen[0]})

    write_one_batch(orders, 3)
    name, seen = TopicPartition(orders.name, 0), []
    async with Consumer(**orders.options, max_unacknowledged=limit) as consumer:
        consumer.subscribe([orders.name], listener=Listener())
        consumer.acknowledge((await anext(consumer.batches(3, DEADLINE_MS)))[0])
        assert await consumer.position(name) == 3
        if end == "rebalance":
            async with Consumer(orders.name, **orders.options):
                while not seen:
                    await consumer.getmany(20)
    assert (seen, orders.committed()) == ([1, 1], {0: 1})


def test_a_commit_of_the_position_passes_no_record_in_a_pool(orders, new):
    orders.write(3, partitions=1)
    name = TopicPartition(orders.name, 0)
    with new(max_unacknowledged=3) as consumer:
        consumer.acknowledge(consumer.getone())
        consumer.getone()
        consumer.commit({name: consumer.position(name)})
    assert orders.committed() == {0: 1}


@pytest.mark.parametrize(("then", "committed"), [("close", 3), ("read", 1), ("seek", 2)])
def test_a_chosen_offset_stays_until_the_consumer_moves(orders, new, then, committed):
    orders.write(5, partitions=1)
    name = TopicPartition(orders.name, 0)
    consumer = new()
    consumer.unsubscribe()
    consumer.assign([name])
    with consumer:
        assert consumer.position(name) == 0
        consumer.commit({name: 3})
        if then == "read":
            consumer.acknowledge(consumer.getone())
        if then == "seek":
            consumer.seek(name, 2)
    assert orders.committed() == {0: committed}


@pytest.mark.parametrize("read", ASYNC_READS)
async def test_a_signal_at_any_point_of_a_read_commits_no_record(orders, read):
    class Signal(BaseException):
        """Like the exception of a signal handler, which would end the test run."""

    def interrupt(frame, event, _) -> None:
        # Python runs signal handlers when a function begins, and when a built-in one returns.
        is_ours = frame.f_globals["__name__"].startswith("minikafka.client.consume")
        is_ours &= frame.f_code.co_name != "__iter__"  # Closing a generator counts as a call here.
        is_reading = is_ours and asyncio.current_task() is task
        if is_reading and event in ("call", "c_return") and next(points) == point:
            raise Signal

    write_one_batch(orders, 5)
    name, task = TopicPartition(orders.name, 0), asyncio.current_task()
    async with Consumer(**orders.options) as consumer:
        consumer.assign([name])
        for point in itertools.count():  # noqa: B007 (`interrupt` reads it)
            consumer.seek(name, 0)
            consumer.acknowledge(await consumer.getone())
            points = itertools.count()
            sys.setprofile(interrupt)
            try:
                with contextlib.suppress(Signal):
                    await ASYNC_READS[read](consumer)
                    break
            finally:
                sys.setprofile(None)
            await consumer.commit()
            assert await consumer.committed(name) == 1
    assert point > 10


def test_assign_warns_only_of_the_partitions_that_it_gives_up(orders, caplog):
    orders.write(4, partitions=1)
    first, second = (TopicPartition(orders.name, index) for index in range(2))
    with sync.Consumer(**orders.options) as consumer:
        consumer.assign([first])
        consumer.acknowledge(consumer.getone())
        consumer.getone()
        consumer.assign([first, second])
        block_until(lambda: orders.committed() == {0: 1})
        assert not caplog.messages
        consumer.assign([second])
        block_until(lambda: WARNING in caplog.text)
        assert consumer.getmany() == {}


def test_commit_is_refused_if_the_program_never_acknowledges(orders, new):
    orders.write(2, partitions=1)
    with new() as consumer:
        consumer.getone()
        with pytest.raises(RuntimeError, match=r"commit\(\) covers only acknowledged records"):
            consumer.commit()
        with contextlib.suppress(OSError):
            try:
                raise OSError
            finally:
                consumer.commit()
    assert orders.committed() == {}


async def test_a_listener_may_commit_at_close_before_the_first_acknowledgement(orders):
    class Listener(RebalanceListener):
        async def on_partitions_revoked(self, revoked) -> None:
            results.append(await consumer.commit())

    orders.write(2, partitions=1)
    results = []
    async with Consumer(**orders.options) as consumer:
        consumer.subscribe([orders.name], listener=Listener())
        await consumer.getone()
    assert (results, orders.committed()) == ([None], {})


@pytest.mark.parametrize("options", [{}, {"enable_auto_commit": False}], ids=str)
@pytest.mark.parametrize("read", ["batches", "getmany"])
def test_commit_takes_a_batch(orders, new, read, options):
    orders.write(7)
    with new(**options) as consumer:
        if read == "batches":
            consumer.commit(next(consumer.batches(7, DEADLINE_MS))[::-1])
        while read == "getmany" and sum(orders.committed().values()) < 7:
            consumer.commit(consumer.getmany(DEADLINE_MS))
        assert orders.committed() == {0: 4, 1: 3}
        assert consumer.getmany() == {}


def test_a_transaction_takes_a_batch(orders, new, servers):
    orders.write(7)
    producer = sync.Producer(bootstrap_servers=servers, transactional_id=orders.name)
    with producer, new(enable_auto_commit=False) as consumer:
        batch = next(consumer.batches(7, DEADLINE_MS))
        with producer.transaction():
            producer.send_offsets_to_transaction(batch, consumer.group_metadata())
        assert [consumer.committed((orders.name, each)) for each in range(2)] == [4, 3]


@pytest.mark.parametrize("subscribes_again", [False, True])
def test_a_transaction_is_refused_and_ends_the_automatic_commits(orders, new, subscribes_again):
    orders.write(2, partitions=1)
    with new(**NO_TIMER) as consumer:
        consumer.acknowledge(consumer.getone())
        with pytest.raises(RuntimeError, match="needs a consumer with enable_auto_commit=False"):
            consumer.group_metadata()
        if subscribes_again:
            consumer.unsubscribe()
            consumer.subscribe([orders.name])
        for record in consumer.until_end():
            consumer.acknowledge(record)
    assert orders.committed() == {}


@pytest.mark.parametrize("read", READS)
def test_a_record_that_cannot_be_decoded_is_not_open(orders, new, read):
    def read_on() -> None:
        while 5 not in got:
            consumer.acknowledge(result := next(results))
            got.extend(offsets(result))

    write_one_batch(orders, 6)
    with new(value_deserializer=lambda data: 1 / (int(data) - 3)) as consumer:
        results, got = READS[read](consumer), []
        with pytest.raises(DeserializationError) as caught:
            read_on()
        consumer.commit()
        assert orders.committed() == {0: 3}
        consumer.seek(*caught.value.seek_to)
        read_on()
    assert (got, orders.committed()) == ([0, 1, 2, 4, 5], {0: 6})


def test_without_a_group_nothing_has_to_be_acknowledged(orders, new):
    orders.write(4)
    with new(group_id=None, max_unacknowledged=1) as consumer:
        consumer.acknowledge(consumer.getone())
        assert len(list(consumer.until_end())) == 3


async def test_the_commit_of_a_task_leaves_the_records_of_other_tasks_open(orders):
    async def job(record) -> None:
        await consumer.commit(record if 1 / (record.offset - 2) else None)

    write_one_batch(orders, 5)
    async with Consumer(orders.name, **orders.options) as consumer:
        batch = await anext(consumer.batches(5, DEADLINE_MS))
        await asyncio.gather(*map(job, batch), return_exceptions=True)
        with pytest.raises(RuntimeError, match=f"{REFUSAL} {orders.name}-0 offset 2:"):
            await consumer.getmany()
    assert orders.committed() == {0: 2}


async def test_only_the_reading_thread_commits_earlier_records_too(orders):
    write_one_batch(orders, 5)
    with sync.Consumer(orders.name, **orders.options) as consumer:
        batch = next(consumer.batches(5, DEADLINE_MS))
        await asyncio.to_thread(consumer.commit, batch[3])
        await asyncio.to_thread(consumer.commit, {(orders.name, 0): 5})
        assert orders.committed() == {}
        consumer.commit(batch[1])
        assert orders.committed() == {0: 2}


@pytest.mark.parametrize("is_automatic", [True, False])
def test_offsets_acknowledge_nothing_during_an_exception(orders, new, is_automatic):
    write_one_batch(orders, 5)
    options = {} if is_automatic else {"enable_auto_commit": False}
    with contextlib.suppress(OSError), new(**options) as consumer:
        try:
            consumer.commit(next(consumer.batches(5, DEADLINE_MS))[1])
            raise OSError
        finally:
            consumer.commit({(orders.name, 0): consumer.position((orders.name, 0))})
    assert orders.committed() == {0: 2 if is_automatic else 5}
