"""A read to the end is whole, or it raises; topics that are missing. tests/kafka runs these too."""

import asyncio
import time

import pytest

from minikafka import KafkaTimeout, Producer, Worker, sync
from minikafka.client.consume import read_topics
from minikafka.client.consume.ends import Ends
from minikafka.client.finite_consumer import FiniteConsumer
from minikafka.client.group import driver
from minikafka.client.network import missing_topics
from minikafka.errors import OffsetOutOfRange, UnknownTopicId, UnknownTopicOrPartition

from ..support import effort
from ..support.waiting import DEADLINE_MS, until
from ..worker.workers import working
from .recreated_topic import expel
from .recreated_topic import topic as topic

pytestmark = pytest.mark.slow

OLD, NEW = ([b"%b %d" % (age, number) for number in range(20)] for age in (b"old", b"new"))
SMALL_FETCHES = {"max_partition_fetch_bytes": 1, "fetch_max_wait_ms": 10}
"""The consumer is at most two batches ahead of its program."""


@pytest.fixture
def impatient(monkeypatch) -> None:
    monkeypatch.setattr(read_topics, "UNKNOWN_TOPIC_GRACE_MS", 0)


async def create_in_batches(topic, partitions: int = 1) -> None:
    await topic.create([], partitions)
    async with Producer(bootstrap_servers=topic.servers) as producer:
        for value in OLD:
            await producer.send_and_wait(topic.name, value, partition=0)


async def values_to_end(consumer) -> list[bytes]:
    return [each.value async for each in consumer.until_end()]


async def collect(loop, values: list[bytes]) -> None:
    """Append the values of a loop's records or batches, also those before an error."""
    async for found in loop:
        values += [each.value for each in (found if isinstance(found, list) else [found])]


async def forget(topic) -> None:
    """Delete the topic, and wait until the broker knows that."""
    await topic.admin.delete_topics([topic.name])
    while topic.name in await topic.admin.list_topics():
        await asyncio.sleep(0)


@pytest.mark.parametrize("kind", ["no group", "assign", "classic"])
async def test_a_read_of_a_missing_topic_raises_and_creates_nothing(topic, kind, impatient):
    async with topic.consumer(kind) as consumer:
        with pytest.raises(UnknownTopicOrPartition, match=f"{topic.name}' does not exist"):
            await values_to_end(consumer)
        assert topic.name not in await topic.admin.list_topics()
        await topic.create(NEW)
        assert await values_to_end(consumer) == NEW


@pytest.mark.parametrize(
    "kind",
    effort.variants(
        ["no group", "assign", "assign alone", "classic", "consumer", "share"],
        *("no group", "assign", "assign alone", "share"),
    ),
)
@pytest.mark.parametrize("is_worker", effort.variants([False, True], False))
async def test_an_endless_read_warns_once_of_a_missing_topic_and_gets_its_first_record(
    topic, kind, is_worker, caplog, monkeypatch
):
    async def read() -> None:
        async with consumer:
            async for record in consumer:
                got.append(record.value)
                if kind == "share":
                    consumer.acknowledge(record)

    async def create_later() -> None:
        await until(lambda: "does not exist" in caplog.text)
        await topic.create(NEW)
        await until(lambda: len(got) >= len(NEW))

    monkeypatch.setattr(missing_topics, "WARN_AFTER_MS", 0)
    got, options = [], {} if kind == "share" else {"auto_offset_reset": "latest"}
    consumer = topic.consumer(kind, **options)
    if is_worker:
        async with working(Worker(consumer, lambda record: got.append(record.value))):
            await create_later()
    else:
        async with asyncio.TaskGroup() as tasks:
            reading = tasks.create_task(read())
            await create_later()
            reading.cancel()
    assert sorted(got) == sorted(NEW)
    assert caplog.text.count("does not exist") == 1


async def test_a_read_waits_a_moment_for_a_topic_that_its_broker_lacks(topic, monkeypatch):
    async def create_after_the_answer(*arguments, query=read_topics.query_topics):
        topics = await query(*arguments)
        monkeypatch.setattr(read_topics, "query_topics", query)
        await topic.create(NEW)
        return topics

    monkeypatch.setattr(read_topics, "UNKNOWN_TOPIC_GRACE_MS", DEADLINE_MS)
    monkeypatch.setattr(read_topics, "query_topics", create_after_the_answer)
    async with topic.consumer("no group") as consumer:
        assert await values_to_end(consumer) == NEW


async def test_a_consumer_creates_its_topic_on_request(topic):
    async with topic.consumer("no group", allow_auto_create_topics=True) as consumer:
        assert await values_to_end(consumer) == []
    assert topic.name in await topic.admin.list_topics()


@pytest.mark.parametrize("kind", effort.variants(["no group", "classic", "consumer"], "no group"))
@pytest.mark.parametrize("error", [UnknownTopicOrPartition, UnknownTopicId])
@pytest.mark.parametrize("options", [SMALL_FETCHES, {}], ids=["unfetched", "fetched"])
async def test_a_read_raises_if_its_topic_is_deleted(topic, kind, error, options, impatient):
    await create_in_batches(topic)
    async with topic.consumer(kind, **options) as consumer:
        records = consumer.until_end()
        got = [(await anext(records)).value]
        await forget(topic)
        if error is UnknownTopicId:
            await topic.create(NEW)
        with pytest.raises((error, UnknownTopicOrPartition), match="during the read"):
            await collect(records, got)
    assert got == OLD[: len(got)]
    assert (topic.name in await topic.admin.list_topics()) == (error is UnknownTopicId)


@pytest.mark.parametrize("kind", ["no group", "assign", "classic", "consumer"])
async def test_a_read_gets_a_new_topic_with_as_many_records_and_fewer_partitions(topic, kind):
    await topic.create(OLD, partitions=3)
    async with topic.consumer(kind, fetch_max_wait_ms=10) as consumer:
        assert await values_to_end(consumer) == OLD
        await topic.create_again(NEW)
        assert await values_to_end(consumer) == NEW


async def test_a_seek_in_all_partitions_follows_a_new_topic_with_fewer(topic):
    await topic.create(OLD, partitions=3)
    async with topic.consumer("no group", fetch_max_wait_ms=10) as consumer:
        assert await values_to_end(consumer) == OLD
        await topic.create_again(NEW)
        await consumer.seek_to_end()
        await topic.send([b"last"])
        assert await values_to_end(consumer) == [b"last"]


async def test_a_pattern_leaves_out_a_topic_that_was_deleted_before_the_read(topic):
    await topic.create(OLD)
    async with topic.consumer("no group") as consumer:
        consumer.subscribe(pattern=topic.name)
        assert await values_to_end(consumer) == OLD
        await forget(topic)
        assert await values_to_end(consumer) == []


async def test_a_share_consumer_follows_a_new_topic_with_fewer_partitions(topic):
    await topic.create(OLD, partitions=3)
    async with topic.consumer("share") as consumer:
        for values in OLD, NEW:
            for value in values:
                consumer.acknowledge(record := await consumer.getone(DEADLINE_MS))
                assert record.value == value
            await consumer.commit()
            await topic.create_again(NEW)


@pytest.mark.parametrize("size", [1, 100])
async def test_a_hole_ends_the_read_after_the_records_before_it(topic, size):
    def deserialize(value: bytes) -> bytes:
        if value == OLD[0]:
            with sync.AdminClient(bootstrap_servers=topic.servers) as admin:
                admin.delete_records({topic.first: 15})
        return value

    await create_in_batches(topic)
    options = SMALL_FETCHES | {"value_deserializer": deserialize}
    async with topic.consumer("no group", **options) as consumer:
        got = []
        with pytest.raises(OffsetOutOfRange, match="deleted during the read"):
            await collect(consumer.batches(size, DEADLINE_MS, until_end=True), got)
        assert got in (OLD[:1], OLD[:2], OLD[:3])
        assert await values_to_end(consumer) == OLD[15:]


async def test_a_hole_that_is_found_while_the_program_is_busy_ends_the_read_too(topic):
    async def read() -> None:
        async for record in consumer.until_end():
            if record.partition == 1:
                await until(lambda: consumer._subscription.state(topic.first).has_records)
                continue
            got.append(record.value)
            await topic.admin.delete_records({topic.first: 15})

    await create_in_batches(topic, partitions=2)
    for value in NEW[:8]:
        await topic.send([value], partition=1)
    got = []
    async with topic.consumer("no group", **SMALL_FETCHES) as consumer:
        with pytest.raises(OffsetOutOfRange):
            await read()
    assert got in (OLD[:1], OLD[:2], OLD[:3])


async def test_records_that_are_deleted_before_the_first_one_leave_no_hole(topic):
    await create_in_batches(topic)
    await topic.admin.delete_records({topic.first: 15})
    async with topic.consumer("no group") as consumer:
        consumer.seek(topic.first, 0)
        assert await values_to_end(consumer) == OLD[15:]


async def test_a_seek_to_records_that_were_deleted_before_the_read_leaves_no_hole(topic):
    await topic.create(OLD)
    await topic.admin.delete_records({topic.first: 15})
    async with topic.consumer("no group") as consumer:
        records = consumer.until_end()
        assert (await anext(records)).value == OLD[15]
        consumer.seek(topic.first, 0)
        assert [each.value async for each in records] == OLD[15:]


async def test_a_transaction_that_is_open_at_the_start_is_read_whole(topic):
    await topic.create([b"before"])
    producer = Producer(bootstrap_servers=topic.servers, transactional_id=topic.name)
    async with producer, topic.consumer("no group") as consumer:
        async with producer.transaction():
            await producer.send_and_wait(topic.name, b"first")
            records = consumer.until_end()
            assert (await anext(records)).value == b"before"
            await topic.send([b"between"])
            await producer.send(topic.name, b"second")
        await producer.begin_transaction()  # The read does not wait for this one.
        await producer.send_and_wait(topic.name, b"open")
        assert [each.value async for each in records] == [b"first", b"between", b"second"]


async def test_a_later_transaction_does_not_cut_one_that_is_open_at_the_start(topic):
    await topic.create([b"before"])
    early, late = (
        Producer(bootstrap_servers=topic.servers, transactional_id=f"{topic.name}-{number}")
        for number in range(2)
    )
    async with early, late, topic.consumer("no group") as consumer:
        async with late.transaction():
            async with early.transaction():
                await early.send_and_wait(topic.name, b"first")
                records = consumer.until_end()
                await anext(records)
                await late.send_and_wait(topic.name, b"late")
                await early.send(topic.name, b"second")
            assert (await anext(records)).value == b"first"
        assert [each.value async for each in records] == [b"late", b"second"]


async def test_a_transaction_moves_no_end_of_a_read_of_uncommitted_records(topic):
    await create_in_batches(topic)
    producer = Producer(bootstrap_servers=topic.servers, transactional_id=topic.name)
    consumer = topic.consumer("no group", isolation_level="read_uncommitted", **SMALL_FETCHES)
    async with producer, consumer, producer.transaction():
        await producer.send_and_wait(topic.name, b"first")
        records = consumer.until_end()
        await anext(records)
        await producer.send_and_wait(topic.name, b"second")
        assert [each.value async for each in records] == [*OLD[1:], b"first"]


async def test_a_transaction_moves_no_end_that_a_time_has_set(topic):
    await topic.create([])
    producer = Producer(bootstrap_servers=topic.servers, transactional_id=topic.name)
    until_ms = int(time.time() + 600) * 1000
    async with producer, producer.transaction():
        await producer.send_and_wait(topic.name, b"early")
        await producer.send_and_wait(topic.name, b"late", timestamp_ms=until_ms)
    ends, got = Ends(until_ms), []
    async with FiniteConsumer(topic.name, bootstrap_servers=topic.servers) as consumer:
        while batches := await consumer.getmany_before(ends, 10):
            got += [each.value for each in batches[topic.first]]
    assert got == [b"early"]


async def test_a_call_for_records_within_the_loop_moves_no_end(topic):
    await topic.create(OLD)
    await topic.send(OLD)
    async with topic.consumer("no group", fetch_max_wait_ms=10) as consumer:
        records = consumer.until_end()
        await anext(records)
        await topic.send(NEW)
        await consumer.getone()
        await until(lambda: consumer.highwater(topic.first) == 60)
        assert [each.value async for each in records] == OLD[2:] + OLD


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
async def test_a_batch_that_is_too_slow_for_the_group_raises(topic, protocol, caplog):
    async def outlast_the_limit() -> None:
        caplog.clear()
        await until(lambda: "no poll for" in caplog.text)

    await topic.create(OLD)
    async with topic.consumer(protocol, max_poll_interval_ms=1000) as consumer:
        batches = consumer.batches(5, DEADLINE_MS, until_end=True)
        await anext(batches)
        await outlast_the_limit()
        with pytest.raises(KafkaTimeout, match="max_poll_interval_ms=1000"):
            await anext(batches)
        assert await values_to_end(consumer) == OLD  # The time before a read does not count.


async def test_a_program_that_keeps_blocking_the_event_loop_beyond_its_session_raises(
    topic, monkeypatch
):
    async def read() -> None:
        async for batch in consumer.batches(5, DEADLINE_MS, until_end=True):
            starts.append(batch[0].offset)
            assert len(starts) < 5
            time.sleep(0.1)
            expel(topic)
            await until(lambda: not consumer._running.group._driver.member.is_member)

    monkeypatch.setattr(driver, "PULSE_MS", 10)
    monkeypatch.setattr(driver, "BLOCKED_MS", 50)
    await topic.create(OLD)
    starts = []
    async with topic.consumer("classic", heartbeat_interval_ms=50) as consumer:
        with pytest.raises(KafkaTimeout, match="blocks the event loop: raise session_timeout_ms"):
            await read()
    assert starts in ([0, 0], [0, 0, 0])  # The first loss may be from before the read.
