"""Each check at a transition of Raft reports a node whose state was tampered with."""

import pytest

from minikafka.broker.raft.messages import RaftFetchResponse, Vote

from ...support.invariants import take_violations
from .raft_world import World, key


@pytest.fixture
def world() -> World:
    """Node 1 leads in epoch 1, and the others have voted for it."""
    world = World()
    world.elect(1)
    assert world.raft(2).vote == Vote(1, key(1))
    return world


@pytest.mark.parametrize("vote", [Vote(0), Vote(1), Vote(1, key(3))])
def test_a_vote_that_takes_back_an_earlier_one_is_reported(world: World, vote: Vote):
    world.raft(2)._save_vote(vote, lambda _: [])
    assert list(take_violations()) == ["a voter never takes back an epoch or a vote"]


@pytest.mark.parametrize("vote", [Vote(1, key(2)), Vote(2, key(3))], ids=["used", "given away"])
def test_a_leader_without_an_epoch_of_its_own_is_reported(world: World, vote: Vote):
    world.raft(2).vote = vote
    world.raft(2)._become_leader(0)
    assert list(take_violations()) == ["a controller leads only in a new epoch, with its own vote"]


def test_a_second_leader_of_an_epoch_is_reported(world: World):
    world.raft(2)._handle_fetch_response(RaftFetchResponse(1, key(3), leader_id=3), 0)
    assert take_violations() == {
        "an epoch of the quorum has one leader": "nodes 1 and 3 lead in epoch 1"
    }
