"""The share coordinator, reached by a call on its node and by requests from another one."""

import asyncio

import pytest

from minikafka.broker.coordinator.registry import SHARE_STATE_TOPIC
from minikafka.broker.node.node import Node
from minikafka.broker.runtime.patience import Patience
from minikafka.broker.share import persister
from minikafka.broker.share.coordinator import ShareCoordinator
from minikafka.broker.share.persister import Persister
from minikafka.broker.share.state import SharePartitionKey, ShareState, ShareSummary, StateBatch
from minikafka.protocol.api.create_topics import CreateTopicsRequest, CreateTopicsRequestTopic
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.primitives import NO_EPOCH

from ...support.parts import parts_of
from ...support.waiting import until
from ..clusters import Cluster
from ..handlers.other_brokers import OTHER, change, register
from ..in_process import ServedNode, as_after_kill, serving

NONE = ErrorCode.NONE
SCATTERED = tuple(StateBatch(each, each, 2, 1) for each in range(11, 50, 2))
FAILED = StateBatch(50, 52, 0, 2)
WRITTEN = ShareState(4, 7, 10, (*SCATTERED, FAILED))


def persister_of(node: Node) -> Persister:
    return Persister(parts_of(node).coordinators.parts)


def coordinator_of(node: ServedNode) -> ShareCoordinator:
    """Return the coordinator itself, whose errors a persister would hide by its retries."""
    return parts_of(node.node).coordinators.share_states.running


async def write_state(states: Persister, key: SharePartitionKey) -> None:
    """Store WRITTEN, as a snapshot and an update."""
    assert await states.initialize(key, 4, -1) is NONE
    assert await states.read(key, 7) == ShareState(4, 7, -1)
    assert await states.write(key, 4, 7, 10, SCATTERED) is NONE
    assert await states.write(key, 4, 7, -1, [FAILED]) is NONE


async def check_fencing(states: Persister, key: SharePartitionKey) -> None:
    """Take WRITTEN through a new leader, a reset and its deletion."""
    assert await states.initialize(key, 4, -1) is NONE
    assert await states.initialize(key, 3, -1) is ErrorCode.FENCED_STATE_EPOCH
    assert await states.summarize(key) == ShareSummary(4, 7, 10, len(SCATTERED))
    assert await states.read(key, 8) == WRITTEN._replace(leader_epoch=8)
    assert await states.read(key, 7) is ErrorCode.FENCED_LEADER_EPOCH
    assert await states.write(key, 4, 7, 60, []) is ErrorCode.FENCED_LEADER_EPOCH
    assert await states.reset(key, 2) is NONE
    assert await states.write(key, 4, 8, 60, []) is ErrorCode.FENCED_STATE_EPOCH
    assert await states.read(key, 8) == ShareState(5, 8, 2)
    assert await states.delete(key) is await states.delete(key) is NONE
    assert await states.read(key, 8) is ErrorCode.INVALID_REQUEST
    assert await states.write(key, 5, 8, 60, []) is ErrorCode.INVALID_REQUEST
    assert await states.summarize(key) == ShareSummary()


async def start_two_writes(node: ServedNode, key: SharePartitionKey) -> list[asyncio.Task]:
    """Start a write that waits for a silent follower, and another one that waits for the first."""
    await write_state(persister_of(node.node), key)
    register(node, OTHER)
    change(node, SHARE_STATE_TOPIC, replicas=[1, OTHER], isr=[1, OTHER])
    log = node.partition(SHARE_STATE_TOPIC).log
    end_offset = log.log_end_offset
    writes = [asyncio.create_task(coordinator_of(node).write(key, 4, 7, e, [])) for e in (60, 70)]
    await until(lambda: log.log_end_offset > end_offset)
    return writes


async def test_a_state_survives_a_kill_and_fences_its_writers(node: ServedNode, tmp_path) -> None:
    key = SharePartitionKey("g", await node.create("jobs"), 0)
    await write_state(persister_of(node.node), key)
    async with serving(as_after_kill(tmp_path / "node")) as restarted:
        await check_fencing(persister_of(restarted.node), key)


async def test_a_state_follows_its_coordinator_to_other_nodes(tmp_path) -> None:
    nodes = Cluster(tmp_path, share_coordinator_state_topic_num_partitions=1)
    await nodes.start(1, 2, 3)
    try:
        jobs = CreateTopicsRequestTopic(name="jobs", num_partitions=1, replication_factor=3)
        (created,) = (await nodes.call(1, CreateTopicsRequest(topics=[jobs]))).topics
        key = SharePartitionKey("g", created.topic_id, 0)
        images = {number: parts_of(each).controller.image for number, each in nodes.nodes.items()}
        await until(lambda: all("jobs" in each.topics for each in images.values()))
        await write_state(persister_of(nodes.nodes[1]), key)
        first = images[1].topics[SHARE_STATE_TOPIC].partitions[0].leader
        await nodes.stop(first)
        for index, node in enumerate(nodes.nodes.values()):  # One of them is the coordinator.
            if index:
                await write_state(persister_of(node), key)
            await check_fencing(persister_of(node), key)
    finally:
        await nodes.stop()


async def test_concurrent_changes_of_a_state_lose_nothing(node: ServedNode) -> None:
    key, states = SharePartitionKey("g", await node.create("jobs"), 0), persister_of(node.node)
    await states.initialize(key, 0, 0)
    await states.read(key, 0)
    writes = [states.write(key, 0, 0, 0, [each]) for each in SCATTERED[:3]]
    assert await asyncio.gather(*writes) == [NONE] * 3
    assert await states.read(key, 0) == ShareState(0, 0, 0, SCATTERED[:3])


async def test_only_the_read_of_a_leader_appends_a_record(tmp_path) -> None:
    async with serving(tmp_path, share_coordinator_state_topic_num_partitions=1) as node:
        key, states = SharePartitionKey("g", await node.create("jobs"), 0), persister_of(node.node)
        await write_state(states, key)
        log = node.partition(SHARE_STATE_TOPIC).log
        end_offset = log.log_end_offset
        assert await states.read(key, NO_EPOCH) == WRITTEN
        assert log.log_end_offset == end_offset
        assert await states.read(key, WRITTEN.leader_epoch) == WRITTEN
        assert log.log_end_offset == end_offset + 1


async def test_a_state_ends_with_its_topic(node: ServedNode) -> None:
    key, states = SharePartitionKey("g", await node.create("jobs"), 0), persister_of(node.node)
    await write_state(states, key)
    assert await states.read(key._replace(partition=1), 7) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    await node.call(DeleteTopicsRequest(topic_names=["jobs"], timeout_ms=30_000), 5)
    shards = parts_of(node.node).coordinators.share_states.running._shards.values()
    await until(lambda: not any(each.states for each in shards))
    assert await states.read(key, 7) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


async def test_a_write_is_confirmed_only_when_it_is_replicated(
    tmp_path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with serving(tmp_path, share_coordinator_state_topic_num_partitions=1) as node:
        key, states = SharePartitionKey("g", await node.create("jobs"), 0), persister_of(node.node)
        await write_state(states, key)
        register(node, OTHER)
        change(node, SHARE_STATE_TOPIC, replicas=[1, OTHER], isr=[1, OTHER])
        monkeypatch.setattr(Patience, "limit_ms", lambda *_: 1)
        monkeypatch.setattr(persister, "TIMEOUT_MS", 0)
        assert await states.write(key, 4, 7, 60, []) is ErrorCode.COORDINATOR_NOT_AVAILABLE
        assert (await states.summarize(key)).start_offset == 10


async def test_a_waiting_change_ends_with_the_leader_epoch(tmp_path) -> None:
    async with serving(tmp_path, share_coordinator_state_topic_num_partitions=1) as node:
        key = SharePartitionKey("g", await node.create("jobs"), 0)
        _, waiting = await start_two_writes(node, key)
        change(node, SHARE_STATE_TOPIC, leader=OTHER)
        await until(waiting.done)
        assert waiting.result() is ErrorCode.NOT_COORDINATOR


async def test_a_waiting_change_ends_although_its_topic_is_deleted(tmp_path) -> None:
    async with serving(tmp_path, share_coordinator_state_topic_num_partitions=1) as node:
        key = SharePartitionKey("g", await node.create("jobs"), 0)
        _, waiting = await start_two_writes(node, key)
        await node.call(DeleteTopicsRequest(topic_names=["jobs"], timeout_ms=30_000), 5)
        change(node, SHARE_STATE_TOPIC, isr=[1])
        await until(waiting.done)
        assert waiting.result() is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


async def test_a_failed_append_changes_nothing_and_lets_the_next_change_run(tmp_path) -> None:
    async with serving(tmp_path, message_max_bytes=2000) as node:
        key, states = SharePartitionKey("g", await node.create("jobs"), 0), persister_of(node.node)
        await write_state(states, key)
        too_many = [StateBatch(each, each, 2, 1) for each in range(100, 1000, 2)]
        results = asyncio.gather(states.write(key, 4, 7, 60, too_many), states.read(key, 7))
        await until(results.done)
        assert results.result() == [ErrorCode.UNKNOWN_SERVER_ERROR, WRITTEN]
