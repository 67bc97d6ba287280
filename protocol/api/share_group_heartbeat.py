"""ShareGroupHeartbeat (key 76): join a share group, stay in it, or leave it.

Members share partitions, so they do not report which ones they own. A null field has not changed
since the last heartbeat. Kafka 4.1 removed version 0.

    v1  share groups (KIP-932)
"""

from ..codec import array, field, message, struct
from ..primitives import INT16, INT32, STRING, UUID


@message(key=76, versions="1", flexible="0+")
class ShareGroupHeartbeatRequest:
    """The state of one member; epoch 0 joins the group, and -1 leaves it."""

    group_id: str = field(STRING)
    member_id: str = field(STRING)
    member_epoch: int = field(INT32)
    rack_id: str | None = field(STRING, nullable="0+", default=None)
    subscribed_topic_names: list[str] | None = field(array(STRING), nullable="0+", default=None)


@struct
class ShareGroupHeartbeatResponseTopic:
    """The assigned partitions of one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[int] = field(array(INT32))


@struct
class ShareGroupHeartbeatResponseAssignment:
    """All partitions that the member may use."""

    topic_partitions: list[ShareGroupHeartbeatResponseTopic] = field(
        array(ShareGroupHeartbeatResponseTopic)
    )


@message(key=76, versions="1", flexible="0+")
class ShareGroupHeartbeatResponse:
    """The member's epoch, when to send the next heartbeat, and its assignment if that changed."""

    throttle_time_ms: int = field(INT32, default=0)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    member_id: str | None = field(STRING, nullable="0+", default=None)
    member_epoch: int = field(INT32)
    heartbeat_interval_ms: int = field(INT32)
    assignment: ShareGroupHeartbeatResponseAssignment | None = field(
        ShareGroupHeartbeatResponseAssignment, nullable="0+", default=None
    )
