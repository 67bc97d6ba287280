"""Many records at once: `send_many`, and `send_records` for commands."""

import asyncio
import concurrent.futures
import contextvars
import copy
import itertools
import random
import threading

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka import Producer, sync
from minikafka.client.produce.accumulator import ADDED, BatchDelivery
from minikafka.client.produce.bulk import Results, Span
from minikafka.client.produce.in_flight import InFlight
from minikafka.client.produce.partitioner import murmur2
from minikafka.client.produce.table import Table
from minikafka.client.producer import send_records
from minikafka.protocol.errors import MessageTooLarge
from minikafka.protocol.records import (
    BatchBuilder,
    encode_contents,
    encode_record_headers,
    iterate,
    read_header,
)

DATA = st.none() | st.binary(max_size=200)
HEADERS = st.lists(st.tuples(st.text(max_size=3), DATA), max_size=2)
RECORDS = st.lists(st.tuples(st.integers(-1, 2**62), DATA, DATA, HEADERS), min_size=1)


@given(RECORDS, st.integers(0, 1000))
def test_a_batch_has_the_same_bytes_as_with_single_records(records, max_bytes):
    many, single = BatchBuilder(), BatchBuilder()
    times, keys, values, headers = zip(*records, strict=True)
    contents = encode_contents(keys, values, map(encode_record_headers, headers))
    count = many.extend(times, contents, max_bytes)
    assert count == 1 or many.size_bytes <= max_bytes
    for record in records[:count]:
        single.append(*record)
    assert many.build() == single.build()


@pytest.mark.parametrize("extended_count", [0, 1, 2])
def test_timestamps_may_repeat_and_go_back_whichever_way_they_are_added(extended_count):
    times, builder = [5, 7, 5, 5, 7, 7, 3, 5], BatchBuilder()
    if extended_count:
        contents = encode_contents([None], [b"v"], [b"\0"]) * extended_count
        builder.extend(times[:extended_count], contents, 1000)
    for time_ms in times[extended_count:]:
        builder.append(time_ms, None, b"v")
    assert [each.timestamp for each in iterate(builder.build())] == times


def test_a_record_that_does_not_fit_after_all_leaves_no_timestamp_behind():
    """Its long timestamp delta makes it larger than the estimate."""
    builder, contents = BatchBuilder(), encode_contents([None], [b"v"], [b"\0"]) * 2
    assert builder.extend([5, 2**60], contents, builder.size_bytes + 20) == 1
    assert read_header(builder.build()).max_timestamp == 5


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
    options["wall_clock"] = lambda: 1.0  # The size of a record depends on its timestamp.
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


async def test_the_headers_of_a_table_count_for_the_size_of_its_records(shared_broker, topic):
    table = Table(topic, [bytes(600)], [None], [("name", bytes(600))])
    async with Producer(**shared_broker.client_options, max_request_bytes=1000) as producer:
        with pytest.raises(MessageTooLarge, match="max_request_bytes=1000"):
            await send_records(producer, table, InFlight().add_span)


async def test_records_of_several_topics_reach_their_own_topic(shared_broker):
    topics = ["several-a", "several-b"]
    records = [(topics[number % 2], b"%d" % number, None, None, 0, None) for number in range(4)]
    async with Producer(**shared_broker.client_options) as producer:
        await send_records(producer, records, InFlight().add_span)
    stored = [[each.value for each in shared_broker.records(topic)] for topic in topics]
    assert stored == [[b"0", b"2"], [b"1", b"3"]]


@pytest.mark.parametrize(
    ("option", "wanted"), [("key_serializer", (b"K", b"v")), ("value_serializer", (b"k", b"V"))]
)
async def test_a_serializer_also_gets_a_list_of_bytes(shared_broker, option, wanted):
    async with Producer(**shared_broker.client_options, **{option: bytes.upper}) as producer:
        await producer.send_many(option, [b"v"], keys=[b"k"])
    assert [(each.key, each.value) for each in shared_broker.records(option)] == [wanted]


async def test_the_result_is_used_like_a_list(shared_broker, topic):
    async with Producer(**shared_broker.client_options) as producer:
        first = await producer.send_many(topic, [b"0", b"1"], partition=0)
        second = await producer.send_many(topic, (b"2",), partition=0)
        assert (len(first), first[-1] is first[1], first[:1] == [first[0]]) == (2, True, True)
        assert await producer.send_many(topic, []) == []
        for joined in (first + second, list(first) + second):
            assert [each.offset for each in await asyncio.gather(*joined)] == [0, 1, 2]
        assert len((await asyncio.wait(first))[0]) == 2
        third = await producer.send_many(topic, [b"3"], partition=0)
        assert (await copy.copy(third).pop()).offset == 3
        assert len(third) == 1


def test_threads_that_use_a_new_result_at_once_get_the_same_futures():
    """A batch completes only one future for each record, so a wait for a second would not end."""
    both_began = threading.Barrier(2)

    def make(batch, index):
        both_began.wait(60)
        return object()

    results = Results.of([Span(BatchDelivery("t", 0), 0, [0], ADDED)], make)
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        first, second = pool.map(results.__getitem__, [0, 0])
    assert first is second is results[0]


@pytest.mark.parametrize("is_blocking", [False, True])
async def test_a_list_is_stored_as_it_was_at_the_call(shared_broker, is_blocking):
    topic = f"as-it-was-{is_blocking}"
    values, buffer = [b"%04d" % each for each in range(3000)], bytearray(b"a")
    wanted = [*values, *values, b"a"]
    if is_blocking:
        with sync.Producer(**shared_broker.client_options, batch_size_bytes=999) as producer:
            producer.send_many(topic, values, partition=0)
            producer.send_many(topic, [*values, buffer], partition=0)
            buffer[0] = 0
    else:
        async with Producer(**shared_broker.client_options, batch_size_bytes=999) as producer:
            sending = asyncio.create_task(producer.send_many(topic, values, partition=0))
            await asyncio.sleep(0)
            values.clear()
            await sending
            await producer.send_many(topic, [*wanted[:3000], buffer], partition=0)
            buffer[0] = 0
    assert [each.value for each in shared_broker.records(topic)] == wanted


@pytest.mark.parametrize("count", [3, 300])
@pytest.mark.parametrize(("wrong", "error"), [("text", TypeError), (bytes(976), MessageTooLarge)])
def test_a_blocking_call_raises_at_its_record(shared_broker, count, wrong, error):
    topic, fitting = f"raises-{count}-{error.__name__}", [bytes(975)] * count
    with sync.Producer(**shared_broker.client_options, max_request_bytes=1000) as producer:
        producer.send(topic, b"first", partition=0)
        producer.send_many(topic, fitting, partition=0)
        with pytest.raises(error):
            producer.send_many(topic, [*fitting, wrong, b"unsent"], partition=0)
    assert [each.value for each in shared_broker.records(topic)] == [b"first", *fitting, *fitting]


def test_the_futures_of_a_long_list_work_like_those_of_send(shared_broker, topic, caplog):
    variable, seen = contextvars.ContextVar("variable"), []
    values = [b"v"] * 100 + [bytes(6000)]
    with sync.Producer(**shared_broker.client_options, linger_ms=80_000) as producer:
        variable.set("sender")
        futures = producer.send_many(topic, values, partition=0)
        variable.set("later")
        futures[0].add_done_callback(lambda _: seen.append(variable.get()))
        producer.flush(raise_errors=False)
        assert not concurrent.futures.wait(futures, timeout=0).not_done
        assert [each.result().offset for each in futures[:-1]] == list(range(100))
        assert isinstance(futures[-1].exception(), MessageTooLarge)
    assert seen == ["sender"]
    assert caplog.text.count("records were not delivered") == 1


def test_close_raises_an_error_of_a_list_whose_result_was_dropped(shared_broker, topic):
    with pytest.raises(MessageTooLarge), sync.Producer(**shared_broker.client_options) as producer:
        producer.send_many(topic, [b"v"] * 100 + [bytes(6000)])


@pytest.mark.parametrize("partitioner", ["round_robin", lambda key, *_: int(key) % 4])
def test_other_partitioners_choose_for_each_record_of_a_list(shared_broker, partitioner):
    topic = f"partitioner-{callable(partitioner)}"
    shared_broker.create_topic(topic, 4)
    with sync.Producer(**shared_broker.client_options, partitioner=partitioner) as producer:
        futures = producer.send_many(topic, [b"v"] * 80, keys=[b"%d" % n for n in range(80)])
    assert [each.result().partition for each in futures] == [0, 1, 2, 3] * 20
