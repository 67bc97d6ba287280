"""ConsumerGroupHeartbeat (key 68): join a consumer group, stay in it, or leave it.

The one request of the consumer protocol (KIP-848). The member reports its subscription and the
partitions that it owns; the coordinator returns its epoch and assignment. A null field has not
changed since the last heartbeat.

    v0  the coordinator may choose the member id
    v1  `subscribed_topic_regex`; the client chooses the member id (KIP-1082)
"""

from ..codec import array, field, message, struct
from ..primitives import INT16, INT32, STRING, UUID

JOIN_EPOCH = 0
LEAVE_EPOCH = -1
STATIC_LEAVE_EPOCH = -2
"""A static member leaves, and its partitions wait for its successor."""


@struct
class ConsumerGroupHeartbeatRequestTopic:
    """The owned partitions of one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[int] = field(array(INT32))


@message(key=68, versions="0-1", flexible="0+")
class ConsumerGroupHeartbeatRequest:
    """The state of one member; `topic_partitions` are the partitions that it owns."""

    group_id: str = field(STRING)
    member_id: str = field(STRING)
    member_epoch: int = field(INT32)
    instance_id: str | None = field(STRING, nullable="0+", default=None)
    rack_id: str | None = field(STRING, nullable="0+", default=None)
    rebalance_timeout_ms: int = field(INT32, default=-1)
    subscribed_topic_names: list[str] | None = field(array(STRING), nullable="0+", default=None)
    subscribed_topic_regex: str | None = field(STRING, "1+", nullable="1+", default=None)
    server_assignor: str | None = field(STRING, nullable="0+", default=None)
    topic_partitions: list[ConsumerGroupHeartbeatRequestTopic] | None = field(
        array(ConsumerGroupHeartbeatRequestTopic), nullable="0+", default=None
    )


@struct
class ConsumerGroupHeartbeatResponseTopic:
    """The assigned partitions of one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[int] = field(array(INT32))


@struct
class ConsumerGroupHeartbeatResponseAssignment:
    """All partitions that the member may use."""

    topic_partitions: list[ConsumerGroupHeartbeatResponseTopic] = field(
        array(ConsumerGroupHeartbeatResponseTopic)
    )


@message(key=68, versions="0-1", flexible="0+")
class ConsumerGroupHeartbeatResponse:
    """The member's epoch, when to send the next heartbeat, and its assignment if that changed."""

    throttle_time_ms: int = field(INT32, default=0)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    member_id: str | None = field(STRING, nullable="0+", default=None)
    member_epoch: int = field(INT32)
    heartbeat_interval_ms: int = field(INT32)
    assignment: ConsumerGroupHeartbeatResponseAssignment | None = field(
        ConsumerGroupHeartbeatResponseAssignment, nullable="0+", default=None
    )
