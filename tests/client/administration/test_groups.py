"""Groups and committed offsets that the admin client sees and changes, on real and old brokers."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from minikafka import AdminClient, KafkaError, OffsetAndMetadata, TopicPartition
from minikafka.client.administration.groups import GroupListing
from minikafka.client.errors import KafkaTimeout, UnsupportedByCluster
from minikafka.client.group import offsets
from minikafka.protocol.api import ApiKey
from minikafka.protocol.api.delete_groups import DeleteGroupsResponse, DeleteGroupsResponseResult
from minikafka.protocol.api.describe_groups import (
    DescribeGroupsRequest,
    DescribeGroupsResponse,
    DescribeGroupsResponseGroup,
    DescribeGroupsResponseMember,
)
from minikafka.protocol.api.leave_group import (
    LeaveGroupRequest,
    LeaveGroupResponse,
    LeaveGroupResponseMember,
)
from minikafka.protocol.api.list_groups import ListGroupsResponse, ListGroupsResponseGroup
from minikafka.protocol.api.offset_delete import OffsetDeleteResponse
from minikafka.protocol.consumer_protocol import (
    ConsumerProtocolAssignment,
    OwnedTopicPartitions,
    encode_versioned,
)
from minikafka.protocol.errors import ClusterAuthorizationFailed, ErrorCode, NonEmptyGroup

from ...broker.handlers.group_member import GROUP, RawMember
from ...broker.in_process import ServedNode, serving
from ...transport.scripted_broker import HANG_UP, SILENCE, ScriptedBroker, response_to
from ..cluster import Cluster, admin_at
from ..coordination import FIND_COORDINATOR, coordinated_by, serve_up_to

OFFSET_COMMIT, LEAVE_GROUP, DESCRIBE_GROUPS, LIST_GROUPS = 8, 13, 15, 16
DELETE_GROUPS, OFFSET_DELETE = 42, 47
ORDERS_0, ORDERS_1 = TopicPartition("orders", 0), TopicPartition("orders", 1)
OTHER_0, T0 = TopicPartition("other", 0), TopicPartition("t", 0)
OWNED = encode_versioned(
    ConsumerProtocolAssignment(
        assigned_partitions=[OwnedTopicPartitions(topic="orders", partitions=[1, 0])]
    ),
    3,
)


@pytest.fixture
async def node(tmp_path: Path) -> AsyncIterator[ServedNode]:
    """Start a node with two topics; the group reads one of them."""
    async with serving(tmp_path) as node:
        await node.create("orders", partitions=3)
        await node.create("other")
        yield node


@pytest.fixture
async def admin(node: ServedNode) -> AsyncIterator[AdminClient]:
    """Return an admin client of this node."""
    async with AdminClient(bootstrap_servers=f"127.0.0.1:{node.address[1]}") as admin:
        yield admin


@pytest.fixture
async def moved() -> AsyncIterator[tuple[ScriptedBroker, ScriptedBroker]]:
    """The old and the new coordinator of a group; clients find the old one first."""
    find = {FIND_COORDINATOR: coordinated_by(1, 2)}
    async with ScriptedBroker(dict(find)) as old, ScriptedBroker(dict(find)) as new:
        Cluster(old, new)
        yield old, new


async def member_of(node: ServedNode, instance_id: str | None = None) -> RawMember:
    """Return the only member of a stable group, which has two partitions."""
    member = await RawMember.of(node, instance_id)
    await member.join()
    await member.sync(assignment=OWNED)
    return member


async def test_a_group_is_described_with_members_and_assignments(node, admin):
    member = await member_of(node, "till-1")
    group = (await admin.describe_groups([GROUP]))[GROUP]
    assert (group.group_id, group.state) == (GROUP, "Stable")
    assert (group.protocol_type, group.protocol) == ("consumer", "range")
    assert (group.coordinator.id, group.coordinator.port) == (1, node.address[1])
    (found,) = group.members
    assert (found.member_id, found.instance_id) == (member.member_id, "till-1")
    assert (found.client_id, found.host) == ("raw", "127.0.0.1")
    assert (found.topics, found.assignment) == (("orders",), (ORDERS_0, ORDERS_1))


async def test_groups_are_listed_in_order_and_by_state(node, admin):
    assert await admin.list_groups() == []
    await member_of(node)
    await admin.alter_group_offsets("audit", {ORDERS_0: 0})
    audit = GroupListing("audit", "", "Empty", "classic")
    billing = GroupListing(GROUP, "consumer", "Stable", "classic")
    assert await admin.list_groups() == [audit, billing]
    assert await admin.list_groups(states=["stable"]) == [billing]
    assert await admin.list_groups(types=["consumer"]) == []


async def test_only_groups_without_members_are_deleted(node, admin):
    await member_of(node)
    await admin.alter_group_offsets("audit", {ORDERS_0: 5})
    with pytest.raises(KafkaError, match=r"'billing'.*members") as caught:
        await admin.delete_groups([GROUP, "audit"])
    assert caught.value.code is ErrorCode.NON_EMPTY_GROUP
    assert [each.group_id for each in await admin.list_groups()] == [GROUP]
    assert await admin.list_group_offsets("audit") == {}


@pytest.mark.parametrize("instance_id", [None, "till-1"])
async def test_a_dead_member_is_removed(node, admin, instance_id):
    member = await member_of(node, instance_id)
    if instance_id is None:
        await admin.remove_group_members(GROUP, member_ids=[member.member_id])
    else:
        await admin.remove_group_members(GROUP, instance_ids=[instance_id])
    assert (await admin.describe_groups([GROUP]))[GROUP].members == ()
    with pytest.raises(KafkaError, match="member 'nobody' of group 'billing'") as caught:
        await admin.remove_group_members(GROUP, member_ids=["nobody"])
    assert caught.value.code is ErrorCode.UNKNOWN_MEMBER_ID
    await admin.delete_groups([GROUP])


async def test_a_missing_group_is_an_error(admin):
    for call in (
        admin.describe_groups(["nobody"]),
        admin.delete_groups(["nobody"]),
        admin.delete_group_offsets("nobody", [ORDERS_0]),
    ):
        with pytest.raises(KafkaError, match="'nobody'") as caught:
            await call
        assert caught.value.code is ErrorCode.GROUP_ID_NOT_FOUND


@pytest.mark.parametrize("version", [9, 7])
async def test_offsets_of_many_groups_are_read_together(admin, version, monkeypatch):
    monkeypatch.setattr(offsets, "_LAST_VERSION_BY_NAME", version)
    await admin.alter_group_offsets("audit", {ORDERS_0: 3, ORDERS_1: 4})
    await admin.alter_group_offsets("billing", {ORDERS_0: 5})
    names = [each.group_id for each in await admin.list_groups(brokers=[1])]
    assert await admin.list_offsets_of_groups([*names, "missing"], 1) == {
        "audit": {ORDERS_0: OffsetAndMetadata(3), ORDERS_1: OffsetAndMetadata(4)},
        "billing": {ORDERS_0: OffsetAndMetadata(5)},
        "missing": {},
    }


async def test_offsets_of_an_empty_group_are_altered_read_and_deleted(admin):
    noted = OffsetAndMetadata(7, "by hand", 0)
    await admin.alter_group_offsets(GROUP, {ORDERS_0: 3, ORDERS_1: noted})
    expected = {ORDERS_0: OffsetAndMetadata(3), ORDERS_1: noted}
    assert await admin.list_group_offsets(GROUP) == expected
    assert await admin.list_group_offsets(GROUP, [ORDERS_1]) == {ORDERS_1: noted}
    await admin.delete_group_offsets(GROUP, [ORDERS_1])
    assert await admin.list_group_offsets(GROUP) == {ORDERS_0: OffsetAndMetadata(3)}


async def test_without_partitions_no_request_is_sent(admin):
    await admin.alter_group_offsets(GROUP, {})
    await admin.delete_group_offsets(GROUP, [])
    assert await admin.list_groups() == []


async def test_offsets_of_a_group_with_members_cannot_be_changed(node, admin):
    member = await RawMember.of(node)
    await member.settle()
    assert await member.commit(1) is ErrorCode.NONE
    advice = "group 'billing': it has active members; stop them"
    with pytest.raises(KafkaError, match=advice) as caught:
        await admin.alter_group_offsets(GROUP, {ORDERS_0: 0, ORDERS_1: 0})
    assert caught.value.code is ErrorCode.UNKNOWN_MEMBER_ID
    assert str(caught.value).count("stop them") == 1
    assert await admin.list_group_offsets(GROUP) == {ORDERS_0: OffsetAndMetadata(1)}


async def test_offsets_of_a_subscribed_topic_cannot_be_deleted(node, admin):
    await admin.alter_group_offsets(GROUP, {ORDERS_0: 1, OTHER_0: 2})
    await (await RawMember.of(node)).settle()
    with pytest.raises(KafkaError, match="orders-0 of group 'billing'") as caught:
        await admin.delete_group_offsets(GROUP, [ORDERS_0, OTHER_0])
    assert caught.value.code is ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC
    assert await admin.list_group_offsets(GROUP) == {ORDERS_0: OffsetAndMetadata(1)}


async def test_an_error_names_missing_partitions_and_the_others_are_committed(admin):
    with pytest.raises(KafkaError, match="orders-9 of group 'billing'") as caught:
        await admin.alter_group_offsets(GROUP, {TopicPartition("orders", 9): 1, ORDERS_0: 1})
    assert caught.value.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert await admin.list_group_offsets(GROUP) == {ORDERS_0: OffsetAndMetadata(1)}


@pytest.mark.parametrize("version", range(2, 11))
async def test_offsets_are_committed_in_each_request_version(scripted, version):
    scripted.handlers[OFFSET_COMMIT] = response_to
    serve_up_to(scripted, OFFSET_COMMIT, version, first=2)
    async with admin_at(scripted) as admin:
        await admin.alter_group_offsets("g", {T0: OffsetAndMetadata(7, "text", 3)})
    (request,) = scripted.requests_of(OFFSET_COMMIT)
    assert (request.generation_id_or_member_epoch, request.member_id) == (-1, "")
    (partition,) = request.topics[0].partitions
    assert (partition.committed_offset, partition.committed_metadata) == (7, "text")
    assert partition.committed_leader_epoch == (3 if version >= 6 else -1)


@pytest.mark.parametrize("code", [ErrorCode.ILLEGAL_GENERATION, ErrorCode.REBALANCE_IN_PROGRESS])
async def test_every_error_for_a_group_with_members_says_what_to_do(scripted, code):
    scripted.handlers[OFFSET_COMMIT] = lambda request: response_to(request, error_code=int(code))
    async with admin_at(scripted) as admin:
        with pytest.raises(KafkaError, match=r"'g'.*members") as caught:
            await admin.alter_group_offsets("g", {T0: 7})
    assert caught.value.code is code


async def test_offsets_of_a_group_of_other_clients_are_not_deleted(scripted):
    refusal = OffsetDeleteResponse(error_code=int(ErrorCode.NON_EMPTY_GROUP), topics=[])
    scripted.handlers[OFFSET_DELETE] = lambda _: refusal
    async with admin_at(scripted) as admin:
        with pytest.raises(NonEmptyGroup, match=r"'g'.*members"):
            await admin.delete_group_offsets("g", [T0])


async def test_deletions_can_be_unsupported(scripted):
    for key in (DELETE_GROUPS, OFFSET_DELETE):
        serve_up_to(scripted, key, -1)
    async with admin_at(scripted) as admin:
        with pytest.raises(UnsupportedByCluster, match="OffsetDelete"):
            await admin.delete_group_offsets("g", [T0])
        with pytest.raises(UnsupportedByCluster, match="DeleteGroups"):
            await admin.delete_groups(["g"])


def described(state: str, *members: DescribeGroupsResponseMember, protocol: str = "") -> object:
    """Return a DescribeGroups handler of a broker that has only this group."""

    def handle(request: DescribeGroupsRequest) -> DescribeGroupsResponse:
        group = DescribeGroupsResponseGroup(
            error_code=0,
            group_id=request.groups[0],
            group_state=state,
            protocol_type=protocol,
            protocol_data="",
            members=list(members),
        )
        return DescribeGroupsResponse(groups=[group])

    return handle


async def test_an_old_broker_describes_a_missing_group_as_dead(scripted):
    scripted.handlers[DESCRIBE_GROUPS] = described("Dead")
    serve_up_to(scripted, DESCRIBE_GROUPS, 0)
    serve_up_to(scripted, ApiKey.CONSUMER_GROUP_DESCRIBE, -1)
    serve_up_to(scripted, ApiKey.SHARE_GROUP_DESCRIBE, -1)
    serve_up_to(scripted, FIND_COORDINATOR, 0)
    async with admin_at(scripted) as admin:
        with pytest.raises(KafkaError, match="'nobody'") as caught:
            await admin.describe_groups(["nobody"])
    assert caught.value.code is ErrorCode.GROUP_ID_NOT_FOUND


@pytest.mark.parametrize("protocol", ["consumer", "connect"])
async def test_metadata_of_other_clients_is_not_parsed(scripted, protocol):
    member = DescribeGroupsResponseMember(
        member_id="m",
        client_id="c",
        client_host="/10.0.0.7",
        member_metadata=b"\x00\x00\x00",
        member_assignment=OWNED if protocol == "connect" else b"",
    )
    scripted.handlers[DESCRIBE_GROUPS] = described("Stable", member, protocol=protocol)
    async with admin_at(scripted) as admin:
        (found,) = (await admin.describe_groups(["g"]))["g"].members
    assert (found.host, found.topics, found.assignment) == ("10.0.0.7", (), ())


async def test_a_group_is_described_by_its_new_coordinator(moved):
    old, new = moved
    old.handlers[DESCRIBE_GROUPS] = lambda _: HANG_UP
    new.handlers[DESCRIBE_GROUPS] = described("Empty")
    async with admin_at(old) as admin:
        group = (await admin.describe_groups(["g"]))["g"]
    assert (group.state, group.coordinator.id) == ("Empty", 2)


@pytest.mark.parametrize("answer", [ErrorCode.NOT_COORDINATOR, HANG_UP])
async def test_a_commit_is_sent_to_the_new_coordinator(moved, answer):
    old, new = moved
    old.handlers[OFFSET_COMMIT] = lambda request: (
        HANG_UP if answer is HANG_UP else response_to(request, error_code=int(answer))
    )
    new.handlers[OFFSET_COMMIT] = response_to
    async with admin_at(old) as admin:
        await admin.alter_group_offsets("g", {T0: 7})
    assert len(new.requests_of(OFFSET_COMMIT)) == 1


async def test_a_deletion_is_sent_to_the_new_coordinator(moved):
    for broker, code in zip(moved, (ErrorCode.NOT_COORDINATOR, ErrorCode.NONE), strict=True):
        result = DeleteGroupsResponseResult(group_id="g", error_code=int(code))
        response = DeleteGroupsResponse(results=[result])
        broker.handlers[DELETE_GROUPS] = lambda _, response=response: response
    async with admin_at(moved[0]) as admin:
        await admin.delete_groups(["g"])
    assert len(moved[1].requests_of(DELETE_GROUPS)) == 1


def listing(*names: str, code: ErrorCode = ErrorCode.NONE) -> ListGroupsResponse:
    """Return the response of a broker to ListGroups."""
    groups = [
        ListGroupsResponseGroup(group_id=name, protocol_type="consumer", group_state="Stable")
        for name in names
    ]
    return ListGroupsResponse(error_code=int(code), groups=groups)


async def test_listing_waits_until_every_broker_has_loaded_its_groups(moved):
    first, second = moved
    loading = [ErrorCode.COORDINATOR_LOAD_IN_PROGRESS] * 2
    first.handlers[LIST_GROUPS] = lambda _: listing("c", "a")
    second.handlers[LIST_GROUPS] = lambda _: (
        listing(code=loading.pop()) if loading else listing("b")
    )
    async with admin_at(first) as admin:
        assert [each.group_id for each in await admin.list_groups()] == ["a", "b", "c"]


async def test_an_error_of_one_broker_fails_the_whole_list(moved):
    first, second = moved
    denied = listing(code=ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    first.handlers[LIST_GROUPS] = lambda _: listing("a")
    second.handlers[LIST_GROUPS] = lambda _: denied
    async with admin_at(first, request_timeout_ms=300) as admin:
        with pytest.raises(ClusterAuthorizationFailed, match="broker 2"):
            await admin.list_groups()
        await second.stop()
        with pytest.raises(KafkaError, match="broker 2 advertises"):
            await admin.list_groups()


async def test_fields_that_an_old_broker_lacks_are_none(scripted):
    scripted.handlers[LIST_GROUPS] = lambda _: listing("a")
    serve_up_to(scripted, LIST_GROUPS, 3)
    async with admin_at(scripted) as admin:
        assert await admin.list_groups() == [GroupListing("a", "consumer")]
        with pytest.raises(UnsupportedByCluster, match="by state"):
            await admin.list_groups(states=["Stable"])
        with pytest.raises(UnsupportedByCluster, match="by type"):
            await admin.list_groups(types=["classic"])


async def test_members_leave_an_old_coordinator_one_by_one(scripted):
    codes = [ErrorCode.NOT_COORDINATOR, ErrorCode.NONE, ErrorCode.UNKNOWN_MEMBER_ID]
    scripted.handlers[LEAVE_GROUP] = lambda _: LeaveGroupResponse(error_code=int(codes.pop(0)))
    serve_up_to(scripted, LEAVE_GROUP, 2)
    async with admin_at(scripted) as admin:
        with pytest.raises(KafkaError, match="member 'm2'"):
            await admin.remove_group_members("g", member_ids=["m1", "m2"])
        with pytest.raises(UnsupportedByCluster, match="static"):
            await admin.remove_group_members("g", instance_ids=["till-1"])
    assert [each.member_id for each in scripted.requests_of(LEAVE_GROUP)] == ["m1", "m1", "m2"]


async def test_an_error_of_one_member_is_found_in_newer_responses(scripted):
    def handle(request: LeaveGroupRequest) -> LeaveGroupResponse:
        (leaving,) = request.members
        member = LeaveGroupResponseMember(
            member_id=leaving.member_id,
            group_instance_id=leaving.group_instance_id,
            error_code=int(ErrorCode.FENCED_INSTANCE_ID),
        )
        return LeaveGroupResponse(error_code=0, members=[member])

    scripted.handlers[LEAVE_GROUP] = handle
    async with admin_at(scripted) as admin:
        with pytest.raises(KafkaError, match="member 'till-1'") as caught:
            await admin.remove_group_members("g", instance_ids=["till-1"])
    assert caught.value.code is ErrorCode.FENCED_INSTANCE_ID


async def test_a_timeout_names_the_last_error(scripted):
    answers = [listing(code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)]
    scripted.handlers[LIST_GROUPS] = lambda _: answers.pop() if answers else SILENCE
    async with admin_at(scripted, request_timeout_ms=900) as admin:
        with pytest.raises(KafkaTimeout, match=r"900 ms; .*: COORDINATOR_LOAD_IN_PROGRESS"):
            await admin.list_groups()
