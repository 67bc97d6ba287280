"""A broker that is cut off from the controller names its successor to some clients."""

import pytest

from minikafka.broker.coordinator.registry import OFFSETS_TOPIC
from minikafka.broker.peers.leaders import find_partition_of
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.metadata import MetadataRequest

from ...support.parts import parts_of
from ..in_process import ServedNode, fetch_request, produce_request
from .following import follow
from .other_brokers import change, register


def cut_off(node: ServedNode, *, has_lease: bool = False, has_controller: bool = False) -> None:
    follow(node, None).has_leader = has_controller
    parts_of(node.node).replicas.lease.suspend(is_suspended=not has_lease)


@pytest.mark.parametrize(
    ("software", "state", "leader"),
    [
        ("librdkafka", {}, 3),
        ("confluent-kafka-python", {}, 3),
        ("librdkafka", {"has_lease": True}, 1),  # An ordinary election.
        ("librdkafka", {"has_controller": True}, 1),
        ("apache-kafka-java", {}, 1),
        ("minikafka", {}, 1),
    ],
)
async def test_the_successor_is_the_next_replica_in_sync_or_else_any_broker(
    node: ServedNode, software: str, state: dict[str, bool], leader: int
) -> None:
    await node.create("orders", partitions=3)
    for each in (2, 3, 4):
        register(node, each)
    change(node, "orders", 0, replicas=[1, 2, 3, 4], isr=[1, 3, 4])
    change(node, "orders", 1, replicas=[1, 2], isr=[1])
    change(node, "orders", 2, replicas=[1, 2, 3], isr=[1, 2, 3], leader=2)
    client = await node.connect(software)
    cut_off(node, **state)
    (topic,) = (await client.call(MetadataRequest(topics=None))).topics
    leaders = [(each.leader_id, each.leader_epoch) for each in topic.partitions]
    assert leaders == [(leader, 0), (min(leader, 2), 0), (2, 1)]


@pytest.mark.parametrize(
    ("software", "leader"), [("apache-kafka-java", 2), ("kafka-python", 1), ("minikafka", 1)]
)
async def test_the_successor_is_named_to_a_producer_of_java(
    node: ServedNode, software: str, leader: int
) -> None:
    await node.create("orders")
    register(node, 2)
    change(node, "orders", replicas=[1, 2], isr=[1, 2])
    client = await node.connect(software)
    cut_off(node)
    await client.call(produce_request("orders", None), 9)
    (topic,) = (await client.call(MetadataRequest(topics=None))).topics
    assert topic.partitions[0].leader_id == leader


async def test_a_fenced_broker_is_no_successor(node: ServedNode) -> None:
    await node.create("orders")
    register(node, 2, "fenced")
    register(node, 3)
    client = await node.connect("librdkafka")
    cut_off(node)
    (topic,) = (await client.call(MetadataRequest(topics=None))).topics
    assert topic.partitions[0].leader_id == 3


async def test_the_successor_is_named_as_the_coordinator_too(node: ServedNode) -> None:
    client, request = await node.connect("librdkafka"), FindCoordinatorRequest(key="billing")
    assert (await client.call(request, 3)).node_id == 1
    register(node, 2)
    partition = find_partition_of(parts_of(node.node).controller.image, OFFSETS_TOPIC, "billing")
    change(node, OFFSETS_TOPIC, partition.index, replicas=[1, 2], isr=[1, 2])
    cut_off(node)
    assert (await client.call(request, 3)).node_id == 2


@pytest.mark.parametrize(
    ("leader", "has_lease", "hint"), [(1, True, 1), (1, False, -1), (2, False, 2)]
)
async def test_a_broker_gives_a_hint_at_itself_only_while_it_has_a_lease(
    node: ServedNode, leader: int, has_lease: bool, hint: int
) -> None:
    topic_id = await node.create("orders")
    register(node, 2)
    change(node, "orders", replicas=[1, 2], isr=[1, 2], leader=leader)
    cut_off(node, has_lease=has_lease)
    request = fetch_request("orders", 0, topic_id=topic_id, leader_epoch=0)
    (partition,) = (await node.call(request, 16)).responses[0].partitions
    assert partition.error_code
    assert partition.current_leader.leader_id == hint
