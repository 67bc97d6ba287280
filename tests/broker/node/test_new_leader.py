"""What clients are told while the high watermark of a new leader is still behind."""

import asyncio

import pytest
import pytest_asyncio

from minikafka import AdminClient, NewTopic, TopicPartition
from minikafka.broker.controller.command import CommandResult
from minikafka.broker.metadata.records import PartitionChanged
from minikafka.hosting.addresses import format_address
from minikafka.protocol.api import delete_records, list_offsets
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.share_acknowledge import ACCEPT
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ...support.waiting import until
from ..clusters import Cluster
from ..handlers.share_member import ShareMember, describe_offsets
from ..in_process import LONG_WAIT_MS, RawClient, batch_of, produce_request
from ..metrics.pages import samples_of
from ..share.member import FEW, GROUP, Member, configure_group

pytestmark = pytest.mark.slow

JOBS = TopicPartition("jobs", 0)


class Handover:
    """A partition has three records, but its follower knows only that the first is committed.

    A share group has accepted the second one. The follower coordinates all groups.
    """

    def __init__(self, nodes: Cluster) -> None:
        self.nodes = nodes
        self.clients: list[RawClient] = []

    async def connect(self, node) -> RawClient:
        self.clients.append(await RawClient.connect(node.client_address))
        return self.clients[-1]

    async def prepare(self, admin: AdminClient) -> None:
        self.admin, request = admin, FindCoordinatorRequest(coordinator_keys=[GROUP])
        while (found := (await self.nodes.call(1, request)).coordinators[0]).error_code:
            await asyncio.sleep(0.02)
        self.new_id, old_id = found.node_id, found.node_id % 3 + 1
        self.new, self.old = self.nodes.nodes[self.new_id], self.nodes.nodes[old_id]
        self.client, to_old = await self.connect(self.new), await self.connect(self.old)
        await to_old.call(configure_group(share_auto_offset_reset="earliest"))
        await admin.create_topics(
            [NewTopic("jobs", replica_assignments={0: [old_id, self.new_id]})]
        )
        ((self.topic_id, _),) = (await ShareMember(self.client).join("jobs")).partitions
        await until(lambda: parts_of(self.old).replicas.find(*JOBS))
        for timestamp in (1000, 2000, 3000):
            await to_old.call(produce_request("jobs", batch_of(timestamps=(timestamp,))), 9)
        member = Member(to_old, "a", self.topic_id)
        assert await member.take(max_wait_ms=LONG_WAIT_MS) == [(0, 2, 1)]
        assert await member.ack((1, 1, ACCEPT)) is ErrorCode.NONE
        self.replica = parts_of(self.new).replicas.find(*JOBS)
        parts_of(self.new).replica_host.fetcher.forget(self.replica)
        self.replica.high_watermark = 1

    async def elect(self) -> None:
        """Make the follower the leader; the other replica does not fetch before `catch_up`."""
        fetcher = parts_of(self.old).replica_host.fetcher
        fetcher.assign = lambda each: each.topic == "jobs" or type(fetcher).assign(fetcher, each)
        controller = parts_of(await self.nodes.leader()).controller
        epoch = controller.image.topics["jobs"].partitions[0].partition_epoch + 1
        moved = PartitionChanged(
            topic_id=self.topic_id,
            index=0,
            leader=self.new_id,
            leader_epoch=1,
            partition_epoch=epoch,
        )
        await controller.submit(lambda _: CommandResult([moved]))
        await until(lambda: self.replica.is_leader)

    async def catch_up(self) -> None:
        fetcher = parts_of(self.old).replica_host.fetcher
        del fetcher.assign
        fetcher.assign(parts_of(self.old).replicas.find(*JOBS))
        await until(lambda: self.replica.high_watermark == 3)

    async def lag(self) -> int:
        return (await describe_offsets(self.client)).topics[0].partitions[0].lag


@pytest_asyncio.fixture
async def handover(tmp_path):
    nodes = Cluster(tmp_path, metrics="127.0.0.1:0", offsets_topic_num_partitions=1, **FEW)
    await nodes.start(1, 2, 3)
    handover = Handover(nodes)
    try:
        address = format_address(*nodes.nodes[1].client_address)
        async with AdminClient(bootstrap_servers=address) as admin:
            await handover.prepare(admin)
            yield handover
    finally:
        for each in handover.clients:
            await each.close()
        await nodes.stop()


async def test_the_lag_of_a_share_group_is_unknown_from_the_election_on(handover):
    """The node's metadata names it as leader before its replica takes the role."""
    controller, is_elected, may_lead = (
        parts_of(handover.new).controller,
        asyncio.Event(),
        asyncio.Event(),
    )
    prepare = controller.prepare

    async def prepare_slowly(records):
        if any(isinstance(each, PartitionChanged) for each in records):
            is_elected.set()
            await may_lead.wait()
        await prepare(records)

    controller.prepare = prepare_slowly
    electing = asyncio.create_task(handover.elect())
    await is_elected.wait()
    lags = [await handover.lag()]
    may_lead.set()
    await electing
    lags.append(await handover.lag())
    await handover.catch_up()
    assert [*lags, await handover.lag()] == [-1, -1, 2]


async def test_a_share_group_gets_the_last_records_later(handover):
    await handover.elect()
    member = Member(handover.client, "b", handover.topic_id)
    assert await member.take(max_wait_ms=LONG_WAIT_MS) == [(0, 0, 1)]
    await handover.catch_up()
    assert await member.take(max_wait_ms=LONG_WAIT_MS) == [(2, 2, 1)]


async def test_the_metrics_have_no_lag_meanwhile(handover):
    async def lags():
        samples = await samples_of(handover.new)
        assert samples.value("kafka_consumergroup_current_offset", **labels) == 1
        name = "kafka_consumergroup_lag"
        return [samples.value(name, **each) for each in samples.labels_of(name)]

    labels = {"consumergroup": "kitchen", "topic": "jobs", "partition": "0"}
    await handover.admin.alter_group_offsets("kitchen", {JOBS: 1})
    await handover.elect()
    assert await lags() == []
    await handover.catch_up()
    assert await lags() == [2]


async def test_the_largest_timestamp_is_not_available(handover):
    async def find(timestamp):
        asked = list_offsets.ListOffsetsRequestPartition(partition_index=0, timestamp=timestamp)
        topic = list_offsets.ListOffsetsRequestTopic(name="jobs", partitions=[asked])
        response = await handover.client.call(list_offsets.ListOffsetsRequest(topics=[topic]))
        (found,) = response.topics[0].partitions
        return found.error_code, found.offset

    await handover.elect()
    assert await find(list_offsets.MAX_TIMESTAMP) == (ErrorCode.OFFSET_NOT_AVAILABLE, -1)
    assert await find(1000) == (ErrorCode.NONE, 0)
    await handover.catch_up()
    assert await find(list_offsets.MAX_TIMESTAMP) == (ErrorCode.NONE, 2)


@pytest.mark.parametrize("offset", [-1, 3])
async def test_a_deletion_of_the_last_records_is_tried_again(handover, offset):
    async def delete(offset):
        asked = delete_records.DeleteRecordsRequestPartition(partition_index=0, offset=offset)
        topic = delete_records.DeleteRecordsRequestTopic(name="jobs", partitions=[asked])
        request = delete_records.DeleteRecordsRequest(topics=[topic], timeout_ms=0)
        return (await handover.client.call(request)).topics[0].partitions[0].error_code

    await handover.elect()
    assert await delete(offset) == ErrorCode.LEADER_NOT_AVAILABLE
    assert (await delete(1), await delete(4)) == (ErrorCode.NONE, ErrorCode.OFFSET_OUT_OF_RANGE)
    deleting = asyncio.create_task(handover.admin.delete_records({JOBS: offset}))
    await handover.catch_up()
    assert await deleting == {JOBS: 3}
