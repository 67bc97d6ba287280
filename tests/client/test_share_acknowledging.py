"""By default, a share consumer accepts only the records that the program has acknowledged.

tests/kafka runs these tests with Apache Kafka too.
"""

import asyncio
import contextlib
import inspect
import multiprocessing
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from itertools import chain, product
from random import Random

import pytest

from minikafka import (
    ClientNotRunning,
    ConsumerRecord,
    DeserializationError,
    ErrorCode,
    KafkaError,
    NewTopic,
    ShareConsumer,
    ShareRecord,
    sync,
)

from ..support.waiting import DEADLINE_MS, DEADLINE_S, until
from .orders import Orders
from .orders import orders as orders
from .orders import servers as servers
from .shared_topic import Queue

pytestmark = pytest.mark.slow

WARNING = "because the program has not acknowledged them"
kinds = pytest.mark.parametrize(
    "kind", [sync.ShareConsumer, ShareConsumer], ids=["blocking", "asyncio"]
)


async def done(result):
    """Return the result of a call of either kind of consumer."""
    return await result if inspect.isawaitable(result) else result


@contextlib.asynccontextmanager
async def member(kind, orders: Orders, **options):
    consumer = await done(kind(orders.name, **orders.options | options).start())
    try:
        yield consumer
    finally:
        await done(consumer.close())


async def take(consumer, limit: int) -> list[ShareRecord]:
    return list(chain(*(await done(consumer.getmany(DEADLINE_MS, limit))).values()))


async def rest(orders: Orders) -> list[int]:
    """Accept and return what the group has left in partition 0."""
    orders.write(1, partitions=1)
    numbers = []
    async with member(ShareConsumer, orders) as consumer:
        while orders.count - 1 not in numbers:
            records = await take(consumer, 100)
            numbers += (int(each.value) for each in records)
            await consumer.acknowledge(records)
    return sorted(numbers)[:-1]


@kinds
@pytest.mark.parametrize("read", ["getone", "getmany", "for"])
async def test_a_second_read_is_refused_until_the_record_is_acknowledged(orders, kind, read):
    async def get() -> ShareRecord:
        if read == "for":
            return await anext(aiter(consumer)) if kind is ShareConsumer else next(iter(consumer))
        return await done(consumer.getone()) if read == "getone" else (await take(consumer, 1))[0]

    orders.write(3, partitions=1)
    async with member(kind, orders) as consumer:
        first = await get()
        consumer.acknowledge(first, "renew")
        refusal = f'not acknowledged {orders.name}-0 offset 0:.*acknowledgement_mode="explicit"'
        with pytest.raises(RuntimeError, match=refusal):
            await get()
        consumer.acknowledge(first)
        assert (await get()).offset == 1
    assert await rest(orders) == [1, 2]


@kinds
async def test_a_commit_accepts_nothing_and_is_refused_before_any_acknowledgement(
    orders, kind, caplog
):
    orders.write(2, partitions=1)
    async with member(kind, orders) as consumer:
        assert await done(consumer.commit()) == {}
        record = await done(consumer.getone())
        with pytest.raises(RuntimeError, match=r"not acknowledged .* offset 0:"):
            await done(consumer.commit())
        consumer.acknowledge(record)
        await done(consumer.getone())
        assert await done(consumer.commit()) == {}
    assert caplog.text.count(f"such as {orders.name}-0 offset 1, {WARNING}") == 1
    assert await rest(orders) == [1]


@kinds
@pytest.mark.parametrize("mode", [None, "implicit"])
async def test_a_commit_during_an_exception_accepts_nothing_even_later(orders, kind, mode):
    orders.write(1)
    async with member(kind, orders, acknowledgement_mode=mode) as consumer:
        await done(consumer.getone())
        try:
            raise OSError
        except OSError:
            assert await done(consumer.commit()) == {}
    assert await rest(orders) == [0]


@kinds
async def test_a_batch_is_acknowledged_whole_or_not_at_all(orders, kind, caplog):
    orders.write(6)
    async with member(kind, orders) as consumer:
        count = 0
        while count < 6:
            batches = await done(consumer.getmany(DEADLINE_MS))
            records = list(chain(*batches.values()))
            for wrong in None, "record", [*records, None], ConsumerRecord(*records[0]):
                with pytest.raises(TypeError, match=r"expected (a record|records of a Share)"):
                    consumer.acknowledge(wrong)
            assert all(map(consumer.holds, records))
            await done(consumer.acknowledge([]))
            await done(consumer.acknowledge(batches))
            count += len(records)
    assert WARNING not in caplog.text
    assert await rest(orders) == []


async def test_the_result_for_a_list_has_the_error_of_any_record(orders):
    orders.write(2, partitions=1)
    async with member(ShareConsumer, orders, acknowledgement_mode="explicit") as consumer:
        records = [await consumer.getone(), await consumer.getone()]
        await consumer.acknowledge(records[1])
        with pytest.raises(KafkaError) as raised:
            await consumer.acknowledge(records)
        assert raised.value.code is ErrorCode.INVALID_RECORD_STATE
    assert await rest(orders) == []


@kinds
async def test_another_thread_acknowledges_while_the_reader_blocks_or_sleeps(orders, kind):
    orders.write(3, partitions=1)
    with ThreadPoolExecutor(1) as pool:
        async with member(kind, orders) as consumer:
            pool.submit(consumer.acknowledge, await done(consumer.getone())).result()
            pool.submit(consumer.acknowledge, await done(consumer.getone()))
            offsets = orders.admin.list_share_group_offsets
            await until(lambda: offsets(orders.name)[orders.name, 0].lag == 1)
            pool.submit(consumer.acknowledge, record := await done(consumer.getone())).result()
        with pytest.raises(ClientNotRunning):
            pool.submit(consumer.acknowledge, record).result()
    assert await rest(orders) == []


@kinds
@pytest.mark.skipif("fork" not in multiprocessing.get_all_start_methods(), reason="needs fork")
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
async def test_a_forked_child_cannot_acknowledge(orders, kind):
    def acknowledge() -> None:
        with pytest.raises(ClientNotRunning, match="parent process"):
            consumer.acknowledge(record)

    orders.write(1)
    async with member(kind, orders) as consumer:
        record = await done(consumer.getone())
        child = multiprocessing.get_context("fork").Process(target=acknowledge)
        child.start()
        child.join(DEADLINE_S)
        assert child.exitcode == 0


async def test_each_task_has_its_own_open_records(orders):
    async def hold() -> ShareRecord:
        return await consumer.getone()

    orders.write(3, partitions=1)
    async with member(ShareConsumer, orders) as consumer:
        passed_on, _ = await asyncio.gather(hold(), hold())
        await consumer.acknowledge([await consumer.getone(), passed_on])
    assert await rest(orders) == [1 - passed_on.offset]


@kinds
async def test_a_record_that_cannot_be_decoded_is_not_open(orders, kind):
    orders.write(2, partitions=1)
    async with member(kind, orders, value_deserializer=lambda data: 1 / int(data)) as consumer:
        record = None
        while record is None:
            with contextlib.suppress(DeserializationError):
                record = await done(consumer.getone())
        assert record.offset == 1


STYLES = ["loop", "batch", "pool", "tasks"]
INTERRUPTIONS = ["exception", "commit in finally", "exit", "rebalance"]
KILLED = """
import os, sys
from minikafka.sync import ShareConsumer
consumer = ShareConsumer(sys.argv[1], group_id=sys.argv[1], bootstrap_servers=sys.argv[2]).start()
first, *_ = (each for records in consumer.getmany(60_000).values() for each in records)
print(int(first.value), flush=True)
consumer.acknowledge(first)
os._exit(1)
"""


class Run:
    """One run of a program, which finishes the records of each batch in random order."""

    def __init__(self, orders: Orders, random: Random, style: str, finished: Counter) -> None:
        self.orders, self.random, self.style, self.finished = orders, random, style, finished

    async def finish(self, consumer, count: int) -> None:
        """Finish and acknowledge this many records, while a pool or tasks hold several batches."""

        def job(record: ShareRecord) -> None:
            self.finished[int(record.value)] += 1
            consumer.acknowledge(record)

        async def task(record: ShareRecord, turns: int) -> None:
            for _ in range(turns):
                await asyncio.sleep(0)
            job(record)

        with ThreadPoolExecutor(3) as pool:
            async with asyncio.TaskGroup() as tasks:
                while count:
                    limit = 1 if self.style == "loop" else self.random.randint(1, count)
                    records = await take(consumer, limit)
                    assert records
                    count -= len(records)
                    for record in self.random.sample(records, len(records)):
                        if self.style == "pool":
                            pool.submit(job, record)
                        elif self.style == "tasks":
                            tasks.create_task(task(record, self.random.randrange(5)))
                        else:
                            job(record)

    async def interrupt(self, consumer, how: str) -> None:
        """Get a record that is never finished, and end with an exception."""
        orders = self.orders
        unfinished = await done(consumer.getone())
        if how == "rebalance":
            async with member(ShareConsumer, orders) as other:
                await until(other.assignment)
        elif how == "recreated topic":
            await self._recreate_topic()
            consumer.acknowledge(unfinished)  # This must not accept the new record at its offset.
        try:
            raise SystemExit(0) if how == "exit" else ConnectionError
        finally:
            if how == "commit in finally":
                await done(consumer.commit())

    async def _recreate_topic(self) -> None:
        def create() -> bool:
            with contextlib.suppress(KafkaError):  # Kafka deletes topics in the background.
                orders.admin.create_topics([NewTopic(orders.name, 2)])
                return True
            return False

        orders = self.orders
        orders.admin.delete_topics([orders.name])
        self.finished.update(set(range(orders.count)) - self.finished.keys())
        await until(create)
        orders.write(20)


def write(orders: Orders, random: Random, count: int) -> None:
    """Write records after an aborted one, whose value no program can parse."""
    with sync.Producer(bootstrap_servers=orders.servers, transactional_id=orders.name) as producer:
        producer.begin_transaction()
        producer.send_and_wait(orders.name, b"aborted", partition=random.randrange(2))
        producer.abort_transaction()
    orders.write(count)


@kinds
@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.long) for n in (1, 2))])
@pytest.mark.parametrize(
    "ends",
    [INTERRUPTIONS, [None], pytest.param(["recreated topic"], marks=pytest.mark.long)],
    ids=["interrupted", "clean", "recreated topic"],
)
async def test_no_end_of_a_program_skips_a_record(orders, kind, ends, seed, caplog):
    random, finished = Random(seed), Counter()
    ways = list(product(STYLES, ends))
    for style, end in random.sample(ways, len(ways)):
        count, run = random.randint(1, 12), Run(orders, random, style, finished)
        write(orders, random, count + random.randint(1, 8))
        mode = "explicit" if style in ("pool", "tasks") else None
        with contextlib.suppress(ConnectionError, SystemExit):
            async with member(kind, orders, acknowledgement_mode=mode) as consumer:
                await run.finish(consumer, count)
                if end is not None:
                    await run.interrupt(consumer, end)
        # Each record that this run has not finished is still there.
        async with member(kind, orders, acknowledgement_mode=mode) as consumer:
            while missing := orders.count - len(finished):
                await run.finish(consumer, missing)
    if ends == [None]:
        assert set(finished.values()) == {1}
        assert WARNING not in caplog.text
    assert sorted(finished) == list(range(orders.count))


async def test_a_killed_program_has_accepted_at_most_what_it_acknowledged(servers):
    queue = await Queue(servers).create()  # The killed member cannot keep its only partition.
    await queue.write(range(5))
    command = [sys.executable, "-c", KILLED, queue.name, servers]
    ended = await asyncio.to_thread(
        subprocess.run, command, capture_output=True, timeout=DEADLINE_S
    )
    assert ended.stdout == b"0\n"
    seen = set()
    async with queue.member() as consumer:
        while not seen >= {1, 2, 3, 4}:
            seen.add(int((record := await consumer.getone()).value))
            consumer.acknowledge(record)
