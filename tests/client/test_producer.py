"""Tests of the producer with a real broker: order, compression, restarts, limits and errors."""

import asyncio
import gc
from random import Random
from typing import Any

import pytest

from minikafka import (
    AdminClient,
    Consumer,
    Delivery,
    KafkaError,
    NewTopic,
    Producer,
    RecordMetadata,
)
from minikafka.client.errors import CannotConnect, ClientNotRunning, KafkaTimeout
from minikafka.protocol.api.init_producer_id import InitProducerIdResponse
from minikafka.protocol.errors import ErrorCode, InvalidRequest
from minikafka.testing.broker import Broker

from ..transport.scripted_broker import INIT_PRODUCER_ID, PRODUCE, SILENCE
from .cluster import produce_with


async def create(broker: Broker, topic: str, partitions: int = 1) -> None:
    """Create a topic."""
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        await admin.create_topics([NewTopic(topic, partitions, 1)])


async def read_all(broker: Broker, topic: str, count: int) -> list[Any]:
    """Return the topic's records: wait for `count`, then add any that follow."""
    records: list[Any] = []
    async with Consumer(
        topic, bootstrap_servers=broker.bootstrap_servers, auto_offset_reset="earliest"
    ) as consumer:
        ends = await consumer.end_offsets(list(consumer.assignment()))
        assert sum(ends.values()) == count
        while len(records) < count:
            batches = await consumer.getmany(timeout_ms=10_000, max_records=10_000)
            assert batches, f"{len(records)} of {count} records"
            records += [record for batch in batches.values() for record in batch]
    return records


async def test_all_fields_of_a_record_arrive(shared_broker):
    await create(shared_broker, "whole")
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        sent = await producer.send_and_wait(
            "whole", b"value", b"key", {"a": b"1", "b": None}, timestamp_ms=1_700_000_000_000
        )
        await producer.send_and_wait("whole", None, b"")
    assert sent == RecordMetadata("whole", 0, 0, 1_700_000_000_000)
    first, second = await read_all(shared_broker, "whole", 2)
    assert (first.key, first.value) == (b"key", b"value")
    assert first.headers == (("a", b"1"), ("b", None))
    assert (first.timestamp, first.timestamp_type) == (1_700_000_000_000, 0)
    assert (first.topic, first.partition, first.offset) == ("whole", 0, 0)
    assert (second.key, second.value, second.headers) == (b"", None, ())


@pytest.mark.long_except("None", "zstd")
@pytest.mark.parametrize("compression", [None, "gzip", "snappy", "lz4", "zstd"])
async def test_ten_thousand_records_arrive_in_order(shared_broker, compression):
    topic, count = f"many-{compression}", 10_000
    await create(shared_broker, topic, 3)
    async with Producer(
        bootstrap_servers=shared_broker.bootstrap_servers, compression_type=compression
    ) as producer:
        futures = await producer.send_many(topic, [b"%d" % number for number in range(count)])
        await producer.flush()
    places = {(each.result().partition, each.result().offset) for each in futures}
    assert len(places) == count
    records = await read_all(shared_broker, topic, count)
    for partition in range(3):
        numbers = [int(record.value) for record in records if record.partition == partition]
        assert numbers == sorted(numbers)
    assert sorted(int(record.value) for record in records) == list(range(count))


async def test_a_killed_broker_causes_no_lost_or_duplicate_records(broker):
    count, kills = 20_000, (5_000, 12_000)
    await create(broker, "t", 3)
    async with Producer(
        bootstrap_servers=broker.bootstrap_servers, batch_size_bytes=2_000
    ) as producer:
        futures: list[Delivery] = []
        for number in range(count):
            futures.append(await producer.send("t", b"%d" % number))
            if number in kills:
                broker.kill()
                # Batches in flight fail now, and are retried while no broker listens.
                await asyncio.to_thread(broker.start)
        places = await asyncio.gather(*futures)
    records = await read_all(broker, "t", count)
    assert sorted(int(record.value) for record in records) == list(range(count))
    for record in records:
        place = places[int(record.value)]
        assert (place.partition, place.offset) == (record.partition, record.offset)
    for partition in range(3):
        numbers = [int(record.value) for record in records if record.partition == partition]
        assert numbers == sorted(numbers)


async def test_the_key_determines_the_partition(shared_broker):
    await create(shared_broker, "keys", 5)
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        futures = [await producer.send("keys", b"v", key=b"k%d" % (n % 7)) for n in range(70)]
        places = await asyncio.gather(*futures)
        for index in range(7):
            assert len({place.partition for place in places[index::7]}) == 1
        place = await producer.send_and_wait("keys", b"v", partition=4)
        assert place.partition == 4
        with pytest.raises(ValueError, match=r"topic keys .*partition 5\b.* 4"):
            await producer.send("keys", b"v", partition=5)


async def test_small_batches_without_a_key_go_to_several_partitions(shared_broker):
    await create(shared_broker, "spread", 6)
    async with Producer(
        bootstrap_servers=shared_broker.bootstrap_servers, batch_size_bytes=200, random=Random(1)
    ) as producer:
        places = [await producer.send_and_wait("spread", b"x" * 20) for _ in range(100)]
    assert len({place.partition for place in places}) > 1


async def test_a_partition_accepts_records_after_a_refused_one(shared_broker):
    async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        await admin.create_topics([NewTopic("latest", 1, 1, {"cleanup.policy": "compact"})])
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for offset in range(3):
            assert (await producer.send_and_wait("latest", b"v", b"k")).offset == offset
            with pytest.raises(KafkaError) as caught:
                await producer.send_and_wait("latest", b"without a key")
            assert caught.value.code is ErrorCode.INVALID_RECORD


async def test_the_first_record_creates_a_missing_topic(shared_broker):
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        assert (await producer.send_and_wait("made-by-send", b"v")).offset == 0


async def test_a_topic_that_cannot_be_created_is_an_error(shared_broker):
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        with pytest.raises(KafkaError) as caught:
            await producer.send("no/slashes", b"v")
        assert caught.value.code is ErrorCode.INVALID_TOPIC_EXCEPTION


async def test_serializers_are_called(shared_broker):
    await create(shared_broker, "text")
    async with Producer(
        bootstrap_servers=shared_broker.bootstrap_servers,
        key_serializer=str.encode,
        value_serializer=lambda value: repr(value).encode(),
    ) as producer:
        await producer.send_and_wait("text", [1, 2], key="k")
    (record,) = await read_all(shared_broker, "text", 1)
    assert (record.key, record.value) == (b"k", b"[1, 2]")


async def test_a_value_of_a_wrong_type_is_refused(shared_broker):
    await create(shared_broker, "types")
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for wrong in ("text", 5, ["x"]):
            with pytest.raises(TypeError, match="value_serializer"):
                await producer.send("types", wrong)
        with pytest.raises(TypeError, match=r"^the headers for types must be pairs"):
            await producer.send("types", b"right", headers={"trace": "text"})
        await producer.send_and_wait("types", b"right")
    assert len(await read_all(shared_broker, "types", 1)) == 1


async def test_a_record_above_the_limit_is_refused(shared_broker):
    async with Producer(
        bootstrap_servers=shared_broker.bootstrap_servers, max_request_bytes=10_000
    ) as producer:
        with pytest.raises(KafkaError, match="max_request_bytes=10000") as caught:
            await producer.send("large", b"x" * 10_000)
        assert caught.value.code is ErrorCode.MESSAGE_TOO_LARGE


async def test_send_waits_for_buffer_memory_until_a_timeout(scripted):
    scripted.handlers[PRODUCE] = lambda _: SILENCE
    async with Producer(
        bootstrap_servers=scripted.bootstrap_servers,
        buffer_memory_bytes=1000,
        max_block_ms=100,
        request_timeout_ms=200,
        delivery_timeout_ms=300,
    ) as producer:
        futures = [await producer.send("t", b"x" * 100) for _ in range(6)]
        with pytest.raises(KafkaTimeout, match=r"1000 bytes .*100 ms"):
            await producer.send("t", b"x" * 500)
        for each in await asyncio.gather(*futures, return_exceptions=True):
            assert isinstance(each, KafkaTimeout)


async def test_a_producer_without_permission_fails_its_records_and_tries_again(
    scripted, cluster, monkeypatch
):
    monkeypatch.setattr("minikafka.client.produce.sender.MAX_BACKOFF_MS", 1)
    refused = InitProducerIdResponse(error_code=ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    scripted.handlers |= {INIT_PRODUCER_ID: lambda _: refused, PRODUCE: produce_with()}
    async with Producer(bootstrap_servers=scripted.bootstrap_servers) as producer:
        with pytest.raises(KafkaError, match="producer id") as caught:
            await producer.send_and_wait("t", b"x")
        assert caught.value.code is ErrorCode.CLUSTER_AUTHORIZATION_FAILED
        scripted.handlers[INIT_PRODUCER_ID] = cluster.init_producer_id
        await producer.send_and_wait("t", b"x")


async def test_a_record_without_a_producer_id_fails(scripted):
    refused = InitProducerIdResponse(error_code=ErrorCode.INVALID_REQUEST)
    scripted.handlers[INIT_PRODUCER_ID] = lambda _: refused
    producer = await Producer(bootstrap_servers=scripted.bootstrap_servers).start()
    with pytest.raises(InvalidRequest, match="producer id"):
        await producer.send_and_wait("t", b"x")
    with pytest.raises(KafkaError, match="producer id"):
        await producer.close()


async def test_a_timeout_of_flush_counts_the_remaining_records(scripted):
    scripted.handlers[PRODUCE] = lambda _: SILENCE
    producer = await Producer(
        bootstrap_servers=scripted.bootstrap_servers,
        request_timeout_ms=5_000,
        delivery_timeout_ms=9_000,
    ).start()
    futures = await producer.send_many("t", [b"1", b"2", b"3"])
    with pytest.raises(KafkaTimeout, match=r"3 records .*20 ms"):
        await producer.flush(0.02)
    with pytest.raises(KafkaTimeout):
        await producer.close(0.02)
    for each in await asyncio.gather(*futures, return_exceptions=True):
        assert isinstance(each, KafkaTimeout)


async def test_use_before_start_or_after_close_is_an_error(shared_broker):
    producer = Producer(bootstrap_servers=shared_broker.bootstrap_servers)
    with pytest.raises(ClientNotRunning, match="not been started"):
        await producer.send("t", b"v")
    async with producer:
        pass
    with pytest.raises(ClientNotRunning, match="is closed"):
        await producer.send("t", b"v")
    with pytest.raises(ClientNotRunning):
        await producer.flush()
    await producer.close()


async def test_start_without_a_broker_names_the_address():
    with pytest.raises(CannotConnect, match=r"127.0.0.1"):
        async with Producer(bootstrap_servers="127.0.0.1:1"):
            pass


@pytest.mark.parametrize(
    ("options", "sentence"),
    [
        ({"acks": 2}, "acks must be .*, not 2"),
        ({"acks": 1, "enable_idempotence": True}, 'enable_idempotence=True needs acks="all"'),
        ({"acks": 1, "enable_gapless_guarantee": True}, "enable_gapless_guarantee needs"),
        ({"compression_type": "zip"}, "compression_type must be one of .*, not 'zip'"),
        ({"delivery_timeout_ms": 10}, "delivery_timeout_ms=10"),
        ({"bootstrap_servers": "localhost:kafka"}, "'localhost:kafka' is not HOST:PORT"),
    ],
)
def test_an_invalid_option_is_explained(options, sentence):
    with pytest.raises(ValueError, match=sentence):
        Producer(**options)


def test_an_unknown_option_suggests_another():
    with pytest.raises(TypeError, match="did you mean bootstrap_servers"):
        Producer(bootstrap_server="localhost")


async def test_close_leaves_no_resources_open(shared_broker):
    """Warnings are errors in tests, and an unclosed transport or task causes one."""
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        await producer.send_and_wait("open", b"v")
    assert len(asyncio.all_tasks()) == 1
    gc.collect()
