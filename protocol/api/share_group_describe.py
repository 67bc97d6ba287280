"""ShareGroupDescribe (key 77): describe share groups.

Kafka 4.1 removed version 0.

    v1  epochs, assignor, members with their assignments (KIP-932)
"""

from ..codec import array, field, message, struct
from ..primitives import BOOLEAN, INT16, INT32, STRING, UUID

OPERATIONS_NOT_REQUESTED = -(2**31)
"""Value of the authorized operations if the request did not ask for them (KIP-430)."""


@message(key=77, versions="1", flexible="0+")
class ShareGroupDescribeRequest:
    """Describe these groups."""

    group_ids: list[str] = field(array(STRING))
    include_authorized_operations: bool = field(BOOLEAN, default=False)


@struct
class ShareGroupDescribeResponseTopic:
    """The assigned partitions of one topic."""

    topic_id: bytes = field(UUID)
    topic_name: str = field(STRING)
    partitions: list[int] = field(array(INT32))


@struct
class ShareGroupDescribeResponseAssignment:
    """The partitions of one member."""

    topic_partitions: list[ShareGroupDescribeResponseTopic] = field(
        array(ShareGroupDescribeResponseTopic)
    )


@struct
class ShareGroupDescribeResponseMember:
    """One member and its partitions."""

    member_id: str = field(STRING)
    rack_id: str | None = field(STRING, nullable="0+", default=None)
    member_epoch: int = field(INT32)
    client_id: str = field(STRING)
    client_host: str = field(STRING)
    subscribed_topic_names: list[str] = field(array(STRING))
    assignment: ShareGroupDescribeResponseAssignment = field(ShareGroupDescribeResponseAssignment)


@struct
class ShareGroupDescribeResponseGroup:
    """One group with its epochs and members, or an error."""

    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    group_id: str = field(STRING)
    group_state: str = field(STRING)
    group_epoch: int = field(INT32)
    assignment_epoch: int = field(INT32)
    assignor_name: str = field(STRING)
    members: list[ShareGroupDescribeResponseMember] = field(array(ShareGroupDescribeResponseMember))
    authorized_operations: int = field(INT32, default=OPERATIONS_NOT_REQUESTED)


@message(key=77, versions="1", flexible="0+")
class ShareGroupDescribeResponse:
    """One description per group."""

    throttle_time_ms: int = field(INT32, default=0)
    groups: list[ShareGroupDescribeResponseGroup] = field(array(ShareGroupDescribeResponseGroup))
