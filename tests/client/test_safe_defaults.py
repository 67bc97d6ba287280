"""A consumer with default options skips no record, and gets none of an aborted transaction.

tests/kafka runs these tests with Apache Kafka too.
"""

import asyncio
import contextlib
import itertools
import sys
from collections import Counter
from random import Random
from types import SimpleNamespace

import pytest

from minikafka import (
    ConfigChange,
    ConfigResource,
    Consumer,
    RebalanceListener,
    ShareConsumer,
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

    def process(self, records) -> None:
        for record in records:
            self.left -= 1
            if self.left == 0 and self.end != "commit":
                raise SystemExit(0) if self.end == "exit" else ConnectionError
            self.done[int(record.value)] += 1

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
            if self.end == "unsubscribe" and hasattr(consumer, "unsubscribe"):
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
                if self.end == "unsubscribe" and hasattr(consumer, "unsubscribe"):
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
                self.process(itertools.chain(*consumer.getmany(100, limit).values()))
            elif self.read == "batches":
                self.process(next(records))
            else:
                self.process([consumer.getone() if self.read == "getone" else next(records)])

    async def _read(self, consumer) -> None:
        records = aiter(self._loop(consumer))
        while self.left > 0:
            if self.read == "getmany":
                limit = self.left if self.end == "commit" else 7
                self.process(itertools.chain(*(await consumer.getmany(100, limit)).values()))
            elif self.read == "batches":
                self.process(await anext(records))
            else:
                self.process(
                    [await (consumer.getone() if self.read == "getone" else anext(records))]
                )


@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.long) for n in (1, 2))])
@pytest.mark.parametrize("ends", [INTERRUPTED_ENDS, ["commit"]], ids=["interrupted", "clean"])
@pytest.mark.parametrize("is_blocking", [True, False], ids=["blocking", "asyncio"])
@pytest.mark.parametrize("kind", [Consumer, ShareConsumer])
def test_no_end_of_a_program_skips_a_record(orders, kind, is_blocking, ends, seed, caplog):
    random, done = Random(seed), Counter()
    if kind is ShareConsumer:
        start = ConfigChange("share.auto.offset.reset", "earliest")
        orders.admin.incremental_alter_configs({ConfigResource.group(orders.name): [start]})

    def run(read: str, end: str, length: int) -> None:
        program = Run(done, read, end, length)
        if is_blocking:
            program.blocking(getattr(sync, kind.__name__)(orders.name, **orders.options))
        else:
            asyncio.run(program.in_asyncio(kind(orders.name, **orders.options)))

    ways = list(itertools.product(READS + OWN_LOOPS if kind is Consumer else READS, ends))
    random.shuffle(ways)
    for read, end in ways:
        length = random.randint(1, 12)
        orders.write(length + random.randrange(8))
        caplog.clear()
        run(read, end, length)
        assert caplog.text.count(WARNING) == (end != "commit"), (read, end)
        # Each record that this run has not processed is still there.
        with getattr(sync, kind.__name__)(orders.name, **orders.options) as rest:
            while len(done) < orders.count:
                done[int(rest.getone().value)] += 1
            while batches := rest.getmany(20):
                done.update(int(each.value) for each in itertools.chain(*batches.values()))
    assert sorted(done) == list(range(orders.count))
    assert ends != ["commit"] or set(done.values()) == {1}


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
    assert caplog.text.count(WARNING) == 1


def test_a_commit_of_some_records_confirms_only_these(orders):
    orders.write(10, partitions=1)
    with sync.Consumer(orders.name, **orders.options) as consumer:
        consumer.getone()
        (records,) = consumer.getmany(DEADLINE_MS).values()
        consumer.commit(records[1])
    assert orders.committed() == {0: 3}


def test_assign_commits_only_processed_records(orders):
    orders.write(10, partitions=1)
    first, second = (TopicPartition(orders.name, index) for index in range(2))
    with sync.Consumer(**orders.options) as consumer:
        consumer.assign([first])
        assert [consumer.getone().offset for _ in range(2)] == [0, 1]
        consumer.assign([first, second])
        assert consumer.committed(first) is None
        assert consumer.getone().offset == 2
        consumer.assign([second])
        block_until(orders.committed)
    assert orders.committed() == {0: 2}


def test_a_poll_without_records_confirms_the_earlier_ones(orders, caplog):
    orders.write(3, partitions=1)
    with sync.Consumer(orders.name, **orders.options) as consumer:
        assert len(list(itertools.islice(consumer, 3))) == 3
        assert consumer.getmany() == {}
    assert orders.committed() == {0: 3}
    assert WARNING not in caplog.text


def test_an_exit_with_status_0_commits_nothing(orders):
    orders.write(10, partitions=1)
    consumer = sync.Consumer(orders.name, **orders.options).start()
    with pytest.raises(SystemExit), contextlib.closing(consumer):
        sys.exit(len(list(itertools.islice(consumer, 4))) - 4)
    assert orders.committed() == {}


def test_close_keeps_the_offset_that_a_transaction_has_committed(orders, servers, caplog):
    orders.write(3, partitions=1)
    with (
        sync.Producer(bootstrap_servers=servers, transactional_id=orders.name) as producer,
        sync.Consumer(orders.name, **orders.options) as consumer,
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
            values = [int(consumer.getone().value) for _ in range(count)]
            consumer.commit()
        return sorted(values)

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
        sync.Consumer(orders.name, **orders.options) as consumer,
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
