"""The outcome of a batch, and the deliveries that behave like futures."""

import asyncio
from functools import partial
from typing import Any

import pytest

from minikafka import KafkaError, RecordMetadata
from minikafka.client.produce.accumulator import NO_OFFSET, BatchDelivery
from minikafka.client.produce.delivery import Delivery


def batch_of(count: int) -> BatchDelivery:
    """Return a pending batch of records with the timestamps 100, 101, ..."""
    batch = BatchDelivery("t", 2)
    batch.timestamps.extend(range(100, 100 + count))
    return batch


def test_each_record_gets_its_offset_and_timestamp():
    batch = batch_of(3)
    batch.succeed(50, -1)
    assert batch.metadata(2) == RecordMetadata("t", 2, 52, 102)
    batch.succeed(50, 999)
    assert batch.metadata(2) == RecordMetadata("t", 2, 52, 999)
    batch.succeed(NO_OFFSET, -1)
    assert batch.metadata(2) == RecordMetadata("t", 2, NO_OFFSET, 102)


def test_callbacks_run_once():
    batch, called_names = batch_of(3), list[str]()
    for index, name in [(0, "a"), (0, "b"), (2, "c")]:
        batch.waiting.setdefault(index, []).append(
            (print, lambda name=name: called_names.append(name))
        )
    batch.cancel(2)
    assert called_names == ["c"]
    batch.succeed(50, -1)
    assert called_names == ["c", "a", "b"]
    assert batch.waiting == {}


def test_an_error_that_is_never_retrieved_is_logged_at_the_end(caplog):
    batch = batch_of(5)
    batch.waiting[0] = [(print, partial(batch.error_of, 0))]
    batch.waiting[1] = [(print, lambda: None)]
    batch.cancel(3)
    error = KafkaError("refused")
    batch.fail(error)
    assert batch.error_of(4) is error
    assert caplog.records == []
    del batch
    assert [each.getMessage() for each in caplog.records] == [
        "2 records for t-2 were not delivered: refused; the program never awaited their results"
    ]


def test_a_retrieved_error_is_not_logged(caplog):
    batch = batch_of(2)
    batch.fail(KafkaError("refused"))
    for index in range(2):
        batch.error_of(index)
    del batch
    written = batch_of(2)
    written.succeed(50, -1)
    del written
    unsent = batch_of(2)
    del unsent
    assert caplog.records == []


async def test_records_of_a_split_batch_get_the_offsets_of_their_parts():
    batch, called_names = batch_of(5), list[str]()
    batch.waiting[4] = [(print, lambda: called_names.append("e"))]
    batch.cancel(1)
    first, second = batch.split([2, 3])
    third, fourth = second.split([1, 2])
    deliveries = [Delivery(batch, index) for index in range(5)]
    assert (batch.open_count, deliveries[1].cancelled()) == (5, True)
    first.succeed(50, -1)
    third.fail(KafkaError("refused"))
    assert (batch.open_count, [each.done() for each in deliveries]) == (2, [True] * 3 + [False] * 2)
    fourth.succeed(70, -1)
    assert (batch.open_count, called_names) == (0, ["e"])
    assert deliveries[0].result() == RecordMetadata("t", 2, 50, 100)
    assert str(deliveries[2].exception()) == "refused"
    assert deliveries[4].result() == RecordMetadata("t", 2, 71, 104)


async def test_each_part_of_a_batch_that_was_split_twice_reports_its_own_records():
    batch, reported = batch_of(5), list[BatchDelivery]()
    batch.loop, batch.on_done = asyncio.get_running_loop(), reported.append
    batch.cancel(2)
    first, second = batch.split([2, 3])
    for part in first, *second.split([1, 2]):
        part.succeed(50, -1)
    assert [part.first_index for part in reported] == [0, 2, 3]
    assert [part.cancelled for part in reported] == [set(), {0}, set()]
    assert {part.loop for part in reported} == {batch.loop}


def test_a_cancelled_record_of_a_part_hides_only_its_own_error():
    first, second = batch_of(5).split([2, 3])
    second.cancel(0)
    for part in first, second:
        part.fail(KafkaError("refused"))
        part.is_logged = True
    assert (first.unseen_count, second.unseen_count) == (2, 2)


def deliveries(count: int = 3) -> tuple[BatchDelivery, list[Delivery]]:
    """Return a pending batch, and the deliveries of its records."""
    batch = batch_of(count)
    return batch, [Delivery(batch, index) for index in range(count)]


def succeed_soon(batch: BatchDelivery) -> None:
    """Write the batch at offset 50 in the next turn of the event loop."""
    asyncio.get_running_loop().call_soon(batch.succeed, 50, -1)


async def test_each_delivery_returns_its_own_offset():
    batch, (first, second, third) = deliveries()
    succeed_soon(batch)
    assert not first.done()
    assert await third == RecordMetadata("t", 2, 52, 102)
    assert await third == await third
    assert (first.result().offset, second.result().offset) == (50, 51)
    assert (first.done(), first.cancelled(), first.exception()) == (True, False, None)


async def test_every_waiting_task_gets_the_error():
    batch, each = deliveries()
    error = KafkaError("refused")
    asyncio.get_running_loop().call_soon(batch.fail, error)
    assert await asyncio.gather(*each, return_exceptions=True) == [error] * 3
    for delivery in each:
        assert delivery.exception() is error
        with pytest.raises(KafkaError, match="refused"):
            await delivery
        with pytest.raises(KafkaError, match="refused"):
            delivery.result()


async def test_gather_and_wait_accept_a_delivery():
    batch, each = deliveries(100)
    assert all(asyncio.isfuture(delivery) for delivery in each)
    tasks = len(asyncio.all_tasks())
    gathered = asyncio.gather(*each)
    assert len(asyncio.all_tasks()) == tasks
    unions: Any = set(each)
    assert await asyncio.wait(unions, timeout=0) == (set(), unions)
    succeed_soon(batch)
    assert await asyncio.wait(unions) == (unions, set())
    assert [place.offset for place in await gathered] == list(range(50, 150))
    assert [place.offset for place in await asyncio.gather(*each)] == list(range(50, 150))


async def test_a_timeout_cancels_only_its_delivery():
    batch, (first, second, _) = deliveries()
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(first, 0.001)
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.001):
            await second
    assert (first.cancelled(), second.cancelled(), first.done()) == (True, True, True)
    batch.succeed(50, -1)
    for cancelled in (first, second):
        with pytest.raises(asyncio.CancelledError):
            await cancelled
    assert batch.waiting == {}


@pytest.mark.parametrize("return_exceptions", [False, True])
async def test_gather_can_be_cancelled(return_exceptions):
    _, each = deliveries()
    gathered = asyncio.gather(*each, return_exceptions=return_exceptions)
    gathered.cancel()
    await asyncio.wait((gathered,), timeout=10)
    with pytest.raises(asyncio.CancelledError):
        gathered.result()


async def test_shield_protects_a_delivery():
    batch, (first, _, _) = deliveries()
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(asyncio.shield(first), 0.001)
    batch.succeed(50, -1)
    assert (await first).offset == 50
    assert not first.cancel(), "it is done"


async def test_an_error_after_a_shielded_wait_has_ended_stays_unseen(caplog):
    batch, (first, _, _) = deliveries()
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(asyncio.shield(first), 0.001)
    batch.fail(KafkaError("refused"))
    await asyncio.sleep(0)
    assert (batch.unseen_count, caplog.messages) == (3, [])
    batch.is_logged = True


async def test_callbacks_run_once_unless_removed():
    batch, (first, second, _) = deliveries()
    called: list[Delivery] = []
    for delivery in (first, first, second):
        delivery.add_done_callback(called.append)
    assert second.remove_done_callback(called.append) == 1
    assert second.remove_done_callback(called.append) == 0
    batch.succeed(50, -1)
    assert called == [], "callbacks are the loop's to call"
    await asyncio.sleep(0)
    assert called == [first, first]
    second.add_done_callback(called.append)
    await asyncio.sleep(0)
    assert called == [first, first, second]


async def test_a_pending_delivery_has_no_result():
    _, (first, _, _) = deliveries()
    with pytest.raises(asyncio.InvalidStateError):
        first.result()
    with pytest.raises(asyncio.InvalidStateError):
        first.exception()
    assert repr(first) == "<Delivery to t-2, on its way>"
