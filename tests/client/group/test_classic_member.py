"""The membership state machine, with our broker's group; its messages and options."""

from typing import Any

import pytest

from minikafka.broker.group.kind import Identity
from minikafka.client.group.classic_member import (
    State,
    decode_assignment,
    decode_subscriptions,
    encode_assignments,
    encode_subscriptions,
)
from minikafka.client.group.member import MemberSettings
from minikafka.protocol.api.heartbeat import HeartbeatRequest, HeartbeatResponse
from minikafka.protocol.api.join_group import (
    JoinGroupRequest,
    JoinGroupResponse,
    JoinGroupResponseMember,
)
from minikafka.protocol.api.leave_group import LeaveGroupRequest
from minikafka.protocol.api.sync_group import SyncGroupRequest, SyncGroupResponse
from minikafka.protocol.assignors import ASSIGNORS
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.primitives import ProtocolError
from minikafka.protocol.topic_partition import TopicPartition

from .group_world import HEARTBEAT_MS, POLL_MS, SESSION_MS, TOPIC, World, metadata_of, partitions


def kinds(world):
    """Return the kinds of the requests in flight."""
    return [type(request).__name__.removesuffix("Request") for _, _, request in world.wire]


def settled(*names, strategies=("range",), **options):
    world = World()
    people = [world.add(name, *strategies, **options) for name in names]
    world.settle()
    return world, *people


def test_a_single_member_gets_every_partition():
    _world, one = settled("A")
    assert one.machine.state is State.STABLE
    assert one.owned == [0, 1, 2, 3, 4, 5]
    assert one.changes[-1].is_assignment
    assert one.changes[-1].assigned == partitions(0, 1, 2, 3, 4, 5)


def test_a_member_joins_again_with_the_id_from_the_coordinator():
    world = World()
    one = world.add("A")
    assert kinds(world) == ["JoinGroup"]
    world.deliver()
    assert one.machine.member_id == "A-1"
    assert kinds(world) == ["JoinGroup"]


def test_an_eager_member_gives_up_its_partitions_at_the_next_poll():
    world, one = settled("A")
    world.add("B")
    world.settle(rounds=40, but=[one])
    assert one.machine.state is State.REVOKING
    assert one.owned == [0, 1, 2, 3, 4, 5]
    world.settle()
    assert [change.revoked for change in one.changes if change.revoked] == [
        partitions(0, 1, 2, 3, 4, 5)
    ]
    assert one.owned == [0, 1, 2]


def test_a_cooperative_member_keeps_its_remaining_partitions():
    world, one = settled("A", strategies=["cooperative-sticky"])
    world.add("B", "cooperative-sticky")
    world.settle()
    (revoked,) = [change.revoked for change in one.changes if change.revoked]
    assert len(revoked) == 3
    assert sorted(one.owned + world.people["B"].owned) == [0, 1, 2, 3, 4, 5]


def test_heartbeats_continue_while_the_user_processes_records():
    world, one = settled("A")
    world.tick(world.now_ms + HEARTBEAT_MS)
    assert kinds(world) == ["Heartbeat"]
    for _ in range(8):
        world.tick(world.now_ms + SESSION_MS // 2)
        while world.wire:
            world.deliver()
    assert world.group.roster.members
    assert one.owned == [0, 1, 2, 3, 4, 5]


def test_a_member_leaves_after_max_poll_interval_and_joins_at_the_next_poll():
    world, one = settled("A")
    while not one.warnings:
        world.tick(world.now_ms + HEARTBEAT_MS)
        while world.wire and kinds(world) != ["LeaveGroup"]:
            world.deliver()
    assert "max_poll_interval_ms" in one.warnings[0]
    assert "max_poll_records" in one.warnings[0]
    world.deliver()
    assert not world.group.roster.members
    world.tick(world.now_ms + 10 * POLL_MS)
    assert kinds(world) == []

    world.settle()
    assert [change.lost for change in one.changes if change.lost] == [partitions(*range(6))]
    assert one.owned == [0, 1, 2, 3, 4, 5]
    assert len(one.warnings) == 1


def test_taking_buffered_records_counts_as_a_poll():
    world, one = settled("A")
    for _ in range(3):
        world.tick(world.now_ms + POLL_MS - 1)
        while world.wire:
            world.deliver()
        one.machine.made_progress(world.now_ms)
    assert not one.warnings


@pytest.mark.parametrize("code", [ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.ILLEGAL_GENERATION])
def test_a_member_unknown_to_the_coordinator_loses_its_partitions(code):
    world, one = settled("A")
    member_id = one.machine.member_id
    world.tick(world.now_ms + HEARTBEAT_MS)
    (_, number, _) = world.wire.pop()
    world.answer(one, number, HeartbeatResponse(error_code=code))
    assert one.machine.has_update
    world.group.leave(Identity(member_id), world.now_ms)
    world.settle()
    assert [change.lost for change in one.changes if change.lost] == [partitions(*range(6))]
    assert one.changes[-1].assigned == partitions(*range(6))
    assert one.owned == [0, 1, 2, 3, 4, 5]


def test_partitions_lost_during_a_change_are_reported_at_the_next_poll():
    world = World()
    one = world.add("A")
    while one.machine.state is not State.ASSIGNED:
        world.tick(world.now_ms + 5)
        while world.wire:
            world.deliver()
    change = one.machine.begin_change()
    one.machine.commit_refused(ErrorCode.ILLEGAL_GENERATION, one.machine.generation, world.now_ms)
    assert one.machine.end_change(world.now_ms) == []
    assert change.assigned == partitions(*range(6))
    assert one.machine.begin_change().lost == partitions(*range(6))


def test_an_assignment_is_skipped_if_the_next_rebalance_starts_first():
    world = World()
    one = world.add("A")
    world.settle(rounds=40, but=[one])
    assert one.machine.state is State.ASSIGNED
    two = world.add("B")
    world.settle(rounds=40, but=[one])
    assert one.machine.state is State.ASSIGNED
    assert two.owned == [3, 4, 5]
    world.settle()
    assert [change.assigned for change in one.changes] == [partitions(0, 1, 2)]


def test_a_fatal_error_is_returned_at_each_poll():
    world, one = settled("A")
    world.tick(world.now_ms + HEARTBEAT_MS)
    (_, number, _) = world.wire.pop()
    world.answer(one, number, HeartbeatResponse(error_code=ErrorCode.FENCED_INSTANCE_ID))
    assert one.machine.state is State.FAILED
    assert one.machine.begin_change().lost == partitions(*range(6))
    assert one.machine.error.code is ErrorCode.FENCED_INSTANCE_ID
    assert "group 'g'" in str(one.machine.error)
    assert one.machine.deadline_ms() is None
    assert one.machine.tick(world.now_ms + 1000) == []


def test_an_invalid_assignment_is_a_fatal_error():
    world = World()
    one = world.add("A")
    while not any(isinstance(request, SyncGroupRequest) for _, _, request in world.wire):
        world.tick(world.now_ms + 5)
        if kinds(world) == ["JoinGroup"]:
            world.deliver()
    (_, number, _) = world.wire.pop()
    world.answer(one, number, SyncGroupResponse(error_code=0, assignment=b"\x00"))
    assert "assignment" in str(one.machine.error)


def test_an_unknown_strategy_is_a_fatal_error():
    world = World()
    one = world.add("A")
    (_, number, _) = world.wire.pop()
    answer = JoinGroupResponse(
        error_code=0, generation_id=1, protocol_name="other", leader="x", member_id="y", members=[]
    )
    world.answer(one, number, answer)
    assert "'other'" in str(one.machine.error)


def test_an_outdated_response_is_ignored():
    _world, one = settled("A")
    before = one.machine.state
    assert one.machine.responded(1, KafkaError.of(ErrorCode.UNKNOWN_MEMBER_ID), 0) == []
    assert one.machine.state is before


def test_a_lost_join_is_repeated_after_the_backoff():
    world = World()
    one = world.add("A")
    world.lose()
    assert kinds(world) == []
    world.tick(one.machine.deadline_ms())
    assert kinds(world) == ["JoinGroup"]


def test_the_leader_starts_a_rebalance_when_a_topic_gets_partitions():
    world, one, two = settled("A", "B")
    leader = next(each for each in (one, two) if each.machine.is_leader)
    world.partition_count = 8
    world.perform(leader, leader.machine.metadata_changed(metadata_of(8), world.now_ms))
    world.settle()
    assert sorted(one.owned + two.owned) == list(range(8))
    assert leader.machine.metadata_changed(metadata_of(8), world.now_ms) == []


def test_the_leader_starts_a_rebalance_when_a_topic_is_deleted():
    world, one = settled("A")
    world.partition_count = 0
    world.perform(one, one.machine.metadata_changed({}, world.now_ms))
    world.settle()
    assert one.owned == []


def test_a_change_of_topics_starts_a_rebalance():
    world, one = settled("A")
    world.perform(one, one.machine.subscribe([TOPIC, "u"], world.now_ms))
    assert one.machine.state is State.REVOKING
    world.settle()
    assert one.machine.state is State.STABLE
    assert one.machine.subscribe([TOPIC, "u"], world.now_ms) == []


def test_a_cooperative_member_first_gives_up_the_partitions_of_its_previous_topics():
    world, one = settled("A", strategies=["cooperative-sticky"])
    world.perform(one, one.machine.subscribe([TOPIC, "u"], world.now_ms))
    assert one.machine.state is State.JOINING
    world.settle()
    world.perform(one, one.machine.subscribe(["u"], world.now_ms))
    assert one.machine.begin_change().revoked == partitions(*range(6))
    world.perform(one, one.machine.end_change(world.now_ms))
    assert one.machine.state is State.JOINING


def test_a_leaving_member_sends_leave_group():
    world, one, two = settled("A", "B")
    world.perform(one, one.machine.leave())
    assert kinds(world)[-1] == "LeaveGroup"
    one.is_dead = True
    world.settle()
    assert two.owned == [0, 1, 2, 3, 4, 5]


def test_a_static_member_returns_to_its_partitions():
    world = World()
    first, two = world.add("A", is_static=True), world.add("B", is_static=True)
    world.settle()
    before, generation = first.owned, two.machine.generation
    assert first.machine.leave() == []
    first.is_dead = True
    again = world.add("A", is_static=True)
    world.settle()
    assert again.owned == before
    assert two.machine.generation == generation


def test_a_static_leader_still_notices_new_partitions_after_its_return():
    world = World()
    first, two = world.add("A", is_static=True), world.add("B", is_static=True)
    world.settle()
    leader = next(each for each in (first, two) if each.machine.is_leader)
    generation = leader.machine.generation
    leader.machine.leave()
    leader.is_dead = True
    again = world.add(leader.name, is_static=True)
    world.settle()
    assert (again.machine.generation, again.machine.is_leader) == (generation, True)
    assert again.machine.metadata_changed(metadata_of(6), world.now_ms) == []
    world.partition_count = 8
    world.perform(again, again.machine.metadata_changed(metadata_of(8), world.now_ms))
    world.settle()
    assert sorted(index for each in world.alive() for index in each.owned) == list(range(8))


def test_a_refused_commit_of_an_older_generation_is_ignored():
    world, one = settled("A")
    code = ErrorCode.ILLEGAL_GENERATION
    assert one.machine.commit_refused(code, one.machine.generation - 1, world.now_ms) == []
    assert one.machine.state is State.STABLE


def test_requests_contain_group_member_and_generation():
    world, one = settled("A")
    world.tick(world.now_ms + HEARTBEAT_MS)
    ((_, _, heartbeat),) = world.wire
    assert isinstance(heartbeat, HeartbeatRequest)
    assert (heartbeat.group_id, heartbeat.member_id) == ("g", one.machine.member_id)
    assert heartbeat.generation_id == one.machine.generation
    world.wire.clear()
    world.perform(one, one.machine.leave())
    ((_, _, leave),) = world.wire
    assert isinstance(leave, LeaveGroupRequest)
    assert leave.members[0].member_id == one.machine.member_id


def test_a_join_contains_the_timeouts():
    world = World()
    world.add("A")
    ((_, _, join),) = world.wire
    assert isinstance(join, JoinGroupRequest)
    assert (join.session_timeout_ms, join.rebalance_timeout_ms) == (SESSION_MS, POLL_MS)


def test_a_heartbeat_response_of_the_previous_generation_is_ignored():
    world, one = settled("A")
    world.tick(world.now_ms + HEARTBEAT_MS)
    ((_, number, _),) = world.wire
    world.wire.clear()
    world.perform(one, one.machine.subscribe([TOPIC, "u"], world.now_ms))
    world.settle()
    world.answer(one, number, HeartbeatResponse(error_code=ErrorCode.ILLEGAL_GENERATION))
    assert not one.machine.has_update


def test_a_member_cannot_commit_until_the_user_knows_of_the_loss():
    world, one = settled("A")
    assert one.machine.is_member
    world.perform(
        one,
        one.machine.commit_refused(
            ErrorCode.ILLEGAL_GENERATION, one.machine.generation, world.now_ms
        ),
    )
    world.settle(rounds=40, but=[one])
    assert one.machine.state is State.ASSIGNED
    assert not one.machine.is_member
    assert one.machine.begin_change().lost == partitions(*range(6))
    assert not one.machine.is_member
    one.machine.end_change(world.now_ms)
    assert one.machine.is_member


def test_a_member_that_is_unknown_during_a_join_loses_its_partitions():
    world, one = settled("A", strategies=["cooperative-sticky"])
    world.perform(one, one.machine.subscribe([TOPIC, "u"], world.now_ms))
    one.machine.commit_refused(ErrorCode.UNKNOWN_MEMBER_ID, one.machine.generation, world.now_ms)
    assert one.machine.begin_change().lost == partitions(*range(6))


def test_a_refused_commit_during_a_join_keeps_the_partitions():
    world, one = settled("A", strategies=["cooperative-sticky"])
    generation, code = one.machine.generation, ErrorCode.ILLEGAL_GENERATION
    assert not one.machine.keeps(partitions(0), generation)
    world.perform(one, one.machine.subscribe([TOPIC, "u"], world.now_ms))
    assert one.machine.state is State.JOINING
    assert one.machine.commit_refused(code, generation, world.now_ms) == []
    assert one.machine.keeps(partitions(0), generation)
    world.settle(rounds=40, but=[one])
    assert one.machine.keeps(partitions(0, 5), generation)
    assert not one.machine.keeps(partitions(0, 6), generation)
    assert not any(change.lost for change in one.changes)


def test_a_second_request_to_use_a_member_id_is_a_fatal_error():
    world = World()
    one = world.add("A")
    for member_id in ("A-1", "A-2"):
        (_, number, _) = world.wire.pop()
        answer = JoinGroupResponse(
            error_code=ErrorCode.MEMBER_ID_REQUIRED,
            generation_id=-1,
            leader="",
            member_id=member_id,
            members=[],
        )
        world.answer(one, number, answer)
    assert one.machine.error.code is ErrorCode.MEMBER_ID_REQUIRED
    assert not world.wire


A0, A1, B0 = TopicPartition("a", 0), TopicPartition("a", 1), TopicPartition("b", 0)


def joined_with(metadata: bytes, instance_id: str | None = None) -> JoinGroupResponseMember:
    """Return a member as the leader gets it."""
    return JoinGroupResponseMember(member_id="m", group_instance_id=instance_id, metadata=metadata)


def test_a_subscription_is_decoded_as_it_was_encoded():
    assignors = [ASSIGNORS["cooperative-sticky"], ASSIGNORS["range"]]
    protocols = encode_subscriptions(assignors, ["a", "b"], [A0, B0], [A0], 7)
    assert [each.name for each in protocols] == ["cooperative-sticky", "range"]
    for each in protocols:
        read = decode_subscriptions([joined_with(each.metadata, "i")])["m"]
        assert (read.topics, read.owned) == (("a", "b"), (A0,))
        assert (read.generation, read.instance_id) == (7, "i")


def test_a_sticky_member_reports_the_partitions_it_gave_up():
    (protocol,) = encode_subscriptions([ASSIGNORS["sticky"]], ["a"], [A0], [], 7)
    read = decode_subscriptions([joined_with(protocol.metadata)])["m"]
    assert read.owned == ()
    assert read.user_data == ASSIGNORS["sticky"].user_data([A0], 7)


@pytest.mark.parametrize("nonsense", [b"", b"\0", b"\0\1\0\0\0\1", b"\xff" * 20, b"\x7f" * 9])
def test_an_invalid_subscription_has_no_topics(nonsense):
    read = decode_subscriptions([joined_with(nonsense, "i")])["m"]
    assert (read.topics, read.owned, read.instance_id) == ((), (), "i")


def test_an_assignment_is_decoded_sorted():
    (written,) = encode_assignments({"m": [B0, A1, A0]})
    assert written.member_id == "m"
    assert decode_assignment(written.assignment) == (A0, A1, B0)


def test_an_empty_assignment_has_no_partitions():
    assert decode_assignment(b"") == ()
    (written,) = encode_assignments({"m": []})
    assert decode_assignment(written.assignment) == ()


@pytest.mark.parametrize("nonsense", [b"\0", b"\0\0\0\0\0\5", b"\xff" * 20])
def test_an_invalid_assignment_raises(nonsense):
    with pytest.raises(ProtocolError):
        decode_assignment(nonsense)


def settings(**options: Any) -> MemberSettings:
    """Return valid settings, changed by `options`."""
    defaults: dict[str, Any] = {
        "group_id": "g",
        "instance_id": None,
        "session_timeout_ms": 100,
        "heartbeat_interval_ms": 10,
        "max_poll_interval_ms": 500,
        "retry_backoff_ms": 5,
    }
    return MemberSettings(**defaults | options)


def test_the_group_id_may_be_none_but_not_empty():
    assert settings(group_id=None).group_id is None
    with pytest.raises(ValueError, match="group_id"):
        settings(group_id="")


def test_a_static_member_needs_a_group():
    assert settings(instance_id="till-1").instance_id == "till-1"
    with pytest.raises(ValueError, match=r"group_instance_id .* give group_id too"):
        settings(group_id=None, instance_id="till-1")


@pytest.mark.parametrize("heartbeat_ms", [100, 101])
def test_the_heartbeat_interval_is_below_the_session_timeout(heartbeat_ms):
    with pytest.raises(ValueError, match="session_timeout_ms=100"):
        settings(heartbeat_interval_ms=heartbeat_ms)
