"""A vote belongs to a disk, and passes to another one in two steps (KIP-853)."""

import pytest

from minikafka.broker.raft.messages import Batch, EpochAndOffset, ReplicaKey, VoteRequest
from minikafka.broker.raft.records import VoterRemoved
from minikafka.broker.raft.voters import NO_DISK, has_vote, voter_pinned

from .raft_world import World, key, pins


def cluster(voters=3):
    """Return a quorum in which node 1 leads, all disks are pinned, and "a" is committed."""
    world = World(voters, initial_records=pins(voters))
    world.elect(1)
    world.propose(1, "a")
    world.run(100)
    return world


def swap(world, node_id, directory_id):
    world.crash(node_id)
    world.wipe(node_id, directory_id)
    world.boot(node_id)


def commits(world, value):
    """Return whether the running nodes can commit a value."""
    world.run(10_000)
    leader = world.leader()
    if leader is None:
        return False
    handle = world.propose(leader, value)
    world.run(1000)
    return world.nodes[leader].outcomes.get(handle) == "committed"


@pytest.mark.parametrize(
    ("voters", "expected"),
    [
        ({1: "a", 2: "b", 3: "c"}, True),
        ({1: "a", 2: "b", 3: "other"}, False),
        ({1: "a", 2: "b", 3: NO_DISK}, False),
        ({1: "a", 2: NO_DISK, 3: NO_DISK}, True),
        ({1: "a", 2: "b"}, False),
    ],
)
def test_any_disk_votes_only_while_less_than_a_majority_is_pinned(voters, expected):
    assert has_vote(voters, ReplicaKey(3, "c")) is expected


def test_a_new_disk_has_no_vote_before_it_is_admitted():
    world = cluster()
    swap(world, 3, "new")
    world.run(1000)
    assert world.values(3) == ["a"]
    assert not world.raft(3).is_voter
    world.crash(1)
    assert not commits(world, "b")


def test_every_disk_can_be_replaced_twice():
    world = cluster()
    for turn in range(6):
        swap(world, 1 + turn % 3, f"new-{turn}")
        world.run(5000)
        world.admit_all()
        assert commits(world, turn)
    world.crash(world.leader())
    assert commits(world, "b")
    assert world.applied(world.leader()) == ["a", *range(6), "b"]


def test_a_change_takes_effect_when_it_is_appended_and_ends_when_it_is_truncated():
    world = cluster()
    swap(world, 3, "new")
    world.run(1500)
    world.isolate(1)
    world.admit(1, 3)
    assert world.raft(1).voters[3] == NO_DISK
    swap(world, 3, "disk-3")
    assert commits(world, "b")
    world.heal()
    world.run(2000)
    assert world.raft(1).voters[3] == "disk-3"


def test_a_disk_in_use_or_one_that_lags_is_not_replaced():
    world = cluster()
    swap(world, 3, "new")
    new = ReplicaKey(3, "new")
    assert not world.raft(1).can_replace_voter(new, world.now_ms + 5000)
    world.run(200)
    assert world.values(3) == ["a"]
    assert not world.raft(1).can_replace_voter(new, world.now_ms)
    assert world.raft(1).can_replace_voter(new, world.now_ms + 1000)


def test_an_old_disk_that_returns_elects_no_leader_until_it_is_admitted_again():
    world = cluster()
    swap(world, 3, "new")
    world.admit_all()
    world.isolate(2)
    assert commits(world, "b")
    world.crash(1)
    swap(world, 3, "disk-3")
    world.heal()
    assert not commits(world, "without b")
    world.boot(1)
    world.run(5000)
    world.admit_all()
    world.crash(1)
    assert commits(world, "c")
    assert world.applied(3) == ["a", "b", "c"]


def test_a_voter_that_missed_the_change_votes_for_the_new_disk():
    world = cluster(5)
    world.crash(4)
    world.crash(5)
    world.boot(4)
    swap(world, 3, "new")
    world.admit_all()
    for node_id in (1, 2):
        world.crash(node_id)
    world.boot(5)
    assert world.raft(5).voters[3] == "disk-3"
    world.stand(3)
    assert world.leader() == 3
    assert commits(world, "b")


def test_two_empty_nodes_elect_no_leader():
    world = cluster()
    world.crash(1)
    swap(world, 2, "new-2")
    swap(world, 3, "new-3")
    assert not commits(world, "b")
    world.boot(1)
    assert not commits(world, "b")
    assert world.values(1) == ["a"]


def stands(world, node_id):
    """Return whether a node asks for votes when it hears no more from the leader."""
    world.isolate(node_id)
    world.stand(node_id)
    return world.states()[node_id - 1] == "prospective"


def test_a_node_that_has_lost_its_disk_supports_no_candidate_with_an_empty_log():
    world = World()
    assert stands(world, 3)
    swap(world, 3, "new")
    assert not stands(world, 3)
    assert not world.ask(3, VoteRequest(1, key(2), EpochAndOffset(0, 0), False)).is_granted
    assert world.ask(3, VoteRequest(2, key(1), EpochAndOffset(1, 1), False)).is_granted


@pytest.mark.parametrize("named", [1, 3])
def test_a_node_does_not_stand_while_its_log_names_only_the_former_sole_voter(named):
    world = World()
    world.crash(2)
    world.nodes[2].disk.append([Batch(1, 0, named, pins(named))])
    world.boot(2)
    assert stands(world, 2) == (named == 3)


def test_a_follower_does_not_stand_after_it_has_fetched_its_removal():
    """A candidate counts its own vote without a check."""
    world = cluster()
    world.propose(1, VoterRemoved(voter_id=3))
    while world.raft(3).is_voter:
        world.deliver()
    assert not stands(world, 3)


def test_a_leader_that_resigns_while_it_writes_its_removal_does_not_stand():
    world = cluster()
    world.slow_disks = True
    world.propose(1, VoterRemoved(voter_id=1))
    world.perform(world.nodes[1], world.raft(1).write_hangs(world.now_ms))
    world.finish_write(1)
    assert world.leader() is None
    assert not stands(world, 1)


def test_a_follower_does_not_stand_after_its_admission_is_truncated():
    world = World(5, initial_records=pins(4))
    world.elect(1)
    world.isolate(1, 5)
    world.propose(1, voter_pinned(key(5)))
    world.settle()
    world.crash(1)
    world.elect(2)
    world.heal()
    assert world.raft(5).is_voter
    while world.raft(5).is_voter:
        world.step(2, 3, 4, 5)
    assert not stands(world, 5)
