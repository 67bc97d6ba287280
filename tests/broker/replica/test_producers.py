"""Duplicate detection, compared with a dict that keeps everything, and transactions."""

import sys
from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from minikafka.broker.replica import gaps
from minikafka.broker.replica.producers import (
    MAX_PRODUCERS,
    OPEN,
    WINDOW,
    Producers,
    SentBatch,
)
from minikafka.protocol.batch import MAX_SEQUENCE, TRANSACTIONAL_BIT, BatchHeader, read_header
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.markers import Marker

from ...support import effort
from ..in_process import batch_of

TEMPLATE = read_header(batch_of())


TEMPORARY = ErrorCode.KAFKA_STORAGE_ERROR
NOW_MS = 1_000


def header_of(
    producer_id: int, epoch: int, sequence: int, count: int = 1, *, offset: int = 0
) -> BatchHeader:
    """Build the header of a batch of `count` records."""
    return TEMPLATE._replace(
        base_offset=offset,
        producer_id=producer_id,
        producer_epoch=epoch,
        base_sequence=sequence,
        last_offset_delta=count - 1,
        record_count=count,
    )


def filled(*sequences: int, epoch: int = 0) -> Producers:
    """Return the table after one-record batches of producer 1."""
    producers = Producers()
    for offset, sequence in enumerate(sequences):
        producers.append(header_of(1, epoch, sequence), offset, NOW_MS)
    producers.commit()
    return producers


def test_an_unknown_producer_may_start_at_any_sequence_unless_it_is_new() -> None:
    assert Producers().check(header_of(1, 5, 99)) is ErrorCode.NONE
    refused = Producers().check(header_of(1, 5, 99), is_new=True)
    assert refused is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


@pytest.mark.parametrize(
    ("error", "checkpoints"), [(ErrorCode.MESSAGE_TOO_LARGE, 1), (TEMPORARY, gaps.MAX_AGE)]
)
def test_a_rejection_counts_for_its_epoch_and_for_a_limited_time(
    error: ErrorCode, checkpoints: int
) -> None:
    producers = Producers()
    for epoch, sequence in ((1, 7), (1, 8), (0, 99)):
        producers.note_rejected(header_of(1, epoch, sequence), error)
    for _ in range(checkpoints):
        producers.expire(0)
    assert producers.check(header_of(1, 1, 8)) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert producers.check(header_of(1, 2, 8)) is ErrorCode.NONE
    producers.expire(0)
    assert producers.check(header_of(1, 1, 8)) is ErrorCode.NONE


def test_a_gap_stays_certain_while_its_producer_retries() -> None:
    producers, second = Producers(), header_of(1, 0, 8)
    producers.note_rejected(header_of(1, 0, 7), TEMPORARY)
    for _ in range(gaps.MAX_DEFERRED):
        assert producers.defer(second)
        producers.expire(0)
    assert producers.check(second) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert not producers.defer(second)


def test_a_batch_is_deferred_if_a_follower_has_copied_only_some_that_it_rejected() -> None:
    producers = Producers()
    for sequence in 0, 1:
        producers.note_rejected(header_of(1, 0, sequence), ErrorCode.NOT_LEADER_OR_FOLLOWER)
    producers.replay(header_of(1, 0, 0), NOW_MS)
    assert producers.defer(header_of(1, 0, 2))


@pytest.mark.parametrize("producer_id", [0, 1])
@pytest.mark.parametrize(("epoch", "sequence"), [(0, 5), (1, 0)])
def test_the_rejection_of_an_earlier_batch_or_a_newer_epoch_replaces_the_one_before(
    producer_id: int, epoch: int, sequence: int
) -> None:
    producers = Producers()
    producers.note_rejected(header_of(producer_id, 0, 7), TEMPORARY)
    producers.note_rejected(header_of(producer_id, epoch, sequence), TEMPORARY)
    assert producers.check(header_of(producer_id, epoch, sequence)) is ErrorCode.NONE
    following = header_of(producer_id, epoch, sequence + 1)
    assert producers.check(following) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_a_later_required_sequence_does_not_replace_an_earlier_one() -> None:
    producers = Producers()
    producers.note_rejected(header_of(1, 0, 7), TEMPORARY)
    producers.gaps.note_expected((1, 0), 8)
    assert producers.check(header_of(1, 0, 8)) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_a_rejection_in_the_same_write_as_the_batch_before_defers_the_next_one() -> None:
    producers = Producers()
    producers.append(header_of(1, 0, 0), 0, NOW_MS)
    producers.note_rejected(header_of(1, 0, 1), TEMPORARY)
    producers.commit()
    assert producers.defer(header_of(1, 0, 2))


def test_a_rejection_ends_when_another_leader_has_stored_the_batch() -> None:
    producers = Producers()
    producers.note_rejected(header_of(1, 0, 0), ErrorCode.MESSAGE_TOO_LARGE)
    producers.replay(header_of(1, 0, 0), NOW_MS)
    producers.note_rejected(header_of(1, 0, 1), TEMPORARY)
    assert producers.defer(header_of(1, 0, 2))


def test_the_latest_rejection_of_a_batch_decides_whether_later_ones_are_deferred() -> None:
    producers = Producers()
    for error in TEMPORARY, ErrorCode.MESSAGE_TOO_LARGE, TEMPORARY:
        producers.note_rejected(header_of(1, 0, 7), error)
        assert producers.defer(header_of(1, 0, 8)) == (error is TEMPORARY)


def test_a_stored_batch_is_not_required_again_after_its_producer_has_expired() -> None:
    producers, first = Producers(), header_of(1, 0, 0)
    producers.note_rejected(first, TEMPORARY)
    producers.append(first, 0, NOW_MS)
    producers.commit()
    producers.note_rejected(first, TEMPORARY)  # A late copy.
    producers.expire(NOW_MS + 1)
    assert producers.check(header_of(1, 0, 1)) is ErrorCode.NONE


def test_a_failed_batch_stays_required_after_the_write_of_another_producer() -> None:
    producers = Producers()
    producers.append(header_of(1, 0, 7), 0, NOW_MS)
    producers.rollback()
    producers.append(header_of(2, 0, 0), 0, NOW_MS)
    producers.commit()
    assert producers.check(header_of(1, 0, 8)) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_a_table_knows_all_producers_until_one_is_displaced(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("minikafka.broker.replica.producers.MAX_PRODUCERS", 1)
    producers = filled(0)
    assert not producers.has_forgotten
    producers.replay(header_of(2, 0, 0, offset=1), NOW_MS)
    assert producers.has_forgotten


def test_the_last_five_are_duplicates_and_the_sixth_is_out_of_order() -> None:
    producers = filled(*range(8))
    for sequence in range(3, 8):
        found = producers.check(header_of(1, 0, sequence))
        assert isinstance(found, SentBatch)
        assert found.base_offset == sequence
    too_old = producers.check(header_of(1, 0, 2))
    assert too_old is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


@pytest.mark.parametrize(("first", "count"), [(MAX_SEQUENCE, 1), (MAX_SEQUENCE, 4), (5, 3)])
def test_the_next_sequence_follows_the_last_and_wraps(first: int, count: int) -> None:
    producers = Producers()
    producers.append(header_of(1, 0, first, count), 0, NOW_MS)
    following = (first + count) % (MAX_SEQUENCE + 1)
    assert producers.check(header_of(1, 0, following)) is ErrorCode.NONE
    for wrong in (following + 1, following - 1 if following else MAX_SEQUENCE):
        verdict = producers.check(header_of(1, 0, wrong))
        assert isinstance(verdict, SentBatch) or verdict == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_a_newer_epoch_starts_at_0_with_an_empty_window() -> None:
    producers = filled(0, 1, 2)
    out_of_order = ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert producers.check(header_of(1, 1, 3)) is out_of_order
    assert producers.check(header_of(1, 1, 0)) is ErrorCode.NONE
    producers.append(header_of(1, 1, 0), 3, NOW_MS)
    assert producers.check(header_of(1, 1, 2)) is out_of_order
    assert producers.check(header_of(1, 0, 2)) is ErrorCode.INVALID_PRODUCER_EPOCH


def test_rollback_removes_unwritten_batches() -> None:
    producers = filled(0, 1)
    producers.append(header_of(1, 0, 2), 2, NOW_MS)
    producers.append(header_of(1, 3, 0), 3, NOW_MS)
    producers.append(header_of(2, 0, 0), 4, NOW_MS)
    producers.rollback()
    assert producers.check(header_of(1, 0, 2)) is ErrorCode.NONE
    assert isinstance(producers.check(header_of(1, 0, 1)), SentBatch)
    assert len(producers) == 1


def test_a_later_rollback_keeps_committed_batches() -> None:
    producers = filled(0)
    producers.append(header_of(1, 0, 1), 1, NOW_MS)
    producers.commit()
    producers.rollback()
    assert isinstance(producers.check(header_of(1, 0, 1)), SentBatch)


def test_an_idle_producer_expires() -> None:
    producers = Producers()
    producers.append(header_of(1, 0, 0), 0, 100)
    producers.append(header_of(2, 0, 0), 1, 200)
    producers.commit()
    producers.expire(101)
    assert len(producers) == 1
    assert producers.check(header_of(1, 0, 77)) is ErrorCode.NONE
    assert isinstance(producers.check(header_of(2, 0, 0)), SentBatch)


def test_a_producer_does_not_expire_during_a_write() -> None:
    producers = Producers()
    producers.append(header_of(1, 0, 0), 0, 100)
    producers.expire(101)
    producers.rollback()
    assert len(producers) == 0
    producers.append(header_of(1, 0, 0), 0, 100)
    producers.expire(101)
    producers.commit()
    assert isinstance(producers.check(header_of(1, 0, 0)), SentBatch)


def test_a_snapshot_keeps_batches_that_later_ones_displace() -> None:
    """If the batches above a roll are lost, the five below it count again."""
    producers = filled(*range(WINDOW))
    for sequence in range(WINDOW, WINDOW + 3):
        producers.append(header_of(1, 0, sequence), sequence, NOW_MS)
    saved = producers.snapshot(WINDOW + 1)[1]
    assert [batch.first_sequence for batch in saved.batches] == [1, 2, 3, 4, 5]
    producers.commit()
    assert len(producers.snapshot(WINDOW + 3)[1].batches) == WINDOW


def test_a_snapshot_below_a_new_epoch_keeps_the_old_one() -> None:
    producers = filled(0, 1)
    producers.append(header_of(1, 1, 0), 2, NOW_MS)
    saved = producers.snapshot(2)[1]
    assert (saved.epoch, [batch.base_offset for batch in saved.batches]) == (0, [0, 1])
    assert producers.snapshot(3)[1].epoch == 1


class ProducersMachine(RuleBasedStateMachine):
    """Two producers and a log; the model keeps every batch of every epoch."""

    def __init__(self) -> None:
        super().__init__()
        self.producers = Producers()
        self.written: list[BatchHeader] = []
        self.staged: list[BatchHeader] = []

    @initialize(first=st.sampled_from([0, MAX_SEQUENCE - 4]))
    def begin(self, first: int) -> None:
        self.first = first

    @property
    def log(self) -> list[BatchHeader]:
        """Return all batches, including staged ones."""
        return self.written + self.staged

    def of(self, producer_id: int) -> list[BatchHeader]:
        """Return the batches of one producer in its newest epoch."""
        mine = [each for each in self.log if each.producer_id == producer_id]
        return [each for each in mine if each.producer_epoch == mine[-1].producer_epoch]

    def expected(self, header: BatchHeader) -> Any:
        """Return the expected result for a batch."""
        mine = self.of(header.producer_id)
        if not mine:
            return ErrorCode.NONE
        epoch = mine[-1].producer_epoch
        if header.producer_epoch < epoch:
            return ErrorCode.INVALID_PRODUCER_EPOCH
        if header.producer_epoch > epoch:
            is_first = header.base_sequence == 0
            return ErrorCode.NONE if is_first else ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
        for each in mine[-WINDOW:]:
            same_first = each.base_sequence == header.base_sequence
            if same_first and each.last_sequence == header.last_sequence:
                return each.base_offset
        follows = (mine[-1].last_sequence + 1) % (MAX_SEQUENCE + 1) == header.base_sequence
        return ErrorCode.NONE if follows else ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER

    @rule(data=st.data(), producer_id=st.integers(1, 2), count=st.integers(1, 3))
    def send(self, data: st.DataObject, producer_id: int, count: int) -> None:
        mine = self.of(producer_id)
        following = (mine[-1].last_sequence + 1) & MAX_SEQUENCE if mine else self.first
        earlier = [(each.base_sequence, each.record_count) for each in mine[-7:]]
        options = [(following, count), ((following + 1) & MAX_SEQUENCE, count), (0, count)]
        sequence, count = data.draw(st.sampled_from(options + earlier + [(following, count)] * 3))
        epoch = mine[-1].producer_epoch if mine else 1
        epoch = data.draw(st.sampled_from([epoch] * 8 + [epoch - 1, epoch + 1]))
        if not mine:  # After a failed write, it must send the same first batch again.
            sequence = self.first
        end_offset = self.log[-1].next_offset if self.log else 0
        header = header_of(producer_id, epoch, sequence, count, offset=end_offset)
        verdict = self.producers.check(header)
        answer = verdict.base_offset if isinstance(verdict, SentBatch) else verdict
        assert answer == self.expected(header)
        if verdict is ErrorCode.NONE:
            self.producers.append(header, end_offset, NOW_MS)
            self.staged.append(header)

    @rule()
    def write(self) -> None:
        self.producers.commit()
        self.written += self.staged
        self.staged = []

    @rule()
    def fail_to_write(self) -> None:
        self.producers.rollback()
        self.staged = []

    @precondition(lambda self: not self.staged)
    @rule(data=st.data())
    def restart_from_snapshot_and_log(self, data: st.DataObject) -> None:
        end_offset = self.written[-1].next_offset if self.written else 0
        entries = self.producers.snapshot(end_offset)
        self.producers = Producers()
        self.producers.load(entries)

    @precondition(lambda self: not self.staged)
    @rule()
    def restart_from_the_log_alone(self) -> None:
        self.producers = Producers()
        for header in self.written:
            self.producers.replay(header, NOW_MS)

    @invariant()
    def both_know_the_same_producers(self) -> None:
        assert len(self.producers) == len({each.producer_id for each in self.log})


ProducersMachine.TestCase.settings = settings(
    max_examples=effort.scaled(60), stateful_step_count=40
)
TestProducers = ProducersMachine.TestCase


def test_new_producers_replace_those_idle_for_longest() -> None:
    producers = filled(0)
    for producer_id in range(2, MAX_PRODUCERS + 1):
        producers.append(header_of(producer_id, 0, 0), producer_id, NOW_MS)
    producers.append(header_of(1, 0, 1), MAX_PRODUCERS + 1, NOW_MS)  # Active again.
    for producer_id in (MAX_PRODUCERS + 1, MAX_PRODUCERS + 2):
        producers.append(header_of(producer_id, 0, 0), producer_id, NOW_MS)
    assert len(producers) == MAX_PRODUCERS + 2  # Producers expire only after the next write.
    producers.commit()
    assert len(producers) == MAX_PRODUCERS
    assert isinstance(producers.check(header_of(1, 0, 1)), SentBatch)
    assert producers.check(header_of(2, 0, 5)) is ErrorCode.NONE
    assert isinstance(producers.check(header_of(4, 0, 0)), SentBatch)


def test_replay_respects_the_maximum_number_of_producers() -> None:
    producers = Producers()
    for producer_id in range(MAX_PRODUCERS + 10):
        producers.replay(header_of(producer_id, 0, 0, offset=producer_id), NOW_MS)
    assert len(producers) == MAX_PRODUCERS


COMMIT, ABORT = (
    Marker(is_commit=True, coordinator_epoch=3),
    Marker(is_commit=False, coordinator_epoch=3),
)


def transactional(producer_id: int, offset: int, epoch: int = 0) -> BatchHeader:
    """Return the header of a transactional batch, or of a marker."""
    header = header_of(producer_id, epoch, 0, offset=offset)
    return header._replace(attributes=TRANSACTIONAL_BIT)


def test_an_aborted_transaction_has_the_last_stable_offset_after_it() -> None:
    producers = Producers()
    for offset, producer_id in enumerate((1, 2, 1, 3)):
        producers.append(transactional(producer_id, offset), offset, NOW_MS)
    assert producers.end_transaction(transactional(2, 4), COMMIT, NOW_MS) is None
    assert producers.end_transaction(transactional(1, 5), ABORT, NOW_MS) == (1, 0, 5, 3)
    assert producers.end_transaction(transactional(3, 6), ABORT, NOW_MS) == (3, 3, 6, 7)
    assert producers.end_transaction(transactional(3, 7), ABORT, NOW_MS) is None  # It is empty.
    producers.commit()
    assert [producers.first_unstable_offset(each) for each in (4, 5, 6, 7)] == [0, 0, 3, None]


def test_a_failed_write_leaves_transactions_as_they_were() -> None:
    producers = Producers()
    producers.append(transactional(1, 0), 0, NOW_MS)
    producers.commit()
    producers.end_transaction(transactional(1, 1), COMMIT, NOW_MS)
    producers.append(transactional(1, 2), 2, NOW_MS)
    producers.append(transactional(2, 3), 3, NOW_MS)
    producers.rollback()
    assert producers.unstable == {0: OPEN}
    assert producers.first_unstable_offset(100) == 0
    assert [producer_id for producer_id, _ in producers.items()] == [1]


def test_a_failed_write_does_not_open_a_transaction_that_has_ended_before() -> None:
    producers = Producers()
    producers.append(transactional(1, 0), 0, NOW_MS)
    producers.end_transaction(transactional(1, 1), COMMIT, NOW_MS)
    producers.commit()
    producers.end_transaction(transactional(2, 2), ABORT, NOW_MS)
    producers.rollback()
    assert [producers.first_unstable_offset(each) for each in (1, 2)] == [0, None]


def test_a_marker_ends_the_admission_and_a_late_confirmation_does_not_renew_it() -> None:
    """A late batch of the aborted transaction would become part of the next one."""
    producers, batch = Producers(), transactional(1, 0)
    before = producers.find(1)
    producers.admit((1, 0), before)
    assert producers.is_admitted(batch)
    producers.end_transaction(transactional(1, 0), ABORT, NOW_MS)
    producers.admit((1, 0), before)
    assert not producers.is_admitted(batch)


def test_an_ordinary_batch_is_refused_inside_a_transaction() -> None:
    producers = Producers()
    producers.append(transactional(1, 0), 0, NOW_MS)
    assert producers.check(header_of(1, 0, 1)) is ErrorCode.INVALID_TXN_STATE


def test_a_marker_with_a_new_epoch_also_fences_batches_without_sequences() -> None:
    producers = Producers()
    assert producers.check_epoch(transactional(1, 0)) is ErrorCode.NONE
    producers.end_transaction(transactional(1, 0, epoch=1), ABORT, NOW_MS)
    assert producers.check_epoch(transactional(1, 1)) is ErrorCode.INVALID_PRODUCER_EPOCH
    assert producers.check_epoch(transactional(1, 1, epoch=1)) is ErrorCode.NONE


def test_a_producer_expires_by_the_later_of_its_last_marker_and_its_last_batch() -> None:
    producers = Producers()
    producers.replay_marker(transactional(1, 0, epoch=1), ABORT, 100, 0)
    producers.expire(100)
    assert producers.check(header_of(1, 0, 0)) is ErrorCode.INVALID_PRODUCER_EPOCH
    producers.replay(header_of(1, 1, 0, offset=1), 200)
    producers.expire(200)
    assert isinstance(producers.check(header_of(1, 1, 0)), SentBatch)


def test_a_snapshot_has_the_transactions_that_are_open_at_its_offset() -> None:
    """A write that begins a new segment can have markers after that place."""
    producers = Producers()
    producers.append(transactional(1, 0), 0, NOW_MS)
    producers.end_transaction(transactional(1, 1, epoch=1), ABORT, NOW_MS)
    producers.append(transactional(1, 2, epoch=1), 2, NOW_MS)
    found = [producers.snapshot(end)[1] for end in (1, 2, 3)]
    states = [each.transaction for each in found]
    assert [state and state[:2] for state in states] == [(0, -1), (-1, 3), (2, 3)]
    assert [(each.epoch, len(each.batches)) for each in found] == [(0, 1), (1, 0), (1, 1)]
    again = Producers()
    again.load(producers.snapshot(1))
    assert again.unstable == {0: OPEN}


def test_open_transactions_keep_their_producers() -> None:
    producers = Producers()
    producers.append(transactional(0, 0), 0, NOW_MS)
    for producer_id in range(1, MAX_PRODUCERS + 10):
        producers.append(header_of(producer_id, 0, 0), producer_id, NOW_MS)
    producers.commit()
    assert len(producers) == MAX_PRODUCERS
    producers.expire(NOW_MS + 1)
    assert [producer_id for producer_id, _ in producers.items()] == [0]


def test_after_a_marker_with_a_new_epoch_sequences_begin_at_0() -> None:
    producers = filled(0, 1)
    producers.end_transaction(transactional(1, 2, epoch=1), COMMIT, NOW_MS)
    assert producers.check(header_of(1, 0, 2)) is ErrorCode.INVALID_PRODUCER_EPOCH
    assert producers.check(header_of(1, 1, 2)) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert producers.check(header_of(1, 1, 0)) is ErrorCode.NONE


def test_after_a_failed_write_the_second_batch_still_waits_for_the_first() -> None:
    producers = Producers()
    producers.gaps.note_expected((1, 0), 0)
    producers.append(transactional(1, 0), 0, NOW_MS)
    producers.rollback()
    second = transactional(1, 0)._replace(base_sequence=1)
    assert producers.check(second) is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    producers.append(transactional(1, 0), 0, NOW_MS)
    producers.commit()
    assert producers.check(second) is ErrorCode.NONE


def test_the_gaps_of_invented_producers_take_limited_memory() -> None:
    producers = Producers()
    for producer_id in range(gaps.MAX_GAPS + 10):
        producers.gaps.note_expected((producer_id, 0), 0)
    assert len(producers.gaps.by_producer_id) == gaps.MAX_GAPS


def count_lines(work: Callable[[], None]) -> int:
    """Return the number of lines of Python that `work` executes."""
    count = 0

    def trace(*_: Any) -> Any:
        nonlocal count
        count += 1
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        work()
    finally:
        sys.settrace(before)
    return count


@pytest.mark.parametrize("path", ["follower", "recovery"])
@pytest.mark.parametrize("lag", [0.5, 1])
def test_the_work_for_a_transaction_does_not_grow_with_the_unstable_ones(
    path: str, lag: float
) -> None:
    """Those above the high watermark are unstable, and that may be half or all of the log."""

    def replay(count: int) -> None:
        producers, high_watermark = Producers(), int(2 * count * (1 - lag))
        for number in range(count):
            producers.replay(transactional(number, number), NOW_MS)
        for number in range(count):
            header = transactional(number, count + number)
            if path == "recovery":
                producers.replay_marker(header, ABORT, NOW_MS, high_watermark + count // 2)
            else:
                producers.end_transaction(header, ABORT, NOW_MS)
                producers.commit(high_watermark)
                producers.first_unstable_offset(high_watermark)

    assert count_lines(lambda: replay(400)) < 5 * count_lines(lambda: replay(100))


def test_the_work_for_a_new_producer_does_not_grow_with_the_open_transactions(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def replay(count: int) -> None:
        monkeypatch.setattr("minikafka.broker.replica.producers.MAX_PRODUCERS", count)
        producers = Producers()
        for number in range(count):
            producers.replay(transactional(number, number), NOW_MS)
        for number in range(count, 4 * count):
            producers.replay(header_of(number, 0, 0, offset=number), NOW_MS)
        assert count < len(producers) < 2 * count

    assert count_lines(lambda: replay(400)) < 5 * count_lines(lambda: replay(100))


def test_a_repeated_rejection_counts_as_recent_when_the_table_is_full(monkeypatch) -> None:
    monkeypatch.setattr(gaps, "MAX_GAPS", 2)
    producers = Producers()
    for producer_id in 1, 2, 1, 3:
        producers.note_rejected(header_of(producer_id, 0, 5), TEMPORARY)
    assert producers.check(header_of(1, 0, 6)) is not ErrorCode.NONE
    assert producers.check(header_of(2, 0, 6)) is ErrorCode.NONE
