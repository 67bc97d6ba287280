"""DescribeQuorum: the leader reports the progress of each controller."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from minikafka.broker.raft.leader import FetchProgress
from minikafka.broker.raft.messages import ReplicaKey
from minikafka.broker.requests import forwarding
from minikafka.protocol.api.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    RequestPartitionData,
    RequestTopicData,
)
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.topic_names import METADATA_TOPIC

from ...support.parts import parts_of
from ..in_process import ServedNode, SetClock
from .following import follow


async def quorum_of(
    node: ServedNode, topic: str = METADATA_TOPIC, *indexes: int, version: int = 2
) -> DescribeQuorumResponse:
    """Return the result for these partitions, or for partition 0."""
    partitions = [RequestPartitionData(partition_index=index) for index in indexes or (0,)]
    request = DescribeQuorumRequest(
        topics=[RequestTopicData(topic_name=topic, partitions=partitions)]
    )
    answer: DescribeQuorumResponse = await node.call(request, version)
    assert answer.error_code == ErrorCode.NONE
    return answer


@pytest.mark.parametrize("version", [0, 1, 2])
async def test_a_lone_node_is_a_quorum_of_one(node: ServedNode, version: int) -> None:
    (partition,) = (await quorum_of(node, version=version)).topics[0].partitions
    controller = parts_of(node.node).controller
    assert (partition.error_code, partition.leader_id) == (ErrorCode.NONE, 1)
    assert partition.leader_epoch == controller.epoch
    assert partition.high_watermark == controller.committed_offset
    (voter,) = partition.current_voters
    assert (voter.replica_id, voter.log_end_offset) == (1, controller.end_offset)
    assert (voter.last_fetch_timestamp > 0) == (version > 0)
    assert partition.observers == []


async def test_a_lone_node_is_listed_with_its_address(node: ServedNode) -> None:
    (listed,) = (await quorum_of(node)).nodes
    (listener,) = listed.listeners
    assert (listed.node_id, listener.name) == (1, "CONTROLLER")
    assert (listener.host, listener.port) == node.node.control_address


async def test_voters_and_observers_are_returned_with_their_progress(node: ServedNode) -> None:
    quorum = SimpleNamespace(
        me=ReplicaKey(1, "AAAAAAAAAAAAAAAAAAAAAQ"),
        leader_id=1,
        epoch=7,
        high_watermark=40,
        end_offset=42,
        voters={1: "AAAAAAAAAAAAAAAAAAAAAQ", 2: "AAAAAAAAAAAAAAAAAAAAAg", 3: ""},
        progress=lambda: [
            (ReplicaKey(4, ""), FetchProgress(41, 80, 42, caught_up_ms=60)),
            (ReplicaKey(3, ""), FetchProgress(40, 70, 42)),
        ],
        elapsed_ms=lambda since_ms: 100 - since_ms,
        is_voter=lambda replica: replica.node_id != 4,
    )
    voters = {2: ("b.example", 65535), 1: ("a.example", 19092)}
    controller = SimpleNamespace(is_active=True, quorum=quorum, voters=voters)
    server = parts_of(node.node).server
    server.context = replace(server.context, controller=controller, clock=SetClock(1000))
    answer = await quorum_of(node)
    (partition,) = answer.topics[0].partitions
    assert (partition.leader_id, partition.leader_epoch, partition.high_watermark) == (1, 7, 40)
    told = [
        (
            each.replica_id,
            each.replica_directory_id,
            each.log_end_offset,
            each.last_fetch_timestamp,
            each.last_caught_up_timestamp,
        )
        for each in [*partition.current_voters, *partition.observers]
    ]
    nothing = bytes(16)
    assert told == [
        (1, bytes(15) + b"\1", 42, 1000, 1000),
        (2, bytes(15) + b"\2", -1, -1, -1),
        (3, nothing, 40, 970, -1),
        (4, nothing, 41, 980, 960),
    ]
    nodes = [
        (each.node_id, [(one.name, one.host, one.port) for one in each.listeners])
        for each in answer.nodes
    ]
    assert nodes == [
        (1, [("CONTROLLER", "a.example", 19092)]),
        (2, [("CONTROLLER", "b.example", 65535)]),
    ]


@pytest.mark.parametrize(
    ("topic", "indexes"), [("orders", (0,)), (METADATA_TOPIC, (1,)), (METADATA_TOPIC, (0, 0))]
)
async def test_only_the_metadata_partition_has_a_quorum(
    node: ServedNode, topic: str, indexes: tuple[int, ...]
) -> None:
    answer = await quorum_of(node, topic, *indexes)
    errors = [each.error_code for each in answer.topics[0].partitions]
    assert errors == [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION] * len(indexes)


async def test_without_a_leader_the_quorum_is_unknown(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(forwarding, "FORWARD_TIMEOUT_S", 0.0)
    follow(node, None)
    (partition,) = (await quorum_of(node)).topics[0].partitions
    assert partition.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
