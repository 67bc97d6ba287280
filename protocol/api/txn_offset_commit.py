"""TxnOffsetCommit (key 28): store offsets of a consumer group as part of a transaction.

Producers send it to the coordinator of the group. The offsets take effect when the transaction
commits (KIP-98), so that a program which reads, processes and writes handles each record once.

    v0  the group's offsets and the producer
    v1  same fields; the broker responds before it throttles (KIP-219)
    v2  `committed_leader_epoch` (KIP-320)
    v3  flexible (KIP-482); the consumer's membership, so that the coordinator can refuse the
        offsets of former members (KIP-447)
    v4  same fields; the client understands TRANSACTION_ABORTABLE (KIP-890)
    v5  same fields; adds the group to the transaction, without AddOffsetsToTxn (KIP-890)
    v6  topics by id; the client understands STALE_MEMBER_EPOCH (KIP-1319)
"""

from ..codec import array, field, message, struct
from ..primitives import INT16, INT32, INT64, STRING, UUID, ZERO_UUID


@struct
class TxnOffsetCommitRequestPartition:
    """One partition: the offset of the next record to read, and a text that is stored with it."""

    partition_index: int = field(INT32)
    committed_offset: int = field(INT64)
    committed_leader_epoch: int = field(INT32, "2+", default=-1, ignorable=True)
    committed_metadata: str | None = field(STRING, nullable="0+")


@struct
class TxnOffsetCommitRequestTopic:
    """The offsets of one topic, by name up to v5 and by id from v6 on."""

    name: str = field(STRING, "0-5", default="", ignorable=True)
    topic_id: bytes = field(UUID, "6+", default=ZERO_UUID, ignorable=True)
    partitions: list[TxnOffsetCommitRequestPartition] = field(
        array(TxnOffsetCommitRequestPartition)
    )


@message(key=28, versions="0-6", flexible="3+")
class TxnOffsetCommitRequest:
    """Commit offsets of a group when the producer's transaction commits."""

    transactional_id: str = field(STRING)
    group_id: str = field(STRING)
    producer_id: int = field(INT64)
    producer_epoch: int = field(INT16)
    generation_id: int = field(INT32, "3+", default=-1)
    member_id: str = field(STRING, "3+", default="")
    group_instance_id: str | None = field(STRING, "3+", nullable="3+", default=None)
    topics: list[TxnOffsetCommitRequestTopic] = field(array(TxnOffsetCommitRequestTopic))


@struct
class TxnOffsetCommitResponsePartition:
    """The result for one partition."""

    partition_index: int = field(INT32)
    error_code: int = field(INT16)


@struct
class TxnOffsetCommitResponseTopic:
    """The results for one topic, named as in the request."""

    name: str = field(STRING, "0-5", default="", ignorable=True)
    topic_id: bytes = field(UUID, "6+", default=ZERO_UUID, ignorable=True)
    partitions: list[TxnOffsetCommitResponsePartition] = field(
        array(TxnOffsetCommitResponsePartition)
    )


@message(key=28, versions="0-6", flexible="3+")
class TxnOffsetCommitResponse:
    """One result per partition."""

    throttle_time_ms: int = field(INT32, default=0)
    topics: list[TxnOffsetCommitResponseTopic] = field(array(TxnOffsetCommitResponseTopic))
