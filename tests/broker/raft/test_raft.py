"""Raft scenarios: elections, replication and truncation."""

import pytest

from minikafka.broker.raft.leader import Leader
from minikafka.broker.raft.messages import (
    NO_NODE,
    UNKNOWN_OFFSET,
    Batch,
    Commit,
    EpochAndOffset,
    ProposalOutcome,
    ProposalResult,
    RaftFetchRequest,
    RaftFetchResponse,
    ReplicaKey,
    SaveVote,
    SendResponse,
    Vote,
    VoteRequest,
    VoteResponse,
)
from minikafka.broker.raft.raft_log import RaftError, RaftLog
from minikafka.broker.raft.timeouts import DEFAULT_TIMEOUTS, Timeouts

from .raft_world import World, key

ELECTION_TIMEOUT_MS = DEFAULT_TIMEOUTS.election_ms
FETCH_TIMEOUT_MS = DEFAULT_TIMEOUTS.fetch_request_ms
LOST_LEADER_TIMEOUT_MS = DEFAULT_TIMEOUTS.lost_leader_ms
CHECK_QUORUM_MS = DEFAULT_TIMEOUTS.check_quorum_ms
FETCH_WAIT_MS = DEFAULT_TIMEOUTS.fetch_wait_ms


def test_a_sole_voter_leads_at_once():
    world = World(voters=1)
    assert world.states() == ["leader"]
    handle = world.propose(1, "a")
    assert world.nodes[1].outcomes[handle] == "committed"
    world.run(60_000)
    assert world.states() == ["leader"]
    assert world.raft(1).epoch == 1


def test_a_sole_voter_leads_again_after_a_restart():
    world = World(voters=1)
    world.propose(1, "a")
    world.crash(1)
    world.boot(1)
    assert world.applied(1) == ["a"]
    assert world.raft(1).epoch == 2


def test_three_elect_one():
    world = World()
    world.stand(2)
    assert sorted(world.transcript[:4]) == [
        "1 to 2: pre-vote granted, epoch 0",
        "2 to 1: pre-vote, epoch 0",
        "2 to 3: pre-vote, epoch 0",
        "3 to 2: pre-vote granted, epoch 0",
    ]
    assert sorted(world.transcript[4:]) == [
        "1 to 2: vote granted, epoch 1",
        "2 to 1: vote, epoch 1",
        "2 to 3: vote, epoch 1",
        "3 to 2: vote granted, epoch 1",
    ]
    assert world.states() == ["unattached", "leader", "unattached"]
    world.run(200)
    assert world.states() == ["follower", "leader", "follower"]
    assert [world.raft(each).leader_id for each in (1, 2, 3)] == [2, 2, 2]


@pytest.mark.parametrize("voters", [2, 3, 4, 5])
def test_a_quorum_of_any_size_has_a_leader_soon(voters):
    world = World(voters)
    world.run(5000)
    assert sorted(world.states()) == ["follower"] * (voters - 1) + ["leader"]


@pytest.mark.parametrize("seed", range(20))
def test_nodes_that_start_together_elect_a_leader_quickly(seed):
    world = World(seed=seed)
    world.run(ELECTION_TIMEOUT_MS)
    assert "leader" in world.states()


def test_a_leader_that_is_followed_stays():
    world = World()
    world.elect(1)
    world.run(60_000)
    assert world.leader() == 1
    assert world.raft(1).epoch == 1


def test_a_split_vote_is_followed_by_another_election():
    world = World(voters=4)
    world.now_ms = 3000
    world.tick(1)
    world.tick(2)
    while any("pre-vote" in line for line in world.transcript) or not world.transcript:
        world.deliver()  # Both hear that they would be elected, before either stands.
        if len(world.transcript) == 12:
            break
    world.isolate(1, 3)
    world.settle()
    assert world.states()[:2] == ["candidate", "candidate"]
    assert [world.raft(each).vote.candidate.node_id for each in (1, 2, 3, 4)] == [1, 2, 1, 2]
    world.heal()
    world.run(6000)
    assert world.leader() is not None
    assert sorted(world.states()) == ["follower", "follower", "follower", "leader"]


def test_a_voter_has_one_vote_per_epoch_and_repeats_it_on_request():
    raft = World().raft(1)
    candidates = ReplicaKey(2, "disk-2"), ReplicaKey(3, "disk-3")
    requests = [
        VoteRequest(1, each, EpochAndOffset(0, 0), is_pre_vote=False) for each in candidates
    ]
    answers = []
    for request in (requests[0], requests[1], requests[0]):
        effects = raft.receive_request("handle", request, 0)
        while effects:
            effect = effects.pop(0)
            if isinstance(effect, SaveVote):
                effects += effect.then(0)
            else:
                answers.append(effect.response.is_granted)
    assert answers == [True, False, True]


def test_a_vote_is_on_disk_before_the_response():
    raft = World().raft(1)
    request = VoteRequest(1, ReplicaKey(2, "disk-2"), EpochAndOffset(0, 0), is_pre_vote=False)
    (save,) = raft.receive_request("handle", request, 0)
    assert (save.vote, save.is_trial) == (Vote(1, request.sender), False)
    assert raft.receive_request("other", request, 0) == []
    answers = [(each.handle, each.response.is_granted) for each in save.then(0)]
    assert answers == [("handle", True), ("other", True)]


def test_a_vote_in_a_known_epoch_is_on_disk_before_the_response():
    raft = World().raft(1)
    pre_vote = VoteRequest(1, ReplicaKey(3, "disk-3"), EpochAndOffset(0, 0), is_pre_vote=True)
    effects = raft.receive_request("pre-vote", pre_vote, 0)
    while isinstance(effects[0], SaveVote):
        effects = effects[0].then(0)
    assert raft.vote == Vote(1, None)
    request = VoteRequest(1, ReplicaKey(2, "disk-2"), EpochAndOffset(0, 0), is_pre_vote=False)
    (save,) = raft.receive_request("handle", request, 0)
    assert (save.vote, save.is_trial) == (Vote(1, request.sender), False)
    (answer,) = save.then(0)
    assert answer.response.is_granted


def test_a_candidate_with_a_shorter_log_is_not_elected():
    world = World()
    world.elect(1)
    world.isolate(3)
    world.propose(1, "a")
    world.run(100)
    world.crash(1)
    world.heal()
    world.stand(3)
    assert world.transcript[-1] == "2 to 3: pre-vote refused, epoch 1"
    world.run(5000)
    assert world.leader() == 2
    assert world.applied(3) == ["a"]


def test_a_longer_log_of_an_older_epoch_is_not_elected():
    world = World()
    world.elect(1)
    world.isolate(1)
    world.propose(1, "a", "b", "c")
    world.stand(2)
    world.run(200, but=(1,))
    world.crash(2)
    world.heal()
    world.run(6000)
    assert world.leader() == 3
    assert world.values(1) == []


def test_a_voter_compares_the_logs_again_after_the_pre_vote():
    world = World()
    world.elect(1)
    world.isolate(3)
    end = world.raft(3).log.end
    world.now_ms += DEFAULT_TIMEOUTS.fetch_ms
    assert world.ask(2, VoteRequest(1, key(3), end, is_pre_vote=True)).is_granted
    world.propose(1, "a")
    world.settle()
    assert not world.ask(2, VoteRequest(2, key(3), end, is_pre_vote=False)).is_granted


def test_a_request_for_a_vote_waits_for_the_records_that_are_being_written():
    world = World()
    world.elect(1)
    world.slow_disks = True
    world.propose(1, "a")
    world.finish_write(1)
    world.settle()
    world.now_ms += DEFAULT_TIMEOUTS.fetch_ms
    request = VoteRequest(1, key(3), world.raft(3).log.end, is_pre_vote=True)
    assert not world.ask(2, request).is_granted


@pytest.mark.parametrize(
    ("epoch", "sender", "is_granted"),
    [(2, 3, True), (1, 3, False), (2, 9, False), (3, 9, False)],
)
def test_only_a_voter_in_the_current_epoch_gets_a_vote(epoch, sender, is_granted):
    world, end = World(), EpochAndOffset(0, 0)
    world.ask(1, VoteRequest(2, key(2), end, is_pre_vote=True))
    response = world.ask(1, VoteRequest(epoch, key(sender), end, is_pre_vote=False))
    assert (response.epoch, response.is_granted) == (2, is_granted)


def test_a_follower_that_missed_the_election_votes_for_no_second_leader():
    world = World()
    world.isolate(3)
    world.elect(1)
    world.heal()
    world.run(2000)
    assert world.raft(3).vote == Vote(1)
    request = VoteRequest(1, key(2), world.raft(2).log.end, is_pre_vote=False)
    assert not world.ask(3, request).is_granted


@pytest.mark.parametrize(
    ("epoch", "is_pre_vote", "state"),
    [(2, False, "leader"), (1, False, "candidate"), (2, True, "candidate")],
)
def test_a_candidate_counts_neither_an_earlier_vote_nor_a_pre_vote(epoch, is_pre_vote, state):
    world = World()
    world.isolate(1)

    def grant(epoch, is_pre_vote):
        response = VoteResponse(epoch, key(2), NO_NODE, is_pre_vote, is_granted=True)
        world.perform(world.nodes[1], world.raft(1).receive_response(0, response, world.now_ms))

    for earlier_epoch in (0, 1):
        world.stand(1)
        grant(earlier_epoch, is_pre_vote=True)
    grant(epoch, is_pre_vote)
    assert world.states()[0] == state


def test_no_election_begins_while_a_vote_is_being_written():
    world = World(voters=1, slow_disks=True)
    assert world.raft(1).tick(60_000) == []


def test_a_vote_survives_a_crash():
    world = World()
    world.isolate(1)
    world.stand(2)
    world.crash(3)
    world.boot(3)
    assert world.raft(3).vote == Vote(1, ReplicaKey(2, "disk-2"))


def test_a_node_that_returns_does_not_interrupt_the_leader():
    world = World()
    world.elect(1)
    world.isolate(3)
    world.run(20_000)
    assert world.states()[2] == "prospective"
    assert world.raft(3).epoch == 1
    world.heal()
    world.run(1000)
    assert world.states() == ["leader", "follower", "follower"]
    assert world.raft(1).epoch == 1


def test_a_follower_with_a_leader_refuses_a_pre_vote():
    world = World()
    world.elect(1)
    world.cuts = {(1, 3)}
    world.run(10_000)
    assert "2 to 3: pre-vote refused, epoch 1" in world.transcript
    assert world.leader() == 1
    assert world.raft(1).epoch == 1


def test_a_leader_without_followers_resigns_and_ends_all_proposals():
    world = World()
    world.elect(1)
    world.run(1000)
    world.isolate(1)
    handle = world.propose(1, "a")
    world.run(CHECK_QUORUM_MS - FETCH_WAIT_MS - 1, but=(2, 3))
    assert world.states()[0] == "leader"
    world.run(FETCH_WAIT_MS + 1, but=(2, 3))
    assert world.states()[0] != "leader"
    assert world.raft(1).leader_id == NO_NODE
    assert world.nodes[1].outcomes[handle] == "unknown"
    assert world.nodes[1].outcomes[world.propose(1, "b")] == "not leader"


def test_a_leader_with_a_bare_majority_stays():
    world = World(voters=5)
    world.elect(1)
    world.isolate(4, 5)
    world.run(20_000, but=(4, 5))
    assert world.leader() == 1
    assert world.raft(1).epoch == 1


def test_followers_of_a_dead_leader_elect_another_within_two_seconds():
    worst_ms = 0
    for seed in range(30):
        world = World(seed=seed)
        world.elect(1)
        world.crash(1)
        start_ms = world.now_ms
        while world.leader() is None:
            world.run(10)
        worst_ms = max(worst_ms, world.now_ms - start_ms)
    assert worst_ms <= 2100


def test_a_leader_that_has_died_is_replaced_sooner_than_a_silent_one():
    worst_ms = 0
    for seed in range(30):
        world = World(seed=seed)
        world.elect(1)
        world.crash(1)
        world.tell_who_is_gone(1)
        start_ms = world.now_ms
        while world.leader() is None:
            world.run(10)
        worst_ms = max(worst_ms, world.now_ms - start_ms)
    assert worst_ms <= 5 * LOST_LEADER_TIMEOUT_MS + 10


def test_one_follower_that_cannot_reach_the_leader_does_not_disturb_it():
    world = World()
    world.elect(1)
    epoch = world.raft(1).epoch
    world.cuts |= {(1, 3), (3, 1)}
    for _ in range(20):
        raft = world.raft(3)
        if raft._fetching.open_number is not None:
            world.perform(
                world.nodes[3], raft.request_failed(raft._fetching.open_number, world.now_ms)
            )
        world.run(100)
    assert (world.leader(), world.raft(1).epoch) == (1, epoch)


def test_a_late_connection_error_is_ignored():
    world = World()
    world.elect(1)
    before = world.raft(2).deadline_ms()
    assert world.raft(2).request_failed(0, world.now_ms) == []
    assert world.raft(2).deadline_ms() == before


def test_a_proposal_is_committed_when_a_majority_has_it():
    world = World()
    world.elect(1)
    world.isolate(1)
    handle = world.propose(1, "a", "b")
    world.run(100, but=(2, 3))
    assert handle not in world.nodes[1].outcomes
    world.cuts = {each for each in world.cuts if 3 in each}
    world.run(1000, but=(3,))
    assert world.nodes[1].outcomes[handle] == "committed"
    assert world.applied(1) == world.applied(2) == ["a", "b"]
    assert world.applied(3) == []


def test_followers_learn_at_once_what_is_committed():
    world = World()
    world.elect(1)
    world.run(1000)
    world.propose(1, "a")
    world.settle()
    assert [world.applied(each) for each in (1, 2, 3)] == [["a"]] * 3


def test_proposals_during_a_write_are_written_together():
    world = World(voters=1, slow_disks=True)
    while world.nodes[1].writes:
        world.finish_write(1)
    for value in "abc":
        world.propose(1, value)
    assert [each.data for each in world.nodes[1].writes[0].batches] == [("a",)]
    world.finish_write(1)
    assert [each.data for each in world.nodes[1].writes[0].batches] == [("b",), ("c",)]
    world.finish_write(1)
    assert world.applied(1) == ["a", "b", "c"]
    assert len(world.nodes[1].outcomes) == 3


def test_a_leader_does_not_count_itself_before_its_disk_has_it():
    world = World()
    world.elect(1)
    world.run(1000)
    world.slow_disks = True
    world.propose(1, "a")
    world.run(100)
    assert world.applied(1) == []
    assert world.values(2) == []


def test_a_keep_alive_does_not_acknowledge_the_records_that_are_being_written():
    world = World()
    world.elect(1)
    world.slow_disks = True
    world.propose(1, "a")
    world.finish_write(1)
    world.run(5000)
    assert (world.states(), world.applied(1)) == (["leader", "follower", "follower"], [])
    world.finish_write(2)
    world.settle()
    assert world.applied(1) == ["a"]


@pytest.mark.parametrize("seed", range(5))
def test_the_fetch_after_a_write_goes_to_the_leader_although_a_keep_alive_is_pending(seed):
    world = World(voters=5, seed=seed)
    world.elect(1)
    world.slow_disks = True
    world.propose(1, "a")
    world.finish_write(1)
    world.settle()
    world.now_ms += FETCH_WAIT_MS
    world.tick(2)
    world.finish_write(2)
    keep_alive, fetch = world.wire
    assert keep_alive.to == fetch.to == 1


def test_a_keep_alive_does_not_take_a_restarted_node_for_the_leader():
    world = World()
    world.elect(1)
    world.slow_disks = True
    world.propose(1, "a")
    world.finish_write(1)
    world.settle()
    world.crash(1)
    world.boot(1)
    world.run(5000)
    assert not world.raft(2).has_leader(world.now_ms)


def test_a_node_follows_again_after_its_disk_hung_during_a_vote():
    world = World()
    world.elect(1)
    world.crash(1)
    world.now_ms += 2000
    world.tick(2)
    while not any("pre-vote granted, epoch 1" in each for each in world.transcript):
        world.slow_disks = all(each.is_answer or each.to == 1 for each in world.wire)
        world.deliver()
    world.slow_disks = False
    world.perform(world.nodes[2], world.raft(2).write_hangs(world.now_ms))
    world.isolate(2)
    world.boot(1)
    world.run(10_000)
    world.finish_write(2)
    world.heal()
    world.run(10_000)
    assert [world.raft(each).epoch for each in (1, 2, 3)] == [2, 2, 2]
    assert world.states()[1] == "follower"


def test_a_leader_without_a_majority_resigns_during_its_write():
    world = World()
    world.elect(1)
    world.isolate(1)
    world.slow_disks = True
    handle = world.propose(1, "a")
    world.slow_disks = False
    world.run(2100)
    assert (world.states()[0], world.nodes[1].outcomes[handle]) == ("unattached", "unknown")
    world.run(3000)
    world.heal()
    world.finish_write(1)
    world.run(2000)
    assert world.nodes[1].disk.records == world.nodes[world.leader()].disk.records
    assert world.values(1) == []


def test_uncommitted_records_of_an_old_leader_are_replaced():
    world = World()
    world.elect(1)
    world.isolate(1)
    lost = world.propose(1, "lost", "lost too")
    world.stand(2)
    world.run(200, but=(1,))
    world.propose(2, "kept")
    world.run(3000)
    assert world.nodes[1].outcomes[lost] == "unknown"
    world.heal()
    world.run(1000)
    assert world.leader() == 2
    assert [world.applied(each) for each in (1, 2, 3)] == [["kept"]] * 3


def test_an_old_leader_learns_of_its_successor_from_the_first_message():
    world = World()
    world.elect(1)
    world.isolate(1)
    handle = world.propose(1, "a")
    world.stand(2)
    assert world.states()[:2] == ["leader", "leader"]
    world.heal()
    world.run(200)
    assert world.nodes[1].outcomes[handle] in ("unknown", "not leader")
    assert world.leader() == 2


def test_logs_that_diverge_repeatedly_become_equal_again():
    """Each leads once and writes what nobody else gets: three logs, three epochs."""
    world = World(seed=3)
    for node_id in (1, 2, 3):
        world.heal()
        world.stand(node_id)
        world.run(6000)
        world.isolate(world.leader())
        world.propose(world.leader(), f"lost {node_id}")
    world.heal()
    world.run(6000)
    world.propose(world.leader(), "kept")
    world.run(1000)
    logs = [world.nodes[each].disk.records for each in (1, 2, 3)]
    assert logs[0] == logs[1] == logs[2]
    assert world.applied(1)[-1] == "kept"


def test_a_leader_commits_an_older_epoch_only_with_its_own():
    """Figure 8 of the Raft paper: a record is on a majority, and yet gives way."""
    world = World(voters=5)
    world.batches_in_answer = 1
    world.elect(1)
    world.isolate(1, 2)
    world.propose(1, "old")  # (a) nodes 1 and 2 have it
    world.run(50, but=(3, 4, 5))
    world.crash(1)
    world.crash(2)
    world.stand(5)  # (b) node 5 is elected by 3 and 4, and what it writes is on its disk alone
    assert world.leader() == 5
    world.crash(5)
    world.heal()
    world.boot(1)
    world.boot(2)
    while world.leader() != 1:  # (c) node 1 leads again, and node 3 gets the old record of it
        world.stand(1)
    world.cuts = {(1, 2), (1, 4)}
    while world.values(3) != ["old"]:
        world.step(2, 3, 4)
    world.cuts |= {(1, 3)}
    world.settle()  # node 3 says that it has it
    assert [world.values(each) for each in (1, 2, 3)] == [["old"]] * 3
    assert world.nodes[3].disk.records[-1].epoch == 1
    assert world.applied(1) == []
    world.crash(1)
    world.heal()
    world.boot(5)
    while world.leader() != 5:  # (d) node 5 has the later epoch, and everybody follows it
        world.stand(5)
    world.boot(1)
    world.run(2000)
    assert [world.values(each) for each in world.nodes] == [[]] * 5


def test_a_majority_counts_when_it_has_a_record_of_the_leaders_epoch():
    log = RaftLog()
    log.append([Batch(1, 0, 2, ("x", "y"))])
    leader = Leader(ReplicaKey(1, ""), 3, log, (2, 3, 4, 5), 0)
    leader.begin(())
    leader.appended(leader.take_queued(), 0)

    def fetch(node_id, place):
        request = RaftFetchRequest(3, ReplicaKey(node_id, ""), place, 0)
        effects = leader.handle_fetch("handle", request, True, 0)
        return [each for each in effects if isinstance(each, Commit)]

    assert [fetch(each, EpochAndOffset(1, 2)) for each in (2, 3, 4, 5)] == [[]] * 4
    assert fetch(2, EpochAndOffset(3, 3)) == []
    assert fetch(2, EpochAndOffset(3, 3)) == []
    assert fetch(3, EpochAndOffset(3, 3)) == [Commit(3)]


def test_an_observer_follows_and_is_never_counted():
    world = World(voters=3, observers=2)
    world.elect(1)
    world.propose(1, "a")
    world.run(1000)
    assert world.applied(4) == world.applied(5) == ["a"]
    world.crash(2)
    world.crash(3)
    handle = world.propose(1, "b")
    world.run(1000)
    assert world.values(4) == ["a", "b"]
    assert handle not in world.nodes[1].outcomes
    world.run(CHECK_QUORUM_MS)
    assert world.leader() is None
    world.run(10_000)
    assert not any(line.startswith(("4", "5")) for line in world.transcript)


def test_the_observer_of_a_sole_voter_does_not_elect_itself():
    assert World(voters=1, observers=1).states() == ["leader", "unattached"]


def test_an_observer_finds_the_next_leader():
    world = World(voters=3, observers=1)
    world.elect(1)
    world.crash(1)
    world.run(3000)
    world.propose(world.leader(), "a")
    world.run(FETCH_TIMEOUT_MS)
    assert world.applied(4) == ["a"]


def test_a_lost_fetch_is_repeated():
    world = World()
    world.elect(1)
    world.run(1000)
    world.isolate(2)
    world.run(FETCH_WAIT_MS)
    world.heal()
    world.propose(1, "a")
    world.run(FETCH_TIMEOUT_MS + 200)
    assert world.applied(2) == ["a"]
    assert world.raft(1).epoch == 1


@pytest.mark.parametrize(("fetch_ms", "is_replaced"), [(1000, True), (10_000, False)])
def test_a_longer_fetch_timeout_keeps_a_leader_that_pauses(fetch_ms, is_replaced):
    world = World(timeouts=Timeouts(fetch_ms=fetch_ms))
    world.elect(1)
    world.isolate(1)
    world.run(4000)
    world.heal()
    world.run(30_000)
    assert (world.raft(1).epoch > 1) == is_replaced


@pytest.mark.parametrize("fault", ["crash", "full disk"])
def test_a_longer_fetch_timeout_does_not_delay_an_election_after_a_known_fault(fault):
    world = World(timeouts=Timeouts(fetch_ms=60_000))
    world.elect(1)
    if fault == "crash":
        world.crash(1)
        world.tell_who_is_gone(1)
    else:
        world.nodes[1].is_full = True
        world.propose(1, "a")
    world.run(6000)
    assert world.leader() in (2, 3)


@pytest.mark.parametrize(
    "timeouts", [Timeouts(100, 100), Timeouts(request_ms=100), Timeouts(100, 100, 2000)]
)
def test_an_idle_quorum_keeps_its_leader_with_short_timeouts(timeouts):
    world = World(timeouts=timeouts)
    world.elect(1)
    world.run(10_000)
    assert (world.leader(), world.raft(1).epoch) == (1, 1)


def test_an_idle_quorum_is_quiet():
    world = World()
    world.elect(1)
    counted = []
    deliver = world.deliver
    world.deliver = lambda: (counted.append(1), deliver())
    world.run(30_000)
    assert len(counted) <= 2 * 2 * (30_000 / FETCH_WAIT_MS + 2)


def test_a_fetch_of_another_epoch_gets_no_high_watermark():
    """The fetcher's log was not compared: what it has there may be something else."""
    world = World()
    world.elect(1)
    world.propose(1, "a")
    world.run(400)
    fetch = RaftFetchRequest(0, ReplicaKey(3, "disk-3"), EpochAndOffset(0, 5), 0)
    (answer,) = world.raft(1).receive_request("handle", fetch, world.now_ms)
    assert answer == SendResponse("handle", RaftFetchResponse(1, ReplicaKey(1, "disk-1"), 1))
    assert answer.response.high_watermark == UNKNOWN_OFFSET


def test_a_late_response_is_ignored():
    world = World()
    world.elect(1)
    follower = world.raft(2)
    stale = RaftFetchResponse(1, ReplicaKey(1, "disk-1"), 1, 5, diverging=EpochAndOffset(0, 0))
    assert follower.receive_response(0, stale, world.now_ms) == []


def test_a_repeated_response_does_not_truncate_the_records_that_came_after_it():
    world = World()
    world.elect(1)
    world.isolate(1)
    world.propose(1, "lost")
    world.elect(2)
    world.propose(2, "kept")
    world.heal()
    while not (world.wire and getattr(world.wire[0].content, "diverging", None)):
        world.step(1, 2, 3)
    response = world.wire[0]
    world.settle()
    world.wire.append(response)
    world.deliver()
    assert world.values(1) == ["kept"]


def test_the_records_of_a_replaced_leader_are_not_taken():
    world = World()
    world.elect(1)
    follower = world.raft(2)
    world.ask(2, VoteRequest(2, key(3), follower.log.end, is_pre_vote=False))
    (fetch,) = follower.tick(follower.deadline_ms())
    response = RaftFetchResponse(1, key(1), 1, batches=(Batch(1, 1, 2, ("late",)),))
    assert follower.receive_response(fetch.number, response, world.now_ms) == []


def test_a_follower_knows_how_far_it_lags_only_from_its_current_leader():
    """A node that wrongly thought it had caught up would act on outdated metadata."""
    world = World()
    follower = world.raft(2)
    assert follower.leader_high_watermark == UNKNOWN_OFFSET
    world.elect(1)
    world.nodes[2].is_full = True
    world.propose(1, "a")
    world.run(1000)
    assert (follower.log.high_watermark, follower.leader_high_watermark) == (1, 2)
    world.nodes[2].is_full = False
    world.ask(2, VoteRequest(2, key(3), follower.log.end, is_pre_vote=False))
    assert follower.leader_high_watermark == UNKNOWN_OFFSET


def test_batches_that_do_not_fit_are_not_taken():
    world = World()
    world.elect(1)
    world.run(1000)
    follower = world.raft(2)
    end = follower.log.end
    for batch in (
        Batch(1, end.offset + 1, end.offset + 2, ("gap",)),
        Batch(1, end.offset, end.offset, ()),
        Batch(0, end.offset, end.offset + 1, ("older",)),
        Batch(2, end.offset, end.offset + 1, ("newer than its leader",)),
    ):
        response = RaftFetchResponse(1, ReplicaKey(1, "disk-1"), 1, 9, batches=(batch,))
        assert (
            follower.receive_response(follower._fetching.open_number, response, world.now_ms) == []
        )
        follower.tick(world.now_ms + 60)
    assert follower.log.end == end


def test_committed_records_are_never_truncated():
    world = World()
    world.elect(1)
    world.propose(1, "a")
    world.run(400)
    follower = world.raft(2)
    response = RaftFetchResponse(1, ReplicaKey(1, "disk-1"), 1, diverging=EpochAndOffset(1, 1))
    with pytest.raises(RaftError, match=r"offset 1\b"):
        follower.receive_response(follower._fetching.open_number, response, world.now_ms)


def test_a_follower_stops_if_it_needs_a_snapshot():
    world = World()
    world.elect(1)
    follower = world.raft(2)
    response = RaftFetchResponse(1, ReplicaKey(1, "disk-1"), 1, snapshot=EpochAndOffset(1, 9))
    with pytest.raises(RaftError, match="snapshot"):
        follower.receive_response(follower._fetching.open_number, response, world.now_ms)


def test_a_proposal_has_records():
    world = World(voters=1)
    with pytest.raises(ValueError, match="must contain records"):
        world.raft(1).propose("handle", ())
    observer = World(voters=3, observers=1).raft(4)
    assert observer.propose("handle", ("a",)) == [
        ProposalResult("handle", ProposalOutcome.NOT_LEADER)
    ]


def test_every_request_is_answered_once():
    world = World()
    world.elect(1)
    raft = world.raft(1)
    end = raft.log.end
    high_watermark = raft.log.high_watermark
    first, second = (
        RaftFetchRequest(1, ReplicaKey(9, "disk-9"), end, high_watermark) for _ in range(2)
    )
    assert raft.receive_request("first", first, world.now_ms) == []
    (answer,) = raft.receive_request("second", second, world.now_ms)
    assert answer.handle == "first"
    effects = raft.tick(world.now_ms + FETCH_WAIT_MS)
    assert "second" in [each.handle for each in effects if isinstance(each, SendResponse)]
    old = VoteRequest(0, ReplicaKey(2, "disk-2"), end, is_pre_vote=True)
    (answer,) = raft.receive_request("third", old, world.now_ms)
    assert answer == SendResponse("third", VoteResponse(1, ReplicaKey(1, "disk-1"), 1, True, False))


def test_a_leader_with_a_full_disk_is_replaced():
    world = World()
    world.elect(1)
    world.nodes[1].is_full = True
    handle = world.propose(1, "a")
    assert world.nodes[1].outcomes[handle] == "not written"
    world.run(6000)
    leader = world.leader()
    assert leader in (2, 3)
    handle = world.propose(leader, "a")
    world.run(1000)
    assert world.nodes[leader].outcomes[handle] == "committed"
    world.nodes[1].is_full = False
    world.run(2000)
    assert [world.applied(each) for each in (1, 2, 3)] == [["a"]] * 3


@pytest.mark.parametrize("full", [(1, 2, 3), (1, 2), (1, 3)])
def test_a_leader_continues_if_most_disks_are_full(full):
    world = World()
    world.elect(1)
    for node_id in full:
        world.nodes[node_id].is_full = True
    world.propose(1, "a")
    for ms in (4000, 96_000):  # Without a leader, the sessions of brokers expire after 6 s.
        world.run(ms)
        assert world.states() == ["leader", "follower", "follower"]
    for node in world.nodes.values():
        node.is_full = False
    handle = world.propose(1, "a")
    world.run(300)
    assert world.nodes[1].outcomes[handle] == "committed"
    assert [world.applied(each) for each in (1, 2, 3)] == [["a"]] * 3


def test_proposals_of_one_write_fail_together_and_those_after_it_do_not():
    world = World()
    world.elect(1)
    world.slow_disks = world.nodes[1].is_full = True
    first, second = world.propose(1, "a"), world.propose(1, "b")
    world.finish_write(1)
    world.nodes[1].is_full = world.slow_disks = False
    world.finish_write(1)
    world.run(300)
    assert world.nodes[1].outcomes[first] == "not written"
    assert world.nodes[1].outcomes[second] == "committed"
    assert world.applied(2) == ["b"]


def test_a_leader_that_cannot_write_its_first_record_resigns():
    """Otherwise the log would begin without the initial records."""
    world = World(voters=1, slow_disks=True, initial_records=("founded",))
    world.finish_write(1)
    assert world.leader() == 1
    world.nodes[1].is_full = True
    world.finish_write(1)
    assert world.leader() is None
    world.nodes[1].is_full = world.slow_disks = False
    world.run(2000)
    assert world.applied(1) == ["founded"]


def test_a_node_that_cannot_save_its_vote_is_not_elected():
    world = World()
    world.nodes[1].is_full = True
    world.stand(1)
    assert world.leader() is None
    world.run(6000)
    assert world.leader() in (2, 3)


def test_a_sole_voter_with_a_full_disk_leads_when_there_is_space():
    world = World(voters=1)
    world.crash(1)
    world.nodes[1].is_full = True
    world.boot(1)
    assert world.leader() is None
    world.run(5000)
    assert world.leader() is None
    world.nodes[1].is_full = False
    world.run(2000)
    assert world.leader() == 1


def test_a_follower_with_a_full_disk_catches_up_when_there_is_space():
    world = World()
    world.elect(1)
    world.nodes[3].is_full = True
    world.propose(1, "a")
    world.run(5000)
    assert world.leader() == 1
    assert [world.applied(each) for each in (1, 2, 3)] == [["a"], ["a"], []]
    world.nodes[3].is_full = False
    world.run(1000)
    assert world.applied(3) == ["a"]


def test_only_the_first_leader_writes_the_initial_records():
    world = World(initial_records=("founded",))
    world.elect(1)
    world.elect(2)
    assert world.applied(1) == ["founded"]
    first, *_ = world.nodes[1].disk.batches
    assert len(first.data) == 2
