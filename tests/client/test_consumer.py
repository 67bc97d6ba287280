"""Tests of the consumer with a real broker: positions, limits, pauses, restarts and options."""

import asyncio
import copy
from datetime import datetime, timedelta, timezone
from typing import Any

import pytest

from minikafka import (
    AdminClient,
    Consumer,
    NewTopic,
    Producer,
    RebalanceListener,
    TopicPartition,
)
from minikafka.client.consume.arguments import reset_time
from minikafka.client.errors import ClientNotRunning, DeserializationError, KafkaTimeout, NoOffset
from minikafka.client.options.config import options_of
from minikafka.protocol.errors import InvalidRecord
from minikafka.testing.broker import Broker

COUNT = 300


async def write(broker: Broker, topic: str, count: int, **options: Any) -> None:
    """Write the numbers 0, 1, 2... in small batches; the timestamp of n is 1000 + n."""
    defaults: dict[str, Any] = {"batch_size_bytes": 300}
    async with Producer(
        bootstrap_servers=broker.bootstrap_servers, **defaults | options
    ) as producer:
        for number in range(count):
            await producer.send(topic, b"%d" % number, timestamp_ms=1000 + number)


@pytest.fixture
async def topic(shared_broker: Broker, request: pytest.FixtureRequest) -> str:
    """Create a topic for this test, with the numbers 0 to 299 in one partition."""
    name = request.node.name.replace("[", "-").replace("]", "")
    async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        await admin.create_topics([NewTopic(name, 1, 1)])
    await write(shared_broker, name, COUNT)
    return name


def consumer_of(broker: Broker, *topics: str, **options: Any) -> Consumer:
    """Return a consumer that starts at the first record."""
    defaults: dict[str, Any] = {"auto_offset_reset": "earliest", "fetch_max_wait_ms": 50}
    return Consumer(*topics, bootstrap_servers=broker.bootstrap_servers, **defaults | options)


async def take(consumer: Consumer, count: int) -> list[int]:
    """Return the next `count` numbers, one by one."""
    return [int((await consumer.getone(timeout_ms=30_000)).value) for _ in range(count)]


async def test_async_for_returns_every_record_in_order(shared_broker, topic):
    numbers: list[int] = []
    async with consumer_of(shared_broker, topic) as consumer:
        async for record in consumer:
            numbers.append(int(record.value))
            assert record.offset == numbers[-1]
            if len(numbers) == COUNT:
                break
    assert numbers == list(range(COUNT))


async def test_a_second_loop_continues_after_the_first(shared_broker, topic):
    numbers: list[int] = []
    async with consumer_of(shared_broker, topic) as consumer:
        while len(numbers) < COUNT:
            async for record in consumer:
                numbers.append(int(record.value))
                if len(numbers) % 7 == 0 or len(numbers) == COUNT:
                    break
            assert await consumer.position((topic, 0)) == len(numbers)
    assert numbers == list(range(COUNT))


async def test_getmany_respects_its_limits(shared_broker, topic):
    async with consumer_of(shared_broker, topic) as consumer:
        numbers: list[int] = []
        while len(numbers) < COUNT:
            batches = await consumer.getmany(timeout_ms=30_000, max_records=11)
            assert list(batches) == [TopicPartition(topic, 0)]
            records = batches[TopicPartition(topic, 0)]
            assert 0 < len(records) <= 11
            numbers += [int(record.value) for record in records]
        assert numbers == list(range(COUNT))
        assert await consumer.getmany(timeout_ms=10) == {}


async def test_getmany_waits_after_the_last_record_of_a_batch(shared_broker, topic):
    async with consumer_of(shared_broker, topic) as consumer:
        await take(consumer, COUNT)
        waiting = asyncio.create_task(consumer.getmany(timeout_ms=30_000))
        await write(shared_broker, topic, 1)
        assert list(await waiting) == [TopicPartition(topic, 0)]


async def test_getone_without_a_record_is_a_timeout(shared_broker, topic):
    async with consumer_of(shared_broker, topic, auto_offset_reset="latest") as consumer:
        with pytest.raises(KafkaTimeout, match=f"no records from {topic}.* within 20 ms"):
            await consumer.getone(timeout_ms=20)


async def test_latest_reads_records_written_after_start(shared_broker, topic):
    async with consumer_of(shared_broker, topic, auto_offset_reset="latest") as consumer:
        assert await consumer.position((topic, 0)) == COUNT
        await write(shared_broker, topic, 3)
        assert await take(consumer, 3) == [0, 1, 2]


async def test_seek_can_go_into_the_middle_of_a_batch(shared_broker, topic):
    async with consumer_of(shared_broker, topic) as consumer:
        for offset in (250, 3, 4, 299, 0):
            consumer.seek((topic, 0), offset)
            assert await take(consumer, 1) == [offset]
        await consumer.seek_to_end()
        assert await consumer.position((topic, 0)) == COUNT
        await consumer.seek_to_beginning((topic, 0))
        assert await take(consumer, 2) == [0, 1]


async def test_seek_inside_a_loop_takes_effect_at_the_next_record(shared_broker, topic):
    numbers: list[int] = []
    async with consumer_of(shared_broker, topic) as consumer:
        async for record in consumer:
            numbers.append(int(record.value))
            if len(numbers) == 2:
                consumer.seek((topic, 0), 200)
            if len(numbers) == 4:
                break
    assert numbers == [0, 1, 200, 201]


async def test_a_paused_partition_keeps_its_position(shared_broker, topic):
    async with consumer_of(shared_broker, topic) as consumer:
        assert await take(consumer, 5) == [0, 1, 2, 3, 4]
        consumer.pause((topic, 0))
        assert consumer.paused() == {TopicPartition(topic, 0)}
        assert await consumer.getmany(timeout_ms=20) == {}
        consumer.resume((topic, 0))
        assert await take(consumer, 2) == [5, 6]


async def test_assign_reads_exactly_these_partitions(shared_broker, admin):
    await admin.create_topics([NewTopic("assigned", 3, 1)])
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for partition in range(3):
            await producer.send_and_wait("assigned", b"%d" % partition, partition=partition)
    consumer = consumer_of(shared_broker)
    consumer.assign([("assigned", 2)])
    async with consumer:
        assert await take(consumer, 1) == [2]
        consumer.assign([("assigned", 1), ("assigned", 2)])
        assert await take(consumer, 1) == [1]
        assert consumer.assignment() == {("assigned", 1), ("assigned", 2)}


async def test_all_partitions_of_several_topics_are_read(shared_broker, admin):
    await admin.create_topics([NewTopic("left", 2, 1), NewTopic("right", 3, 1)])
    await write(shared_broker, "left", 100, partitioner="round_robin")
    await write(shared_broker, "right", 100, partitioner="round_robin")
    async with consumer_of(shared_broker, "left", "right") as consumer:
        assert len(consumer.assignment()) == 5
        assert sorted(await take(consumer, 200)) == sorted([*range(100), *range(100)])


async def test_a_full_buffer_stops_fetches_and_loses_no_records(shared_broker, topic):
    async with consumer_of(
        shared_broker, topic, max_partition_fetch_bytes=1000, fetch_max_bytes=1000
    ) as consumer:
        assert await take(consumer, COUNT) == list(range(COUNT))


async def test_a_fetch_size_of_0_returns_one_batch_at_a_time(shared_broker, topic):
    async with consumer_of(shared_broker, topic, max_partition_fetch_bytes=0) as consumer:
        assert int((await consumer.getone(timeout_ms=5000)).value) == 0


async def test_offsets_are_found_by_time(shared_broker, topic):
    partition = TopicPartition(topic, 0)
    async with consumer_of(shared_broker, topic) as consumer:
        assert await consumer.beginning_offsets([partition]) == {partition: 0}
        assert await consumer.end_offsets([partition]) == {partition: COUNT}
        found = (await consumer.offsets_for_times({partition: 1123}))[partition]
        assert found is not None
        assert (found.offset, found.timestamp) == (123, 1123)
        assert await consumer.offsets_for_times({partition: 10**12}) == {partition: None}


async def test_lag_and_highwater_follow_the_position(shared_broker, topic):
    async with consumer_of(shared_broker, topic) as consumer:
        assert consumer.lag((topic, 0)) is None
        await take(consumer, 10)
        assert (consumer.highwater((topic, 0)), consumer.lag((topic, 0))) == (COUNT, COUNT - 10)


async def test_an_offset_out_of_range_is_reset_as_configured(shared_broker, topic):
    async with consumer_of(shared_broker, topic) as consumer:
        consumer.seek((topic, 0), 10_000)
        assert await take(consumer, 1) == [0]
    async with consumer_of(shared_broker, topic, auto_offset_reset="none") as consumer:
        with pytest.raises(NoOffset, match="has no position"):
            await consumer.getone(timeout_ms=5000)
        consumer.seek((topic, 0), 10_000)
        with pytest.raises(NoOffset, match="has no offset 10000"):
            await consumer.getone(timeout_ms=5000)
        consumer.seek((topic, 0), 7)
        assert await take(consumer, 1) == [7]


async def test_reading_continues_after_a_broker_restart(broker):
    await write(broker, "t", COUNT)
    async with consumer_of(broker, "t", max_partition_fetch_bytes=1000) as consumer:
        numbers = await take(consumer, 100)
        broker.kill()
        await asyncio.to_thread(broker.start)
        numbers += await take(consumer, COUNT - 100)
    assert numbers == list(range(COUNT))


async def test_a_failed_deserializer_loses_no_records(shared_broker, topic):
    def odd_only(value: bytes) -> int:
        number = int(value)
        if number == 5:
            raise ValueError("not five")
        return number

    async with consumer_of(shared_broker, topic, value_deserializer=odd_only) as consumer:
        batches = await consumer.getmany(timeout_ms=30_000)
        assert [record.value for record in batches[TopicPartition(topic, 0)]] == [0, 1, 2, 3, 4]
        for _ in range(2):
            with pytest.raises(InvalidRecord, match=f"{topic}-0 offset 5 .*not five"):
                await consumer.getmany(timeout_ms=30_000)
        consumer.seek((topic, 0), 6)
        assert await take(consumer, 2) == [6, 7]


async def test_use_before_start_or_after_close_is_an_error(shared_broker, topic):
    consumer = consumer_of(shared_broker, topic)
    with pytest.raises(ClientNotRunning, match="not been started"):
        await consumer.getone()
    await consumer.start()
    await take(consumer, COUNT)
    waiting = asyncio.create_task(consumer.getone())
    await asyncio.sleep(0)
    await consumer.close()
    with pytest.raises(ClientNotRunning, match="is closed"):
        await waiting
    with pytest.raises(ClientNotRunning, match="is closed"):
        await consumer.getmany()


def test_an_invalid_option_is_explained():
    with pytest.raises(ValueError, match="give group_id too"):
        Consumer("t", group_instance_id="i")
    with pytest.raises(ValueError, match=r"partition_assignment_strategy .*range.*'fair'"):
        Consumer("t", partition_assignment_strategy="fair")
    with pytest.raises(ValueError, match=r"isolation_level must be .*, not 'serializable'"):
        Consumer("t", isolation_level="serializable")
    with pytest.raises(ValueError, match=r"auto_offset_reset must be .*, not 'first'"):
        Consumer("t", auto_offset_reset="first")
    with pytest.raises(TypeError, match="did you mean auto_offset_reset"):
        Consumer("t", auto_offset="latest")


async def test_only_assigned_partitions_can_be_sought(shared_broker, topic):
    async with consumer_of(shared_broker, topic) as consumer:
        with pytest.raises(ValueError, match="other-3"):
            consumer.seek(("other", 3), 0)
        with pytest.raises(ValueError, match="is negative"):
            consumer.seek((topic, 0), -1)
        with pytest.raises(ValueError, match="unsubscribe"):
            consumer.assign([("other", 0)])


class CommitsWhenRevoked(RebalanceListener):
    """Commits the returned records before a partition is revoked, as most programs do."""

    consumer: Consumer

    async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        """Commit."""
        await self.consumer.commit()


async def test_a_listener_can_commit_while_its_consumer_closes(shared_broker, topic):
    listener = CommitsWhenRevoked()
    options: dict[str, Any] = {"group_id": "closing", "enable_auto_commit": False}
    async with consumer_of(shared_broker, **options) as consumer:
        listener.consumer = consumer
        consumer.subscribe([topic], listener=listener)
        await consumer.getmany(timeout_ms=30_000, max_records=7)
        await consumer.getone()
    async with consumer_of(shared_broker, topic, **options) as consumer:
        assert await consumer.committed((topic, 0)) == 7


@pytest.mark.parametrize(
    ("duration", "age_s"),
    [("PT1H", 3600), ("P1D", 86_400), ("pt1h", 3600), ("P1DT2H3M4.5S", 93_784.5), ("PT0S", 0)],
)
def test_durations_are_parsed_as_in_java(duration, age_s):
    time = reset_time(f"by_duration:{duration}", lambda: 1e9)
    assert time is not None
    assert time() == (1e9 - age_s) * 1000


def test_a_timedelta_starts_that_long_ago():
    assert reset_time(timedelta(hours=1), lambda: 1e9)() == (1e9 - 3600) * 1000
    with pytest.raises(ValueError, match="a timedelta of 0 or more"):
        Consumer("t", auto_offset_reset=timedelta(hours=-1))


@pytest.mark.parametrize(
    "option",
    [
        *("first", "by_duration", "by_duration:", "by_duration:PT", "by_duration:P"),
        *("by_duration:-PT1H", "by_duration:PT-1H", "by_duration:P1Y", "by_duration:PT0.5H"),
        *("by_duration: PT1H", "BY_DURATION:PT1H", "P1D", "by_duration:P1DT"),
    ],
)
def test_an_error_lists_the_valid_values(option):
    with pytest.raises(ValueError, match=f"by_duration:PT1H .*'{option}'"):
        Consumer("t", auto_offset_reset=option)


def test_a_duration_can_be_set_by_java_name():
    config = {"auto.offset.reset": "by_duration:PT1.5S"}
    assert options_of(Consumer, config) == {"auto_offset_reset": "by_duration:PT1.5S"}


async def test_a_record_that_arrives_during_a_seek_to_its_time_is_not_skipped(shared_broker, topic):
    async def look_up_and_write(time, names):
        offsets = await look_up(time, names)
        shared_broker.produce(topic, "new", timestamp_ms=5000)
        return offsets

    async with consumer_of(shared_broker, topic) as consumer:
        look_up, consumer._offsets_at = consumer._offsets_at, look_up_and_write
        await consumer.seek_to_time(5000)
        assert (await consumer.getone()).offset == COUNT


async def test_the_error_of_a_deserializer_has_the_bytes_of_its_record(shared_broker):
    shared_broker.produce("forwarded", b"no number", b"7", headers={"trace": b"1"})
    options = {"key_deserializer": int, "value_deserializer": int}
    async with consumer_of(shared_broker, "forwarded", **options) as consumer:
        with pytest.raises(DeserializationError) as caught:
            await consumer.getone()
    record = caught.value.record
    assert (record.key, record.value, record.headers) == (b"7", b"no number", (("trace", b"1"),))
    assert isinstance(caught.value.__cause__, ValueError)
    assert copy.deepcopy(caught.value).record == record


@pytest.mark.parametrize("reset", ["earliest", "latest"])
@pytest.mark.parametrize("is_member", [False, True])
async def test_a_consumer_seeks_to_a_time(shared_broker, reset, is_member, caplog):
    topic = f"timed-{reset}-{is_member}"
    time = datetime.now(timezone(timedelta(hours=9))).replace(microsecond=123_000)
    time_ms = round(time.timestamp() * 1000)
    shared_broker.create_topic(topic, 2)
    for partition, offset_ms in (0, -1), (0, 0), (0, 1), (1, -1):
        shared_broker.produce(topic, "v", partition=partition, timestamp_ms=time_ms + offset_ms)
    first, second = TopicPartition(topic, 0), TopicPartition(topic, 1)
    options = {"group_id": topic if is_member else None, "auto_offset_reset": reset}
    options["enable_auto_commit"] = True
    async with consumer_of(shared_broker, topic, **options) as consumer:
        await consumer.seek_to_time(time)
        assert [(await consumer.getone())[1:3] for _ in range(2)] == [(0, 1), (0, 2)]
        assert await consumer.position(second) == 1
        assert not caplog.messages
        await consumer.seek_to_time(time_ms - 1, second)
        assert (await consumer.getone())[1:3] == (1, 0)
        found = await consumer.offsets_for_times({first: time, second: time})
        assert (found[first].offset, found[second]) == (1, None)
        with pytest.raises(ValueError, match="has no time zone"):
            await consumer.seek_to_time(time.replace(tzinfo=None))
        with pytest.raises(ValueError, match="looks like seconds"):
            await consumer.seek_to_time(time_ms // 1000)
        with pytest.raises(ValueError, match="looks like seconds"):
            await consumer.offsets_for_times({first: time_ms // 1000})
        assert await consumer.offsets_for_times({first: datetime(1970, 2, 1, tzinfo=time.tzinfo)})
        with pytest.raises(TypeError, match="must be a datetime"):
            await consumer.offsets_for_times({first: "yesterday"})
        with pytest.raises(TypeError, match="seek_to_time"):
            consumer.seek(first, time)
