"""ReadShareGroupStateSummary (key 87): read the start offsets of share partitions.

Brokers send it to the share coordinator; clients do not.

    v0  share groups (KIP-932)
    v1  `delivery_complete_count` (KIP-1226)
"""

from ..codec import array, field, message, struct
from ..primitives import INT16, INT32, INT64, STRING, UUID


@struct
class ReadShareGroupStateSummaryRequestPartition:
    """One partition."""

    partition: int = field(INT32)
    leader_epoch: int = field(INT32)


@struct
class ReadShareGroupStateSummaryRequestTopic:
    """The partitions of one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[ReadShareGroupStateSummaryRequestPartition] = field(
        array(ReadShareGroupStateSummaryRequestPartition)
    )


@message(key=87, versions="0-1", flexible="0+")
class ReadShareGroupStateSummaryRequest:
    """Read the state of these partitions of a group, without its batches."""

    group_id: str = field(STRING)
    topics: list[ReadShareGroupStateSummaryRequestTopic] = field(
        array(ReadShareGroupStateSummaryRequestTopic)
    )


@struct
class ReadShareGroupStateSummaryResponsePartition:
    """The epochs and the start offset of one partition, or an error."""

    partition: int = field(INT32)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    state_epoch: int = field(INT32)
    leader_epoch: int = field(INT32)
    start_offset: int = field(INT64)
    delivery_complete_count: int = field(INT32, "1+", default=-1, ignorable=True)


@struct
class ReadShareGroupStateSummaryResponseTopic:
    """The results for one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[ReadShareGroupStateSummaryResponsePartition] = field(
        array(ReadShareGroupStateSummaryResponsePartition)
    )


@message(key=87, versions="0-1", flexible="0+")
class ReadShareGroupStateSummaryResponse:
    """One result per partition."""

    results: list[ReadShareGroupStateSummaryResponseTopic] = field(
        array(ReadShareGroupStateSummaryResponseTopic)
    )
