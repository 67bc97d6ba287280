"""The accumulator: rules for each case, and a model of the broker under all kinds of failures."""

import tracemalloc
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minikafka.client.produce.accumulator import (
    ADDED,
    BATCH_FULL,
    BATCH_OPENED,
    MAX_EPOCH,
    MAX_IN_FLIGHT,
    NO_ROOM,
    NO_SEQUENCE,
    Accumulator,
    AccumulatorSettings,
    ProducerBatch,
    record_bytes,
)
from minikafka.protocol.records import crc_matches, encode_contents, iterate, read_header
from minikafka.protocol.topic_partition import TopicPartition

from ...support import effort

T0 = TopicPartition("t", 0)


def make(**options: Any) -> Accumulator:
    """Return an accumulator with a producer id, batches of 200 bytes and no linger."""
    defaults: dict[str, Any] = {
        "batch_size_bytes": 200,
        "max_record_bytes": 1000,
        "buffer_memory_bytes": 10_000,
        "linger_ms": 0,
        "delivery_timeout_ms": 1000,
        "compression": 0,
        "is_idempotent": True,
    }
    accumulator = Accumulator(AccumulatorSettings(**defaults | options))
    accumulator.set_producer(7, 0)
    return accumulator


def make_known(**options: Any) -> Accumulator:
    """Return one whose partition 0 has acknowledged a record, so that five batches can be sent."""
    accumulator = make(**options)
    add(accumulator, b"0")
    accumulator.close_open()
    accumulator.acknowledge(accumulator.take(T0))
    return accumulator


def add(accumulator: Accumulator, value: bytes, now_ms: int = 0, partition: int = 0) -> int:
    """Append a record."""
    room = record_bytes(None, value, ())
    result, _ = accumulator.append("t", partition, 1000, None, value, b"\0", room, lambda: now_ms)
    return result


def values_of(batch: ProducerBatch) -> list[bytes | None]:
    """Return the values of the batch's records."""
    return [record.value for record in iterate(batch.builder.build())]


def values_in(batch: ProducerBatch) -> list[bytes | None]:
    """Return the values in the encoded batch."""
    return [record.value for record in iterate(batch.encoded)]


def fill(accumulator: Accumulator, *values: bytes) -> None:
    """Append each value in a batch of its own."""
    for value in values:
        assert add(accumulator, value) in (BATCH_OPENED, BATCH_FULL)
        accumulator.close_open()


def split_in_two(accumulator: Accumulator) -> None:
    """Let the broker refuse a batch as too large; its second part has room for more records."""
    for value in (b"x" * 400, b"small"):
        add(accumulator, value)
    accumulator.split(accumulator.take(T0))


def test_records_are_added_to_a_batch_until_it_is_full():
    accumulator = make()
    results = [add(accumulator, b"x" * 30) for _ in range(5)]
    assert results == [BATCH_OPENED, ADDED, ADDED, BATCH_FULL, ADDED]
    assert [batch.record_count for batch in accumulator.batches()] == [3, 2]


@pytest.mark.parametrize(("count", "later"), [(1, BATCH_FULL), (9, BATCH_OPENED)])
def test_only_batches_that_were_not_full_add_up_to_a_full_one(count, later):
    """Otherwise records without a key would leave their next partition after a few of them."""
    accumulator, contents = make(), encode_contents([None], [bytes(50)], [b"\0"])
    for _ in range(2):
        accumulator.extend("t", 0, [1000] * count, contents * count, lambda: 0)
        accumulator.acknowledge(accumulator.take(T0))
    assert add(accumulator, b"x") == later


def test_a_delivery_gets_the_event_loop_that_reports_its_outcome():
    accumulator = Accumulator(make().settings, loop := object())
    add(accumulator, b"x")
    assert [batch.delivery.loop for batch in accumulator.batches()] == [loop]


def test_a_batch_is_ready_after_its_linger_time():
    accumulator = make(linger_ms=5)
    add(accumulator, b"x", now_ms=100)
    assert accumulator.ready(104) == []
    assert accumulator.next_ms(104) == 105
    assert accumulator.ready(105) == [T0]


def test_a_full_or_flushed_batch_does_not_linger():
    accumulator = make(linger_ms=5000, delivery_timeout_ms=9000)
    add(accumulator, b"x")
    assert accumulator.ready(0) == []
    accumulator.close_open()
    assert accumulator.ready(0) == [T0]
    accumulator = make(linger_ms=5000, delivery_timeout_ms=9000)
    add(accumulator, b"x" * 190)
    assert accumulator.ready(0) == [T0]


def test_a_full_buffer_has_no_room_until_a_batch_is_delivered():
    accumulator = make(buffer_memory_bytes=250)
    assert add(accumulator, b"x" * 100) == BATCH_OPENED
    assert add(accumulator, b"x" * 100) == NO_ROOM
    batch = accumulator.take(T0)  # ready before its linger time, to make room
    accumulator.acknowledge(batch)
    assert accumulator.buffered_bytes == 0
    assert add(accumulator, b"x" * 100) == BATCH_OPENED


def test_a_record_above_the_batch_size_has_its_own_batch():
    accumulator = make()
    assert add(accumulator, b"a") == BATCH_OPENED
    assert add(accumulator, b"x" * 500) == BATCH_FULL
    assert add(accumulator, b"b") == BATCH_OPENED
    assert [batch.record_count for batch in accumulator.batches()] == [1, 1, 1]


def test_a_record_of_the_wrong_type_is_not_added():
    accumulator = make()
    with pytest.raises(TypeError):
        accumulator.append("t", 0, 1000, None, "text", b"\0", 30, lambda: 0)
    assert list(accumulator.batches()) == []
    assert accumulator.ready(0) == []
    add(accumulator, b"good")
    assert [r.value for r in iterate(accumulator.take(T0).encoded)] == [b"good"]


@pytest.mark.parametrize(("timestamp", "error"), [(2**63, OverflowError), ("now", TypeError)])
def test_a_record_with_an_invalid_timestamp_is_not_added(timestamp, error):
    accumulator = make()
    for _ in range(2):  # first in a new batch, then in an existing one
        with pytest.raises(error):
            accumulator.append("t", 0, timestamp, None, b"x", b"\0", 30, lambda: 0)
        add(accumulator, b"good")
    (batch,) = accumulator.batches()
    assert (batch.record_count, list(batch.delivery.timestamps)) == (2, [1000, 1000])


@pytest.mark.long_except("100", "1000")
@pytest.mark.parametrize("value_bytes", [10, 100, 1000])
def test_the_memory_overhead_is_an_eighth_and_8_bytes_per_record(value_bytes):
    value, limit_bytes = b"x" * value_bytes, 1 << 20
    sizes = {"batch_size_bytes": 64 << 10, "max_record_bytes": 2000}

    def fill_up() -> tuple[Accumulator, int]:
        """Return a full accumulator, and the number of its records."""
        accumulator, count = make(buffer_memory_bytes=limit_bytes, **sizes), 0
        while add(accumulator, value) != NO_ROOM:
            count += 1
        return accumulator, count

    fill_up()  # The first records also fill caches of the encoder.
    tracemalloc.start()
    try:
        accumulator, count = fill_up()
        snapshot = tracemalloc.take_snapshot()
    finally:
        tracemalloc.stop()
    # The threads of other tests' clients allocate too.
    files = ("*/client/produce/*", "*/protocol/records.py", "*/protocol/batch.py")
    own = snapshot.filter_traces([tracemalloc.Filter(True, each) for each in files])
    held_bytes = sum(each.size for each in own.traces)
    assert limit_bytes - 2000 < accumulator.buffered_bytes <= limit_bytes
    assert limit_bytes - 2000 < held_bytes < (limit_bytes + 8 * count) * 9 / 8 + (25 << 10)


def test_only_one_batch_is_in_flight_until_the_first_acknowledgement():
    accumulator = make()
    fill(accumulator, b"1", b"2", b"3")
    first = accumulator.take(T0)
    assert accumulator.ready(0) == []
    accumulator.acknowledge(first)
    accumulator.take(T0)
    assert accumulator.ready(0) == [T0]


def test_at_most_five_numbered_batches_are_unacknowledged():
    accumulator = make_known()
    fill(accumulator, *[b"%d" % number for number in range(1, 9)])
    first = accumulator.take(T0)
    for _ in range(MAX_IN_FLIGHT - 1):
        accumulator.acknowledge(accumulator.take(T0))
    accumulator.retry(first, 0, in_doubt=True)
    assert accumulator.take(T0) is first
    assert accumulator.ready(0) == []


def test_at_most_five_batches_of_a_partition_are_in_flight():
    accumulator = make_known()
    fill(accumulator, *[b"%d" % number for number in range(7)])
    taken = [accumulator.take(T0) for _ in range(MAX_IN_FLIGHT)]
    assert accumulator.ready(0) == []
    assert accumulator.next_ms(0) == 1000
    accumulator.acknowledge(taken[0])
    assert accumulator.ready(0) == [T0]


def test_without_idempotence_one_batch_at_a_time_keeps_the_order():
    accumulator = make(is_idempotent=False)
    fill(accumulator, b"1", b"2")
    batch = accumulator.take(T0)
    assert read_header(batch.encoded).producer_id == -1
    assert accumulator.ready(0) == []
    accumulator.retry(batch, 0, in_doubt=True)
    assert accumulator.take(T0) is batch


def test_a_retry_sends_the_same_bytes_before_later_batches():
    accumulator = make_known()
    fill(accumulator, b"1", b"2", b"3")
    first, second = accumulator.take(T0), accumulator.take(T0)
    before = bytes(first.encoded)
    accumulator.retry(second, 50, in_doubt=True)
    accumulator.retry(first, 50, in_doubt=True)
    assert accumulator.ready(49) == []
    assert accumulator.next_ms(0) == 50
    assert accumulator.take(T0) is first
    assert bytes(first.encoded) == before
    assert accumulator.take(T0) is second


def test_sequence_numbers_count_the_records_of_a_partition():
    accumulator = make()
    for partition in (0, 1):
        for _ in range(3):
            add(accumulator, b"x", partition=partition)
        accumulator.close_open()
        add(accumulator, b"y", partition=partition)
    accumulator.close_open()
    numbers: list[int] = []
    for index in (0, 0, 1, 1):
        batch = accumulator.take(TopicPartition("t", index))
        numbers.append(read_header(batch.encoded).base_sequence)
        accumulator.acknowledge(batch)
    assert numbers == [0, 3, 0, 3]


def test_an_out_of_order_batch_behind_a_retry_keeps_its_number():
    accumulator = make_known()
    fill(accumulator, b"1", b"2")
    first, second = accumulator.take(T0), accumulator.take(T0)
    accumulator.retry(first, 0, in_doubt=False)
    accumulator.out_of_order(second, 0)
    assert second.base_sequence == 2
    assert not accumulator.needs_producer_id


def test_a_batch_stays_in_doubt_after_a_refusal_until_it_loses_its_number():
    accumulator = make_known()
    fill(accumulator, b"1")
    accumulator.retry(accumulator.take(T0), 0, in_doubt=True)
    accumulator.retry(batch := accumulator.take(T0), 0, in_doubt=False)
    assert batch.is_in_doubt
    accumulator.out_of_order(accumulator.take(T0), 0)
    assert not batch.is_in_doubt


def test_a_batch_keeps_its_number_and_its_doubt_behind_a_retry_despite_a_later_gap():
    accumulator = make_known()
    fill(accumulator, b"1", b"2", b"3")
    first, second, third = (accumulator.take(T0) for _ in range(3))
    for batch in (first, second):
        accumulator.retry(batch, 0, in_doubt=True)
    accumulator.fail(third)
    accumulator.out_of_order(second, 0)
    assert second.has_number
    assert second.is_in_doubt


@pytest.mark.parametrize("is_first_in_doubt", [True, False])
@pytest.mark.parametrize("is_second_in_doubt", [True, False])
def test_a_batch_may_be_written_late_only_together_with_the_expired_one(
    is_first_in_doubt, is_second_in_doubt
):
    accumulator = make_known()
    fill(accumulator, b"1", b"2")
    first, second = accumulator.take(T0), accumulator.take(T0)
    accumulator.retry(first, 0, in_doubt=is_first_in_doubt)
    assert accumulator.expire(1000) == [first]
    accumulator.retry(second, 0, in_doubt=is_second_in_doubt)
    assert accumulator.may_be_written_late(second) == (is_first_in_doubt and is_second_in_doubt)


def test_a_batch_may_be_written_late_although_an_unsent_one_has_expired_since():
    accumulator = make_known()
    fill(accumulator, b"1", b"2", b"never sent")
    first, second = accumulator.take(T0), accumulator.take(T0)
    accumulator.retry(first, 0, in_doubt=True)
    assert len(accumulator.expire(1000)) == 2
    accumulator.retry(second, 0, in_doubt=True)
    assert accumulator.may_be_written_late(second)


def test_neither_a_refused_batch_nor_one_of_an_earlier_epoch_can_be_written_late():
    accumulator = make_known()
    fill(accumulator, b"expires")
    accumulator.retry(accumulator.take(T0), 0, in_doubt=True)
    accumulator.expire(1000)
    fill(accumulator, b"begins an epoch", b"is refused", b"follows")
    accumulator.acknowledge(accumulator.take(T0))
    refused, follows = accumulator.take(T0), accumulator.take(T0)
    for batch in (refused, follows):
        accumulator.retry(batch, 0, in_doubt=True)
    accumulator.fail(refused)
    assert not accumulator.may_be_written_late(follows)


def test_a_dropped_batch_requires_a_new_epoch():
    accumulator = make_known()
    fill(accumulator, b"1", b"2", b"3")
    first, second = accumulator.take(T0), accumulator.take(T0)
    accumulator.fail(first)
    assert accumulator.ready(0) == [], "the second batch's fate is not known yet"
    accumulator.out_of_order(second, 0)
    again = accumulator.take(T0)
    header = read_header(again.encoded)
    assert again is second
    assert (header.producer_id, header.producer_epoch, header.base_sequence) == (7, 1, 0)
    assert [record.value for record in iterate(again.encoded)] == [b"2"]


def test_a_dropped_batch_of_the_last_epoch_requires_a_new_producer_id():
    accumulator = make_known()
    accumulator.set_producer(7, MAX_EPOCH)
    fill(accumulator, b"1", b"2")
    accumulator.fail(accumulator.take(T0))
    assert accumulator.needs_producer_id
    assert accumulator.ready(0) == []
    accumulator.set_producer(8, 0)
    header = read_header(accumulator.take(T0).encoded)
    assert (header.producer_id, header.producer_epoch, header.base_sequence) == (8, 0, 0)


def test_a_new_producer_id_waits_for_the_outcome_of_each_numbered_batch():
    accumulator = make_known()
    fill(accumulator, b"in doubt", b"never sent")
    accumulator.retry(batch := accumulator.take(T0), 0, in_doubt=True)
    accumulator.give_up_id(drops_numbers=False)
    assert not accumulator.needs_producer_id
    assert accumulator.take(T0) is batch
    assert accumulator.ready(0) == [], "no further batch gets the old id"
    accumulator.acknowledge(batch)
    assert accumulator.needs_producer_id


def test_another_cluster_takes_the_numbers_of_all_batches_except_those_in_flight():
    accumulator = make_known()
    fill(accumulator, b"1", b"2")
    waiting, in_flight = accumulator.take(T0), accumulator.take(T0)
    accumulator.retry(waiting, 0, in_doubt=True)
    accumulator.give_up_id(drops_numbers=True)
    assert (waiting.has_number, in_flight.has_number) == (False, True)


def test_a_producer_id_stays_given_up_after_a_dropped_batch():
    accumulator = make_known()
    fill(accumulator, b"1")
    batch = accumulator.take(T0)
    accumulator.give_up_id(drops_numbers=False)
    accumulator.fail(batch)
    assert accumulator.needs_producer_id


def test_a_transaction_does_not_continue_after_a_dropped_batch():
    accumulator = make_known(is_transactional=True)
    fill(accumulator, b"1", b"2")
    accumulator.fail(accumulator.take(T0))
    assert accumulator.is_id_spent
    assert accumulator.ready(0) == []
    assert not accumulator.needs_producer_id, "it has to abort first"


def test_a_gapless_producer_sends_nothing_after_a_batch_that_expired_unsent():
    accumulator = make_known(is_gapless=True)
    fill(accumulator, b"expires")
    add(accumulator, b"follows", now_ms=500)
    assert len(accumulator.expire(1000)) == 1
    assert accumulator.ready(1000) == []


@pytest.mark.parametrize("is_gapless", [True, False])
def test_only_a_gapless_producer_holds_back_the_part_after_a_refused_one(is_gapless):
    accumulator = make(batch_size_bytes=1000, is_gapless=is_gapless)
    split_in_two(accumulator)
    accumulator.fail(accumulator.take(T0))
    assert [batch.has_number for batch in accumulator.batches()] == [not is_gapless]
    assert accumulator.ready(0) == ([] if is_gapless else [T0])


def test_a_dropped_batch_does_not_delay_other_partitions():
    accumulator = make_known()
    fill(accumulator, b"1", b"2")
    first, _ = accumulator.take(T0), accumulator.take(T0)
    accumulator.fail(first)
    add(accumulator, b"3", partition=1)
    assert accumulator.ready(0) == [TopicPartition("t", 1)]


def test_a_split_batch_keeps_its_sequence_numbers():
    accumulator = make_known(batch_size_bytes=1000)
    for value in (b"a" * 10, b"b" * 10, b"c" * 300, b"d" * 10):
        add(accumulator, value)
    accumulator.close_open()
    fill(accumulator, b"e")
    big, later = accumulator.take(T0), accumulator.take(T0)
    accumulator.split(big)
    accumulator.out_of_order(later, 0)
    again = [accumulator.take(T0) for _ in range(4)]
    assert [[len(each or b"") for each in values_in(batch)] for batch in again] == [
        [10, 10],
        [300],
        [10],
        [1],
    ]
    assert [read_header(batch.encoded).base_sequence for batch in again] == [1, 3, 4, 5]
    assert accumulator.buffered_bytes == sum(batch.size_bytes for batch in again)


def test_parts_count_as_batches_for_the_in_flight_limit():
    accumulator = make_known(batch_size_bytes=1000)
    for _ in range(8):
        add(accumulator, b"x" * 40)
    accumulator.close_open()
    accumulator.split(accumulator.take(T0))
    while len(batches := list(accumulator.batches())) < 8:
        accumulator.split(next(each for each in batches if each.record_count > 1))
    first, *_ = [accumulator.take(T0) for _ in range(MAX_IN_FLIGHT)]
    assert accumulator.ready(0) == []
    accumulator.acknowledge(first)
    assert accumulator.ready(0) == [T0]


def test_the_in_flight_limit_counts_the_parts_before_a_new_batch():
    accumulator = make_known(batch_size_bytes=1000)
    split_in_two(accumulator)
    fill(accumulator, b"3", b"4", b"5", b"6")
    for _ in range(MAX_IN_FLIGHT):
        assert accumulator.ready(0) == [T0]
        accumulator.take(T0)
    assert accumulator.ready(0) == []


def test_a_record_after_a_split_is_not_added_to_an_encoded_part():
    accumulator = make_known(batch_size_bytes=1000)
    split_in_two(accumulator)
    add(accumulator, b"new")
    assert [values_in(accumulator.take(T0)) for _ in range(3)][1:] == [[b"small"], [b"new"]]


def test_batches_after_a_split_are_smaller():
    accumulator = make(batch_size_bytes=1000)
    while add(accumulator, b"x" * 40) != BATCH_FULL:
        pass
    big = accumulator.take(T0)
    accumulator.split(big)
    while add(accumulator, b"x" * 40) != BATCH_FULL:
        pass
    assert max(batch.size_bytes for batch in accumulator.batches()) <= big.size_bytes // 2


def test_batches_in_flight_do_not_expire():
    accumulator = make(delivery_timeout_ms=100)
    fill(accumulator, b"1", b"2")
    first = accumulator.take(T0)
    assert [values_of(batch) for batch in accumulator.expire(100)] == [[b"2"]]
    accumulator.retry(first, 100, in_doubt=True)
    assert accumulator.expire(100) == [first]
    assert list(accumulator.batches()) == []


def test_a_record_sent_during_an_outage_does_not_expire_with_the_first_one():
    accumulator = make(delivery_timeout_ms=120_000)
    add(accumulator, b"1")
    assert accumulator.expire(60_000) == []
    add(accumulator, b"2", now_ms=119_000)
    assert [values_of(batch) for batch in accumulator.expire(120_000)] == [[b"1"]]


def test_an_open_batch_keeps_its_linger_time():
    accumulator = make(linger_ms=60_000, delivery_timeout_ms=120_000)
    add(accumulator, b"1")
    accumulator.expire(59_000)
    assert accumulator.ready(59_000) == []


class Fate(Enum):
    """The outcome of a request."""

    WRITTEN = auto()
    WRITTEN_BUT_UNHEARD = auto()
    LOST = auto()
    REFUSED_FOR_NOW = auto()
    REFUSED_FOR_GOOD = auto()


@dataclass
class ModelBroker:
    """One partition with Kafka's rules for sequence numbers: it remembers five batches."""

    log: list[bytes] = field(default_factory=list[bytes])
    windows: dict[int, list[tuple[int, int]]] = field(
        default_factory=dict[int, list[tuple[int, int]]]
    )
    epochs: dict[int, int] = field(default_factory=dict[int, int])

    def append(self, encoded: bytearray) -> bool:
        """Return True if the batch is written or a duplicate, False if it is out of order."""
        header = read_header(encoded)
        epoch = self.epochs.get(header.producer_id, header.producer_epoch)
        assert header.producer_epoch >= epoch
        window = self.windows.get(header.producer_id, [])
        span = (header.base_sequence, header.last_sequence)
        if header.producer_epoch > epoch:
            expected, window = 0, []
        elif span in window:
            return True
        else:
            expected = window[-1][1] + 1 if window else header.base_sequence
        if header.base_sequence != expected:
            return False
        self.epochs[header.producer_id] = header.producer_epoch
        self.windows[header.producer_id] = [*window, span][-5:]
        self.log += [record.value or b"" for record in iterate(encoded)]
        return True


@settings(max_examples=effort.scaled(300))
@given(
    st.lists(st.tuples(st.integers(1, 4), st.integers(1, 6), st.lists(st.sampled_from(Fate)))),
    st.integers(1, 6),
)
def test_no_record_is_lost_duplicated_or_reordered(rounds, max_records):
    accumulator = make(delivery_timeout_ms=10**9, buffer_memory_bytes=10**9)
    broker = ModelBroker()
    sent: list[bytes] = []
    acknowledged: list[bytes] = []
    failed: list[bytes] = []
    producer_ids = iter(range(8, 10**6))

    def exchange(fates: list[Fate]) -> None:
        """Send all ready batches; the n-th request has the n-th fate, later ones succeed."""
        if accumulator.needs_producer_id:
            accumulator.set_producer(next(producer_ids), 0)
        flight: list[ProducerBatch] = []
        while accumulator.ready(0):
            flight.append(accumulator.take(T0))
        is_broken = False
        for index, batch in enumerate(flight):
            fate = fates[index] if index < len(fates) else Fate.WRITTEN
            if fate is Fate.LOST or is_broken:
                # A lost connection loses all later requests as well.
                is_broken = True
                accumulator.retry(batch, 0, in_doubt=True)
            elif fate is Fate.REFUSED_FOR_NOW:
                accumulator.retry(batch, 0, in_doubt=False)
            elif batch.record_count > max_records:
                accumulator.split(batch)
            elif fate is Fate.REFUSED_FOR_GOOD:
                accumulator.fail(batch)
                failed.extend(values_of(batch))
            elif not broker.append(batch.encoded):
                accumulator.out_of_order(batch, 0)
            elif fate is Fate.WRITTEN_BUT_UNHEARD:
                accumulator.retry(batch, 0, in_doubt=True)
            else:
                accumulator.acknowledge(batch)
                acknowledged.extend(values_of(batch))

    for batches, records, fates in rounds:
        for _ in range(batches):
            for _ in range(records):
                value = b"%d" % len(sent)
                assert add(accumulator, value) != NO_ROOM
                sent.append(value)
            accumulator.close_open()
        exchange(fates)
    for _ in range(10 * len(sent) + 10):
        if not any(accumulator.batches()):
            break
        exchange([])
    assert list(accumulator.batches()) == []
    assert accumulator.buffered_bytes == 0
    assert len(set(broker.log)) == len(broker.log), "doubled"
    assert set(acknowledged) <= set(broker.log), "lost"
    assert sorted(acknowledged + failed) == sorted(sent), "neither acknowledged nor failed"
    order = [int(value) for value in broker.log]
    assert order == sorted(order), "out of order"


@pytest.mark.parametrize("compression", [0, 1, 2, 3, 4])
def test_a_new_sequence_number_changes_only_the_header(compression):
    batch = ProducerBatch("t", 0, make(compression=compression).settings, 0)
    for number in range(20):
        batch.builder.append(1000 + number, b"k", b"%d" % number)
    batch.encode(7, 1, 40)
    before = batch.encoded
    batch.drop_number()
    assert batch.base_sequence == NO_SEQUENCE
    batch.encode(8, 0, 0)
    header = read_header(batch.encoded)
    assert (header.producer_id, header.producer_epoch, header.base_sequence) == (8, 0, 0)
    assert crc_matches(batch.encoded, header)
    assert list(iterate(batch.encoded)) == list(iterate(before))
    assert read_header(before).producer_id == 7, "the old bytes may still be on their way"
