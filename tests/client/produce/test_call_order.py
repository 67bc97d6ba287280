"""Records keep the order of their calls, and the values that they had then."""

import asyncio
import random
import uuid
from collections import deque
from types import MappingProxyType
from unittest.mock import patch

import pytest

from minikafka import KafkaError, KafkaTimeout, Producer, sync
from minikafka.client.delay.steps import delay_topic_of
from minikafka.client.produce.accumulator import Accumulator
from minikafka.client.produce.call_order import Place
from minikafka.protocol.records import iterate
from minikafka.serializers import json_serializer

from ...transport.scripted_broker import PRODUCE
from ..cluster import batches_of, produce_with


@pytest.fixture
def topic(shared_broker):
    name = f"order-{uuid.uuid4().hex}"
    shared_broker.create_topic(name, partitions=1)
    return name


def numbers_in(broker, topic):
    return [int(each.value) for each in broker.records(topic)]


def test_the_line_empties_in_one_step_when_its_first_call_ends():
    lines, done = {}, []
    with Place(lines, "a") as first, Place(lines, "b", is_single=True) as other:
        failing, second, third = (Place(lines, "a", is_single=True) for _ in range(3))
        third.in_turn(lambda: done.append(3))
        second.in_turn(lambda: done.append(2))
        other.in_turn(lambda: done.append("other topic"))
        with failing:
            pass
        first.in_turn(lambda: done.append(1))
        assert (done, lines) == (["other topic", 1], {"a": deque([first, failing, second, third])})
    assert (done, lines) == (["other topic", 1, 2, 3], {})


@pytest.mark.broker_process
@pytest.mark.parametrize("buffer_memory_bytes", [2000, 1 << 20])
@pytest.mark.parametrize("seed", range(2))
async def test_calls_keep_their_order_while_the_topic_is_looked_up_or_the_buffer_is_full(
    shared_broker, topic, seed, buffer_memory_bytes
):
    choose, calls, count = random.Random(seed).choice, [], 0
    sizes = {"buffer_memory_bytes": buffer_memory_bytes, "batch_size_bytes": 300}
    async with Producer(**shared_broker.client_options, **sizes, linger_ms=0) as producer:
        while len(calls) < 100 or not calls[20].done():
            values = [b"%d" % (count + each) for each in range(choose([1] * 9 + [40]))]
            call = (
                producer.send_many(topic, values) if values[1:] else producer.send(topic, *values)
            )
            calls.append(asyncio.create_task(call))
            count += len(values)
            await asyncio.sleep(0 if len(calls) < 500 else 0.01)
        await asyncio.gather(*calls)
        assert not producer._running.lines
    assert numbers_in(shared_broker, topic) == list(range(count))


@pytest.mark.broker_process
async def test_delayed_records_keep_the_order_of_their_calls(shared_broker, topic):
    calls = []
    async with Producer(**shared_broker.client_options) as producer:
        while len(calls) < 50 or not calls[0].done():
            call = producer.send_later(topic, b"%d" % len(calls), delay_s=3000)
            calls.append(asyncio.create_task(call))
            await asyncio.sleep(0 if len(calls) < 20 else 0.001)
        await asyncio.gather(*calls)
    assert numbers_in(shared_broker, delay_topic_of(topic)) == list(range(len(calls)))


@pytest.mark.broker_process
async def test_a_call_that_fails_or_is_cancelled_lets_the_later_ones_pass(shared_broker, topic):
    async with Producer(**shared_broker.client_options) as producer:
        arguments = [(b"0",), ("text",), (b"2", None, None, 9), (b"3",), (b"4",), (b"5",)]
        calls = [asyncio.create_task(producer.send(topic, *each)) for each in arguments]
        await asyncio.sleep(0)
        calls[0].cancel()
        calls[4].cancel()
        results = await asyncio.gather(*calls, return_exceptions=True)
    assert [type(each) for each in results[1:3]] == [TypeError, ValueError]
    assert numbers_in(shared_broker, topic) == [3, 5]


@pytest.mark.broker_process
async def test_a_missing_topic_holds_up_no_other_topic(shared_broker, topic):
    async with Producer(**shared_broker.client_options) as producer:
        with Place(producer._running.lines, "missing"):
            await producer.send_and_wait(topic, b"1")
    assert numbers_in(shared_broker, topic) == [1]


@pytest.mark.parametrize("buffer_memory_bytes", [2000, 1 << 20])
async def test_the_wait_behind_a_long_send_many_does_not_count_for_max_block_ms(
    scripted, buffer_memory_bytes
):
    """A broker in another process could stand still for max_block_ms, while the buffer is full."""
    scripted.handlers[PRODUCE] = produce_with()
    options = {"buffer_memory_bytes": buffer_memory_bytes, "batch_size_bytes": 300}
    options["bootstrap_servers"] = scripted.bootstrap_servers
    async with Producer(**options, max_block_ms=200) as producer:
        await producer.partitions_for("t")
        loop = asyncio.get_running_loop()
        end_s = loop.time() + 0.3
        rows = (b"%0100d" % 1 for _ in iter(lambda: loop.time() < end_s, False))
        imported, *_ = await asyncio.gather(
            producer.send_many("t", rows),
            producer.send("t", b"%01200d" % 2),  # In its turn, it finds the small buffer full.
            producer.send_many("t", [b"3"]),
        )
    numbers = [int(each.value) for batch in batches_of(scripted) for each in iterate(batch)]
    assert numbers == [1] * len(imported) + [2, 3]


@pytest.mark.broker_process
async def test_calls_in_line_share_the_time_limit_of_a_full_buffer(shared_broker, topic):
    """With a limit for each of them in turn, the last would fail after 100 seconds."""
    async with Producer(**shared_broker.client_options) as producer:
        await producer.partitions_for(topic)
        producer._max_block_ms = 500
        with patch.object(Accumulator, "has_room", return_value=False):
            calls = (producer.send_many(topic, [b"1"]) for _ in range(200))
            errors = await asyncio.wait_for(asyncio.gather(*calls, return_exceptions=True), 50)
        await producer.send(topic, b"2")
    assert {type(each) for each in errors} == {KafkaTimeout}
    assert numbers_in(shared_broker, topic) == [2]


@pytest.mark.broker_process
@pytest.mark.parametrize("is_known", [False, True])
async def test_a_waiting_call_does_not_pass_into_the_next_transaction(
    shared_broker, topic, is_known
):
    async with Producer(**shared_broker.client_options, transactional_id=topic) as producer:
        if is_known:
            await producer.partitions_for(topic)
        await producer.begin_transaction()
        with Place(producer._running.lines, topic if is_known else "other"):
            calls = asyncio.gather(
                producer.send(topic, b"1"),
                producer.send_many(topic, [b"2"]),
                producer.send_later(topic, b"3", delay_s=3000),
                return_exceptions=True,
            )
            await asyncio.sleep(0)
            await producer.abort_transaction()
            await producer.begin_transaction()
        await producer.send(topic, b"4")
        results = await calls
        await producer.commit_transaction()
    assert numbers_in(shared_broker, topic) == [4]
    assert all(isinstance(e, KafkaError) and "transaction ended" in str(e) for e in results)


def reused_buffer(view=lambda buffer: buffer):
    buffer = bytearray(1)
    for buffer[0] in b"123":
        yield view(buffer)


def reused_list():
    numbers = [[0]]
    for numbers[0][0] in 1, 2, 3:
        yield numbers


async def send_many(broker, is_blocking, options, *arguments, **keywords):
    if is_blocking:
        with sync.Producer(**broker.client_options, **options) as producer:
            producer.send_many(*arguments, **keywords)
    else:
        async with Producer(**broker.client_options, **options) as producer:
            await producer.send_many(*arguments, **keywords)


@pytest.mark.broker_process
@pytest.mark.parametrize("is_blocking", [False, True])
@pytest.mark.parametrize(
    ("generate", "serializer", "form"),
    [
        (reused_buffer, None, b"%d"),
        (lambda: reused_buffer(memoryview), None, b"%d"),
        (reused_list, json_serializer, b"[[%d]]"),
    ],
)
async def test_a_generator_may_reuse_its_object(
    shared_broker, topic, is_blocking, generate, serializer, form
):
    options = {"key_serializer": serializer, "value_serializer": serializer}
    await send_many(shared_broker, is_blocking, options, topic, generate())
    await send_many(shared_broker, is_blocking, options, topic, generate(), keys=generate())
    each = [form % number for number in (1, 2, 3)]
    expected = [(None, value) for value in each] + [(value, value) for value in each]
    assert [(record.key, record.value) for record in shared_broker.records(topic)] == expected


@pytest.mark.broker_process
@pytest.mark.parametrize("is_blocking", [False, True])
async def test_a_generator_needs_as_many_values_as_there_are_keys(
    shared_broker, topic, is_blocking
):
    shared = iter([b"7", b"8"])
    for values, keys in (reused_buffer(), [b"k"] * 2), (reused_buffer(), [b"k"] * 4), (shared,) * 2:
        with pytest.raises(ValueError, match="keys for"):
            await send_many(shared_broker, is_blocking, {}, topic, values, keys=keys)
    assert numbers_in(shared_broker, topic) == [1, 2, 1, 2, 3]


@pytest.mark.broker_process
@pytest.mark.parametrize("is_blocking", [False, True])
async def test_send_many_does_not_take_a_single_value_apart(shared_broker, topic, is_blocking):
    options = {"key_serializer": json_serializer, "value_serializer": json_serializer}
    orders = {"alice": 1, "bob": 2}
    for values in "12", b"12", orders, MappingProxyType(orders):
        with pytest.raises(TypeError, match="list of values"):
            await send_many(shared_broker, is_blocking, options, topic, values)
    with pytest.raises(TypeError, match="list of values"):
        await send_many(shared_broker, is_blocking, options, topic, orders, keys=orders)
    await send_many(shared_broker, is_blocking, options, topic, orders.values(), keys=orders)
    assert numbers_in(shared_broker, topic) == [1, 2]
