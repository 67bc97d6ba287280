"""OffsetFetch over a real connection, in its three formats."""

from typing import Any

import pytest

from minikafka.protocol.api.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopic,
    OffsetFetchRequestTopics,
)
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.primitives import ZERO_UUID

from ...support.parts import parts_of
from ..in_process import ServedNode
from .group_member import GROUP, RawMember

NOT_COORDINATOR, LOADING = ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS


async def commit(node: ServedNode) -> bytes:
    topic_id = await node.create("orders", partitions=2)
    member = await RawMember.of(node)
    assert await member.commit(7, text="noted") == ErrorCode.NONE
    return topic_id


def seen(partitions: list[Any]) -> list[tuple[int, int, str]]:
    return [(each.partition_index, each.committed_offset, each.metadata) for each in partitions]


@pytest.mark.parametrize("version", range(1, 8))
async def test_one_group_is_answered_up_to_version_7(node: ServedNode, version: int) -> None:
    await commit(node)
    wanted = [OffsetFetchRequestTopic(name="orders", partition_indexes=[0, 1])]
    answer = await node.call(OffsetFetchRequest(group_id=GROUP, topics=wanted), version)
    assert answer.error_code == ErrorCode.NONE
    assert seen(answer.topics[0].partitions) == [(0, 7, "noted"), (1, -1, "")]


@pytest.mark.parametrize("version", [2, 7])
async def test_null_topics_return_all_offsets(node: ServedNode, version: int) -> None:
    await commit(node)
    answer = await node.call(OffsetFetchRequest(group_id=GROUP, topics=None), version)
    assert [(each.name, seen(each.partitions)) for each in answer.topics] == [
        ("orders", [(0, 7, "noted")])
    ]


@pytest.mark.parametrize("version", [8, 9])
async def test_many_groups_are_answered_from_version_8_on(node: ServedNode, version: int) -> None:
    await commit(node)
    wanted = [OffsetFetchRequestTopics(name="orders", partition_indexes=[0, 1])]
    groups = [
        OffsetFetchRequestGroup(group_id=GROUP, topics=wanted),
        OffsetFetchRequestGroup(group_id=GROUP, topics=None),
        OffsetFetchRequestGroup(group_id="nobody", topics=wanted),
        OffsetFetchRequestGroup(group_id="", topics=wanted),
    ]
    answers = (await node.call(OffsetFetchRequest(groups=groups), version)).groups
    assert [each.error_code for each in answers] == [0, 0, 0, 0]
    assert [seen(each.topics[0].partitions) for each in answers] == [
        [(0, 7, "noted"), (1, -1, "")],
        [(0, 7, "noted")],
        [(0, -1, ""), (1, -1, "")],
        [(0, -1, ""), (1, -1, "")],
    ]


async def test_topics_have_ids_from_version_10_on(node: ServedNode) -> None:
    topic_id = await commit(node)
    unknown = bytes(15) + b"x"
    wanted = [
        OffsetFetchRequestTopics(topic_id=each, partition_indexes=[0])
        for each in (topic_id, unknown, ZERO_UUID)
    ]
    groups = [
        OffsetFetchRequestGroup(group_id=GROUP, topics=wanted),
        OffsetFetchRequestGroup(group_id=GROUP, topics=None),
    ]
    some, every = (await node.call(OffsetFetchRequest(groups=groups), 10)).groups
    assert [
        (topic.topic_id, topic.partitions[0].committed_offset, topic.partitions[0].error_code)
        for topic in some.topics
    ] == [
        (topic_id, 7, 0),
        (unknown, -1, ErrorCode.UNKNOWN_TOPIC_ID),
        (ZERO_UUID, -1, ErrorCode.UNKNOWN_TOPIC_ID),
    ]
    assert [(topic.topic_id, seen(topic.partitions)) for topic in every.topics] == [
        (topic_id, [(0, 7, "noted")])
    ]


def refuse(node: ServedNode, error: ErrorCode) -> None:
    """Let the coordinator of the group be loading, or be replaced."""
    shard = parts_of(node.node).coordinators.groups.start()._shard_of(GROUP)
    shard.is_loaded = error is not LOADING
    shard.partition.suspend(error is NOT_COORDINATOR)


def request_of(version: int, *, is_named: bool) -> OffsetFetchRequest:
    wanted = {"name": "orders", "partition_indexes": [0, 1]}
    if version < 8:
        topics = [OffsetFetchRequestTopic(**wanted)] if is_named else None
        return OffsetFetchRequest(group_id=GROUP, topics=topics)
    topics = [OffsetFetchRequestTopics(**wanted)] if is_named else None
    return OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=GROUP, topics=topics)])


def errors_of(topics: list[Any]) -> list[tuple[str, int, int]]:
    return [
        (t.name, each.partition_index, each.error_code) for t in topics for each in t.partitions
    ]


@pytest.mark.parametrize("error", [NOT_COORDINATOR, LOADING])
async def test_up_to_version_7_a_partition_has_the_error_of_the_group(
    node: ServedNode, error: ErrorCode
) -> None:
    """Otherwise aiokafka concludes that the group has no offsets."""
    await commit(node)
    refuse(node, error)
    for version in range(1, 8):
        answer = await node.call(request_of(version, is_named=True), version)
        assert answer.error_code == (error if version > 1 else ErrorCode.NONE)
        assert errors_of(answer.topics) == [("orders", 0, error), ("orders", 1, error)]
    for version in range(2, 8):
        answer = await node.call(request_of(version, is_named=False), version)
        assert (answer.error_code, errors_of(answer.topics)) == (error, [("", -1, error)])


@pytest.mark.parametrize(
    ("software", "error"),
    [("apache-kafka-java", NOT_COORDINATOR), ("minikafka", LOADING)],
)
async def test_from_version_8_on_only_the_group_has_its_error(
    node: ServedNode, software: str, error: ErrorCode
) -> None:
    await commit(node)
    refuse(node, error)
    client = await node.connect(software)
    (group,) = (await client.call(request_of(9, is_named=True), 9)).groups
    assert (group.error_code, group.topics) == (error, [])


@pytest.mark.parametrize("error", [NOT_COORDINATOR, LOADING])
@pytest.mark.parametrize("version", [7, 9])
async def test_librdkafka_is_told_to_ask_again_and_loses_its_connection_to_a_former_coordinator(
    node: ServedNode, version: int, error: ErrorCode
) -> None:
    """tests/compat/test_committed_offsets.py shows what it does then."""
    await commit(node)
    refuse(node, error)
    client = await node.connect("confluent-kafka-python")
    answer = await client.call(request_of(version, is_named=True), version)
    (group,) = answer.groups or [answer]
    assert group.error_code == LOADING
    partitions = [(each.committed_offset, each.error_code) for each in group.topics[0].partitions]
    assert partitions == [(-1000, ErrorCode.UNSTABLE_OFFSET_COMMIT)] * 2
    if error is NOT_COORDINATOR:
        assert await client.closed_by_peer() == b""
