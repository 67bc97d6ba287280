"""Many records at once: `send_many`, and `send_records` for commands."""

import itertools
import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka import Producer, sync
from minikafka.client.produce.in_flight import InFlight
from minikafka.client.produce.partitioner import murmur2
from minikafka.client.producer import send_records
from minikafka.protocol.errors import MessageTooLarge
from minikafka.protocol.records import BatchBuilder, encode_content

DATA = st.none() | st.binary(max_size=200)
HEADERS = st.lists(st.tuples(st.text(max_size=3), DATA), max_size=2)
RECORDS = st.lists(st.tuples(st.integers(-1, 2**62), DATA, DATA, HEADERS), min_size=1)


@given(RECORDS, st.integers(0, 1000))
def test_a_batch_has_the_same_bytes_as_with_single_records(records, max_bytes):
    many, single = BatchBuilder(), BatchBuilder()
    count = many.extend([(each[0], encode_content(*each[1:])) for each in records], max_bytes)
    assert count == 1 or many.size_bytes <= max_bytes
    for record in records[:count]:
        single.append(*record)
    assert many.build() == single.build()


@pytest.fixture
def topic(shared_broker, request):
    name = request.node.originalname
    shared_broker.create_topic(name, 4, configs={"max.message.bytes": "5000"})
    return name


async def test_each_value_gets_its_key_and_its_own_delivery(shared_broker, topic):
    choose = random.Random(1).choice
    keys = [choose([None, None, b"a", b"b", b"c", b"d"]) for _ in range(3000)]
    values = [b"%d" % number for number in range(len(keys))]
    async with Producer(**shared_broker.client_options, buffer_memory_bytes=20_000) as producer:
        deliveries = await producer.send_many(topic, iter(values), keys=iter(keys))
    stored = {(each.partition, each.offset): each for each in shared_broker.records(topic)}
    records = [stored[each.result()[1:3]] for each in deliveries]
    assert [(each.key, each.value) for each in records] == list(zip(keys, values, strict=True))
    assert all(each.partition == murmur2(each.key) % 4 for each in records if each.key)
    for partition in range(4):
        offsets = [each.offset for each in records if each.partition == partition]
        assert offsets == list(range(len(offsets)))


def test_records_without_a_key_fill_one_batch_after_the_other(shared_broker, topic):
    options = {"batch_size_bytes": 4000, "linger_ms": 80_000, "random": random.Random(1)}
    with sync.Producer(**shared_broker.client_options, **options) as producer:
        futures = producer.send_many(topic, [bytes(100)] * 1000)
    partitions = [each.result().partition for each in futures]
    lengths = [len(list(run)) for _, run in itertools.groupby(partitions)]
    assert set(partitions) == {0, 1, 2, 3}
    assert min(lengths[:-1]) >= 30


@pytest.mark.parametrize("options", [{"keys": [b"a"]}, {"keys": [b"a", b"b"], "key": b"c"}])
def test_wrong_keys_are_refused_before_anything_is_sent(options):
    with pytest.raises(ValueError, match="keys"):
        sync.Producer().send_many("t", [b"1", b"2"], **options)


async def test_an_error_comes_at_its_record(shared_broker, topic):
    async with Producer(**shared_broker.client_options) as producer:
        with pytest.raises(TypeError, match="value str"):
            await producer.send_many(topic, [b"0", b"1", "text", b"2"], partition=1)
    assert [each.value for each in shared_broker.records(topic)] == [b"0", b"1"]


async def test_spans_are_counted_also_if_their_batch_is_split(shared_broker, topic):
    sizes = [100] * 100 + [6000, 100, 2_000_000] + [100] * 1000
    records, in_flight = ((topic, bytes(each), None, None, 0, 7) for each in sizes), InFlight()
    async with Producer(**shared_broker.client_options) as producer:
        with pytest.raises(MessageTooLarge):
            await send_records(producer, records, in_flight.add_span)
        assert in_flight.unanswered_count == 102
        await send_records(producer, records, in_flight.add_span)
        await in_flight.settle(0)
    assert (in_flight.acknowledged_count, in_flight.failed_count) == (1101, 1)
    assert isinstance(in_flight.first_error, MessageTooLarge)
