"""A request that exceeds a limit of the broker gets a quick error, or a warning."""

import asyncio

import pytest

from minikafka import AdminClient, NewTopic, Producer
from minikafka.client.administration.configs import ConfigResource
from minikafka.client.network.retry_warnings import RetryWarnings
from minikafka.protocol.errors import MessageTooLarge, NetworkException, UnknownTopicOrPartition
from minikafka.transport.errors import LargeRequestLost

from ...support.waiting import DEADLINE_S, until

MIB = 1 << 20
OVERHEAD_BYTES = 74
"""What a batch adds to its only value, if that has a few MiB."""
LARGE = {"max_request_bytes": 20 * MIB, "delivery_timeout_ms": 40_000}


def producer_of(broker, **options) -> Producer:
    return Producer(bootstrap_servers=broker.bootstrap_servers, **LARGE, **options)


async def test_a_record_above_the_request_limit_fails_alone(shared_broker):
    async with producer_of(shared_broker) as producer:
        before, huge, after = [await producer.send("t", bytes(n)) for n in (1, 17 * MIB, 1)]
        with pytest.raises(MessageTooLarge):
            await huge
        assert [(await before).offset, (await after).offset] == [0, 1]


async def test_a_batch_above_the_request_limit_is_split(shared_broker):
    async with producer_of(shared_broker, batch_size_bytes=20 * MIB, linger_ms=5000) as producer:
        sent = [await producer.send("split", bytes(900_000)) for _ in range(20)]
        await producer.flush()
        assert [(await each).offset for each in sent] == list(range(20))


@pytest.mark.parametrize("when", ["before", "after"])
async def test_a_record_at_the_limit_of_its_topic_survives_lost_connections(shared_broker, when):
    topic, value = f"lost-{when}", bytes(2 * MIB - OVERHEAD_BYTES)
    shared_broker.create_topic(topic, configs={"max.message.bytes": str(2 * MIB)})
    async with producer_of(shared_broker, retry_backoff_ms=10) as producer:
        with shared_broker.faults.disconnect("Produce", when=when, count=4) as fault:
            assert (await producer.send_and_wait(topic, value)).offset == 0
            assert fault.fired == 4
        with pytest.raises(MessageTooLarge):
            await producer.send_and_wait(topic, value + b"x")
    assert [len(each.value) for each in shared_broker.records(topic)] == [len(value)]


@pytest.mark.parametrize("count_before", [0, 1])
async def test_a_written_batch_is_not_repeated_in_parts_after_the_limit_was_lowered(
    shared_broker, admin, count_before
):
    topic, faults = f"lowered-{count_before}", shared_broker.faults
    values = [bytes(size) for size in (2000, 400, 401, 402, 403, 404)]
    async with producer_of(shared_broker, retry_backoff_ms=10) as producer:
        for _ in range(count_before):
            await producer.send_and_wait(topic, b"before")
        with faults.disconnect("Produce", when="after") as fault:
            sent = await producer.send_many(topic, values)
            await until(lambda: fault.fired > 1)
            await admin.alter_configs({ConfigResource.topic(topic): {"max.message.bytes": "1000"}})
        results = await asyncio.gather(*sent, return_exceptions=True)
        await producer.send_and_wait(topic, b"after")
    stored = [each.value for each in shared_broker.records(topic)]
    assert stored[count_before:] == [*values, b"after"]
    assert [each.offset - count_before for each in results] == list(range(len(values)))


@pytest.mark.parametrize("place", [0, 3, 6])
async def test_a_lost_batch_that_was_always_too_large_is_written_in_parts(shared_broker, place):
    topic, values = f"always-{place}", [bytes(size) for size in range(400, 406)]
    shared_broker.create_topic(topic, configs={"max.message.bytes": "1000"})
    async with producer_of(shared_broker, retry_backoff_ms=10) as producer:
        await producer.send_and_wait(topic, b"before")
        with shared_broker.faults.disconnect("Produce", when="after", count=1):
            sent = await producer.send_many(topic, [*values[:place], bytes(2000), *values[place:]])
            with pytest.raises(MessageTooLarge):
                await sent.pop(place)
            await asyncio.gather(*sent)
    assert [each.value for each in shared_broker.records(topic)] == [b"before", *values]


async def test_a_record_survives_with_a_warning_if_its_limit_cannot_be_read(
    shared_broker, monkeypatch, caplog
):
    monkeypatch.setattr("minikafka.client.network.retry_warnings.LARGE_AFTER_MS", 200)
    shared_broker.create_topic("unread", configs={"max.message.bytes": str(3 * MIB)})
    with shared_broker.faults.error("DescribeConfigs", "TOPIC_AUTHORIZATION_FAILED") as denial:
        async with producer_of(shared_broker) as producer:
            with shared_broker.faults.disconnect("Produce"):
                sent = await producer.send("unread", bytes(2 * MIB))
                await until(lambda: "socket.request.max.bytes" in caplog.text and denial.fired)
            assert (await sent).offset == 0


async def test_each_batch_of_a_lost_request_gets_its_result(shared_broker):
    shared_broker.create_topic("both", 2)
    async with asyncio.timeout(DEADLINE_S), producer_of(shared_broker) as producer:
        with shared_broker.faults.disconnect("Produce", count=3):
            sent = [await producer.send("both", bytes(2 * MIB), partition=n) for n in (0, 1)]
            for each in sent:
                with pytest.raises(MessageTooLarge):
                    await each


async def test_more_topics_can_be_described_than_one_request_holds(shared_broker, monkeypatch):
    async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        with pytest.raises(UnknownTopicOrPartition):
            await admin.describe_topics([f"missing-{number}" for number in range(10_001)])
        await admin.create_topics([NewTopic(name, 1, 1) for name in "abc"])
        monkeypatch.setattr("minikafka.client.network.requests.MAX_TRACKED_TOPICS", 2)
        assert [each.name for each in await admin.describe_topics(list("cabc"))] == list("abc")


@pytest.mark.parametrize(
    ("error", "warned_ms"), [(LargeRequestLost, [3000]), (NetworkException, [])]
)
def test_a_large_request_that_keeps_failing_is_logged_within_seconds(error, warned_ms):
    warnings = RetryWarnings()
    warnings.connection_failed(0)
    times = range(0, 9000, 1000)
    logged = [ms for ms in times if warnings.request_failed(ms, 1, "Produce", "t-0", error())]
    assert logged == warned_ms
