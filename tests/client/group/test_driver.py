"""A group member with old, moved, failed and silent coordinators, and with invalid responses."""

import asyncio

import pytest

from minikafka import KafkaError
from minikafka.client.errors import KafkaTimeout
from minikafka.client.group import driver
from minikafka.protocol.api.heartbeat import HeartbeatResponse
from minikafka.protocol.api.join_group import JoinGroupResponse
from minikafka.protocol.api.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
)
from minikafka.protocol.errors import ErrorCode, GroupMaxSizeReached

from ...support.waiting import DEADLINE_MS, DEADLINE_S, until
from ...transport.scripted_broker import (
    FETCH,
    HANG_UP,
    LIST_OFFSETS,
    METADATA,
    SILENCE,
    ScriptedBroker,
)
from ..cluster import Cluster
from ..coordination import FIND_COORDINATOR, coordinated_by, serve_up_to
from ..scripted_group import (
    HEARTBEAT,
    JOIN_GROUP,
    LEAVE_GROUP,
    MEMBER_ID,
    OFFSET_COMMIT,
    OFFSET_FETCH,
    SYNC_GROUP,
    ScriptedGroup,
    member_at,
    take,
)

KAFKA_0_11 = {
    FETCH: 5,
    LIST_OFFSETS: 2,
    METADATA: 4,
    OFFSET_COMMIT: 3,
    OFFSET_FETCH: 3,
    FIND_COORDINATOR: 1,
    JOIN_GROUP: 2,
    HEARTBEAT: 1,
    LEAVE_GROUP: 1,
    SYNC_GROUP: 1,
}
KAFKA_2_3 = KAFKA_0_11 | {
    FETCH: 11,
    METADATA: 8,
    OFFSET_COMMIT: 7,
    OFFSET_FETCH: 5,
    FIND_COORDINATOR: 2,
    JOIN_GROUP: 5,
    HEARTBEAT: 3,
    LEAVE_GROUP: 2,
    SYNC_GROUP: 3,
}


@pytest.mark.parametrize("versions", [KAFKA_0_11, KAFKA_2_3, {}])
async def test_members_work_with_every_broker_version(scripted, group, versions):
    for key, version in versions.items():
        serve_up_to(scripted, key, version)
    async with member_at(scripted) as consumer:
        assert await take(consumer, 3) == [0, 1, 2]
        await consumer.commit()
        await until(lambda: scripted.requests_of(HEARTBEAT))
    assert group.committed == {("t", 0): 3}
    ((version, leave),) = [each[1:] for each in scripted.requests if each[0] == LEAVE_GROUP]
    one = leave.member_id if version < 3 else leave.members[0].member_id
    assert one == MEMBER_ID


async def test_a_member_gives_up_the_partitions_of_a_deleted_topic(scripted, cluster, group):
    async with member_at(scripted, metadata_max_age_ms=20) as consumer:
        assert await take(consumer, 10) == list(range(10))
        cluster.topic_error = int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        async with asyncio.timeout(DEADLINE_S):
            while consumer.assignment():
                assert await consumer.getmany(timeout_ms=20) == {}
        await consumer.commit()
        assert group.commits == []


async def test_static_membership_needs_a_newer_broker(scripted, group):
    serve_up_to(scripted, JOIN_GROUP, 4)
    async with member_at(scripted, group_instance_id="till-1") as consumer:
        with pytest.raises(KafkaError, match=r"group 'g'.*group_instance_id") as caught:
            await consumer.getone(timeout_ms=DEADLINE_MS)
        assert caught.value.code is ErrorCode.UNSUPPORTED_VERSION


async def test_a_failed_coordinator_is_replaced_within_the_session(monkeypatch):
    monkeypatch.setattr(driver, "CONNECT_MS", 100)
    async with ScriptedBroker() as leader, ScriptedBroker() as other:
        Cluster(leader, other)
        group = ScriptedGroup(leader, other)
        leader.handlers[FIND_COORDINATOR] = coordinated_by(2)
        async with member_at(leader, session_timeout_ms=DEADLINE_MS) as consumer:
            assert await take(consumer, 1) == [0]
            await other.stop()
            leader.handlers[FIND_COORDINATOR] = coordinated_by(1)
            async with asyncio.timeout(DEADLINE_S):
                await until(lambda: leader.requests_of(HEARTBEAT))
            assert await take(consumer, 9) == list(range(1, 10))
        assert group.generation == 1


async def test_a_moved_coordinator_is_found_without_a_rebalance():
    async with ScriptedBroker() as old, ScriptedBroker() as new:
        Cluster(old, new)
        group = ScriptedGroup(old, new)
        async with member_at(old) as consumer:
            assert await take(consumer, 1) == [0]
            code = int(ErrorCode.NOT_COORDINATOR)
            old.handlers[HEARTBEAT] = lambda _: HeartbeatResponse(error_code=code)
            old.handlers[FIND_COORDINATOR] = new.handlers[FIND_COORDINATOR] = coordinated_by(2)
            await until(lambda: new.requests_of(HEARTBEAT))
            assert await take(consumer, 1) == [1]
        assert group.generation == 1
        assert new.requests_of(LEAVE_GROUP)


@pytest.mark.parametrize("key", [JOIN_GROUP, SYNC_GROUP])
@pytest.mark.parametrize("invalid", [HANG_UP, b"\x7f\xff\xff\xff", b"\0\0\0\5\0\0\0\1\xff"])
async def test_invalid_responses_are_retried_and_named_in_the_timeout(
    scripted, group, key, invalid
):
    scripted.handlers[key] = lambda _: invalid
    async with member_at(scripted) as consumer:
        message = ""
        async with asyncio.timeout(DEADLINE_S):
            while "not a member of group 'g' yet: connection to" not in message:
                with pytest.raises(KafkaTimeout, match="no partitions assigned") as caught:
                    await consumer.getone(timeout_ms=50)
                message = str(caught.value)
        del scripted.handlers[key]
        ScriptedGroup(scripted)
        assert await take(consumer, 1) == [0]


async def test_a_refused_member_joins_again_at_the_next_poll(scripted, group):
    code = ErrorCode.GROUP_MAX_SIZE_REACHED
    scripted.handlers[JOIN_GROUP] = lambda _: JoinGroupResponse(
        error_code=int(code), generation_id=-1, leader="", member_id="", members=[]
    )
    async with member_at(scripted) as consumer:
        for _ in range(2):
            with pytest.raises(KafkaError, match="group 'g'") as caught:
                await consumer.getmany(timeout_ms=DEADLINE_MS)
            assert caught.value.code is code
        with pytest.raises(GroupMaxSizeReached, match=r"t-0 .*group 'g'"):
            await consumer.commit({("t", 0): 1})
        scripted.handlers[JOIN_GROUP] = group.join
        assert await take(consumer, 1) == [0]


async def test_close_does_not_wait_long_for_leave_group(scripted, group, monkeypatch):
    monkeypatch.setattr(driver, "LEAVE_TIMEOUT_MS", 50)
    scripted.handlers[LEAVE_GROUP] = lambda _: SILENCE
    consumer = await member_at(scripted).start()
    await take(consumer, 1)
    async with asyncio.timeout(5):
        await consumer.close()
    assert scripted.requests_of(LEAVE_GROUP)


async def test_a_missing_topic_does_not_delay_the_group(scripted, cluster, group, monkeypatch):
    monkeypatch.setattr(driver, "LOOK_UP_TIMEOUT_MS", 10 * DEADLINE_MS)
    is_there = False

    def metadata(request: MetadataRequest) -> MetadataResponse:
        answer = cluster.metadata(request)
        for topic in answer.topics:
            if topic.name == "later" and not is_there:
                topic.error_code = int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
                topic.partitions = []
        return answer

    scripted.handlers[METADATA] = metadata
    async with member_at(scripted) as consumer:
        consumer.subscribe(["t", "later"])
        assert await take(consumer, 1) == [0]
        assert {name.topic for name in consumer.assignment()} == {"t"}
        is_there = True
        async with asyncio.timeout(DEADLINE_S):
            while len(consumer.assignment()) < 2:
                await consumer.getmany(timeout_ms=50)


async def test_a_topic_that_was_replaced_does_not_delay_a_group_with_a_pattern(
    scripted, cluster, group, monkeypatch
):
    monkeypatch.setattr(driver, "LOOK_UP_TIMEOUT_MS", 10 * DEADLINE_MS)
    existing = "t"
    scripted.handlers[METADATA] = lambda _: cluster.metadata(
        MetadataRequest(topics=[MetadataRequestTopic(name=existing)])
    )
    async with member_at(scripted) as consumer:
        consumer.subscribe(pattern=".*")
        await take(consumer, 1)
        existing = "new"
        async with asyncio.timeout(DEADLINE_S):
            await consumer._running.group._driver._look_up_counts(("t", "new"))


async def test_added_partitions_are_assigned(scripted, cluster, group):
    async with member_at(scripted, metadata_max_age_ms=20) as consumer:
        assert await take(consumer, 10) == list(range(10))
        await consumer.commit()
        cluster.leaders = {0: 1, 1: 1}
        assert await take(consumer, 10) == list(range(10))
        assert consumer.assignment() == {("t", 0), ("t", 1)}


async def test_an_unexpected_exception_is_raised_at_each_poll(scripted, group, monkeypatch):
    in_version = driver._in_version

    def fault(*_: object) -> None:
        raise ZeroDivisionError("out of the blue")

    monkeypatch.setattr(driver, "_in_version", fault)
    async with member_at(scripted) as consumer:
        for _ in range(2):
            with pytest.raises(KafkaError, match=r"group 'g': .* an internal error: .*the blue"):
                await consumer.getone(timeout_ms=DEADLINE_MS)
            monkeypatch.setattr(driver, "_in_version", in_version)


async def test_a_closed_member_gets_no_metadata_updates(scripted, group):
    async with member_at(scripted) as consumer:
        assert consumer._running is not None
        listeners = consumer._running.network.on_change
        before = len(listeners)
        for _ in range(3):
            await consumer.unsubscribe()
            consumer.subscribe(["t"])
        assert len(listeners) == before
