"""A topic that is deleted and created again inherits no offsets, and others keep theirs."""

from threading import Timer

import pytest

from minikafka import NewTopic, TopicPartition
from minikafka.broker.group import records
from minikafka.broker.group.offsets import CommittedOffset
from minikafka.broker.metadata import image
from minikafka.protocol.api.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.primitives import ZERO_UUID
from minikafka.sync import AdminClient

from ...support.agreement import Cluster
from ...support.waiting import until
from ..handlers.group_member import GROUP, committed
from ..handlers.other_brokers import OTHER, change
from ..in_process import ServedNode
from .moving import (
    INDEX,
    LOADING,
    OFFSETS_TOPIC,
    begin,
    groups_of,
    lose,
    offset_of,
    offsets_partition,
    recreate,
    replicate,
    take_over,
)

KAFKAS_TOPIC_ID = b"k" * 16


async def load(node: ServedNode) -> None:
    """Take over the group, and wait until its obsolete offsets are deleted."""
    take_over(node, [1])
    await until(lambda: offset_of(node) != LOADING)
    await until(groups_of(node).is_idle)


def stored_partitions(node: ServedNode) -> set[tuple[str, int]]:
    state = groups_of(node).find(GROUP)
    return set() if state is None else state.offsets.partitions()


async def store(node: ServedNode, offset: int, topic_id: bytes) -> None:
    """Leave an offset with this topic id in the log, and the group without a coordinator."""
    value = records.encode_offset(CommittedOffset(offset, -1, "", 0, topic_id))
    results: list[ErrorCode] = []
    shard = groups_of(node)._shard_of(GROUP)
    shard.append([(records.offset_key(GROUP, "orders", 0), value)], results.append)
    await until(lambda: results == [ErrorCode.NONE])
    lose(node)


@pytest.mark.parametrize("is_forgotten", [False, True])
async def test_the_topic_is_replaced_between_two_coordinators(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch, is_forgotten: bool
) -> None:
    member = await begin(node)
    assert await member.commit(7) == ErrorCode.NONE
    lose(node)
    await recreate(node)
    if is_forgotten:
        monkeypatch.setattr(image, "MAX_DELETED_TOPICS", 1)
        await node.create("other")
        await recreate(node, "other")
    await load(node)
    assert await committed(node) == -1
    assert not stored_partitions(node)
    assert await member.commit(2) == ErrorCode.NONE
    lose(node)
    await load(node)
    assert await committed(node) == 2


async def test_the_topic_is_replaced_while_a_follower_delays_the_tombstone(
    node: ServedNode,
) -> None:
    member = await begin(node)
    assert await member.commit(7) == ErrorCode.NONE
    change(node, OFFSETS_TOPIC, INDEX, replicas=[1, OTHER], isr=[1, OTHER])
    await recreate(node)
    assert groups_of(node).find(GROUP).writes
    assert offset_of(node) is None
    request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=GROUP, topics=None)])
    assert (await node.call(request, 9)).groups[0].topics == []


@pytest.mark.parametrize("topic_id", [ZERO_UUID, KAFKAS_TOPIC_ID], ids=["none", "foreign"])
async def test_an_offset_without_an_id_of_this_cluster_lasts_as_long_as_its_topic(
    node: ServedNode, topic_id: bytes
) -> None:
    await begin(node)
    await store(node, 7, topic_id)
    await load(node)
    assert await committed(node) == 7
    await recreate(node)
    assert await committed(node) == -1
    await until(groups_of(node).is_idle)
    lose(node)
    await load(node)
    assert await committed(node) == -1


async def test_an_offset_without_an_id_stays_valid_after_many_other_deletions(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(image, "MAX_DELETED_TOPICS", 1)
    await begin(node)
    await store(node, 7, ZERO_UUID)
    await node.create("other")
    await recreate(node, "other")
    await load(node)
    assert await committed(node) == 7


async def test_an_offset_without_an_id_ends_with_a_topic_that_is_replaced_during_the_load(
    node: ServedNode,
) -> None:
    await begin(node)
    await store(node, 7, ZERO_UUID)
    offsets_partition(node).high_watermark = 0
    take_over(node, [1, OTHER])
    await recreate(node)
    assert offset_of(node) == LOADING
    replicate(node)
    await until(lambda: offset_of(node) != LOADING)
    assert offset_of(node) is None


@pytest.mark.slow
def test_the_topic_is_replaced_while_the_coordinator_is_paused() -> None:
    """The coordinator resumes before it is fenced, and finds a request that is already waiting."""
    with Cluster() as cluster:
        with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
            controller = admin.describe_quorum().leader_id
        servers = cluster.brokers[controller].bootstrap_servers
        orders = NewTopic("orders", replica_assignments={0: [controller]})
        with AdminClient(bootstrap_servers=servers) as admin:
            admin.create_topics([orders])
            for group in map(str, range(20)):
                admin.alter_group_offsets(group, {TopicPartition("orders", 0): 10})
                coordinator = admin.describe_groups([group])[group].coordinator.id
                if coordinator != controller:
                    break
            assert admin.list_group_offsets(group)
            with AdminClient(bootstrap_servers=servers) as operator:
                cluster.brokers[coordinator].pause()
                (resuming := Timer(1, cluster.brokers[coordinator].resume)).start()
                operator.delete_topics(["orders"])
                operator.create_topics([orders])
            assert admin.list_group_offsets(group) == {}
            resuming.join()
