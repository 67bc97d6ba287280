"""A lone caller that waits for its record ends the default linger time."""

import asyncio
from dataclasses import replace

import pytest

from minikafka import Producer, sync
from minikafka.client.produce.accumulator import OPEN, BatchDelivery
from minikafka.client.produce.linger import OVERLAP_MEMORY_MS, LoneCaller

from ...support.waiting import DEADLINE_S
from ...transport.scripted_broker import PRODUCE, SILENCE, ScriptedBroker
from ..cluster import Cluster, produce_with


def waiting_batch() -> BatchDelivery:
    batch = BatchDelivery("t", 0)
    batch.timestamps.append(0)
    return batch


@pytest.mark.parametrize("other_waits", [False, True])
def test_an_overlap_is_remembered_for_a_limited_time(other_waits):
    caller, first = LoneCaller(), waiting_batch()
    assert caller.note_wait(first, 100, 0)
    assert caller.is_waiting(100, 0)
    if other_waits:
        assert not caller.note_wait(first, 200, 0)
    assert not caller.is_waiting(200, 0)
    first.succeed(0, -1)
    second = waiting_batch()
    assert not caller.note_wait(second, 100, OVERLAP_MEMORY_MS - 1)
    assert caller.is_waiting(100, OVERLAP_MEMORY_MS)
    second.succeed(1, -1)
    assert not caller.is_waiting(0, OVERLAP_MEMORY_MS)


def prolong_linger(producer: Producer) -> Producer:
    """Let a batch that lingers do so for longer than the test."""
    producer._settings = replace(producer._settings, linger_ms=10**7, delivery_timeout_ms=10**8)
    return producer


async def lingers(producer: Producer, caller_count: int) -> bool:
    """Return whether the batch of so many waiting callers stays open."""
    calls = [asyncio.create_task(producer.send_and_wait("t", b"v")) for _ in range(caller_count)]
    for _ in range(10):  # enough turns of the loop for the callers and the sender
        await asyncio.sleep(0)
    is_open = any(each.state is OPEN for each in producer._running.accumulator.batches())
    await producer._stop()
    await asyncio.gather(*calls, return_exceptions=True)
    return is_open


@pytest.mark.parametrize(
    ("options", "caller_count", "has_request", "expected"),
    [
        ({}, 1, False, False),
        ({"acks": 1}, 1, False, False),
        ({}, 2, False, True),
        ({}, 1, True, True),
        ({"acks": 0}, 1, False, True),
        ({"linger_ms": 5}, 1, False, True),
    ],
)
async def test_when_a_batch_lingers_although_callers_wait(
    options, caller_count, has_request, expected
):
    async with ScriptedBroker({PRODUCE: produce_with()}) as broker:
        Cluster(broker).leaders = {0: 1}
        producer = prolong_linger(Producer(bootstrap_servers=broker.bootstrap_servers, **options))
        async with producer:
            await producer.send("t", b"connects")
            await producer.flush()
            if has_request:
                broker.handlers[PRODUCE] = lambda _: SILENCE
                (await producer.send("t", bytes(100_000))).cancel()
            assert await lingers(producer, caller_count) == expected


def test_each_blocking_wait_ends_the_linger_time(shared_broker):
    producer = sync.Producer(bootstrap_servers=shared_broker.bootstrap_servers)
    prolong_linger(producer._asyncio_client)
    with producer:
        assert producer.send("lone", b"v", b"k").exception(DEADLINE_S) is None
        assert producer.send("lone", b"v", b"k").result(DEADLINE_S).offset == 1
        assert producer.send_many("lone", [b"v"] * 2, b"k")[1].result(DEADLINE_S).offset == 3
        assert producer.send_and_wait("lone", b"v", b"k").offset == 4
