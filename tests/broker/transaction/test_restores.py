"""Producers that survive a restore never share an id and epoch, and failovers fence nobody."""

from itertools import count

import pytest

from minikafka.broker.transaction.records import decode_transaction, encode_key, encode_transaction
from minikafka.broker.transaction.transaction import (
    ProducerEpoch,
    TransactionMetadata,
    TransactionStateMachine,
)
from minikafka.protocol.errors import ErrorCode


class Coordinator:
    """One transactional id, whose writes succeed at once; markers follow before the next step."""

    def __init__(self) -> None:
        self.machine = TransactionStateMachine("a")
        self.ids = count(7)

    def backup(self) -> bytes:
        return encode_transaction(self.machine.saved)

    def load(self, backup: bytes) -> None:
        self.machine = TransactionStateMachine("a", decode_transaction(encode_key("a"), backup))

    def step(self, method, *arguments, **options) -> ProducerEpoch | ErrorCode:
        self.machine.complete(0)
        result = method(*arguments, **options)
        if result is None:
            result = method(*arguments, **options, new_id=next(self.ids))
        if isinstance(result, TransactionMetadata):
            self.machine.written(ErrorCode.NONE)
        elif result:
            return result
        return self.machine.saved.next_producer

    def start(self):
        return self.step(self.machine.initialize, None, 100, 0)

    def begin(self, producer):
        assert self.step(self.machine.add_partitions, producer, [("t", 0)], 0) == producer

    def end(self, producer, *, is_commit=True):
        return self.step(self.machine.end, producer, 2, 0, is_commit=is_commit)


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("is_changing_id", [False, True])
@pytest.mark.parametrize("ending", ["commit", "abort", "empty abort", "timeout"])
def test_a_fenced_producer_never_reaches_the_epoch_of_another(ending, is_changing_id, restarts):
    coordinator = Coordinator()
    producer = coordinator.start()
    if is_changing_id:
        coordinator.load(coordinator.backup())
        producer = coordinator.end(producer, is_commit=False)
    backup = coordinator.backup()
    others = [coordinator.start() for _ in range(3)]
    coordinator.load(backup)
    is_commit = ending == "commit"
    for _ in others:
        if ending != "empty abort":
            coordinator.begin(producer)
        if ending == "timeout":
            coordinator.step(coordinator.machine.time_out, 101, 0)
        if restarts:
            coordinator.load(coordinator.backup())
        producer = coordinator.end(producer, is_commit=is_commit)
        assert isinstance(producer, ProducerEpoch)
        assert producer not in others
        for other in others:
            assert isinstance(coordinator.end(other, is_commit=is_commit), ErrorCode)


@pytest.mark.parametrize("is_commit", [False, True])
@pytest.mark.parametrize("is_loaded", [False, True])
def test_a_producer_repeats_the_end_through_several_failovers(is_commit, is_loaded):
    coordinator = Coordinator()
    fenced, producer = coordinator.start(), coordinator.start()
    coordinator.begin(producer)
    if is_loaded:
        coordinator.load(coordinator.backup())
    for _ in range(4):
        following = coordinator.end(producer, is_commit=is_commit)
        assert isinstance(following, ProducerEpoch)
        coordinator.load(coordinator.backup())
        assert coordinator.end(fenced, is_commit=is_commit) is ErrorCode.PRODUCER_FENCED
    coordinator.begin(following)
