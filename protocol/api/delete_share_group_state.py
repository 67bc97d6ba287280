"""DeleteShareGroupState (key 86): delete the state of share partitions.

Brokers send it to the share coordinator; clients do not.

    v0  share groups (KIP-932)
"""

from ..codec import array, field, message, struct
from ..primitives import INT16, INT32, STRING, UUID


@struct
class DeleteShareGroupStateRequestPartition:
    """One partition."""

    partition: int = field(INT32)


@struct
class DeleteShareGroupStateRequestTopic:
    """The partitions of one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[DeleteShareGroupStateRequestPartition] = field(
        array(DeleteShareGroupStateRequestPartition)
    )


@message(key=86, versions="0", flexible="0+")
class DeleteShareGroupStateRequest:
    """Delete the state of these partitions of a group."""

    group_id: str = field(STRING)
    topics: list[DeleteShareGroupStateRequestTopic] = field(
        array(DeleteShareGroupStateRequestTopic)
    )


@struct
class DeleteShareGroupStateResponsePartition:
    """The result for one partition."""

    partition: int = field(INT32)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)


@struct
class DeleteShareGroupStateResponseTopic:
    """The results for one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[DeleteShareGroupStateResponsePartition] = field(
        array(DeleteShareGroupStateResponsePartition)
    )


@message(key=86, versions="0", flexible="0+")
class DeleteShareGroupStateResponse:
    """One result per partition."""

    results: list[DeleteShareGroupStateResponseTopic] = field(
        array(DeleteShareGroupStateResponseTopic)
    )
