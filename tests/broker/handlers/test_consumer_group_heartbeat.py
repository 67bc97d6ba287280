"""Consumer groups (KIP-848) through the requests of a node: joins, offsets, restarts, migration."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from minikafka.broker.group.consumer import group as consumer_group
from minikafka.broker.group.consumer.group import ConsumerHeartbeat
from minikafka.broker.group.kind import Identity
from minikafka.broker.replica import appending
from minikafka.broker.replica.partition import AppendResult
from minikafka.broker.requests.permissions import Access
from minikafka.protocol.api.api_versions import ApiVersionsRequest
from minikafka.protocol.api.consumer_group_describe import ConsumerGroupDescribeRequest
from minikafka.protocol.api.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequestTopic,
)
from minikafka.protocol.api.delete_groups import DeleteGroupsRequest
from minikafka.protocol.api.describe_groups import DescribeGroupsRequest
from minikafka.protocol.api.list_groups import ListGroupsRequest
from minikafka.protocol.api.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
)
from minikafka.protocol.api.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup
from minikafka.protocol.assignors import partitions_by_topic, partitions_of
from minikafka.protocol.consumer_protocol import (
    ConsumerProtocolAssignment,
    decode_versioned,
    encode_versioned,
)
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.topic_partition import TopicPartition
from minikafka.transport.connection import SOFTWARE_NAME

from ...support.parts import parts_of
from ...support.waiting import until
from ..in_process import ServedNode, serving
from .group_member import GROUP, Consumer, RawMember, committed


def groups_of(node: ServedNode) -> Any:
    return parts_of(node.node).server.context.groups


async def loaded(node: ServedNode) -> None:
    await until(lambda: not isinstance(groups_of(node).find(GROUP), ErrorCode))


async def described(node: ServedNode) -> Any:
    return (await node.call(ConsumerGroupDescribeRequest(group_ids=[GROUP]))).groups[0]


async def listed(node: ServedNode, *types: str) -> list[tuple[str, str]]:
    answer = await node.call(ListGroupsRequest(states_filter=[], types_filter=list(types)), 5)
    return [(each.group_type, each.group_state) for each in answer.groups]


async def two_members(node: ServedNode) -> tuple[Consumer, Consumer]:
    """Return a with orders-0 since epoch 2, and b with orders-1 since epoch 3."""
    await node.create("orders", partitions=2)
    a, b = Consumer(node, "a"), Consumer(node, "b")
    for step in (a.join, b.join, a.beat, a.beat, b.beat):
        assert (await step()).error_code == ErrorCode.NONE
    assert (a.epoch, a.partitions, b.epoch, b.partitions) == (3, [0], 3, [1])
    return a, b


async def classic_member(node: ServedNode) -> RawMember:
    """Return the only member of a classic group, which has both partitions of orders."""
    await node.create("orders", partitions=2)
    member = await RawMember.of(node)
    await member.join()
    topics = partitions_by_topic(TopicPartition("orders", index) for index in (0, 1))
    assignment = ConsumerProtocolAssignment(assigned_partitions=topics)
    await member.sync(assignment=encode_versioned(assignment, 0))
    return member


async def rejoin(member: RawMember) -> list[int]:
    assert await member.heartbeat() == ErrorCode.REBALANCE_IN_PROGRESS
    assert (await member.join()).error_code == ErrorCode.NONE
    assignment = decode_versioned(ConsumerProtocolAssignment, (await member.sync()).assignment)
    return [each.partition for each in partitions_of(assignment.assigned_partitions)]


async def test_a_group_is_listed_and_described_as_a_consumer_group(node: ServedNode) -> None:
    await two_members(node)
    group = await described(node)
    assert (group.group_state, group.group_epoch, group.assignor_name) == ("Stable", 3, "uniform")
    assert [
        (each.member_id, topic.topic_name, topic.partitions, each.member_type)
        for each in group.members
        for topic in each.assignment.topic_partitions
    ] == [("a", "orders", [0], 1), ("b", "orders", [1], 1)]
    assert await listed(node, "Consumer") == [("consumer", "Stable")]
    assert await listed(node, "classic") == []
    (classic,) = (await node.call(DescribeGroupsRequest(groups=[GROUP]), 6)).groups
    assert (classic.error_code, classic.group_state) == (ErrorCode.GROUP_ID_NOT_FOUND, "Dead")


async def test_an_invalid_heartbeat_is_refused_and_creates_no_group(node: ServedNode) -> None:
    invalid = ErrorCode.INVALID_REQUEST
    for fields, error in (
        ({"group_id": ""}, invalid),
        ({"member_id": ""}, invalid),
        ({"instance_id": ""}, invalid),
        ({"topic_partitions": None}, invalid),
        ({"topic_partitions": [ConsumerGroupHeartbeatRequestTopic(partitions=[0])]}, invalid),
        ({"rebalance_timeout_ms": -1}, invalid),
        ({"subscribed_topic_names": None}, invalid),
        ({"subscribed_topic_names": ["x" * 200] * 2500}, invalid),
        ({"member_epoch": -2}, invalid),
        ({"member_epoch": -3}, invalid),
        ({"member_epoch": 1}, ErrorCode.GROUP_ID_NOT_FOUND),
        ({"server_assignor": "sticky"}, ErrorCode.UNSUPPORTED_ASSIGNOR),
        ({"subscribed_topic_regex": "("}, ErrorCode.INVALID_REGULAR_EXPRESSION),
    ):
        assert (await Consumer(node, "a").join(**fields)).error_code == error, fields
    assert await listed(node) == []


async def test_topics_that_a_client_may_not_describe_stay_hidden(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    await two_members(node)
    denied = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    monkeypatch.setattr(Access, "allows", lambda _, __, ___, name="": name != "orders")
    monkeypatch.setattr(
        Access, "refuse", lambda self, *what: ErrorCode.NONE if self.allows(*what) else denied
    )
    assert (await described(node)).error_code == denied
    assert (await Consumer(node, "c").join()).error_code == denied
    topic_id = await node.create("others")
    member = Consumer(node, "c")
    await member.join(subscribed_topic_names=None, subscribed_topic_regex="o.*")
    assert [each.topic_id for each in member.topics] == [topic_id]
    assert groups_of(node).consumer.find(GROUP).matches == {"o.*": {"others"}}


async def test_in_version_0_the_coordinator_chooses_the_member_id(node: ServedNode) -> None:
    member = Consumer(node, "")
    await member.join(0)
    assert (
        [each.member_id for each in (await described(node)).members] == [member.member_id] != [""]
    )


async def test_a_new_topic_that_matches_is_assigned(node: ServedNode) -> None:
    member = Consumer(node, "a")
    await member.join(subscribed_topic_names=None, subscribed_topic_regex="ord.*")
    await node.create("other")
    topic_id = await node.create("orders")
    await member.beat()
    assert [(each.topic_id, each.partitions) for each in member.topics] == [(topic_id, [0])]


async def test_a_stored_expression_that_is_refused_now_keeps_its_topics(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    subscription = {"subscribed_topic_names": None, "subscribed_topic_regex": "ord.*+"}
    async with serving(tmp_path) as node:
        await node.create("orders")
        member = Consumer(node, "a")
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(consumer_group, "_matcher", lambda _: "orders".__eq__)
            await member.join(**subscription)
    async with serving(tmp_path) as node:
        member.node = node
        await loaded(node)
        await node.create("other")
        for fields in {}, subscription:
            assert (await member.beat(**fields)).error_code == ErrorCode.NONE
            assert member.partitions == [0]
        refused = await Consumer(node, "b").join(**subscription)
        assert refused.error_code == ErrorCode.INVALID_REGULAR_EXPRESSION


@pytest.mark.parametrize(
    ("software", "is_patient"), [("confluent-kafka-python", False), (SOFTWARE_NAME, True)]
)
async def test_only_a_patient_client_with_partitions_gets_a_short_interval(
    node: ServedNode, software: str, is_patient: bool
) -> None:
    """librdkafka closes its connection, with all commits, if a heartbeat takes one interval."""
    client = await node.connect()
    await client.call(
        ApiVersionsRequest(client_software_name=software, client_software_version="1")
    )
    owner = Consumer(client, "a")
    await owner.join(subscribed_topic_names=["other"])
    await node.create("other", 2)
    await owner.beat()
    waiting = await Consumer(client, "b").join(subscribed_topic_names=["other"])
    revoking = await owner.beat()
    assert waiting.heartbeat_interval_ms == (50 if is_patient else 500)
    assert revoking.heartbeat_interval_ms in ([50] if is_patient else [4500, 5000])


async def test_the_config_of_a_group_sets_its_session_timeout(node: ServedNode) -> None:
    image = parts_of(node.node).server.context.controller.image
    image.group_configs[GROUP] = {"consumer.session.timeout.ms": "50000"}
    await Consumer(node, "a").join()
    assert groups_of(node).consumer.find(GROUP).members["a"].session_timeout_ms == 50_000


async def test_a_silent_member_is_removed_by_the_timer(tmp_path: Path) -> None:
    async with serving(tmp_path, group_consumer_session_timeout_ms=1) as node:
        member = Consumer(node, "a")
        await member.join()
        await until(lambda: groups_of(node).find(GROUP).group.is_empty)
        assert (await member.beat()).error_code == ErrorCode.UNKNOWN_MEMBER_ID


async def test_offsets_need_the_epoch_of_the_member(node: ServedNode) -> None:
    a, _ = await two_members(node)
    stale = ErrorCode.STALE_MEMBER_EPOCH
    assert [await a.commit(0, 2), await a.commit(1, 2)] == [ErrorCode.NONE, stale]
    for member_id, epoch, error in (
        ("a", 3, ErrorCode.NONE),
        (None, -1, ErrorCode.NONE),
        ("a", 2, stale),
        ("c", 3, ErrorCode.UNKNOWN_MEMBER_ID),
    ):
        group = OffsetFetchRequestGroup(group_id=GROUP, member_id=member_id, member_epoch=epoch)
        assert (await node.call(OffsetFetchRequest(groups=[group]), 9)).groups[
            0
        ].error_code == error
    topic = OffsetDeleteRequestTopic(name="orders", partitions=[OffsetDeleteRequestPartition()])
    answer = await node.call(OffsetDeleteRequest(group_id=GROUP, topics=[topic]))
    assert answer.topics[0].partitions[0].error_code == ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC


async def test_a_group_survives_a_restart_until_it_is_deleted(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        a, b = await two_members(node)
        before = await described(node)
    async with serving(tmp_path) as node:
        a.node = b.node = node
        await loaded(node)
        assert (await a.beat()).assignment is None
        assert await described(node) == before
        delete = DeleteGroupsRequest(groups_names=[GROUP])
        assert (await node.call(delete)).results[0].error_code == ErrorCode.NON_EMPTY_GROUP
        await a.beat(member_epoch=-1)
        await b.beat(member_epoch=-1)
        assert (await node.call(delete)).results[0].error_code == ErrorCode.NONE
    async with serving(tmp_path) as node:
        await loaded(node)
        assert groups_of(node).find(GROUP) is None


async def test_an_empty_group_without_offsets_expires(node: ServedNode) -> None:
    member = Consumer(node, "a")
    await member.join()
    groups_of(node).expire()
    await member.beat(member_epoch=-1)
    assert await listed(node) == [("consumer", "Empty")]
    groups_of(node).expire()
    await until(lambda: groups_of(node).find(GROUP) is None)


async def test_a_failed_write_takes_the_change_back(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    await two_members(node)
    before = await described(node)
    with monkeypatch.context() as patch:
        refused = AppendResult(ErrorCode.NOT_ENOUGH_REPLICAS)
        patch.setattr(appending, "append_internal", lambda *_: refused)
        answer = await Consumer(node, "c").join()
    assert answer.error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE
    await loaded(node)
    assert await described(node) == before


async def test_no_response_tells_of_a_change_before_it_is_replicated(node: ServedNode) -> None:
    await two_members(node)
    answers: list[Any] = []
    for epoch in (0, 4):  # The second heartbeat changes nothing.
        heartbeat = ConsumerHeartbeat(member_id="c", epoch=epoch)
        groups_of(node).consumer.heartbeat(GROUP, heartbeat, answers.append)
    assert answers == []
    await until(lambda: len(answers) == 2)
    assert [each.epoch for each in answers] == [4, 4]


async def test_a_change_that_exceeds_a_batch_is_stored(node: ServedNode) -> None:
    a, _ = await two_members(node)
    await node.configure("__consumer_offsets", **{"max.message.bytes": "250"})
    assert (await Consumer(node, "c").join()).error_code == ErrorCode.NONE
    assert (await a.beat()).member_epoch == 4


async def test_a_group_changes_its_protocol_and_back_while_it_has_members(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        old, new = await classic_member(node), Consumer(node, "new")
        assert await old.commit(7) == ErrorCode.NONE
        await new.join()
        assert (new.partitions, await listed(node)) == ([], [("consumer", "Reconciling")])
        assert await rejoin(old) == [0]
        await new.beat()
        assert new.partitions == [1]
    async with serving(tmp_path) as node:
        await loaded(node)
        old.client, new.node = await node.connect(), node
        assert {each.member_type for each in (await described(node)).members} == {0, 1}
        await new.beat(member_epoch=-1)
        assert await old.heartbeat() == ErrorCode.REBALANCE_IN_PROGRESS
        await old.join()
        assert await listed(node) == [("classic", "PreparingRebalance")]
        assert (await old.sync()).error_code == ErrorCode.REBALANCE_IN_PROGRESS
        assert (await old.join()).leader == old.member_id
    async with serving(tmp_path) as node:
        await loaded(node)
        assert (await listed(node), await committed(node)) == ([("classic", "Stable")], 7)


async def test_an_upgrade_asks_waiting_classic_members_to_join_again(node: ServedNode) -> None:
    await classic_member(node)
    second = await RawMember.of(node)
    waiting = asyncio.create_task(second.join())
    await until(lambda: groups_of(node).find(GROUP).group.summarize().member_count == 2)
    await Consumer(node, "new").join()
    assert (await waiting).error_code == ErrorCode.REBALANCE_IN_PROGRESS
    assert (await second.join()).error_code == ErrorCode.NONE
    assert len((await described(node)).members) == 3


async def test_without_migration_only_an_empty_group_changes_its_protocol(tmp_path: Path) -> None:
    async with serving(tmp_path, group_consumer_migration_policy="disabled") as node:
        old, new = await classic_member(node), Consumer(node, "new")
        assert (await new.join()).error_code == ErrorCode.GROUP_ID_NOT_FOUND
        groups_of(node).classic.leave(GROUP, [Identity(old.member_id)])
        assert (await new.join()).error_code == ErrorCode.NONE
        old.member_id = ""
        assert (await old.join()).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
        await new.beat(member_epoch=-1)
        assert (await old.join()).leader == old.member_id != ""
