"""The state machine of one transactional id."""

from itertools import count

import pytest

from minikafka.broker.transaction.transaction import (
    LAST_EPOCH,
    ProducerEpoch,
    State,
    TransactionMetadata,
    TransactionStateMachine,
)
from minikafka.protocol.errors import ErrorCode

T0, T1 = ("t", 0), ("t", 1)


def saved(machine: TransactionStateMachine, result: object) -> TransactionMetadata:
    assert isinstance(result, TransactionMetadata)
    machine.written(ErrorCode.NONE)
    assert machine.saved == result
    return result


def initialized(epoch: int = 0) -> tuple[TransactionStateMachine, ProducerEpoch]:
    machine = TransactionStateMachine("a")
    machine.saved = TransactionMetadata("a", 7, epoch, 60_000, 0)
    return machine, ProducerEpoch(7, epoch)


def test_a_new_id_gets_epoch_0_and_the_next_producer_fences_the_first():
    machine = TransactionStateMachine("a")
    assert machine.initialize(None, 60_000, 1) is None
    first = saved(machine, machine.initialize(None, 60_000, 1, new_id=7))
    assert first.producer == (7, 0)
    second = saved(machine, machine.initialize(None, 60_000, 2))
    assert second.producer == (7, 1)
    assert machine.add_partitions(first.producer, [T0], 3) is ErrorCode.PRODUCER_FENCED


@pytest.mark.parametrize("is_open", [False, True])
@pytest.mark.parametrize("expected", [None, ProducerEpoch(7, 0)])
def test_no_epoch_is_given_twice_after_a_restore(expected, is_open):
    machine, first = initialized()
    if is_open:
        saved(machine, machine.add_partitions(first, [T0], 1))
    backup, new_ids = machine.saved, count(8)

    def start(machine: TransactionStateMachine, expected: ProducerEpoch | None) -> ProducerEpoch:
        while saved(machine, machine.initialize(expected, 60_000, 2, next(new_ids))).is_ending:
            machine.complete(2)
        return machine.saved.producer

    given = [first, start(machine, None), start(machine, None)]
    for _ in range(2):
        restored = TransactionStateMachine("a", backup)
        producer = start(restored, expected)
        assert producer.producer_id not in {each.producer_id for each in given}
        if expected:
            assert start(restored, expected) == producer  # The response was lost.
        saved(restored, restored.end(producer, 2, 3, is_commit=False))
        restored.complete(3)
        assert start(restored, None) == (producer.producer_id, 3)
        for each in given[:3]:
            assert restored.add_partitions(each, [T0], 4) is ErrorCode.PRODUCER_FENCED
            assert restored.initialize(each, 60_000, 4) is ErrorCode.PRODUCER_FENCED
        given.append(producer)


def test_a_transaction_is_committed_when_every_partition_has_its_marker():
    machine, producer = initialized()
    assert saved(machine, machine.add_partitions(producer, [T0], 5)).started_ms == 5
    assert saved(machine, machine.add_partitions(producer, [T1], 6)).partitions == {T0, T1}
    assert machine.add_partitions(producer, [T0], 7) is ErrorCode.NONE
    ending = saved(machine, machine.end(producer, 0, 8, is_commit=True))
    assert (ending.state, ending.partitions) == (State.PREPARE_COMMIT, {T0, T1})
    assert machine.add_partitions(producer, [T0], 9) is ErrorCode.CONCURRENT_TRANSACTIONS
    assert machine.end(producer, 0, 9, is_commit=True) is ErrorCode.CONCURRENT_TRANSACTIONS
    assert machine.end(producer, 0, 9, is_commit=False) is ErrorCode.INVALID_TXN_STATE
    done = machine.complete(10)
    assert done is machine.saved
    assert (done.state, done.partitions, done.epoch) == (State.COMPLETE_COMMIT, frozenset(), 0)
    assert machine.end(producer, 0, 11, is_commit=True) is ErrorCode.NONE
    assert machine.end(producer, 0, 11, is_commit=False) is ErrorCode.INVALID_TXN_STATE


def test_an_open_transaction_is_aborted_before_another_producer_begins():
    machine, producer = initialized()
    saved(machine, machine.add_partitions(producer, [T0], 5))
    fenced = saved(machine, machine.initialize(None, 60_000, 6))
    assert (fenced.state, fenced.producer) == (State.PREPARE_ABORT, (7, 1))
    assert machine.add_partitions(producer, [T0], 7) is ErrorCode.PRODUCER_FENCED
    machine.complete(7)
    assert saved(machine, machine.initialize(None, 60_000, 8)).producer == (7, 2)


def test_each_transaction_has_its_own_epoch_with_version_2():
    machine, producer = initialized()
    saved(machine, machine.add_partitions(producer, [T0], 5))
    ending = saved(machine, machine.end(producer, 2, 6, is_commit=True))
    assert ending.producer == (7, 1)
    assert machine.end(producer, 2, 6, is_commit=True) is ErrorCode.CONCURRENT_TRANSACTIONS
    machine.complete(7)
    assert machine.end(producer, 2, 8, is_commit=True) is ErrorCode.NONE
    assert machine.end(producer, 2, 8, is_commit=False) is ErrorCode.INVALID_TXN_STATE
    assert machine.add_partitions(producer, [T0], 9) is ErrorCode.PRODUCER_FENCED
    empty = saved(machine, machine.end(ending.producer, 2, 9, is_commit=False))
    assert (empty.state, empty.partitions, empty.epoch) == (State.PREPARE_ABORT, frozenset(), 2)


def test_an_exhausted_epoch_leads_to_another_producer_id():
    machine, producer = initialized(LAST_EPOCH)
    saved(machine, machine.add_partitions(producer, [T0], 5))
    assert machine.end(producer, 2, 6, is_commit=True) is None
    ending = saved(machine, machine.end(producer, 2, 6, new_id=8, is_commit=True))
    assert ending.producer == (7, LAST_EPOCH + 1)
    assert machine.complete(7).producer == (8, 0)
    assert machine.end(producer, 2, 8, is_commit=True) is ErrorCode.NONE

    machine, producer = initialized(LAST_EPOCH)
    assert machine.initialize(producer, 60_000, 1) is None
    assert saved(machine, machine.initialize(producer, 60_000, 1, new_id=9)).producer == (9, 1)
    assert saved(machine, machine.initialize(producer, 60_000, 1)).producer == (9, 1)


def test_a_producer_that_repeats_initialize_gets_the_same_epoch():
    machine, producer = initialized(3)
    assert saved(machine, machine.initialize(producer, 60_000, 1)).epoch == 4
    assert saved(machine, machine.initialize(producer, 60_000, 2)).epoch == 4
    older = ProducerEpoch(7, 2)
    assert machine.initialize(older, 60_000, 2) is ErrorCode.PRODUCER_FENCED


def test_a_transaction_that_takes_too_long_is_aborted():
    machine, producer = initialized()
    saved(machine, machine.add_partitions(producer, [T0], 5))
    assert machine.time_out(60_000, 60_005) is None
    fenced = machine.time_out(60_001, 60_006)
    assert fenced is not None
    assert (fenced.state, fenced.epoch, fenced.last_producer) == (State.PREPARE_ABORT, 1, producer)
    assert machine.end(producer, 0, 7, is_commit=True) is ErrorCode.CONCURRENT_TRANSACTIONS
    machine.written(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    assert machine.time_out(60_001, 60_006) == fenced


def test_a_producer_continues_after_its_open_transaction_is_aborted():
    machine, producer = initialized()
    saved(machine, machine.add_partitions(producer, [T0], 5))
    assert saved(machine, machine.initialize(producer, 60_000, 6)).state is State.PREPARE_ABORT
    machine.complete(7)
    assert saved(machine, machine.initialize(producer, 60_000, 8)).producer == (7, 1)


def test_a_late_initialize_does_not_abort_the_next_transaction():
    machine, producer = initialized()
    following = saved(machine, machine.initialize(producer, 60_000, 1)).producer
    saved(machine, machine.add_partitions(following, [T0], 2))
    assert machine.initialize(producer, 60_000, 3) is ErrorCode.PRODUCER_FENCED
    assert machine.verify(following, T0) is ErrorCode.NONE


def test_no_producer_gets_the_epoch_that_fences_the_last_one():
    machine, producer = initialized(LAST_EPOCH)
    saved(machine, machine.add_partitions(producer, [T0], 5))
    saved(machine, machine.initialize(producer, 60_000, 6))
    machine.complete(7)
    assert machine.initialize(producer, 60_000, 8) is None
    assert saved(machine, machine.initialize(producer, 60_000, 8, new_id=9)).producer == (9, 1)
    assert saved(machine, machine.initialize(producer, 60_000, 9)).producer == (9, 1)


def test_a_slow_producer_continues_after_it_has_aborted_its_transaction():
    machine, producer = initialized()
    saved(machine, machine.add_partitions(producer, [T0], 5))
    saved(machine, machine.time_out(60_001, 60_006))
    machine.complete(60_007)
    assert machine.end(producer, 0, 60_008, is_commit=False) is ErrorCode.PRODUCER_FENCED
    assert machine.end(producer, 2, 60_008, is_commit=True) is ErrorCode.INVALID_TXN_STATE
    assert machine.end(producer, 2, 60_008, is_commit=False) is ErrorCode.NONE
    assert machine.saved is not None
    assert machine.saved.next_producer == (7, 1)
    assert saved(machine, machine.initialize(producer, 60_000, 60_009)).producer == (7, 1)


def test_a_slow_producer_with_the_last_epoch_is_fenced_for_good():
    machine, producer = initialized(LAST_EPOCH)
    saved(machine, machine.add_partitions(producer, [T0], 5))
    saved(machine, machine.time_out(60_001, 60_006))
    machine.complete(60_007)
    for epoch in (LAST_EPOCH, LAST_EPOCH + 1):
        late = ProducerEpoch(7, epoch)
        assert machine.end(late, 2, 60_008, is_commit=False) is ErrorCode.PRODUCER_FENCED
        assert machine.add_partitions(late, [T0], 60_008) is ErrorCode.PRODUCER_FENCED
    assert machine.initialize(None, 60_000, 60_009) is None
    assert saved(machine, machine.initialize(None, 60_000, 60_009, new_id=8)).producer == (8, 1)
