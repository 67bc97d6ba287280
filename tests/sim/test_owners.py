"""Tests that a partition with two owners is reported, unless one of them is fenced."""

from types import SimpleNamespace
from typing import Any

from minikafka.broker.group.consumer.group import ConsumerGroup, ConsumerMember

from .owners import Owners

FIRST = frozenset({(b"topic id", 0)})


def coordinator(leader_epoch: int, *members: ConsumerMember) -> Any:
    """Return a substitute for a machine that has a stable consumer group with these members."""
    unused: Any = SimpleNamespace(topic_names={})
    group = ConsumerGroup("g", unused, unused, ["uniform"])
    group.members = {each.member_id: each for each in members}
    groups = {"g": SimpleNamespace(group=group)}
    shard = SimpleNamespace(groups=groups, is_current=True, leader_epoch=leader_epoch)
    coordinators = SimpleNamespace(
        groups=SimpleNamespace(running=SimpleNamespace(_shards={0: shard}))
    )
    node = SimpleNamespace(parts=SimpleNamespace(coordinators=coordinators))
    return SimpleNamespace(name="node", is_ready=True, node=node)


def member(member_id: str, **partitions: Any) -> ConsumerMember:
    return ConsumerMember(member_id=member_id, epoch=1, **partitions)


def test_the_coordinator_must_not_assign_a_partition_that_is_being_revoked():
    for partitions, count in ((frozenset(), 0), (FIRST, 1)):
        machine = coordinator(0, member("a", revoking=FIRST), member("b", assigned=partitions))
        owners = Owners("g", [machine])
        owners.check_coordinator(machine)
        assert len(owners.violations) == count


def test_a_member_may_get_a_partition_only_after_its_revocation():
    owners = Owners("g", [coordinator(0, member("a"), member("b"))])
    owners.assign("a", [0, 1])
    owners.revoke("a", [1])
    assert not owners.is_stable(2)
    owners.assign("b", [1])
    assert owners.is_stable(2)
    assert owners.violations == []
    owners.assign("b", [0, 1])
    assert not owners.is_stable(2)
    assert len(owners.violations) == 1


def test_a_member_that_the_newest_coordinator_has_removed_does_not_count():
    old, new = coordinator(0, member("a"), member("b")), coordinator(1, member("b"))
    owners = Owners("g", [old, new])
    owners.assign("a", [0])
    owners.check_coordinator(new)
    owners.assign("b", [0])
    assert owners.violations == []


def test_a_static_member_that_has_left_does_not_count():
    """After max.poll.interval.ms, it leaves while its program still has the partitions."""
    left = ConsumerMember(member_id="a", instance_id="static", epoch=-2)
    owners = Owners("g", [coordinator(0, left, member("b"))])
    owners.assign("a", [0])
    owners.assign("b", [0])
    assert owners.violations == []


def test_a_member_must_not_get_records_of_a_revoked_partition():
    owners = Owners("g", [])
    owners.assign("a", [0, 1])
    owners.revoke("a", [1])
    owners.check_records("a", [0])
    assert owners.violations == []
    owners.check_records("a", [1])
    assert len(owners.violations) == 1
