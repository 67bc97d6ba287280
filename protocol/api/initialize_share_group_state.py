"""InitializeShareGroupState (key 83): create or reset the state of share partitions.

Brokers send it to the share coordinator; clients do not.

    v0  share groups (KIP-932)
"""

from ..codec import array, field, message, struct
from ..primitives import INT16, INT32, INT64, STRING, UUID


@struct
class InitializeShareGroupStateRequestPartition:
    """The new state epoch and start offset; with -1, the partition's leader chooses the offset."""

    partition: int = field(INT32)
    state_epoch: int = field(INT32)
    start_offset: int = field(INT64)


@struct
class InitializeShareGroupStateRequestTopic:
    """The partitions of one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[InitializeShareGroupStateRequestPartition] = field(
        array(InitializeShareGroupStateRequestPartition)
    )


@message(key=83, versions="0", flexible="0+")
class InitializeShareGroupStateRequest:
    """Replace the state of these partitions of a group."""

    group_id: str = field(STRING)
    topics: list[InitializeShareGroupStateRequestTopic] = field(
        array(InitializeShareGroupStateRequestTopic)
    )


@struct
class InitializeShareGroupStateResponsePartition:
    """The result for one partition."""

    partition: int = field(INT32)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)


@struct
class InitializeShareGroupStateResponseTopic:
    """The results for one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[InitializeShareGroupStateResponsePartition] = field(
        array(InitializeShareGroupStateResponsePartition)
    )


@message(key=83, versions="0", flexible="0+")
class InitializeShareGroupStateResponse:
    """One result per partition."""

    results: list[InitializeShareGroupStateResponseTopic] = field(
        array(InitializeShareGroupStateResponseTopic)
    )
