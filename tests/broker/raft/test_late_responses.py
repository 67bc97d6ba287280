"""A time limit of Raft starts another attempt, but a response that is still valid counts."""

import pytest

from minikafka.broker.raft.messages import (
    NO_NODE,
    Batch,
    EpochAndOffset,
    RaftFetchRequest,
    RaftFetchResponse,
    ReplicaKey,
    SaveVote,
    SendRequest,
    SendResponse,
    Vote,
    VoteRequest,
    VoteResponse,
)
from minikafka.broker.raft.raft import State
from minikafka.broker.raft.timeouts import Timeouts

from .raft_world import World, key, pins

LATER_MS = 2000
"""After this time, every limit of a candidate or a follower has passed."""


def vote_of(node_id, *, epoch=1, is_pre_vote=False, is_granted=True):
    return VoteResponse(epoch, key(node_id), NO_NODE, is_pre_vote, is_granted)


def vote_requests(effects):
    """Return whether each voter is asked for a pre-vote."""
    sent = [each for each in effects if isinstance(each, SendRequest)]
    return {e.to: e.request.is_pre_vote for e in sent if isinstance(e.request, VoteRequest)}


def candidate(voters=3):
    """Return node 1 as a candidate in epoch 1, at the time LATER_MS."""
    raft = World(voters).raft(1)
    raft.tick(LATER_MS)
    for node_id in range(2, voters // 2 + 2):
        effects = raft.receive_response(0, vote_of(node_id, epoch=0, is_pre_vote=True), LATER_MS)
    effects[0].then(LATER_MS)
    assert (raft.state, raft.epoch) == (State.CANDIDATE, 1)
    return raft


def test_a_vote_counts_after_the_candidate_has_stopped_waiting():
    raft = candidate(5)
    raft.receive_response(0, vote_of(2), LATER_MS)
    for attempt in range(2, 5):
        raft.tick(attempt * LATER_MS)
        raft.receive_response(0, vote_of(2), attempt * LATER_MS)
        assert raft.state is State.PROSPECTIVE
    raft.receive_response(0, vote_of(3), 5 * LATER_MS)
    assert (raft.state, raft.epoch) == (State.LEADER, 1)


def test_a_silent_voter_is_asked_for_its_vote_again_and_the_others_for_a_pre_vote():
    raft = candidate(5)
    raft.receive_response(0, vote_of(2), LATER_MS)
    raft.receive_response(0, vote_of(3, is_granted=False), LATER_MS)
    assert vote_requests(raft.tick(2 * LATER_MS)) == {2: True, 3: True, 4: False, 5: False}


def test_pre_votes_do_not_add_up_over_attempts_or_with_votes():
    raft = candidate(5)
    raft.receive_response(0, vote_of(2), LATER_MS)
    for attempt, node_id in (2, 3), (3, 4):
        raft.tick(attempt * LATER_MS)
        pre_vote = vote_of(node_id, is_pre_vote=True)
        assert raft.receive_response(0, pre_vote, attempt * LATER_MS) == []


def test_a_late_pre_vote_does_not_end_an_election():
    raft = candidate()
    assert raft.receive_response(0, vote_of(3, is_pre_vote=True), LATER_MS) == []


def grants(raft, request, now_ms):
    """Return whether a voter grants a request, after any write that it needs."""
    (effect,) = raft.receive_request(None, request, now_ms)
    while isinstance(effect, SaveVote):
        (effect,) = effect.then(now_ms)
    return effect.response.is_granted


def request_of(node_id, *, epoch=1, is_pre_vote):
    return VoteRequest(epoch, key(node_id), EpochAndOffset(0, 0), is_pre_vote)


def voter_of_node_2():
    """Return node 1, whose vote for node 2 in epoch 1 has taken until LATER_MS to save."""
    raft = World(5).raft(1)
    (save,) = raft.receive_request(None, request_of(2, is_pre_vote=False), 0)
    save.then(LATER_MS)
    return raft


@pytest.mark.parametrize(("after_ms", "is_granted"), [(0, False), (999, False), (1000, True)])
def test_a_voter_gives_its_candidate_time_to_win_before_it_grants_a_pre_vote(after_ms, is_granted):
    pre_vote = request_of(3, is_pre_vote=True)
    assert grants(voter_of_node_2(), pre_vote, LATER_MS + after_ms) is is_granted


def test_the_wait_for_a_winner_lasts_for_the_election_timeout():
    raft = World(5, timeouts=Timeouts(election_ms=3000, request_ms=500)).raft(1)
    assert grants(raft, request_of(2, is_pre_vote=False), 0)
    assert not grants(raft, request_of(3, is_pre_vote=True), 2999)
    assert grants(raft, request_of(3, is_pre_vote=True), 3000)


def test_a_pre_vote_that_has_waited_for_the_write_of_a_vote_in_a_known_epoch_is_refused():
    raft = World(5).raft(1)
    pre_vote = request_of(3, is_pre_vote=True)
    assert grants(raft, pre_vote, 0)
    (save,) = raft.receive_request(None, request_of(2, is_pre_vote=False), 0)
    assert raft.receive_request(None, pre_vote, 0) == []
    responses = [each for each in save.then(LATER_MS) if isinstance(each, SendResponse)]
    assert [each.response.is_granted for each in responses] == [True, False]


def test_a_candidate_grants_pre_votes_although_it_has_voted_for_itself():
    assert grants(candidate(), request_of(3, is_pre_vote=True), LATER_MS)


def test_a_candidate_that_hears_no_response_cannot_prolong_the_wait_for_it():
    raft = voter_of_node_2()
    assert grants(raft, request_of(2, is_pre_vote=False), 2 * LATER_MS)
    assert grants(raft, request_of(3, is_pre_vote=True), 2 * LATER_MS)


def test_a_voter_grants_pre_votes_again_when_the_epoch_of_its_candidate_is_over():
    assert grants(voter_of_node_2(), request_of(3, epoch=2, is_pre_vote=True), LATER_MS)


def test_a_node_leads_only_once_in_an_epoch():
    raft = candidate()
    (append,) = raft.receive_response(0, vote_of(2), LATER_MS)
    append.then(LATER_MS)
    for attempt in 3, 5:
        effects = raft.tick(attempt * LATER_MS)
    assert vote_requests(effects) == {2: True, 3: True}
    for node_id in 2, 3:
        raft.receive_response(0, vote_of(node_id), 5 * LATER_MS)
    assert (raft.state, raft.epoch) == (State.PROSPECTIVE, 1)


@pytest.mark.parametrize("news", ["leader", "epoch"])
def test_a_candidate_forgets_its_votes_when_the_election_is_over(news):
    raft = candidate(5)
    raft.receive_response(0, vote_of(2), LATER_MS)
    fetch = raft.tick(2 * LATER_MS)[-1]
    epoch, leader_id = (1, 5) if news == "leader" else (2, NO_NODE)
    response = RaftFetchResponse(epoch, key(5), leader_id)
    for effect in raft.receive_response(fetch.number, response, 2 * LATER_MS):
        if isinstance(effect, SaveVote):
            effect.then(2 * LATER_MS)
    assert all(vote_requests(raft.tick(4 * LATER_MS)).values())
    for node_id in 3, 4:
        raft.receive_response(0, vote_of(node_id, epoch=epoch), 4 * LATER_MS)
    assert raft.state is State.PROSPECTIVE


def test_a_late_vote_of_a_new_disk_does_not_count():
    world = World(initial_records=pins(3))
    world.elect(1)
    raft, now_ms = world.raft(2), world.now_ms + LATER_MS
    raft.tick(now_ms)
    (save,) = raft.receive_response(0, vote_of(3, is_pre_vote=True), now_ms)
    save.then(now_ms)
    raft.tick(now_ms + LATER_MS)
    vote = VoteResponse(2, ReplicaKey(3, "new disk"), NO_NODE, is_pre_vote=False, is_granted=True)
    raft.receive_response(0, vote, now_ms + LATER_MS)
    assert raft.state is State.PROSPECTIVE


def test_a_late_winner_commits_nothing_after_the_next_election():
    world = World(initial_records=pins(3))
    world.elect(1)
    world.crash(1)
    world.now_ms += LATER_MS
    world.tick(2)
    while world.raft(3).vote != Vote(2, key(2)):
        world.deliver()
    late = [each for each in world.wire if isinstance(each.content, VoteResponse)]
    world.wire.clear()
    world.isolate(2)
    world.boot(1)
    world.run(5000, but=[2])
    committed = world.raft(2).log.high_watermark
    world.heal()
    world.wire = late
    world.deliver()
    assert (world.raft(2).state, world.raft(2).epoch) == (State.LEADER, 2)
    assert world.leader() != 2
    while world.raft(2).epoch == 2:
        assert world.raft(2).log.high_watermark == committed
        world.step(1, 2, 3)


def test_a_vote_is_flushed_again_only_by_a_new_process():
    """The old process may have been killed between its write and the flush."""
    world = World()
    request = VoteRequest(1, key(2), EpochAndOffset(0, 0), is_pre_vote=False)
    assert world.ask(1, request).is_granted
    (repeated,) = world.raft(1).receive_request("handle", request, 0)
    assert isinstance(repeated, SendResponse)
    world.crash(1)
    world.boot(1)
    pre_vote = VoteRequest(1, key(3), EpochAndOffset(0, 0), is_pre_vote=True)
    assert world.ask(1, pre_vote).is_granted
    (save,) = world.raft(1).receive_request("handle", request, 0)
    assert (save.vote, save.is_trial) == (Vote(1, key(2)), False)


@pytest.mark.parametrize(("is_pre_vote", "end_offset"), [(True, 1), (False, 0)])
def test_a_new_epoch_is_saved_without_a_vote_that_is_not_due(is_pre_vote, end_offset):
    world = World()
    world.elect(1)
    request = VoteRequest(2, key(3), EpochAndOffset(end_offset, end_offset), is_pre_vote)
    (save,) = world.raft(2).receive_request("handle", request, world.now_ms)
    assert save.vote == Vote(2)


def test_a_pre_vote_needs_room_on_the_disk_but_no_flush():
    request = VoteRequest(0, key(2), EpochAndOffset(0, 0), is_pre_vote=True)
    (save,) = World().raft(1).receive_request("handle", request, 0)
    assert (save.vote, save.is_trial) == (Vote(), True)


def follower_with_two_fetches():
    """Return a follower, the numbers of a fetch and its retry, and the time."""
    world = World()
    world.elect(1)
    raft, now_ms = world.raft(2), world.now_ms
    (first,), (retry,) = raft.tick(now_ms + 500), raft.tick(now_ms + 1000)[-1:]
    return raft, first.number, retry.number, now_ms + 1000


def records(offset):
    return RaftFetchResponse(1, key(1), 1, 1, batches=(Batch(1, offset, offset + 1, ("a",)),))


def test_a_late_fetch_response_counts_while_the_log_is_unchanged():
    raft, first, retry, now_ms = follower_with_two_fetches()
    (append,) = raft.receive_response(first, records(1), now_ms)
    append.then(now_ms)
    assert (raft.log.end.offset, raft.state) == (2, State.FOLLOWER)
    diverging = RaftFetchResponse(1, key(1), 1, diverging=EpochAndOffset(1, 1))
    assert raft.receive_response(retry, diverging, now_ms) == []


@pytest.mark.parametrize("is_in_order", [True, False])
def test_only_one_of_two_responses_causes_the_next_fetch(is_in_order):
    raft, *numbers, now_ms = follower_with_two_fetches()
    empty = RaftFetchResponse(1, key(1), 1, 1)
    one, other = numbers if is_in_order else numbers[::-1]
    (fetch,) = raft.receive_response(one, empty, now_ms)
    assert isinstance(fetch.request, RaftFetchRequest)
    assert raft.receive_response(other, empty, now_ms) == []


def test_a_late_hint_does_not_replace_the_fetch_that_is_under_way():
    raft, first, _, now_ms = follower_with_two_fetches()
    before = raft.state, raft.deadline_ms()
    raft.receive_response(first, RaftFetchResponse(1, key(1), NO_NODE), now_ms)
    assert (raft.state, raft.deadline_ms()) == before


def test_a_late_keep_alive_shows_the_leader_but_does_not_outlive_the_write():
    raft, first, _, now_ms = follower_with_two_fetches()
    (append,) = raft.receive_response(first, records(1), now_ms)
    (late,), (latest,) = raft.tick(now_ms + 500), raft.tick(now_ms + 1000)
    assert not raft.has_leader(now_ms + 1000)
    raft.receive_response(late.number, records(1), now_ms + 1000)
    assert raft.has_leader(now_ms + 1000)
    append.then(now_ms + 1000)
    diverging = RaftFetchResponse(1, key(1), 1, diverging=EpochAndOffset(1, 1))
    assert raft.receive_response(latest.number, diverging, now_ms + 1000) == []


@pytest.mark.parametrize("voters", [3, 5])
def test_a_leader_that_was_paused_serves_a_new_disk_only_after_recent_fetches(voters):
    world = World(voters, initial_records=pins(voters))
    world.elect(1)
    raft = world.raft(1)
    world.now_ms += 3000

    def fetch(sender):
        return world.ask(1, RaftFetchRequest(1, sender, raft.log.end, 0))

    majority = [key(each) for each in range(2, voters // 2 + 2)]
    for sender in [*majority, *majority, *majority[:-1]]:
        assert not raft.is_confirmed(world.now_ms)
        assert fetch(ReplicaKey(voters, "new disk")).leader_id == NO_NODE
        assert fetch(sender).leader_id == 1
    assert raft.is_confirmed(world.now_ms)
    assert fetch(ReplicaKey(voters, "new disk")).leader_id == 1
