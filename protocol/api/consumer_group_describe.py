"""ConsumerGroupDescribe (key 69): describe groups of the consumer protocol.

A classic group gets GROUP_ID_NOT_FOUND, and clients then send DescribeGroups.

    v0  epochs, assignor, members with their current and target assignments (KIP-848)
    v1  `member_type` (KIP-1099)
"""

from ..codec import array, field, message, struct
from ..primitives import BOOLEAN, INT8, INT16, INT32, STRING, UUID

OPERATIONS_NOT_REQUESTED = -(2**31)
"""Value of the authorized operations if the request did not ask for them (KIP-430)."""

UNKNOWN_MEMBER, CLASSIC_MEMBER, CONSUMER_MEMBER = -1, 0, 1
"""The values of `member_type`: the protocol that the member speaks."""


@message(key=69, versions="0-1", flexible="0+")
class ConsumerGroupDescribeRequest:
    """Describe these groups."""

    group_ids: list[str] = field(array(STRING))
    include_authorized_operations: bool = field(BOOLEAN, default=False)


@struct
class ConsumerGroupDescribeResponseTopic:
    """The assigned partitions of one topic."""

    topic_id: bytes = field(UUID)
    topic_name: str = field(STRING)
    partitions: list[int] = field(array(INT32))


@struct
class ConsumerGroupDescribeResponseAssignment:
    """The partitions of one member."""

    topic_partitions: list[ConsumerGroupDescribeResponseTopic] = field(
        array(ConsumerGroupDescribeResponseTopic)
    )


@struct
class ConsumerGroupDescribeResponseMember:
    """One member, the partitions that it has, and those that it will have."""

    member_id: str = field(STRING)
    instance_id: str | None = field(STRING, nullable="0+", default=None)
    rack_id: str | None = field(STRING, nullable="0+", default=None)
    member_epoch: int = field(INT32)
    client_id: str = field(STRING)
    client_host: str = field(STRING)
    subscribed_topic_names: list[str] = field(array(STRING))
    subscribed_topic_regex: str | None = field(STRING, nullable="0+", default=None)
    assignment: ConsumerGroupDescribeResponseAssignment = field(
        ConsumerGroupDescribeResponseAssignment
    )
    target_assignment: ConsumerGroupDescribeResponseAssignment = field(
        ConsumerGroupDescribeResponseAssignment
    )
    member_type: int = field(INT8, "1+", default=-1, ignorable=True)


@struct
class ConsumerGroupDescribeResponseGroup:
    """One group with its epochs and members, or an error."""

    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    group_id: str = field(STRING)
    group_state: str = field(STRING)
    group_epoch: int = field(INT32)
    assignment_epoch: int = field(INT32)
    assignor_name: str = field(STRING)
    members: list[ConsumerGroupDescribeResponseMember] = field(
        array(ConsumerGroupDescribeResponseMember)
    )
    authorized_operations: int = field(INT32, default=OPERATIONS_NOT_REQUESTED)


@message(key=69, versions="0-1", flexible="0+")
class ConsumerGroupDescribeResponse:
    """One description per group."""

    throttle_time_ms: int = field(INT32, default=0)
    groups: list[ConsumerGroupDescribeResponseGroup] = field(
        array(ConsumerGroupDescribeResponseGroup)
    )
