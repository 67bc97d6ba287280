"""Consumers that wake together share a read, but only an equal one, and only at that moment."""

from unittest.mock import Mock

import pytest

from minikafka.broker.log.files import CorruptLog
from minikafka.broker.replica.shared_reads import SharedReads

READ = {"offset": 3, "max_bytes": 100, "end_offset": 9, "at_least_one": True, "verify": True}


def new_log():
    """Return a log whose reads each have a result of their own."""
    return Mock(read=Mock(side_effect=lambda *_: object()))


@pytest.mark.parametrize(
    "change",
    [
        {"offset": 4},
        {"max_bytes": 99},
        {"end_offset": 8},
        {"at_least_one": False},
        {"verify": False},
    ],
    ids=lambda change: next(iter(change)),
)
def test_a_read_with_another_argument_gets_its_own_result(change):
    reads, log = SharedReads(), new_log()
    with reads:
        other = reads.read(log, **READ | change)
        assert reads.read(log, **READ) is not other
        assert reads.read(log, **READ | change) is other
    expected = [tuple((READ | change).values()), tuple(READ.values())]
    assert [call.args for call in log.read.mock_calls] == expected


def test_a_read_of_another_log_gets_its_own_result():
    reads = SharedReads()
    with reads:
        assert reads.read(new_log(), **READ) is not reads.read(new_log(), **READ)


def test_nothing_is_shared_before_or_after_a_block_even_if_it_fails():
    reads, log = SharedReads(), new_log()
    results = [reads.read(log, **READ), reads.read(log, **READ)]
    with pytest.raises(ZeroDivisionError), reads:
        results += [reads.read(log, **READ), 1 / 0]
    results += [reads.read(log, **READ), reads.read(log, **READ)]
    with reads:
        results.append(reads.read(log, **READ))
    assert len(set(results)) == 5
    assert [call.args for call in log.read.mock_calls] == [tuple(READ.values())] * 6


def test_each_reader_of_a_damaged_batch_gets_the_error():
    damage = CorruptLog("00000000000000000000.log", 0, "the checksum is wrong")
    reads, log = SharedReads(), Mock(read=Mock(side_effect=damage))
    with reads:
        for _ in range(2):
            with pytest.raises(CorruptLog):
                reads.read(log, **READ)


def test_a_block_within_another_gets_no_result_from_before_it():
    """A woken fetch may find that the lease has ended, which wakes the other requests."""
    reads, log = SharedReads(), new_log()
    with reads:
        before = reads.read(log, **READ)
        with reads:
            assert reads.read(log, **READ) is not before
        assert reads.read(log, **READ) is not before
    assert reads.read(log, **READ) is not reads.read(log, **READ)
