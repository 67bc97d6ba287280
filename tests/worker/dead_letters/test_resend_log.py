"""The entries of a resend log."""

import pytest

from minikafka import ConsumerRecord
from minikafka.worker.dead_letters.resend_log import BLOCK_OFFSETS, Batch, Claim, ResendLog

ENDS = [("orders", 0, 7)]
BATCH = Batch(1, 2).with_only([2 * BLOCK_OFFSETS, 3 * BLOCK_OFFSETS - 1])


def append(log: ResendLog, entry: bytes | None) -> None:
    log.apply(ConsumerRecord("log", 0, log.next_offset, 99, 0, None, entry, (), 0))


def test_letters_count_as_resent_only_with_a_result():
    log = ResendLog(b"a")
    append(log, log.claim(BATCH, ENDS))
    assert log.open_claim == Claim(0, BATCH, ENDS)
    first, last = BATCH.offsets
    assert (1, last) not in log
    append(log, log.result(log.open_claim, BATCH.with_only([last])))
    assert log.open_claim is None
    places = [(1, first), (1, last), (0, last), (1, last - BLOCK_OFFSETS)]
    assert [each for each in places if each in log] == [(1, last)]


def test_of_two_claims_for_the_same_offset_the_first_one_wins():
    log = ResendLog(b"a")
    for entry in [log.claim(BATCH, ENDS), log.claim(Batch(0, 0, 1), ENDS)]:
        append(log, entry)
    assert log.open_claim == Claim(0, BATCH, ENDS)


def test_a_late_result_does_not_end_the_next_claim():
    log = ResendLog(b"a")
    append(log, log.claim(BATCH, ENDS))
    result = log.result(log.open_claim, BATCH)
    append(log, result)
    append(log, log.claim(Batch(0, 0, 1), ENDS))
    append(log, result)
    assert log.open_claim.offset == 2


@pytest.mark.parametrize(
    ("epoch", "end", "count"),
    [(4, 0, 0), (4, 3 * BLOCK_OFFSETS - 1, 1), (4, 3 * BLOCK_OFFSETS, 2), (4, -1, 2), (-1, 0, 2)],
)
def test_a_result_counts_below_the_end_of_its_epoch_if_that_is_known(epoch, end, count):
    log = ResendLog(b"a")
    log.epoch_ends[BATCH.partition, 4] = end
    append(log, log.claim(BATCH._replace(leader_epoch=epoch), ENDS))
    append(log, log.result(log.open_claim, log.open_claim.batch))
    assert [each for each in BATCH.offsets if (1, each) in log] == BATCH.offsets[:count]


@pytest.mark.parametrize("value", [None, b"\xff", b"[]", b"{}", b'{"topic_id": "61"}'])
def test_a_record_of_another_program_is_an_error(value):
    with pytest.raises(ValueError, match="offset 0"):
        append(ResendLog(b"a"), value)
