"""ReadShareGroupState (key 84): read the state of share partitions.

Brokers send it to the share coordinator. So does `topic copy`, to find a queue's finished jobs.

    v0  share groups (KIP-932)
"""

from base64 import urlsafe_b64encode

from ..codec import array, field, message, struct
from ..primitives import INT8, INT16, INT32, INT64, STRING, UUID

FINISHED_STATES = (2, 4)
"""The values of `delivery_state` for records that are acknowledged or archived."""


def coordinator_key(group_id: str, topic_id: bytes, partition: int) -> str:
    """Return the key of a share partition in FindCoordinator."""
    return f"{group_id}:{urlsafe_b64encode(topic_id).rstrip(b'=').decode()}:{partition}"


@struct
class ReadShareGroupStateRequestPartition:
    """One partition; its leader epoch fences former leaders."""

    partition: int = field(INT32)
    leader_epoch: int = field(INT32)


@struct
class ReadShareGroupStateRequestTopic:
    """The partitions of one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[ReadShareGroupStateRequestPartition] = field(
        array(ReadShareGroupStateRequestPartition)
    )


@message(key=84, versions="0", flexible="0+")
class ReadShareGroupStateRequest:
    """Read the state of these partitions of a group."""

    group_id: str = field(STRING)
    topics: list[ReadShareGroupStateRequestTopic] = field(array(ReadShareGroupStateRequestTopic))


@struct
class ReadShareGroupStateResponseBatch:
    """Records from first to last offset with the same state and delivery count."""

    first_offset: int = field(INT64)
    last_offset: int = field(INT64)
    delivery_state: int = field(INT8)
    delivery_count: int = field(INT16)


@struct
class ReadShareGroupStateResponsePartition:
    """The state of one partition, or an error."""

    partition: int = field(INT32)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    state_epoch: int = field(INT32)
    start_offset: int = field(INT64)
    state_batches: list[ReadShareGroupStateResponseBatch] = field(
        array(ReadShareGroupStateResponseBatch)
    )


@struct
class ReadShareGroupStateResponseTopic:
    """The results for one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[ReadShareGroupStateResponsePartition] = field(
        array(ReadShareGroupStateResponsePartition)
    )


@message(key=84, versions="0", flexible="0+")
class ReadShareGroupStateResponse:
    """One result per partition."""

    results: list[ReadShareGroupStateResponseTopic] = field(array(ReadShareGroupStateResponseTopic))
