"""Transactions that are committed in part, or against their writer's will, are found."""

import pytest

from minikafka import KafkaError
from minikafka.protocol.errors import ErrorCode

from ..support.adapters.aiokafka_client import errors as aiokafka_errors
from ..support.adapters.confluent_client import confluent
from ..support.adapters.java_client import JavaError
from .transactions import PARTITIONS, ErrorCheck, Transactions


def contents(*partitions: str) -> list[list[bytes]]:
    """Return the values "w 0", "w 1", ... of each partition, by their numbers."""
    assert len(partitions) == PARTITIONS
    return [[f"w {number}".encode() for number in numbers] for numbers in partitions]


def test_transactions_are_committed_or_aborted_as_a_whole():
    writer = Transactions("w")
    for is_committed in (True, False, None):
        number = writer.add()
        if is_committed is not None:
            writer.end(number, is_committed=is_committed)
    assert writer.acknowledged_count == 1
    assert writer.faults(contents("0", "0", "0")) == []
    assert writer.faults(contents("02", "20", "02")) == []
    for partitions in (
        ("", "", ""),  # a committed transaction is lost
        ("01", "01", "01"),  # an aborted one is there
        ("02", "02", "0"),  # one is there in part
        ("00", "00", "00"),  # and one twice
    ):
        assert len(writer.faults(contents(*partitions))) == 1


@pytest.mark.parametrize(
    "fenced",
    [
        KafkaError.of(ErrorCode.PRODUCER_FENCED),
        confluent.KafkaException(confluent.KafkaError(confluent.KafkaError._FENCED)),
        aiokafka_errors.ProducerFenced(),
        aiokafka_errors.InvalidTxnState(),
        JavaError("fenced", ErrorCode.PRODUCER_FENCED),
    ],
)
def test_a_fatal_error_needs_a_successor_or_an_expired_transaction(fenced):
    now_s = 0
    errors = ErrorCheck(10_000, lambda: now_s)

    def fence_after(seconds: int) -> None:
        nonlocal now_s
        errors.started()
        errors.begins()
        now_s += seconds
        errors.check(fenced)

    errors.check(KafkaError.of(ErrorCode.REQUEST_TIMED_OUT))  # This start may take effect later.
    fence_after(1)
    fence_after(11)
    with pytest.raises(AssertionError, match="unexplained fatal error"):
        fence_after(1)
