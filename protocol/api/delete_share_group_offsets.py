"""DeleteShareGroupOffsets (key 92): delete offsets of a share group without members.

v0  share groups (KIP-932)
"""

from ..codec import array, field, message, struct
from ..primitives import INT16, INT32, STRING, UUID


@struct
class DeleteShareGroupOffsetsRequestTopic:
    """One topic."""

    topic_name: str = field(STRING)


@message(key=92, versions="0", flexible="0+")
class DeleteShareGroupOffsetsRequest:
    """Delete the group's state for these topics."""

    group_id: str = field(STRING)
    topics: list[DeleteShareGroupOffsetsRequestTopic] = field(
        array(DeleteShareGroupOffsetsRequestTopic)
    )


@struct
class DeleteShareGroupOffsetsResponseTopic:
    """The result for one topic."""

    topic_name: str = field(STRING)
    topic_id: bytes = field(UUID)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)


@message(key=92, versions="0", flexible="0+")
class DeleteShareGroupOffsetsResponse:
    """One result per topic."""

    throttle_time_ms: int = field(INT32, default=0)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    responses: list[DeleteShareGroupOffsetsResponseTopic] = field(
        array(DeleteShareGroupOffsetsResponseTopic)
    )
