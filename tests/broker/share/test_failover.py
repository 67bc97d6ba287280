"""Share partitions when leaders change and processes are killed."""

import asyncio
from functools import partial
from types import SimpleNamespace

import pytest

from minikafka.broker.controller.command import CommandResult
from minikafka.broker.metadata.records import PartitionChanged
from minikafka.broker.share.persister import Persister
from minikafka.broker.share.state import DeliveryState, SharePartitionKey, StateBatch
from minikafka.hosting.layout import HOST
from minikafka.protocol.api.create_topics import (
    CreateTopicsRequest,
    CreateTopicsRequestAssignment,
    CreateTopicsRequestTopic,
)
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.list_offsets import (
    LATEST_TIMESTAMP,
    ListOffsetsRequest,
    ListOffsetsRequestPartition,
    ListOffsetsRequestTopic,
)
from minikafka.protocol.api.share_acknowledge import ACCEPT, REJECT, RELEASE
from minikafka.protocol.errors import ErrorCode

from ...support import agreement
from ...support.parts import parts_of
from ...support.waiting import DEADLINE_S, until
from ..clusters import Cluster
from ..handlers.share_member import ShareMember, describe_offsets
from ..in_process import LONG_WAIT_MS, RawClient, batch_of, produce_request
from .member import FEW, GROUP, ONE, Member, acquired, configure_group, shares_of

NONE, NOT_LEADER = ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER


async def test_a_deposed_leader_delivers_nothing_and_names_its_successor(tmp_path):
    nodes = Cluster(tmp_path, errors_deadletterqueue_auto_create_topics_enable=True, **FEW)
    await nodes.start(1, 2, 3)
    try:
        controller = parts_of(await nodes.leader()).controller
        old, new = (
            number
            for number, each in nodes.nodes.items()
            if parts_of(each).controller is not controller
        )
        placed = [CreateTopicsRequestAssignment(partition_index=0, broker_ids=[old, new])]
        jobs = CreateTopicsRequestTopic(
            name="jobs", num_partitions=-1, replication_factor=-1, assignments=placed
        )
        topic_id = (await nodes.call(old, CreateTopicsRequest(topics=[jobs]))).topics[0].topic_id
        await nodes.call(old, configure_group(errors_deadletterqueue_topic_name="dlq.jobs"))
        await nodes.call(old, produce_request("jobs", batch_of(*[b"job"] * 4)), 9)
        key = SharePartitionKey(GROUP, topic_id, 0)
        states = Persister(parts_of(nodes.nodes[old]).coordinators.parts)
        assert await states.initialize(key, 0, 0) is NONE
        a, b = [
            Member(await RawClient.connect(nodes.nodes[each].client_address), "a", topic_id)
            for each in (old, new)
        ]
        assert await a.take(**ONE) == [(0, 0, 1)]
        assert await a.take((0, 0, REJECT), **ONE) == [(1, 1, 1)]
        await until(lambda: shares_of(nodes.nodes[old]).counters[key].dead_lettered)
        await until(lambda: shares_of(nodes.nodes[old]).is_idle)

        assert (await states.read(key, 1)).start_offset == 1  # As the next leader does.
        unaware = await a.fetch()
        assert (unaware.error_code, acquired(unaware)) == (NOT_LEADER, [])
        assert (unaware.current_leader.leader_id, unaware.current_leader.leader_epoch) == (-1, -1)

        epoch = controller.image.topics["jobs"].partitions[0].partition_epoch + 1
        moved = PartitionChanged(
            topic_id=topic_id, index=0, leader=new, leader_epoch=1, partition_epoch=epoch
        )
        await controller.submit(lambda _: CommandResult([moved]))
        replicas = [parts_of(nodes.nodes[each]).replicas.find("jobs", 0) for each in (old, new)]
        await until(lambda: all(each.leader_id == new for each in replicas))
        response = await a.client.call(a.ack_request((1, 1, ACCEPT)))
        (result,) = response.responses[0].partitions
        assert (result.error_code, result.current_leader.leader_id) == (NOT_LEADER, new)
        assert type(result)().current_leader.leader_id == -1  # Other responses get no hint.
        assert [each.port for each in response.node_endpoints] == [
            nodes.nodes[new].client_address[1]
        ]
        assert await b.take(max_wait_ms=LONG_WAIT_MS) == [(1, 3, 1)]

        assert await b.ack((1, 3, REJECT)) is NONE
        await until(lambda: shares_of(nodes.nodes[new]).is_idle)
        letters = controller.image.topics["dlq.jobs"].partitions[0]
        assert (
            parts_of(nodes.nodes[letters.leader]).replicas.find("dlq.jobs", 0).high_watermark == 4
        )
        for each in (a, b):
            await each.client.close()
    finally:
        await nodes.stop()


async def test_a_group_is_not_described_as_having_finished_records_that_replace_lost_ones(tmp_path):
    """Each node leads a topic, whose epoch 0 ends at offset 3. Epoch 1 has two more records."""
    cases = {  # The start offset and an accepted offset, and the start offset and lag to show.
        (2, None): (2, 3),
        (3, None): (3, 2),
        (4, None): (3, 2),
        (1, 2): (1, 3),
        (1, 3): (1, 4),
    }

    async def described(topic):
        while True:
            for node in nodes.nodes:
                caller = SimpleNamespace(call=partial(nodes.call, node))
                group = await describe_offsets(caller, **{topic: [0]})
                if not group.error_code and (found := group.topics[0].partitions[0]).lag >= 0:
                    return found.start_offset, found.lag
            await asyncio.sleep(0.01)

    async def lead(node, topic):
        placed = [CreateTopicsRequestAssignment(partition_index=0, broker_ids=[node])]
        wanted = CreateTopicsRequestTopic(
            name=topic, num_partitions=-1, replication_factor=-1, assignments=placed
        )
        topic_id = (await nodes.call(node, CreateTopicsRequest(topics=[wanted]))).topics[0].topic_id
        replicas = parts_of(nodes.nodes[node]).replicas
        await until(lambda: (found := replicas.find(topic, 0)) and found.is_leader)
        await nodes.call(node, produce_request(topic, batch_of(*[b"old"] * 3)), 9)
        restarted = PartitionChanged(
            topic_id=topic_id, index=0, leader=node, leader_epoch=1, partition_epoch=1
        )
        await parts_of(await nodes.leader()).controller.submit(lambda _: CommandResult([restarted]))
        images = [parts_of(each).controller for each in nodes.nodes.values()]
        await until(lambda: all(has_restarted(each.image, topic) for each in images))
        await until(lambda: replicas.find(topic, 0).leader_epoch == 1)
        await nodes.call(node, produce_request(topic, batch_of(*[b"new"] * 2)), 9)
        return SharePartitionKey(GROUP, topic_id, 0)

    def has_restarted(image, topic):
        return topic in image.topics and image.topics[topic].partitions[0].leader_epoch == 1

    nodes = Cluster(tmp_path, **FEW)
    await nodes.start(1, 2, 3)
    try:
        await nodes.call(1, FindCoordinatorRequest(coordinator_keys=[GROUP]))
        states = Persister(parts_of(nodes.nodes[1]).coordinators.parts)
        for node in nodes.nodes:
            key = await lead(node, topic := f"led-by-{node}")
            for state_epoch, ((start, accepted), expected) in enumerate(cases.items()):
                assert await states.initialize(key, state_epoch, start) is NONE
                await states.read(key, 0)
                batches = (
                    [StateBatch(accepted, accepted, DeliveryState.ACKNOWLEDGED, 1)]
                    if accepted
                    else []
                )
                assert await states.write(key, state_epoch, 0, start, batches) is NONE
                async with asyncio.timeout(DEADLINE_S):
                    assert await described(topic) == expected
                assert (await states.summarize(key)).leader_epoch == 0
    finally:
        await nodes.stop()


@pytest.mark.slow
async def test_confirmed_acknowledgements_survive_the_kill_of_the_leader_and_of_all_nodes():
    async def connect(node_id):
        clients.append(await RawClient.connect((HOST, cluster.brokers[node_id].port)))
        return clients[-1]

    async def first_records(**options):
        """Return a member at the present leader, and what it has acquired.

        A new leader delivers the last records only when it has learnt that they are committed.
        """
        while True:
            for node_id in (number for number, each in cluster.brokers.items() if each.is_running):
                member = Member(await connect(node_id), "a", topic_id)
                if not await knows_high_watermark(member.client):
                    continue
                if ranges := acquired(await member.fetch(max_wait_ms=100, **options)):
                    return node_id, member, ranges
            await asyncio.sleep(0.02)

    clients = []
    options = ("-c", "share.coordinator.state.topic.num.partitions=1")
    async with agreement.Cluster(*options, "-c", "offsets.topic.num.partitions=1") as cluster:
        cluster.create_topic("jobs", 1, replicas=3)
        for _ in range(6):
            cluster.produce("jobs", b"job")
        any_node = await connect(1)
        await any_node.call(configure_group(share_auto_offset_reset="earliest"))
        found = await find_coordinator(any_node)
        ((topic_id, _),) = (await ShareMember(await connect(found)).join("jobs")).partitions
        leader, member, ranges = await first_records()
        assert ranges == [(0, 5, 1)]
        assert await member.ack((0, 0, ACCEPT), (2, 4, ACCEPT, RELEASE, REJECT)) is NONE
        cluster.brokers[leader].kill()
        _, member, ranges = await first_records()
        assert ranges == [(1, 1, 1), (3, 3, 2), (5, 5, 1)]
        assert await member.ack((3, 3, ACCEPT)) is NONE
        cluster.kill()
        await asyncio.to_thread(cluster.start)
        assert (await first_records())[2] == [(1, 1, 1), (5, 5, 1)]
        for each in clients:
            await each.close()


async def knows_high_watermark(client):
    asked = ListOffsetsRequestPartition(partition_index=0, timestamp=LATEST_TIMESTAMP)
    request = ListOffsetsRequest(topics=[ListOffsetsRequestTopic(name="jobs", partitions=[asked])])
    return not (await client.call(request)).topics[0].partitions[0].error_code


async def find_coordinator(client):
    request = FindCoordinatorRequest(coordinator_keys=[GROUP])
    while (found := (await client.call(request)).coordinators[0]).error_code:
        await asyncio.sleep(0.02)
    return found.node_id
