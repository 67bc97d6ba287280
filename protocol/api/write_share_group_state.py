"""WriteShareGroupState (key 85): store changes to the state of share partitions.

Brokers send it to the share coordinator; clients do not.

    v0  share groups (KIP-932)
    v1  `delivery_complete_count` (KIP-1226)
"""

from ..codec import array, field, message, struct
from ..primitives import INT8, INT16, INT32, INT64, STRING, UUID


@struct
class WriteShareGroupStateRequestBatch:
    """Records from first to last offset with the same state and delivery count."""

    first_offset: int = field(INT64)
    last_offset: int = field(INT64)
    delivery_state: int = field(INT8)
    delivery_count: int = field(INT16)


@struct
class WriteShareGroupStateRequestPartition:
    """The changes of one partition; a start offset of -1 keeps the stored one."""

    partition: int = field(INT32)
    state_epoch: int = field(INT32)
    leader_epoch: int = field(INT32)
    start_offset: int = field(INT64)
    delivery_complete_count: int = field(INT32, "1+", default=-1, ignorable=True)
    state_batches: list[WriteShareGroupStateRequestBatch] = field(
        array(WriteShareGroupStateRequestBatch)
    )


@struct
class WriteShareGroupStateRequestTopic:
    """The partitions of one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[WriteShareGroupStateRequestPartition] = field(
        array(WriteShareGroupStateRequestPartition)
    )


@message(key=85, versions="0-1", flexible="0+")
class WriteShareGroupStateRequest:
    """Update the state of these partitions of a group."""

    group_id: str = field(STRING)
    topics: list[WriteShareGroupStateRequestTopic] = field(array(WriteShareGroupStateRequestTopic))


@struct
class WriteShareGroupStateResponsePartition:
    """The result for one partition."""

    partition: int = field(INT32)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)


@struct
class WriteShareGroupStateResponseTopic:
    """The results for one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[WriteShareGroupStateResponsePartition] = field(
        array(WriteShareGroupStateResponsePartition)
    )


@message(key=85, versions="0-1", flexible="0+")
class WriteShareGroupStateResponse:
    """One result per partition."""

    results: list[WriteShareGroupStateResponseTopic] = field(
        array(WriteShareGroupStateResponseTopic)
    )
