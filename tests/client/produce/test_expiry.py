"""The producer warns of records older than their topic's retention, and refuses seconds."""

import asyncio
import time
import uuid

import pytest

from minikafka import ConfigChange, ConfigResource, NewTopic, Producer, sync
from minikafka.client import producer as producer_module
from minikafka.client.administration.side_topics import configs_of
from minikafka.client.copies import CopyProducer
from minikafka.errors import ErrorCode, KafkaError

DAY_MS = 86_400_000
SECONDS = 1_800_000_000


def days_ago(count: int) -> int:
    return int(time.time() * 1000) - count * DAY_MS


def warnings_of(caplog) -> list[tuple]:
    return [each.args for each in caplog.records if each.name.endswith(".expiry")]


async def create(admin, configs: dict[str, str]) -> str:
    name = str(uuid.uuid4())
    await admin.create_topics([NewTopic(name, 1, 1, {"retention.ms": str(7 * DAY_MS)} | configs)])
    return name


@pytest.mark.parametrize(
    ("configs", "count"),
    [
        ({}, 1),
        ({"cleanup.policy": "compact,delete"}, 1),
        ({"cleanup.policy": "compact"}, 0),
        ({"retention.ms": "-1"}, 0),
        ({"retention.ms": str(10 * DAY_MS)}, 0),
        ({"message.timestamp.type": "LogAppendTime"}, 0),
    ],
)
async def test_old_records_are_written_with_one_warning(
    shared_broker, admin, caplog, configs, count
):
    topic = await create(admin, configs)
    async with Producer(**shared_broker.client_options) as producer:
        for offset, time_ms in enumerate([-1, *map(days_ago, (1, 8, 9, 1))]):
            written = await producer.send_and_wait(topic, key=b"k", timestamp_ms=time_ms)
            assert written.offset == offset
    assert warnings_of(caplog) == [(topic, 7 * DAY_MS)] * count


def test_a_blocking_script_gets_the_warning_before_it_ends(shared_broker, caplog):
    topics = [str(uuid.uuid4()) for _ in range(2)]
    with sync.Producer(acks=0, **shared_broker.client_options) as producer:
        for topic in topics:
            producer.send(topic, b"old", timestamp_ms=days_ago(300))
    assert sorted(topic for topic, _ in warnings_of(caplog)) == sorted(topics)


@pytest.mark.parametrize("is_late", [False, True], ids=["prompt answer", "late answer"])
@pytest.mark.parametrize(("days", "count"), [(7, 1), (10, 0)])
async def test_a_retention_that_was_raised_meanwhile_counts(
    shared_broker, admin, caplog, monkeypatch, is_late, days, count
):
    topic = await create(admin, {})
    answered, released = asyncio.Event(), asyncio.Event()

    async def look_up(*arguments):
        found = await configs_of(*arguments)
        answered.set()
        if is_late:
            await released.wait()
        return found

    monkeypatch.setattr(producer_module, "configs_of", look_up)
    async with Producer(**shared_broker.client_options) as producer:
        await producer.send(topic, timestamp_ms=days_ago(1))
        await answered.wait()
        change = ConfigChange("retention.ms", str(days * DAY_MS))
        await admin.incremental_alter_configs({ConfigResource.topic(topic): [change]})
        await producer.send(topic, timestamp_ms=days_ago(8))
        released.set()
    assert warnings_of(caplog) == [(topic, 7 * DAY_MS)] * count


@pytest.mark.parametrize("error", [None, KafkaError.of(ErrorCode.UNSUPPORTED_VERSION)])
async def test_only_an_old_record_causes_a_look_up_and_a_refused_one_is_silent(
    shared_broker, admin, caplog, monkeypatch, error
):
    asked = []

    async def refuse(network, topics, timeout_ms):
        asked.extend(topics)
        if error is not None:
            raise error
        return [{}]

    monkeypatch.setattr(producer_module, "configs_of", refuse)
    fresh, old = await create(admin, {}), await create(admin, {})
    async with Producer(**shared_broker.client_options) as producer:
        for days in 8, 9:
            await producer.send(fresh)
            await producer.send_and_wait(old, timestamp_ms=days_ago(days))
    assert (asked, warnings_of(caplog)) == ([old], [])


async def test_a_look_up_that_fails_is_not_repeated_without_another_record(
    shared_broker, admin, monkeypatch
):
    asked = []

    async def fail(network, topics, timeout_ms):
        asked.extend(topics)
        raise KafkaError.of(ErrorCode.REQUEST_TIMED_OUT)

    monkeypatch.setattr(producer_module, "configs_of", fail)
    topic = await create(admin, {})
    async with Producer(**shared_broker.client_options) as producer:
        await producer.send_and_wait(topic, timestamp_ms=days_ago(8))
    assert asked == [topic]


async def test_a_timestamp_in_seconds_is_refused(shared_broker, admin):
    topic, options = await create(admin, {}), shared_broker.client_options
    async with Producer(**options) as producer:
        with pytest.raises(ValueError, match="looks like seconds"):
            await producer.send(topic, timestamp_ms=int(time.time()))
    with sync.Producer(**options) as blocking, pytest.raises(ValueError, match="like seconds"):
        blocking.send(topic, timestamp_ms=SECONDS)
    with pytest.raises(ValueError, match="looks like seconds"):
        shared_broker.produce(topic, b"", timestamp_ms=SECONDS)
    assert shared_broker.records(topic) == []


@pytest.mark.parametrize(
    ("options", "times_ms"),
    [
        ({}, [-1, 0, 1000, 10**9 - 1, 10**10]),
        ({"check_timestamp_unit": False}, [SECONDS]),
        ({"wall_clock": lambda: SECONDS / 1000}, [SECONDS]),
    ],
    ids=["other numbers", "a forwarder", "a clock in 1970"],
)
async def test_other_timestamps_of_1970_are_written(shared_broker, admin, options, times_ms):
    topic = await create(admin, {"retention.ms": "-1"})
    async with Producer(**shared_broker.client_options, **options) as producer:
        for time_ms in times_ms:
            await producer.send(topic, timestamp_ms=time_ms)
    assert [each.timestamp for each in shared_broker.records(topic)] == times_ms


async def test_a_copy_keeps_a_timestamp_in_seconds(shared_broker, admin):
    topic = await create(admin, {"retention.ms": "-1"})
    async with CopyProducer("none", **shared_broker.client_options) as producer:
        assert (await producer.send_and_wait(topic, timestamp_ms=SECONDS)).timestamp_ms == SECONDS
