"""A consumer with default options skips no record, and gets none of an aborted transaction.

tests/kafka runs these tests with Apache Kafka too.
"""

import asyncio
import contextlib
import itertools
from collections import Counter
from random import Random
from types import SimpleNamespace

import pytest

from minikafka import (
    Consumer,
    RebalanceListener,
    TopicPartition,
    Worker,
    sync,
)
from minikafka.transport.connector import Connector
from minikafka.ui.flow.member import Member

from ..support.waiting import DEADLINE_MS, block_until, until
from .orders import WARNING, Orders
from .orders import orders as orders
from .orders import servers as servers

pytestmark = pytest.mark.slow

READS = ["for", "getone", "getmany"]
OWN_LOOPS = ["until_end", "batches"]
INTERRUPTED_ENDS = ["caught", "raised", "finally", "commit in finally", "exit", "unsubscribe"]


class Run:
    """One run of a program, which stops in or after its record with the number `length`."""

    def __init__(self, done: Counter, read: str, end: str, length: int) -> None:
        self.done, self.read, self.end, self.left = done, read, end, length

    def process(self, consumer, records) -> None:
        for record in records:
            self.left -= 1
            if self.left == 0 and self.end != "commit":
                raise SystemExit(0) if self.end == "exit" else ConnectionError
            self.done[int(record.value)] += 1
            consumer.acknowledge(record)

    @property
    def inside(self):
        is_caught = self.end in ("caught", "unsubscribe")
        return contextlib.suppress(ConnectionError) if is_caught else contextlib.nullcontext()

    def blocking(self, consumer) -> None:
        closing = contextlib.closing(consumer.start()) if self.end in ("finally", "exit") else None
        with contextlib.suppress(ConnectionError, SystemExit), closing or consumer:
            with self.inside:
                try:
                    self._read_blocking(consumer)
                finally:
                    if self.end in ("commit", "commit in finally"):
                        consumer.commit()
            if self.end == "unsubscribe":
                consumer.unsubscribe()

    async def in_asyncio(self, consumer) -> None:
        with contextlib.suppress(ConnectionError, SystemExit):
            async with contextlib.AsyncExitStack() as stack:
                if self.end in ("finally", "exit"):
                    stack.push_async_callback((await consumer.start()).close)
                else:
                    await stack.enter_async_context(consumer)
                with self.inside:
                    try:
                        await self._read(consumer)
                    finally:
                        if self.end in ("commit", "commit in finally"):
                            await consumer.commit()
                if self.end == "unsubscribe":
                    await consumer.unsubscribe()

    def _loop(self, consumer):
        if self.read == "batches":
            return consumer.batches(self.left if self.end == "commit" else 7, 20)
        return consumer.until_end() if self.read == "until_end" else consumer

    def _read_blocking(self, consumer) -> None:
        records = iter(self._loop(consumer))
        while self.left > 0:
            if self.read == "getmany":
                limit = self.left if self.end == "commit" else 7
                self.process(consumer, itertools.chain(*consumer.getmany(100, limit).values()))
            elif self.read == "batches":
                self.process(consumer, next(records))
            else:
                self.process(
                    consumer, [consumer.getone() if self.read == "getone" else next(records)]
                )

    async def _read(self, consumer) -> None:
        records = aiter(self._loop(consumer))
        while self.left > 0:
            if self.read == "getmany":
                limit = self.left if self.end == "commit" else 7
                self.process(
                    consumer, itertools.chain(*(await consumer.getmany(100, limit)).values())
                )
            elif self.read == "batches":
                self.process(consumer, await anext(records))
            else:
                self.process(
                    consumer,
                    [await (consumer.getone() if self.read == "getone" else anext(records))],
                )


@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.long) for n in (1, 2))])
@pytest.mark.parametrize("ends", [INTERRUPTED_ENDS, ["commit"]], ids=["interrupted", "clean"])
@pytest.mark.parametrize("is_blocking", [True, False], ids=["blocking", "asyncio"])
def test_no_end_of_a_program_skips_a_record(orders, is_blocking, ends, seed, caplog):
    random, done = Random(seed), Counter()

    def run(read: str, end: str, length: int) -> None:
        program = Run(done, read, end, length)
        if is_blocking:
            program.blocking(sync.Consumer(orders.name, **orders.options))
        else:
            asyncio.run(program.in_asyncio(Consumer(orders.name, **orders.options)))

    ways = list(itertools.product(READS + OWN_LOOPS, ends))
    random.shuffle(ways)
    for read, end in ways:
        length = random.randint(1, 12)
        orders.write(length + random.randrange(8))
        caplog.clear()
        run(read, end, length)
        assert caplog.text.count(WARNING) == (end != "commit"), (read, end)
        # Each record that this run has not processed is still there.
        with sync.Consumer(orders.name, **orders.options) as rest:
            for record in rest.until_end():
                done[int(record.value)] += 1
                rest.acknowledge(record)
        assert done == Counter(range(orders.count)), (read, end)


async def work(orders: Orders, done: list[int], count: int) -> None:
    consumer = Consumer(orders.name, **orders.options)
    async with Worker(consumer, lambda record: done.append(int(record.value))) as worker:
        await worker.run(until=lambda _: len(done) >= count)


async def flow(orders: Orders, done: list[int], count: int) -> None:
    reader = SimpleNamespace(bootstrap_servers=orders.servers, connector=Connector())
    member = Member(reader, orders.name, orders.name, "m", 1, lambda e: done.append(int(e.value)))
    running = asyncio.create_task(member.run())
    await until(lambda: len(done) >= count)
    member.stop()
    await running


@pytest.mark.parametrize("run", [work, flow])
async def test_our_own_consumers_repeat_nothing_after_a_clean_stop(orders, run, caplog):
    done = []
    for _ in range(3):
        orders.write(30)
        await run(orders, done, orders.count - 15)
    await run(orders, done, orders.count)
    assert sorted(done) == list(range(orders.count))
    assert WARNING not in caplog.text


@pytest.mark.parametrize("end", ["close", "unsubscribe", "listener"])
def test_the_records_before_the_last_one_are_committed(orders, end, caplog):
    class Listener(RebalanceListener):
        def on_partitions_revoked(self, revoked):
            consumer.commit()

    orders.write(10, partitions=1)
    with sync.Consumer(**orders.options, enable_auto_commit=end != "listener") as consumer:
        consumer.subscribe([orders.name], listener=Listener())
        assert [each.offset for each in itertools.islice(consumer, 4)] == [0, 1, 2, 3]
        if end == "unsubscribe":
            consumer.unsubscribe()
    assert orders.committed() == {0: 3}
    assert caplog.text.count(WARNING) == (end != "listener")


def test_a_commit_of_some_records_acknowledges_only_these(orders):
    orders.write(10, partitions=1)
    with sync.Consumer(orders.name, **orders.options) as consumer:
        consumer.acknowledge(consumer.getone())
        (records,) = consumer.getmany(DEADLINE_MS).values()
        consumer.commit(records[1])
    assert orders.committed() == {0: 3}


def test_assign_commits_only_processed_records(orders):
    orders.write(10, partitions=1)
    first, second = (TopicPartition(orders.name, index) for index in range(2))
    with sync.Consumer(**orders.options, enable_auto_commit=True) as consumer:
        consumer.assign([first])
        assert [consumer.getone().offset for _ in range(2)] == [0, 1]
        consumer.assign([first, second])
        block_until(lambda: orders.committed() == {0: 1})
        assert consumer.getone().offset == 2
        consumer.assign([second])
        block_until(orders.committed)
    assert orders.committed() == {0: 2}


def test_a_poll_without_records_acknowledges_by_kafkas_rule(orders, caplog):
    orders.write(3, partitions=1)
    with sync.Consumer(orders.name, **orders.options, enable_auto_commit=True) as consumer:
        assert len(list(itertools.islice(consumer, 3))) == 3
        assert consumer.getmany() == {}
    assert orders.committed() == {0: 3}
    assert WARNING not in caplog.text


def test_close_keeps_the_offset_that_a_transaction_has_committed(orders, servers, caplog):
    orders.write(3, partitions=1)
    with (
        sync.Producer(bootstrap_servers=servers, transactional_id=orders.name) as producer,
        sync.Consumer(orders.name, **orders.options, enable_auto_commit=False) as consumer,
    ):
        for record in itertools.islice(consumer, 3):
            with producer.transaction():
                producer.send_offsets_to_transaction(record, consumer.group_metadata())
        assert consumer.committed((orders.name, 0)) == 3
    assert orders.committed() == {0: 3}
    assert WARNING not in caplog.text


def test_a_group_reads_old_records_and_added_partitions(orders):
    def read(count: int) -> list[int]:
        with sync.Consumer(orders.name, **orders.options) as consumer:
            consumer.acknowledge(records := next(consumer.batches(count, DEADLINE_MS)))
        return sorted(int(each.value) for each in records)

    orders.write(4)
    assert read(4) == [0, 1, 2, 3]
    orders.admin.create_partitions({orders.name: 3})
    block_until(lambda: len(orders.admin.describe_topics([orders.name])[0].partitions) == 3)
    orders.write(6, partitions=3)
    orders.admin.delete_records({TopicPartition(orders.name, 0): 3})  # the record with 6
    assert read(5) == [4, 5, 7, 8, 9]


def test_a_consumer_gets_only_committed_records(orders, servers):
    with (
        sync.Producer(bootstrap_servers=servers, transactional_id=orders.name) as producer,
        sync.Consumer(orders.name, **orders.options, enable_auto_commit=False) as consumer,
    ):
        producer.begin_transaction()
        producer.send_and_wait(orders.name, b"aborted", partition=0)
        producer.abort_transaction()
        orders.write(1)
        assert consumer.getone().value == b"0"
        with producer.transaction():
            producer.send_and_wait(orders.name, b"committed", partition=0)
            assert consumer.getmany(100) == {}
        assert consumer.getone().value == b"committed"
