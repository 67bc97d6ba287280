"""The member of the consumer protocol (KIP-848), event by event."""

import pytest

from minikafka.client.errors import KafkaTimeout, UnsupportedByCluster
from minikafka.client.group.member import Change, Notify, RefreshMetadata, Warn
from minikafka.protocol.errors import ErrorCode, KafkaError

from .group_world import BACKOFF_MS, HEARTBEAT_MS, POLL_MS, TOPIC, metadata_of, partitions
from .scripted_member import TOPIC_ID, ScriptedMember


def joined(*indexes: int, **options: bool) -> ScriptedMember:
    """Return a member in epoch 1 whose user owns these partitions, with nothing left to report."""
    each = ScriptedMember(**options)
    assert each.sent() == (0, [])
    each.respond(1, indexes)
    each.apply()
    if each.sent():
        each.respond(1)
    return each


def test_a_join_is_full_and_a_later_heartbeat_has_only_the_epoch():
    each = ScriptedMember()
    assert each.sent() == (0, [])
    join = each.request
    assert (join.subscribed_topic_names, join.server_assignor) == ([TOPIC], "range")
    assert (join.rebalance_timeout_ms, len(join.member_id)) == (POLL_MS, 22)
    assert each.respond(1, []) == [Notify()]
    assert each.apply() == Change((), (), (), (), is_assignment=True)
    assert (each.sent(), each.sent(HEARTBEAT_MS)) == (None, (1, None))
    assert each.request == type(join)(group_id="g", member_id=join.member_id, member_epoch=1)
    assert each.sent(HEARTBEAT_MS) is None  # One is in flight.


def test_a_partition_is_claimed_until_the_user_has_given_it_up():
    each = joined(0, 1)
    each.sent(HEARTBEAT_MS)
    each.respond(1, [0])
    assert each.member.begin_change() == Change((), partitions(1), (), partitions(0), True)
    assert each.sent(HEARTBEAT_MS) == (1, None)
    each.respond(KafkaTimeout("lost"))
    assert each.sent(BACKOFF_MS) == (1, [0, 1])
    each.respond(1, [0])
    assert each.member.keeps(partitions(1), 1)
    each.member.end_change(each.now_ms)
    assert each.sent() == (1, [0])


def test_a_partition_that_the_user_never_got_is_given_up_without_a_poll():
    each = joined(0)
    each.sent(HEARTBEAT_MS)
    each.respond(2, [0, 1])
    assert each.sent() == (2, [0, 1])
    each.respond(2, [0])
    assert (each.sent(), each.member.has_update) == ((2, [0]), False)


def test_a_partition_waits_for_the_metadata_of_its_topic():
    each = joined()
    each.member.metadata_changed({}, 0)
    each.sent(HEARTBEAT_MS)
    assert each.respond(2, [0]) == [RefreshMetadata()]
    assert each.member.metadata_changed({}, 0) == [RefreshMetadata()]
    assert each.member.metadata_changed(metadata_of(1, topic_id=TOPIC_ID), 0) == [Notify()]
    assert each.apply().assigned == partitions(0)
    assert each.member.metadata_changed({}, 0) == []


def test_a_topic_that_is_created_again_is_revoked_before_it_is_assigned():
    each, new_id = joined(0), bytes([2] * 16)
    each.member.metadata_changed(metadata_of(1, topic_id=new_id), 0)
    each.sent(HEARTBEAT_MS)
    each.respond(2, [0], topic_id=new_id)
    assert [each.apply().owned, each.apply().owned] == [(), partitions(0)]


def test_the_partitions_of_a_dropped_topic_are_revoked_at_the_next_poll():
    each = joined(0, holds_partitions=True)
    assert each.member.subscribe(["other"], 0) == [Notify()]
    assert each.apply().revoked == partitions(0)
    assert (each.sent(), each.request.subscribed_topic_names) == ((1, [0]), ["other"])


def test_a_withdrawn_partition_is_held_until_it_is_released():
    each = joined(0, 1, 2, holds_partitions=True)
    each.sent(HEARTBEAT_MS)
    assert each.respond(1, [0]) == []
    assert sorted(each.member.leaving) == [*partitions(1, 2)]
    assert each.member.release(partitions(0, 1), 0) == [Notify()]
    assert each.apply().revoked == partitions(1)
    assert (each.sent(), each.member.leaving) == ((1, [0, 2]), partitions(2))


@pytest.mark.parametrize(
    "code",
    [ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND],
)
def test_a_fenced_member_joins_again_when_the_user_has_stopped(code):
    each = joined(0)
    each.sent(HEARTBEAT_MS)
    member_id = each.request.member_id
    assert each.respond(code) == [Notify()]
    assert (each.member.is_member, each.sent(HEARTBEAT_MS)) == (False, None)
    assert each.apply().lost == partitions(0)
    assert (each.sent(), each.request.member_id) == ((0, []), member_id)


def test_a_static_member_frees_its_instance_id_before_it_joins_again():
    each = ScriptedMember(is_static=True)
    assert each.sent() == (0, [])
    for _ in range(2):
        each.respond(KafkaTimeout("lost"))
        assert each.sent(BACKOFF_MS) == (-2, None)
    each.respond(ErrorCode.UNKNOWN_MEMBER_ID)
    assert (each.sent(BACKOFF_MS), each.request.instance_id) == ((0, []), "a")


@pytest.mark.parametrize(("is_static", "epoch"), [(False, -1), (True, -2)])
def test_a_member_leaves_after_a_poll_timeout_until_the_next_poll(is_static, epoch):
    each = joined(0, is_static=is_static)
    each.member.begin_processing(0)
    assert each.sent(POLL_MS) == (epoch, None)
    assert isinstance(each.effects[0], Warn)
    each.respond(ErrorCode.NOT_COORDINATOR)
    assert (each.sent(BACKOFF_MS), len(each.effects)) == ((epoch, None), 1)
    each.respond(epoch)
    assert (each.member.deadline_ms(), each.member.leave()) == (None, [])


def test_the_timer_of_a_polling_member_is_not_later_than_its_poll_timeout():
    each = joined(0)
    each.sent(10 * POLL_MS)
    assert each.member.deadline_ms() == 11 * POLL_MS


@pytest.mark.parametrize(
    "error",
    [
        ErrorCode.UNSUPPORTED_VERSION,
        ErrorCode.UNSUPPORTED_ASSIGNOR,
        ErrorCode.UNRELEASED_INSTANCE_ID,
        ErrorCode.GROUP_ID_NOT_FOUND,
        ErrorCode.GROUP_MAX_SIZE_REACHED,
        ErrorCode.GROUP_AUTHORIZATION_FAILED,
        ErrorCode.TOPIC_AUTHORIZATION_FAILED,
        UnsupportedByCluster("no such API"),
    ],
)
def test_one_poll_raises_the_refusal_of_a_join_and_the_next_tries_again(error):
    each = ScriptedMember()
    each.sent()
    assert each.respond(error) == [Notify()]
    assert (each.member.poll(0), each.member.deadline_ms()) == ([], None)
    with pytest.raises(KafkaError) as raised:
        each.member.raise_error()
    assert raised.value.code is getattr(error, "code", error)
    assert each.member.poll(each.now_ms)[0].request.member_epoch == 0


@pytest.mark.parametrize(
    ("code", "epoch", "is_member", "sent"),
    [
        (ErrorCode.ILLEGAL_GENERATION, 1, True, (1, [0])),
        (ErrorCode.UNKNOWN_MEMBER_ID, 0, True, None),
        (ErrorCode.UNKNOWN_MEMBER_ID, 1, False, None),
        (ErrorCode.FENCED_INSTANCE_ID, 1, False, None),
    ],
)
def test_a_refused_commit_counts_if_it_has_the_current_epoch(code, epoch, is_member, sent):
    each = joined(0)
    each.member.commit_refused(code, epoch, 0)
    assert (each.member.keeps(partitions(0), epoch), each.sent()) == (is_member, sent)
