"""Groups and their committed offsets, as the AdminClient reads and changes them.

ListGroups goes to every broker, since each knows only the groups that it coordinates. All other
requests go to the coordinator of the group. Each type of group has its own API for descriptions:

    classic    DescribeGroups
    consumer   ConsumerGroupDescribe (KIP-848)
    share      ShareGroupDescribe (KIP-932)

To brokers, the subscription and the assignment of a classic member are opaque bytes. All consumers
use the format in protocol/consumer_protocol, and this module reads only that format. Both are known
only while the group is stable.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from ...protocol.api.consumer_group_describe import (
    CLASSIC_MEMBER,
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    ConsumerGroupDescribeResponseAssignment,
    ConsumerGroupDescribeResponseGroup,
    ConsumerGroupDescribeResponseMember,
)
from ...protocol.api.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from ...protocol.api.describe_groups import (
    DescribeGroupsRequest,
    DescribeGroupsResponse,
    DescribeGroupsResponseGroup,
    DescribeGroupsResponseMember,
)
from ...protocol.api.leave_group import (
    LeaveGroupRequest,
    LeaveGroupRequestMember,
    LeaveGroupResponse,
)
from ...protocol.api.list_groups import ListGroupsRequest, ListGroupsResponse
from ...protocol.api.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
)
from ...protocol.api.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
    OffsetDeleteResponse,
)
from ...protocol.api.share_group_describe import (
    ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
    ShareGroupDescribeResponseAssignment,
    ShareGroupDescribeResponseGroup,
    ShareGroupDescribeResponseMember,
)
from ...protocol.consumer_protocol import (
    CONSUMER_PROTOCOL_TYPE,
    ConsumerProtocolAssignment,
    ConsumerProtocolSubscription,
    decode_versioned,
)
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.primitives import ProtocolError
from ...protocol.topic_partition import TopicPartition
from ..errors import UnsupportedByCluster
from ..group.coordinator import Coordinator
from ..group.offsets import Offsets, commit_topics, partition_codes
from ..network import requests
from ..network.metadata import BrokerAddress, error_code_of
from ..network.network import Network
from ..network.outcome import Outcome, raise_first
from ..network.reactions import ADMIN_GROUP
from ..record import FINISHED_PREFIX, OffsetAndMetadata

CLASSIC: Final = "classic"
CONSUMER: Final = "consumer"
SHARE: Final = "share"
"""The types of groups."""
DEAD: Final = "Dead"
"""The state of a group that does not exist, since brokers before Kafka 4.0 return no error."""
HAS_MEMBERS: Final = "it has active members; stop them, or remove members that no longer run"

_NO_HOST_NAME: Final = "/"
"""Java writes an address as NAME/IP, and brokers leave out the name."""
_FIRST_LIST_WITH_STATES: Final = 4
_FIRST_LIST_WITH_TYPES: Final = 5
_FIRST_LEAVE_WITH_INSTANCES: Final = 3
_LAST_COMMIT_BY_NAME: Final = 9
"""The versions of ListGroups, LeaveGroup and OffsetCommit that started or ended a feature."""


_OF_ANOTHER_TYPE: Final = (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.UNSUPPORTED_VERSION)
"""The errors of a description if the group has another type, or the cluster lacks this type."""
_MEMBERS_ONLY: Final = frozenset(
    {
        ErrorCode.UNKNOWN_MEMBER_ID,
        ErrorCode.ILLEGAL_GENERATION,
        ErrorCode.REBALANCE_IN_PROGRESS,
        ErrorCode.STALE_MEMBER_EPOCH,
        ErrorCode.NON_EMPTY_GROUP,
    }
)
"""The errors of a coordinator for offset changes from outside of a group with active members."""


@dataclass(frozen=True, slots=True, order=True)
class GroupListing:
    """A group, as `list_groups` returns it; older brokers leave `state` and `type` None.

    `protocol_type` is "consumer" for groups of consumers, "share" for share groups, and "" for
    groups that only store offsets. `type` is "classic", "consumer" or "share".
    """

    group_id: str
    protocol_type: str
    state: str | None = None
    type: str | None = None


@dataclass(frozen=True, slots=True)
class GroupMember:
    """A member of a group; `instance_id` is None unless the member is static (KIP-345).

    `topics` is the subscription. In a classic group, `topics` and `assignment` are empty during a
    rebalance, and for members that are not consumers.
    """

    member_id: str
    instance_id: str | None
    client_id: str
    host: str
    topics: tuple[str, ...]
    assignment: tuple[TopicPartition, ...]
    type: str = CLASSIC
    """The protocol that the member uses; a "consumer" group can have "classic" members."""
    epoch: int | None = None
    """The group epoch that the member has reached; None in a classic group."""
    target_assignment: tuple[TopicPartition, ...] | None = None
    """The partitions that the member will have after the rebalance; only in a consumer group."""
    pattern: str | None = None
    """The regular expression with which the member subscribes; only in a consumer group."""


@dataclass(frozen=True, slots=True)
class GroupDescription:
    """A group and its members; `protocol` is the assignor, or "".

    `state` is Empty or Stable. During a rebalance, a classic group is in PreparingRebalance or
    CompletingRebalance, and a consumer group in Assigning or Reconciling.
    """

    group_id: str
    state: str
    protocol_type: str
    protocol: str
    coordinator: BrokerAddress | None
    members: tuple[GroupMember, ...]
    type: str = CLASSIC
    """"classic", "consumer" (KIP-848) or "share" (KIP-932)."""
    epoch: int | None = None
    """Rises when members, subscriptions or their topics change; None in a classic group."""
    assignment_epoch: int | None = None
    """The epoch for which the target assignment was computed; None in a classic group."""


async def list_groups(
    network: Network,
    node_ids: Sequence[int],
    states: Sequence[str],
    types: Sequence[str],
    timeout_ms: int,
) -> list[GroupListing]:
    """Return the groups of these brokers, in order; raises the error of any broker."""
    request = ListGroupsRequest(states_filter=list(states), types_filter=list(types))
    found: dict[str, GroupListing] = {}
    for node_id in node_ids:
        attempt = partial(_list_once, network, node_id, request)
        response = await requests.retry(network, attempt, timeout_ms)
        for each in response.groups:
            found[each.group_id] = GroupListing(
                each.group_id, each.protocol_type, each.group_state or None, each.group_type or None
            )
    return sorted(found.values())


async def _list_once(
    network: Network, node_id: int, request: ListGroupsRequest, timeout_ms: int
) -> ListGroupsResponse:
    """Send ListGroups to one broker; raises an error code as well, so that it is retried."""
    deadline_ms = network.now_ms() + timeout_ms
    connection = await network.connection(node_id, timeout_ms)
    version = connection.version_of(ListGroupsRequest)
    if request.states_filter and version < _FIRST_LIST_WITH_STATES:
        raise UnsupportedByCluster(
            f"broker {node_id} is too old to filter groups by state: omit this filter"
        )
    if request.types_filter and version < _FIRST_LIST_WITH_TYPES:
        raise UnsupportedByCluster(
            f"broker {node_id} is too old to filter groups by type: omit this filter"
        )
    left_ms = max(deadline_ms - network.now_ms(), 1)
    response = await connection.request(request, ListGroupsResponse, left_ms, version)
    if response.error_code:
        error = KafkaError.of(response.error_code)
        message = f"cannot read the groups of broker {node_id}: {error}"
        raise KafkaError.of(response.error_code, message)
    return response


async def describe_group(
    network: Network, group_id: str, timeout_ms: int
) -> tuple[GroupDescription | None, Outcome]:
    """Return the group, or None and the error; tries the API of each type of group in turn."""
    coordinator = Coordinator(network, group_id)
    for request, response_class in (
        (DescribeGroupsRequest(groups=[group_id]), DescribeGroupsResponse),
        (ConsumerGroupDescribeRequest(group_ids=[group_id]), ConsumerGroupDescribeResponse),
        (ShareGroupDescribeRequest(group_ids=[group_id]), ShareGroupDescribeResponse),
    ):
        try:
            response = await coordinator.request(
                request, response_class, timeout_ms, _describe_codes, ADMIN_GROUP
            )
        except UnsupportedByCluster:
            continue
        for each in response.groups:
            if each.error_code in _OF_ANOTHER_TYPE:
                continue
            outcome = group_outcome(group_id, each.error_code, each.error_message)
            if each.error_code:
                return None, outcome
            if each.group_state != DEAD:
                node_id = coordinator.node_id
                broker = None if node_id is None else network.metadata.brokers.get(node_id)
                return _description(each, broker), outcome
    return None, group_outcome(group_id, ErrorCode.GROUP_ID_NOT_FOUND)


def _describe_codes(
    response: DescribeGroupsResponse | ConsumerGroupDescribeResponse | ShareGroupDescribeResponse,
) -> list[int]:
    return [each.error_code for each in response.groups]


async def delete_group(network: Network, group_id: str, timeout_ms: int) -> Outcome:
    """Delete a group with its committed offsets."""

    def codes_of(response: DeleteGroupsResponse) -> list[int]:
        return [each.error_code for each in response.results]

    request = DeleteGroupsRequest(groups_names=[group_id])
    response = await Coordinator(network, group_id).request(
        request, DeleteGroupsResponse, timeout_ms, codes_of, ADMIN_GROUP
    )
    return group_outcome(group_id, next(iter(codes_of(response)), ErrorCode.NONE))


async def remove_member(
    network: Network, group_id: str, member_id: str, instance_id: str | None, timeout_ms: int
) -> Outcome:
    """Remove one member, given by its instance id if it has one, else by its member id."""

    def request_of(version: int) -> LeaveGroupRequest:
        if version >= _FIRST_LEAVE_WITH_INSTANCES:
            leaving = LeaveGroupRequestMember(member_id=member_id, group_instance_id=instance_id)
            return LeaveGroupRequest(group_id=group_id, members=[leaving])
        if instance_id is not None:
            raise UnsupportedByCluster(
                f"the coordinator of group {group_id!r} is too old to remove static members (needs "
                "Kafka 2.4 or later)"
            )
        return LeaveGroupRequest(group_id=group_id, member_id=member_id)

    def codes_of(response: LeaveGroupResponse) -> list[int]:
        return [response.error_code, *(each.error_code for each in response.members)]

    response = await Coordinator(network, group_id).request(
        request_of, LeaveGroupResponse, timeout_ms, codes_of, ADMIN_GROUP
    )
    code = next(filter(None, codes_of(response)), ErrorCode.NONE)
    name = member_id if instance_id is None else instance_id
    return Outcome(f"member {name!r} of group {group_id!r}", code, None)


def group_outcome(group_id: str, error_code: int, message: str | None = None) -> Outcome:
    """Return the result for one group."""
    has_members = error_code_of(error_code) is ErrorCode.NON_EMPTY_GROUP
    return Outcome(f"group {group_id!r}", error_code, HAS_MEMBERS if has_members else message)


def _description(
    group: DescribeGroupsResponseGroup
    | ConsumerGroupDescribeResponseGroup
    | ShareGroupDescribeResponseGroup,
    coordinator: BrokerAddress | None,
) -> GroupDescription:
    if isinstance(group, DescribeGroupsResponseGroup):
        is_consumer = group.protocol_type == CONSUMER_PROTOCOL_TYPE
        return GroupDescription(
            group_id=group.group_id,
            state=group.group_state,
            protocol_type=group.protocol_type,
            protocol=group.protocol_data,
            coordinator=coordinator,
            members=_in_order(_classic_member(each, is_consumer) for each in group.members),
        )
    kind = SHARE if isinstance(group, ShareGroupDescribeResponseGroup) else CONSUMER
    return GroupDescription(
        group_id=group.group_id,
        state=group.group_state,
        protocol_type=kind,
        protocol=group.assignor_name,
        coordinator=coordinator,
        members=_in_order(map(_member, group.members)),
        type=kind,
        epoch=group.group_epoch,
        assignment_epoch=group.assignment_epoch,
    )


def _in_order(members: Iterable[GroupMember]) -> tuple[GroupMember, ...]:
    return tuple(sorted(members, key=lambda member: (member.client_id, member.member_id)))


def _member(
    member: ConsumerGroupDescribeResponseMember | ShareGroupDescribeResponseMember,
) -> GroupMember:
    described = GroupMember(
        member_id=member.member_id,
        instance_id=None,
        client_id=member.client_id,
        host=member.client_host.removeprefix(_NO_HOST_NAME),
        topics=tuple(sorted(member.subscribed_topic_names)),
        assignment=_partitions(member.assignment),
        type=SHARE,
        epoch=member.member_epoch,
    )
    if isinstance(member, ShareGroupDescribeResponseMember):
        return described
    return replace(
        described,
        instance_id=member.instance_id,
        type=CLASSIC if member.member_type == CLASSIC_MEMBER else CONSUMER,
        target_assignment=_partitions(member.target_assignment),
        pattern=member.subscribed_topic_regex or None,
    )


def _partitions(
    assignment: ConsumerGroupDescribeResponseAssignment | ShareGroupDescribeResponseAssignment,
) -> tuple[TopicPartition, ...]:
    return tuple(
        sorted(
            TopicPartition(topic.topic_name, index)
            for topic in assignment.topic_partitions
            for index in topic.partitions
        )
    )


def _classic_member(member: DescribeGroupsResponseMember, is_consumer: bool) -> GroupMember:
    return GroupMember(
        member_id=member.member_id,
        instance_id=member.group_instance_id,
        client_id=member.client_id,
        host=member.client_host.removeprefix(_NO_HOST_NAME),
        topics=_subscribed_topics(member.member_metadata) if is_consumer else (),
        assignment=_assigned_partitions(member.member_assignment) if is_consumer else (),
    )


def _subscribed_topics(metadata: bytes) -> tuple[str, ...]:
    """Return the topics of a subscription; none if the assignor uses another format."""
    try:
        return tuple(sorted(decode_versioned(ConsumerProtocolSubscription, metadata).topics))
    except ProtocolError:
        return ()


def _assigned_partitions(assignment: bytes) -> tuple[TopicPartition, ...]:
    """Return the partitions of an assignment; none if the assignor uses another format."""
    try:
        assigned = decode_versioned(ConsumerProtocolAssignment, assignment).assigned_partitions
    except ProtocolError:
        return ()
    return tuple(
        sorted(TopicPartition(each.topic, index) for each in assigned for index in each.partitions)
    )


async def alter_offsets(coordinator: Coordinator, offsets: Offsets, timeout_ms: int) -> None:
    """Commit offsets for a group; raises the first error after trying all partitions."""
    if not offsets:
        return
    committed = {name: _without_finished(each) for name, each in offsets.items()}
    topics = commit_topics(committed, OffsetCommitRequestTopic, OffsetCommitRequestPartition)
    response = await coordinator.request(
        OffsetCommitRequest(group_id=coordinator.key, topics=topics),
        OffsetCommitResponse,
        timeout_ms,
        lambda response: partition_codes(response).values(),
        ADMIN_GROUP,
        _LAST_COMMIT_BY_NAME,
    )
    _raise_errors(coordinator.key, partition_codes(response))


def _without_finished(offset: int | OffsetAndMetadata) -> OffsetAndMetadata:
    """Drop a worker's list of finished records: who sets an offset wants all records from there."""
    if not isinstance(offset, OffsetAndMetadata):  # It may be a NumPy integer.
        return OffsetAndMetadata(offset)
    is_of_worker = (offset.metadata or "").startswith(FINISHED_PREFIX)
    return offset._replace(metadata="") if is_of_worker else offset


async def delete_offsets(
    coordinator: Coordinator, partitions: Sequence[TopicPartition], timeout_ms: int
) -> None:
    """Delete committed offsets; raises the first error after trying all partitions."""
    if not partitions:
        return
    response = await coordinator.request(
        _delete_request(coordinator.key, partitions),
        OffsetDeleteResponse,
        timeout_ms,
        lambda response: [response.error_code, *partition_codes(response).values()],
        ADMIN_GROUP,
    )
    if response.error_code:
        raise _group_error(coordinator.key, response.error_code)
    _raise_errors(coordinator.key, partition_codes(response))


def _delete_request(group_id: str, partitions: Sequence[TopicPartition]) -> OffsetDeleteRequest:
    topics: dict[str, OffsetDeleteRequestTopic] = {}
    for name, index in partitions:
        topic = topics.setdefault(name, OffsetDeleteRequestTopic(name=name, partitions=[]))
        topic.partitions.append(OffsetDeleteRequestPartition(partition_index=index))
    return OffsetDeleteRequest(group_id=group_id, topics=list(topics.values()))


def _raise_errors(group_id: str, codes: Mapping[TopicPartition, int]) -> None:
    """Raise one error for the whole group, or one that names all failed partitions."""
    for code in codes.values():
        if code in _MEMBERS_ONLY:
            raise _group_error(group_id, code)
    raise_first(
        Outcome(f"{topic}-{index} of group {group_id!r}", code, None)
        for (topic, index), code in codes.items()
    )


def _group_error(group_id: str, code: int) -> KafkaError:
    message = HAS_MEMBERS if code in _MEMBERS_ONLY else str(KafkaError.of(code))
    return KafkaError.of(code, f"group {group_id!r}: {message}")
