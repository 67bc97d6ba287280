"""AlterShareGroupOffsets (key 91): set the start offsets of a share group without members.

v0  share groups (KIP-932)
"""

from ..codec import array, field, message, struct
from ..primitives import INT16, INT32, INT64, STRING, UUID


@struct
class AlterShareGroupOffsetsRequestPartition:
    """The new start offset of one partition."""

    partition_index: int = field(INT32)
    start_offset: int = field(INT64)


@struct
class AlterShareGroupOffsetsRequestTopic:
    """The partitions of one topic."""

    topic_name: str = field(STRING)
    partitions: list[AlterShareGroupOffsetsRequestPartition] = field(
        array(AlterShareGroupOffsetsRequestPartition)
    )


@message(key=91, versions="0", flexible="0+")
class AlterShareGroupOffsetsRequest:
    """Set the start offsets, and forget which records were delivered."""

    group_id: str = field(STRING)
    topics: list[AlterShareGroupOffsetsRequestTopic] = field(
        array(AlterShareGroupOffsetsRequestTopic)
    )


@struct
class AlterShareGroupOffsetsResponsePartition:
    """The result for one partition."""

    partition_index: int = field(INT32)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)


@struct
class AlterShareGroupOffsetsResponseTopic:
    """The results for one topic."""

    topic_name: str = field(STRING)
    topic_id: bytes = field(UUID)
    partitions: list[AlterShareGroupOffsetsResponsePartition] = field(
        array(AlterShareGroupOffsetsResponsePartition)
    )


@message(key=91, versions="0", flexible="0+")
class AlterShareGroupOffsetsResponse:
    """One result per partition."""

    throttle_time_ms: int = field(INT32, default=0)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    responses: list[AlterShareGroupOffsetsResponseTopic] = field(
        array(AlterShareGroupOffsetsResponseTopic)
    )
