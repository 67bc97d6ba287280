"""Scenarios for consumer groups (KIP-848)."""

import pytest

from minikafka import ErrorCode, KafkaError, TopicPartition

from .members import Consumer
from .scene import HEARTBEAT_MS, Scene, poll_until


def joins_and_leaves_move_few_partitions(scene: Scene) -> None:
    scene.create(6)
    first = scene.consumer()
    _divide([6], first)
    second = scene.consumer()
    _divide([3, 3], first, second)
    third = scene.consumer()
    _divide([2, 2, 2], first, second, third)
    second.close()
    _divide([3, 3], first, third)
    assert (len(first.revoked), third.revoked) == (4, [])
    assert scene.describe().protocol == "uniform"


def range_keeps_the_partitions_of_two_topics_together(scene: Scene) -> None:
    scene.create(3)
    topics = [scene.name, f"{scene.name}-other"]
    scene.create_topic(topics[1], 3)
    members = [scene.consumer(topics, group_remote_assignor="range") for _ in range(2)]
    _divide([2, 4], *members)
    for member in members:
        assert member.owned == {(name, each.partition) for name in topics for each in member.owned}
    assert scene.describe().protocol == "range"


def a_pattern_finds_a_later_topic(scene: Scene) -> None:
    scene.create()
    scene.write([0])
    member = scene.consumer(f"{scene.name}(-[0-9]+)?")
    poll_until(lambda: member.values, member)
    later = f"{scene.name}-1"
    scene.create_topic(f"{scene.name}-other")
    scene.create_topic(later)
    scene.write([1], topic=later)
    poll_until(lambda: member.values == [0, 1], member)
    assert (member.owned, member.revoked) == ({(scene.name, 0), (later, 0)}, [])


def a_topic_grows(scene: Scene) -> None:
    scene.create()
    member = scene.consumer()
    _divide([1], member)
    scene.admin.create_partitions({scene.name: 3})
    _divide([3], member)
    scene.write([0], partition=2)
    poll_until(lambda: member.values == [0], member)
    assert member.revoked == []


def a_static_member_returns_to_its_partitions(scene: Scene) -> None:
    scene.create(4)
    static, other = scene.consumer(group_instance_id="static"), scene.consumer()
    _divide([2, 2], static, other)
    owned, epoch, other.revoked = static.owned, scene.describe().epoch, []
    static.close()
    poll_until(lambda: -2 in [each.epoch for each in scene.describe().members], other)
    successor = scene.consumer(group_instance_id="static")
    _divide([2, 2], successor, other)
    assert (successor.owned, scene.describe().epoch, other.revoked) == (owned, epoch, [])


def the_rival_of_a_static_member_is_fenced(scene: Scene) -> None:
    scene.create()
    static = scene.consumer(group_instance_id="static")
    _divide([1], static)
    rival = scene.consumer(group_instance_id="static")
    with pytest.raises(KafkaError) as raised:
        poll_until(lambda: False, static, rival)
    assert raised.value.code is ErrorCode.UNRELEASED_INSTANCE_ID
    scene.write([0])
    poll_until(lambda: static.values == [0], static)
    assert static.revoked == []


def a_removed_member_loses_its_partitions_and_joins_again(scene: Scene) -> None:
    scene.create()
    member = scene.consumer(group_instance_id="static")
    _read_and_commit(scene, range(1), member)
    scene.admin.remove_group_members(scene.name, instance_ids=["static"])
    poll_until(lambda: member.revoked and member.owned, member)


def the_next_member_resumes_at_the_commit(scene: Scene) -> None:
    scene.create()
    first = scene.consumer()
    _read_and_commit(scene, range(3), first)
    scene.write([3])
    poll_until(lambda: 3 in first.values, first)
    first.close()
    second = scene.consumer()
    poll_until(lambda: second.values, second)
    assert (second.values, _committed(scene)) == ([3], {0: 3})


def transactions_commit_only_for_the_owner(scene: Scene) -> None:
    def transact(partition: TopicPartition, offset: int, commits: bool = True) -> None:
        first.transact(scene.config(transactional_id=scene.name), partition, offset, commits)

    scene.create(2)
    first = scene.consumer()
    _divide([2], first)
    first.note_identity()
    second = scene.consumer()
    _divide([1, 1], first, second)
    (kept,), (moved,) = first.owned, second.owned
    transact(kept, 1)  # The epoch is outdated, but good for this partition (KIP-1251).
    transact(kept, 2, commits=False)
    assert _committed(scene) == {kept.partition: 1}
    with pytest.raises(KafkaError, match=r"(?i)generation|epoch"):
        transact(moved, 3)
    transact(kept, 4)
    assert _committed(scene) == {kept.partition: 4}


def a_classic_group_migrates_and_returns(scene: Scene) -> None:
    scene.create(2)
    classic = scene.consumer(group_protocol="classic", heartbeat_interval_ms=HEARTBEAT_MS)
    _divide([2], classic)
    new = scene.consumer()
    _divide([1, 1], classic, new)
    group = scene.describe()
    assert group.type == "consumer"
    assert sorted(each.type for each in group.members) == ["classic", "consumer"]
    _read_and_commit(scene, range(2), classic)
    _read_and_commit(scene, range(2, 4), new)
    new.close()
    poll_until(lambda: len(classic.owned) == 2 and scene.describe().type == "classic", classic)
    assert (classic.values, _committed(scene)) == ([0, 1], {0: 2, 1: 2})


def members_keep_their_partitions_when_the_coordinator_is_killed(scene: Scene) -> None:
    scene.create(2)
    first, second = scene.consumer(), scene.consumer()
    _divide([1, 1], first, second)
    _read_and_commit(scene, range(2), first)
    first.revoked, second.revoked = [], []
    with scene.killed(scene.describe().coordinator.id):
        _read_and_commit(scene, range(2, 4), second)
        assert _committed(scene) == {0: 2, 1: 2}
        assert second.revoked == []
        second.close()
        _divide([2], first)
        assert (first.values, first.revoked) == ([0, 1], [])


def _divide(counts: list[int], *members: Consumer) -> None:
    """Poll until the members own these numbers of partitions, in ascending order."""
    poll_until(lambda: sorted(len(each.owned) for each in members) == counts, *members)


def _read_and_commit(scene: Scene, values: range, member: Consumer) -> None:
    """Write values to the only partition of a member, and let it read and commit them."""
    _divide([1], member)
    (owned,) = member.owned
    scene.write(values, partition=owned.partition)
    poll_until(lambda: member.values == list(values), member)
    member.commit()


def _committed(scene: Scene) -> dict[int, int]:
    offsets = scene.admin.list_group_offsets(scene.name, require_stable=True)
    return {name.partition: each.offset for name, each in offsets.items()}
