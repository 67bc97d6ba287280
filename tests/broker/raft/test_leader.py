"""What a leader counts as a copy of its records, and what it reports of proposals."""

from minikafka.broker.raft.leader import Leader
from minikafka.broker.raft.messages import (
    EpochAndOffset,
    ProposalOutcome,
    ProposalResult,
    RaftFetchRequest,
    ReplicaKey,
)
from minikafka.broker.raft.raft_log import RaftLog
from minikafka.broker.raft.records import VoterRemoved

from .raft_world import key, pins


def elected():
    """Return node 1 as the leader of five voters, and its log with the first batch."""
    log = RaftLog()
    leader = Leader(key(1), 1, log, (2, 3, 4, 5), 0)
    leader.begin(pins(5))
    leader.appended(leader.take_queued(), 0)
    return leader, log


def write(leader, record):
    leader.propose(record, (record,))
    leader.appended(leader.take_queued(), 0)


def fetch(leader, node, end, *, is_voter=True):
    leader.handle_fetch("handle", RaftFetchRequest(1, node, end, 0), is_voter, 0)


def test_the_copy_on_a_removed_disk_no_longer_counts():
    leader, log = elected()
    fetch(leader, key(2), log.end)
    write(leader, VoterRemoved(voter_id=2))
    fetch(leader, key(3), log.end)
    assert log.high_watermark == 0
    fetch(leader, key(4), log.end)
    assert log.high_watermark == log.end.offset


def test_a_new_disk_gets_the_vote_only_with_all_committed_records():
    leader, log = elected()
    fetch(leader, key(2), log.end)
    fetch(leader, key(3), log.end)
    new = ReplicaKey(3, "new")
    fetch(leader, new, EpochAndOffset(0, 0), is_voter=False)
    assert not leader.can_replace_voter(new, 5000)
    fetch(leader, new, log.end, is_voter=False)
    assert leader.can_replace_voter(new, 5000)


def test_a_failed_write_does_not_refuse_the_uncommitted_proposal_before_it():
    """That one may still be committed, and its caller would propose it a second time."""
    leader, _ = elected()
    write(leader, "a")
    leader.propose("b", ("b",))
    leader.take_queued()
    assert leader.write_failed(0) == [ProposalResult("b", ProposalOutcome.NOT_WRITTEN)]
