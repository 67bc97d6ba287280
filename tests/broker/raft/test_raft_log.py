"""The epochs and offsets of a Raft log, and where two logs diverge."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.broker.raft.messages import Batch, Commit, EpochAndOffset
from minikafka.broker.raft.raft_log import RaftError, RaftLog


def log_of(*epochs):
    """A log with a record of each of these epochs."""
    log = RaftLog()
    log.append(batches_of(epochs))
    return log


def batches_of(epochs, offset=0):
    return [Batch(epoch, at, at + 1, ("x",)) for at, epoch in enumerate(epochs, offset)]


def test_an_empty_log_ends_where_it_starts():
    assert log_of().end == EpochAndOffset(0, 0)
    assert log_of().contains(EpochAndOffset(0, 0))


def test_the_end_of_an_epoch_is_where_the_next_begins():
    log = log_of(1, 1, 3, 3, 3, 7)
    assert [log.end_of(epoch) for epoch in (0, 1, 2, 3, 6, 7, 9)] == [
        EpochAndOffset(0, 0),
        EpochAndOffset(1, 2),
        EpochAndOffset(1, 2),
        EpochAndOffset(3, 5),
        EpochAndOffset(3, 5),
        EpochAndOffset(7, 6),
        EpochAndOffset(7, 6),
    ]


def test_logs_diverge_where_the_last_common_epoch_ends_first():
    leader, follower = log_of(1, 2, 2, 2, 5), log_of(1, 2, 3, 3, 3, 3)
    theirs = leader.end_of(follower.end.epoch)
    assert theirs == EpochAndOffset(2, 4)
    assert follower.truncation_offset(theirs) == 2


def test_committed_records_cannot_be_truncated():
    log = log_of(1, 2, 2)
    assert log.commit(2) == [Commit(2)]
    assert log.truncation_offset(EpochAndOffset(2, 2)) == 2
    with pytest.raises(RaftError, match=r"offset 1\b"):
        log.truncation_offset(EpochAndOffset(1, 1))


def test_no_more_is_committed_than_there_is_and_nothing_twice():
    log = log_of(1, 1)
    assert log.commit(9) == [Commit(2)]
    assert log.commit(1) == log.commit(2) == []


def test_a_log_truncated_to_its_start_can_grow_again():
    log = log_of(2, 2)
    log.truncate(0)
    assert log.end == EpochAndOffset(0, 0)
    log.append(batches_of([2, 4]))
    assert log.end_of(2) == EpochAndOffset(2, 1)
    assert log.end == EpochAndOffset(4, 2)


epochs = st.lists(st.integers(1, 5), max_size=8).map(sorted)
odd, even = (st.lists(st.sampled_from(each), max_size=6).map(sorted) for each in ((7, 9), (6, 8)))


@given(epochs, odd, even, st.integers(0, 2))
def test_a_follower_truncates_only_records_that_its_leader_lacks(common, ours, theirs, more):
    """The leader's last common epoch may go on for longer."""
    leader = log_of(*common, *common[-1:] * more, *theirs)
    follower = log_of(*common, *ours)
    rounds = 0
    while not leader.contains(follower.end):
        end = follower.end
        follower.truncate(follower.truncation_offset(leader.end_of(end.epoch)))
        assert follower.end < end
        rounds += 1
    assert follower.end.offset == len(common)
    assert rounds <= len(set(ours))


@given(epochs, st.integers(0, 8), epochs)
def test_truncation_removes_the_later_epochs(ours, offset, more):
    offset = min(offset, len(ours))
    more = [each for each in more if each >= max(ours[:offset], default=0)]
    cut, fresh = log_of(*ours), log_of(*ours[:offset], *more)
    cut.truncate(offset)
    cut.append(batches_of(more, offset))
    assert cut.end == fresh.end
    assert [cut.end_of(epoch) for epoch in range(7)] == [fresh.end_of(each) for each in range(7)]
    assert all(
        cut.position_at(each) == fresh.position_at(each) for each in range(fresh.end.offset + 1)
    )
