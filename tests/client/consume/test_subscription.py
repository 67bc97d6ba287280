"""Assigned partitions, topic selection, the decoder of records, and aborted transactions."""

from collections.abc import Callable
from itertools import islice
from typing import Any

import pytest

from minikafka.client.consume.deserializing import record_deserializer
from minikafka.client.consume.subscription import (
    AbortedTransactions,
    PartitionState,
    RecordDecoder,
    Subscription,
    TopicSelection,
)
from minikafka.client.consumer import Consumer
from minikafka.client.network.metadata import PartitionInfo, TopicInfo
from minikafka.client.record import LOG_APPEND_TIME, ConsumerRecord
from minikafka.protocol.api.fetch import (
    AbortedTransaction,
    FetchRequest,
    FetchResponse,
    FetchResponsePartition,
    FetchResponseTopic,
)
from minikafka.protocol.batch import iterate_batches, read_header
from minikafka.protocol.compression import CompressionType
from minikafka.protocol.errors import CorruptMessage, ErrorCode, KafkaError
from minikafka.protocol.records import (
    RECORDS_AT_ONCE,
    BatchBuilder,
    Record,
    build_batch,
    stamp_log_append_time,
)
from minikafka.protocol.topic_partition import TopicPartition

from ...transport.scripted_broker import FETCH, SILENCE
from ..scripted_group import ScriptedGroup, member_at, take

T0, T1 = TopicPartition("t", 0), TopicPartition("t", 1)


def buffered(subscription: Subscription, name: TopicPartition) -> None:
    """Add a fetched batch."""
    view = memoryview(build_batch([Record(0, 5, None, b"v")]))
    state = subscription.state(name)
    state.batches.append((view, read_header(view)))
    state.buffered_bytes += len(view)


def test_assign_keeps_the_positions_of_remaining_partitions():
    subscription = Subscription()
    assert [state.name for state in subscription.assign([T0])] == [T0]
    subscription.seek(T0, 5)
    assert [state.name for state in subscription.assign([T0, T1])] == [T1]
    assert subscription.state(T0).position == 5
    subscription.assign([T1])
    with pytest.raises(ValueError, match="t-0"):
        subscription.state(T0)


def test_a_seek_drops_fetched_records_and_responses_in_flight():
    subscription = Subscription()
    subscription.assign([T0])
    buffered(subscription, T0)
    state = subscription.state(T0)
    seeks = state.seeks
    subscription.seek(T0, 9)
    assert (state.position, state.fetch_offset, state.has_records) == (9, 9, False)
    assert (state.seeks, subscription.buffered_bytes()) == (seeks + 1, 0)


def test_a_paused_partition_keeps_its_records():
    subscription = Subscription()
    subscription.assign([T0, T1])
    buffered(subscription, T0)
    subscription.pause([T0])
    assert not subscription.state(T0).has_records
    assert subscription.state(T0).buffered_bytes > 0
    assert subscription.buffered_bytes() == 0
    subscription.resume([T0])
    assert subscription.state(T0).has_records


def test_every_change_raises_the_epoch():
    subscription = Subscription()
    epochs = [subscription.epoch]
    for change in (
        lambda: subscription.assign([T0]),
        lambda: subscription.seek(T0, 1),
        lambda: subscription.pause([T0]),
        lambda: subscription.resume([T0]),
    ):
        change()
        epochs.append(subscription.epoch)
    assert epochs == sorted(set(epochs))


def topic(name: str, partitions: int = 1, *, is_internal: bool = False) -> TopicInfo:
    """Return a topic as the metadata has it."""
    infos = [PartitionInfo(index, 1, 0, (1,), (1,)) for index in range(partitions)]
    return TopicInfo.of(name, bytes(16), is_internal, infos)


KNOWN = {
    each.name: each
    for each in (
        topic("orders"),
        topic("orders-eu", 2),
        topic("my-orders"),
        topic("__consumer_offsets", 8, is_internal=True),
    )
}


def test_names_are_selected_once_and_sorted_even_if_unknown():
    selection = TopicSelection(["b", "a", "b"])
    assert selection.topics == ("b", "a")
    assert selection.select({}) == ("a", "b")


def test_a_pattern_has_to_match_the_whole_name():
    assert TopicSelection(pattern="orders").select(KNOWN) == ("orders",)
    assert TopicSelection(pattern="orders.*").select(KNOWN) == ("orders", "orders-eu")
    assert TopicSelection(pattern="none").select(KNOWN) == ()


def test_only_a_name_selects_an_internal_topic():
    assert "__consumer_offsets" not in TopicSelection(pattern=".*").select(KNOWN)
    assert len(TopicSelection(["__consumer_offsets"]).partitions(KNOWN)) == 8


def test_partitions_are_those_of_known_topics():
    selection = TopicSelection(["orders-eu", "not-yet"])
    assert selection.partitions(KNOWN) == [("orders-eu", 0), ("orders-eu", 1)]


def test_invalid_selections_are_refused():
    with pytest.raises(ValueError, match=r"topics .*pattern"):
        TopicSelection(["a"], "b")
    with pytest.raises(ValueError, match="'orders'"):
        TopicSelection("orders")
    with pytest.raises(ValueError, match=r"'\('"):
        TopicSelection(pattern="(")


def test_a_list_as_topic_is_refused_with_an_example():
    with pytest.raises(TypeError, match=r"Consumer\('orders', 'payments'\)"):
        Consumer(["orders"])


def decoder(
    batch: bytearray, position: int, value_deserializer: Callable[[bytes], Any] | None = None
) -> PartitionState:
    """Return a partition that is decoding this batch."""
    state = PartitionState(TopicPartition("t", 3))
    state.set_position(position)
    deserialize = record_deserializer(None, value_deserializer)
    state.decoding = RecordDecoder(state, [(batch, read_header(batch))], deserialize)
    return state


def batch_of(count: int, base_offset: int = 10) -> bytearray:
    """Return a batch with the numbers from 0 as values."""
    records = [Record(0, 100 + n, b"k", b"%d" % n, (("h", None),)) for n in range(count)]
    return build_batch(records, 0, base_offset, leader_epoch=4)


def test_a_highly_compressed_record_of_20_mb_is_decoded():
    value = bytes(20_000_000)
    state = decoder(build_batch([Record(0, 0, None, value)], CompressionType.zstd), 0)
    assert [each.value == value for each in state.decoding or ()] == [True]


def test_a_batch_above_the_decompression_limit_is_too_large():
    batch = build_batch([Record(0, 0, None, bytes(2000))], CompressionType.zstd)
    state = PartitionState(TopicPartition("t", 3))
    state.set_position(0)
    decoding = RecordDecoder(state, [(batch, read_header(batch))], None, 1000)
    with pytest.raises(KafkaError, match=r"limit of 1000 bytes.* max_decompressed") as caught:
        next(iter(decoding))
    assert caught.value.code is ErrorCode.MESSAGE_TOO_LARGE


def test_a_record_has_all_fields():
    state = decoder(batch_of(1), 10)
    assert list(state.decoding or ()) == [
        ConsumerRecord("t", 3, 10, 100, 0, b"k", b"0", (("h", None),), 4)
    ]


def test_iteration_moves_the_position_and_can_be_resumed():
    state = decoder(batch_of(5), 10)
    decoding = state.decoding
    assert decoding is not None
    assert [record.offset for record in islice(decoding, 2)] == [10, 11]
    assert state.position == 12
    assert state.decoding is decoding
    assert [record.offset for record in decoding] == [12, 13, 14]
    assert (state.position, state.decoding) == (15, None)


@pytest.mark.parametrize("count", [1, 4, RECORDS_AT_ONCE, RECORDS_AT_ONCE + 1, 2_000])
def test_take_moves_the_position(count):
    state = decoder(batch_of(1_000), 10)
    assert state.decoding is not None
    taken: list[ConsumerRecord] = []
    state.decoding.take(taken, count)
    assert [record.offset for record in taken] == list(range(10, 10 + min(count, 1_000)))
    assert state.position == taken[-1].offset + 1
    assert (state.decoding is None) == (count > 1_000)


def test_records_before_a_damaged_one_are_returned():
    batch = batch_of(1_000)
    batch[-1] ^= 0x40  # the last byte is the last header's value: null
    state = decoder(batch, 10)
    assert state.decoding is not None
    taken: list[ConsumerRecord] = []
    with pytest.raises(KafkaError, match="t-3 offset 1009") as caught:
        state.decoding.take(taken, 2_000)
    assert caught.value.seek_to == (("t", 3), 1_010)
    assert len(taken) == 999
    assert (state.position, state.decoding) == (1_009, None)
    state = decoder(batch, 10)
    with pytest.raises(CorruptMessage, match="t-3 offset 1009"):
        taken.extend(state.decoding or ())
    assert len(taken) == 2 * 999


def test_decoding_starts_at_the_position():
    first = RECORDS_AT_ONCE + 20
    records = decoder(batch_of(300), first).decoding or ()
    assert [record.offset for record in records] == list(range(first, 310))


def test_the_position_moves_past_compacted_records_at_the_end():
    batch = batch_of(2)
    batch[23:27] = (9).to_bytes(4, "big")  # last offset delta: eight records were removed
    state = decoder(batch, 10)
    assert len(list(state.decoding or ())) == 2
    assert state.position == 20


def test_log_append_time_is_returned():
    batch = batch_of(1)
    stamp_log_append_time(batch, 777)
    (record,) = decoder(batch, 10).decoding or ()
    assert (record.timestamp, record.timestamp_type) == (777, LOG_APPEND_TIME)


def test_a_failing_deserializer_stops_at_its_record():
    state = decoder(batch_of(3), 10, lambda value: 1 // int(value))
    with pytest.raises(KafkaError, match=r"t-3 offset 10\b") as caught:
        list(state.decoding or ())
    assert caught.value.seek_to == (("t", 3), 11)
    assert (state.position, state.decoding) == (10, None)
    assert isinstance(state.error, KafkaError)


def test_an_outdated_iterator_has_no_effect_after_a_seek():
    state = decoder(batch_of(3), 10)
    stale = iter(state.decoding or ())
    next(stale)
    state.set_position(50)
    fresh = state.decoding = decoder(batch_of(1), 10).decoding
    del stale
    assert (state.position, state.decoding) == (50, fresh)


ABORT, COMMIT = b"\0\0\0\0", b"\0\0\0\1"


def batch(offset: int, count: int = 1, *, pid: int = -1) -> bytes:
    """Return a batch whose values are their offsets; with a producer id it is transactional."""
    builder = BatchBuilder(transactional=pid >= 0)
    for each in range(offset, offset + count):
        builder.append(5, None, b"%d" % each)
    return bytes(builder.build(offset, producer_id=pid, producer_epoch=0))


def marker(offset: int, key: bytes | None, *, pid: int) -> bytes:
    """Return a control batch."""
    builder = BatchBuilder(transactional=True, control=True)
    builder.append(5, key, b"\0\0\0\0\0\0")
    return bytes(builder.build(offset, producer_id=pid, producer_epoch=0))


def aborted(pid: int, first_offset: int) -> AbortedTransaction:
    """Return an aborted transaction as in the response."""
    return AbortedTransaction(producer_id=pid, first_offset=first_offset)


def seen(log: bytes, *transactions: AbortedTransaction) -> list[int]:
    """Return the first offsets of the batches that are not hidden, including markers."""
    hidden = AbortedTransactions(transactions)
    views = list(iterate_batches(memoryview(log)))
    headers = [read_header(view) for view in views]
    return [
        header.base_offset
        for view, header in zip(views, headers, strict=True)
        if not hidden.hides(view, header)
    ]


def test_no_batch_is_hidden_without_aborted_transactions():
    assert seen(batch(0, pid=7) + marker(1, COMMIT, pid=7) + batch(2)) == [0, 1, 2]


def test_an_aborted_transaction_is_hidden_from_its_first_offset_to_its_marker():
    log = batch(0, pid=7) + marker(1, COMMIT, pid=7)
    log += batch(2, 3, pid=7) + batch(5, pid=7) + marker(6, ABORT, pid=7) + batch(7, pid=7)
    assert seen(log, aborted(7, 2)) == [0, 1, 6, 7]


def test_batches_of_other_producers_are_not_hidden():
    log = batch(0, pid=7) + batch(1, pid=8) + batch(2) + marker(3, ABORT, pid=7)
    assert seen(log, aborted(7, 0)) == [1, 2, 3]


def test_a_producer_can_abort_several_transactions():
    log = batch(0, pid=7) + marker(1, ABORT, pid=7) + batch(2, pid=7) + marker(3, COMMIT, pid=7)
    log += batch(4, pid=7) + marker(5, ABORT, pid=7) + batch(6, pid=7)
    assert seen(log, aborted(7, 4), aborted(7, 0)) == [1, 2, 3, 5, 6]


def test_a_fetch_from_the_middle_of_a_transaction_hides_the_rest_of_it():
    assert seen(batch(8, pid=7) + marker(9, ABORT, pid=7), aborted(7, 2)) == [9]


@pytest.mark.parametrize("key", [None, b"\0"])
def test_an_invalid_marker_does_not_end_a_transaction(key):
    log = batch(0, pid=7) + marker(1, key, pid=7) + batch(2, pid=7)
    assert 2 not in seen(log, aborted(7, 0))


def fetched(log: bytes, *transactions: AbortedTransaction, end: int = 99) -> Any:
    """Return a Fetch handler that sends the whole log once, and no more responses."""
    answers = [log]

    def handle(request: FetchRequest) -> Any:
        if not answers:
            return SILENCE
        (topic,) = request.topics
        partition = FetchResponsePartition(
            partition_index=0,
            error_code=0,
            high_watermark=99,
            last_stable_offset=end,
            aborted_transactions=list(transactions) if request.isolation_level else None,
            records=answers.pop(),
        )
        answer = FetchResponseTopic(
            topic=topic.topic, topic_id=topic.topic_id, partitions=[partition]
        )
        return FetchResponse(responses=[answer])

    return handle


async def test_read_committed_skips_only_the_aborted_transaction(scripted):
    log = batch(0, 2, pid=7) + marker(2, ABORT, pid=7)
    log += batch(3, 2, pid=7) + marker(5, COMMIT, pid=7) + batch(6)
    scripted.handlers[FETCH] = fetched(log, aborted(7, 0))
    ScriptedGroup(scripted)
    async with member_at(scripted, group_id=None, isolation_level="read_committed") as consumer:
        assert await take(consumer, 3) == [3, 4, 6]
        assert await consumer.position(("t", 0)) == 7
    assert {each.isolation_level for each in scripted.requests_of(FETCH)} == {1}


async def test_hidden_batches_advance_the_position_and_the_committed_offset(scripted):
    log = batch(0, 5, pid=7) + marker(5, ABORT, pid=7)
    scripted.handlers[FETCH] = fetched(log, aborted(7, 0), end=6)
    group = ScriptedGroup(scripted)
    async with member_at(scripted, isolation_level="read_committed") as consumer:
        while await consumer.position(("t", 0)) < 6 if consumer.assignment() else True:
            assert await consumer.getmany(timeout_ms=20) == {}
        await consumer.commit()
    assert group.committed == {("t", 0): 6}


async def test_read_uncommitted_returns_aborted_records(scripted):
    log = batch(0, 2, pid=7) + marker(2, ABORT, pid=7) + batch(3)
    scripted.handlers[FETCH] = fetched(log, aborted(7, 0))
    ScriptedGroup(scripted)
    async with member_at(scripted, group_id=None, isolation_level="read_uncommitted") as consumer:
        assert await take(consumer, 3) == [0, 1, 3]


def test_a_partition_that_returns_after_a_later_rebalance_is_not_paused():
    subscription, name = Subscription(), TopicPartition("t", 0)
    subscription.assign([name])
    subscription.pause([name])
    subscription.assign_during_rebalance([])
    subscription.assign([])
    subscription.assign([name])
    assert subscription.paused() == set()


def with_batches(*batches: bytearray, hidden: int | None = None) -> PartitionState:
    state = PartitionState(TopicPartition("t", 3))
    state.set_position(10)
    state.batches += [(each, read_header(each), n == hidden) for n, each in enumerate(batches)]
    state.buffered_bytes = sum(map(len, batches))
    return state


@pytest.mark.parametrize(
    ("third", "hidden", "turns"),
    [
        (batch_of(1), None, [3, 2]),
        (batch_of(1), 2, [2, 1, 2]),
        (batch_of(4), None, [2, 1, 2]),
        (build_batch([Record(0, 0, None, bytes(1000))], leader_epoch=4), None, [2, 1, 2]),
        (build_batch([Record(0, 0, None, b"")], leader_epoch=5), None, [2, 1, 2]),
    ],
    ids=["small", "hidden", "many records", "large", "other epoch"],
)
def test_small_visible_batches_of_one_epoch_share_a_turn(third, hidden, turns):
    small = batch_of(1)
    state = with_batches(small, small, third, small, small, hidden=hidden)
    assert [len(state.take_batches(3, 1000)) for _ in turns] == turns
    assert state.buffered_bytes == 0


def test_a_damaged_batch_in_a_turn_stops_only_after_the_records_before_it():
    damaged = batch_of(1, 11)
    damaged[-1] = 0x7E  # the length of a header's value
    state, taken = with_batches(batch_of(1, 10), damaged, batch_of(1, 12)), []
    with pytest.raises(KafkaError) as caught:
        RecordDecoder(state, state.take_batches(3, 1000), None).take(taken, 3)
    assert ([each.offset for each in taken], state.position) == ([10], 11)
    assert caught.value.seek_to == (state.name, 12)
