"""The members and the offsets of share groups, through their five APIs and DeleteGroups."""

import asyncio

import pytest

from minikafka import Acl
from minikafka.broker.controller.command import CommandResult
from minikafka.broker.coordinator.registry import OFFSETS_TOPIC, SHARE_STATE_TOPIC
from minikafka.broker.group.share import service as share_groups
from minikafka.broker.metadata.records import PartitionChanged
from minikafka.broker.share.persister import Persister
from minikafka.broker.share.state import SharePartitionKey, ShareState, StateBatch
from minikafka.protocol.api.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsTopic,
)
from minikafka.protocol.api.create_topics import CreateTopicsRequest, CreateTopicsRequestTopic
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.api.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
)
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.list_groups import ListGroupsRequest
from minikafka.protocol.errors import ErrorCode

from ....support.parts import parts_of
from ....support.waiting import until
from ... import permission_table as table
from ...clusters import Cluster
from ...in_process import ServedNode, as_after_kill, batch_of, serving
from ..other_brokers import change
from ..share_member import (
    GROUP,
    ShareMember,
    alter_offsets,
    delete_group,
    delete_offsets,
    describe,
    describe_offsets,
    offsets,
)
from ..with_acls import with_acls

SMALL = {"offsets_topic_num_partitions": 1, "share_coordinator_state_topic_num_partitions": 1}
NOT_STARTED = -1, -1


@pytest.fixture
async def node(tmp_path):
    async with serving(tmp_path / "node", group_share_max_size=2, **SMALL) as served:
        await served.call(FindCoordinatorRequest(coordinator_keys=[GROUP]))
        yield served


def persister_of(node: ServedNode) -> Persister:
    return Persister(parts_of(node.node).coordinators.parts)


def stored_states(node: ServedNode) -> list[SharePartitionKey]:
    (shard,) = parts_of(node.node).coordinators.share_states.running._shards.values()
    assert shard.is_loaded
    return list(shard.states)


async def listed(node: ServedNode) -> list[tuple[str, ...]]:
    groups = (await node.call(ListGroupsRequest())).groups
    return [
        (each.group_id, each.group_type, each.protocol_type, each.group_state) for each in groups
    ]


async def test_members_share_a_partition_that_has_a_state(node: ServedNode) -> None:
    topic_id = await node.create("jobs")
    first = ShareMember(node)
    answer = await first.heartbeat("jobs", rack_id="east")
    assert (answer.error_code, answer.member_id, first.partitions) == (0, "a", set())
    assert answer.heartbeat_interval_ms < 1000
    await first.join("jobs")
    assert stored_states(node) == [(GROUP, topic_id, 0)]
    second = await ShareMember(node, "b").join("jobs")
    await first.heartbeat()
    assert first.partitions == second.partitions == {(topic_id, 0)}
    third = await ShareMember(node, "c").heartbeat("jobs")
    assert third.error_code == ErrorCode.GROUP_MAX_SIZE_REACHED

    group = await describe(node)
    assert (group.group_state, group.assignor_name) == ("Stable", "simple")
    assert group.group_epoch == group.assignment_epoch == first.epoch
    member = group.members[0]
    assert (member.member_id, member.rack_id, member.client_host) == ("a", "east", "/127.0.0.1")
    (topic,) = member.assignment.topic_partitions
    assert (topic.topic_name, topic.partitions) == ("jobs", [0])
    assert await listed(node) == [(GROUP, "share", "share", "Stable")]

    end_offset = node.partition(OFFSETS_TOPIC).log.log_end_offset
    assert (await first.heartbeat()).assignment is None
    assert node.partition(OFFSETS_TOPIC).log.log_end_offset == end_offset


async def test_invalid_heartbeats_create_no_group(node: ServedNode) -> None:
    member = ShareMember(node)
    for fields in {"group_id": ""}, {"member_id": ""}, {"rack_id": ""}, {"member_epoch": -2}:
        assert (await member.heartbeat("jobs", **fields)).error_code == ErrorCode.INVALID_REQUEST
    assert (await member.heartbeat()).error_code == ErrorCode.INVALID_REQUEST
    assert (await member.heartbeat(member_epoch=3)).error_code == ErrorCode.GROUP_ID_NOT_FOUND
    assert (await describe(node)).error_code == ErrorCode.GROUP_ID_NOT_FOUND
    assert (await delete_offsets(node, "jobs")).error_code == ErrorCode.GROUP_ID_NOT_FOUND
    assert await listed(node) == []


async def test_an_id_belongs_to_one_kind_of_group(node: ServedNode) -> None:
    topic_id = await node.create("jobs")

    async def errors(api: str, group_id: str, **values) -> set[int]:
        case = table.Case(api, "", {"group_id": group_id} | values)
        version = case.served_versions()[-1]
        answer = await node.call(table.request_of(case, version, "jobs", topic_id), version)
        return set(table.values_of(answer, "error_code")) - {0}

    await alter_offsets(node, jobs={0: 0})
    outsider = {"generation_id_or_member_epoch": -1, "member_id": ""}
    assert await errors("offset_commit", GROUP, **outsider) == {ErrorCode.GROUP_ID_NOT_FOUND}
    assert await errors("offset_delete", GROUP) == {ErrorCode.GROUP_ID_NOT_FOUND}
    assert await errors("offset_fetch", GROUP) == set()
    join = {"member_id": "", "session_timeout_ms": 10_000}
    assert await errors("join_group", GROUP, **join) == {ErrorCode.INCONSISTENT_GROUP_PROTOCOL}
    join = {"topic_partitions": [], "rebalance_timeout_ms": 1}
    assert await errors("consumer_group_heartbeat", GROUP, **join) == {ErrorCode.GROUP_ID_NOT_FOUND}

    assert await errors("offset_commit", "classic", **outsider) == set()
    for refused in (
        ShareMember(node, group_id="classic").heartbeat("jobs"),
        describe(node, "classic"),
        alter_offsets(node, "classic", jobs={0: 0}),
        delete_offsets(node, "jobs", group_id="classic"),
    ):
        assert (await refused).error_code == ErrorCode.GROUP_ID_NOT_FOUND


async def test_a_description_names_no_topic_that_the_client_may_not_describe(tmp_path) -> None:
    async with with_acls(tmp_path, **SMALL) as node:
        await node.served.create("jobs")
        await ShareMember(node.served).join("jobs")
        await node.set_acls(Acl("User:guest", "describe", "group", GROUP))
        guest = await node.connect("User:guest")
        group = await describe(guest)
        assert (group.error_code, group.members) == (ErrorCode.TOPIC_AUTHORIZATION_FAILED, [])
        assert await offsets(guest) == {}


async def test_a_member_follows_its_topic(node: ServedNode) -> None:
    member = await ShareMember(node).join("jobs", count=0)
    await node.create("jobs")
    await member.join(count=1)
    grown = CreatePartitionsTopic(name="jobs", count=3, assignments=None)
    await node.call(CreatePartitionsRequest(topics=[grown], timeout_ms=30_000, validate_only=False))
    await member.join(count=3)
    assert await offsets(node) == {"jobs": [NOT_STARTED, (0, 0), (0, 0)]}
    await node.call(DeleteTopicsRequest(topic_names=["jobs"], timeout_ms=30_000), 5)
    topic_id = await node.create("jobs", 2)
    await member.join(count=2)
    await until(lambda: {key.topic_id for key in stored_states(node)} == {topic_id})
    assert await offsets(node) == {"jobs": [NOT_STARTED] * 2}


async def test_offsets_are_altered_and_deleted_only_without_members(node: ServedNode) -> None:
    key, leader = SharePartitionKey(GROUP, await node.create("jobs", 2), 0), persister_of(node)
    await node.produce("jobs", batch_of(*[b"job"] * 10))
    member = await ShareMember(node).join("jobs", count=2)
    await leader.read(key, 0)
    await leader.write(key, 0, 0, 2, [StateBatch(3, 3, 0, 1), StateBatch(4, 6, 2, 1)])
    assert await offsets(node) == {"jobs": [(2, 5), NOT_STARTED]}
    for refused in alter_offsets(node, jobs={0: 1}), delete_offsets(node, "jobs"):
        assert (await refused).error_code == ErrorCode.NON_EMPTY_GROUP
    assert await delete_group(node) == ErrorCode.NON_EMPTY_GROUP
    await member.leave()
    parts_of(node.node).coordinators.groups.running.expire()

    answer = await alter_offsets(node, jobs={0: 1, 1: -2, 2: 0}, missing={0: 0})
    errors = [each.error_code for topic in answer.responses for each in topic.partitions]
    assert errors == [0, ErrorCode.INVALID_REQUEST, *[ErrorCode.UNKNOWN_TOPIC_OR_PARTITION] * 2]
    assert await offsets(node, jobs=[0, 7], missing=[0]) == {
        "jobs": [(1, 9), NOT_STARTED],
        "missing": [NOT_STARTED],
    }
    assert await leader.write(key, 0, 0, 2, []) is ErrorCode.FENCED_STATE_EPOCH
    await member.join("jobs", count=2)
    assert await leader.read(key, 0) == ShareState(1, 0, 1)
    await member.leave()

    answer = await delete_offsets(node, "jobs", "missing")
    assert [each.error_code for each in answer.responses] == [
        0,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ]
    assert (await offsets(node), stored_states(node)) == ({}, [])


async def test_repeated_names_do_not_multiply_the_work_of_a_description(node, monkeypatch) -> None:
    async def counted(groups, group_id, partition):
        asked.append(partition[1])
        return await summarize(groups, group_id, partition)

    asked, summarize = [], share_groups.ShareGroups.summarize
    await node.create("jobs")
    await alter_offsets(node, jobs={0: 0})
    monkeypatch.setattr(share_groups.ShareGroups, "summarize", counted)
    assert await offsets(node, jobs=[0, 7, 0]) == {"jobs": [(0, 0), NOT_STARTED, (0, 0)]}
    everything = DescribeShareGroupOffsetsRequestGroup(group_id=GROUP, topics=None)
    response = await node.call(DescribeShareGroupOffsetsRequest(groups=[everything] * 3))
    assert (len(response.groups), asked) == (1, [0, 0])


async def test_a_state_that_is_deleted_during_a_description_is_not_started(node, monkeypatch):
    async def summarize_and_delete(groups, group_id, partition):
        summary = await summarize(groups, group_id, partition)
        assert await states.delete(key) is ErrorCode.NONE
        return summary

    summarize, states = share_groups.ShareGroups.summarize, persister_of(node)
    key = SharePartitionKey(GROUP, await node.create("jobs"), 0)
    await alter_offsets(node, jobs={0: 0})
    await states.read(key, 0)
    change(node, "jobs", leader=1)  # Only a state of an earlier leader epoch is read again.
    monkeypatch.setattr(share_groups.ShareGroups, "summarize", summarize_and_delete)
    [found] = (await describe_offsets(node, jobs=[0])).topics[0].partitions
    assert (found.error_code, found.start_offset, found.lag) == (ErrorCode.NONE, *NOT_STARTED)


async def test_a_deleted_group_leaves_nothing_behind(node: ServedNode) -> None:
    await node.create("jobs", 2)
    assert not (await alter_offsets(node, jobs={1: 0})).error_code
    assert await listed(node) == [(GROUP, "share", "share", "Empty")]
    await (await ShareMember(node).join("jobs", count=2)).leave()
    assert await delete_group(node) == ErrorCode.NONE
    assert (await listed(node), stored_states(node)) == ([], [])
    log = {each.key: each.value for each in await node.records(OFFSETS_TOPIC)}
    assert set(log.values()) == {None}


async def test_the_next_coordinator_completes_a_deletion(node: ServedNode, tmp_path, monkeypatch):
    await node.create("jobs")
    await alter_offsets(node, jobs={0: 0})
    started = asyncio.Event()

    async def hang(*_):
        started.set()
        await asyncio.Future()

    with monkeypatch.context() as patch:
        patch.setattr(Persister, "delete", hang)
        deletion = asyncio.create_task(delete_group(await node.connect()))
        await started.wait()
        answer = await ShareMember(node).heartbeat("jobs")
        assert answer.error_code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        killed = as_after_kill(tmp_path / "node")
        parts_of(node.node).coordinators.resign_partition(OFFSETS_TOPIC, 0)
        assert await deletion == ErrorCode.NOT_COORDINATOR
    async with serving(killed) as restarted:
        await ShareMember(restarted).join("jobs")
        assert await offsets(restarted) == {"jobs": [NOT_STARTED]}


async def test_a_failed_initialization_is_repeated(node: ServedNode, tmp_path, monkeypatch) -> None:
    await node.create("jobs")
    attempts = []

    async def fail(*_):
        attempts.append(None)
        return ErrorCode.COORDINATOR_NOT_AVAILABLE

    monkeypatch.setattr(share_groups, "RETRY_S", 0.001)
    with monkeypatch.context() as patch:
        patch.setattr(Persister, "initialize", fail)
        member = await ShareMember(node).join("jobs", count=0)
        await until(lambda: len(attempts) > 1)
        killed, epoch = as_after_kill(tmp_path / "node"), member.epoch
    await member.join()
    async with serving(killed) as restarted:
        member = ShareMember(restarted)
        member.epoch = epoch
        await member.join()


async def test_a_state_that_a_power_cut_took_is_initialized_again(node: ServedNode, tmp_path):
    key = SharePartitionKey(GROUP, await node.create("jobs"), 0)
    await ShareMember(node).join("jobs")
    await persister_of(node).delete(key)  # Without flushes, one log may lose more than another.
    async with serving(as_after_kill(tmp_path / "node")) as restarted:
        await ShareMember(restarted).join("jobs")
        await persister_of(restarted).summarize(key)
        await until(lambda: stored_states(restarted) == [key])


@pytest.mark.parametrize("is_checking", [False, True])
async def test_a_state_that_a_new_share_coordinator_lacks_is_initialized_again(
    node: ServedNode, monkeypatch, is_checking
):
    async def lose_state() -> None:
        """As after an unclean election, while the group stays loaded."""
        await persister_of(node).delete(key)
        topic = controller.image.topics[SHARE_STATE_TOPIC]
        epoch = topic.partitions[0].leader_epoch + 1
        elected = PartitionChanged(
            topic_id=topic.topic_id, index=0, leader_epoch=epoch, partition_epoch=epoch
        )
        await controller.submit(lambda _: CommandResult([elected]))
        await member.heartbeat()

    async def initialize_and_lose(*arguments):
        monkeypatch.undo()
        error = await Persister.initialize(*arguments)
        await lose_state()
        is_lost.set()
        return error

    controller, is_lost = parts_of(node.node).controller, asyncio.Event()
    key = SharePartitionKey(GROUP, await node.create("jobs"), 0)
    member = await ShareMember(node).join("jobs")
    if is_checking:
        monkeypatch.setattr(Persister, "initialize", initialize_and_lose)
    await lose_state()
    if is_checking:
        await is_lost.wait()
    await persister_of(node).summarize(key)
    await until(lambda: stored_states(node) == [key])
    assert await persister_of(node).read(key, 0) == ShareState(0, 0)


async def test_the_coordinators_and_the_leader_may_be_on_other_nodes(tmp_path) -> None:
    nodes = Cluster(tmp_path, **SMALL | {"share_coordinator_state_topic_num_partitions": 3})
    await nodes.start(1, 2, 3)
    served = {number: ServedNode(each) for number, each in nodes.nodes.items()}
    try:
        jobs = CreateTopicsRequestTopic(name="jobs", num_partitions=6, replication_factor=1)
        await served[1].call(CreateTopicsRequest(topics=[jobs]))
        (found,) = (
            await served[1].call(FindCoordinatorRequest(coordinator_keys=[GROUP]))
        ).coordinators
        node = served[found.node_id]
        await (await ShareMember(node).join("jobs", count=6)).leave()
        for each in served.values():
            await until(lambda each=each: "jobs" in parts_of(each.node).controller.image.topics)
            for index in range(6):  # Only the leader accepts the batch.
                await each.produce("jobs", batch_of(b"1", b"2", b"3"), index=index)
        await alter_offsets(node, jobs=dict.fromkeys(range(6), 1))
        assert await offsets(node) == {"jobs": [(1, 2)] * 6}
        other = served[found.node_id % 3 + 1]
        assert (await describe_offsets(other)).error_code == ErrorCode.NOT_COORDINATOR
        assert await delete_group(node) == ErrorCode.NONE
        assert await offsets(node, jobs=[*range(6)]) == {"jobs": [NOT_STARTED] * 6}
    finally:
        await asyncio.gather(*(each.close() for each in served.values()))
