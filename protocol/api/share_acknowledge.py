"""ShareAcknowledge (key 79): acknowledge records of a share group without fetching more.

It belongs to the share session that ShareFetch opened. Kafka 4.1 removed version 0.

    v1  share groups (KIP-932)
    v2  renewal of locks (KIP-1222)
"""

from ..codec import array, field, message, struct
from ..primitives import BOOLEAN, INT8, INT16, INT32, INT64, STRING, UUID
from ..schema import ZERO

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
"""The values of `acknowledge_types`. A gap is an offset without a record."""


@struct
class ShareAcknowledgeRequestBatch:
    """Offsets from first to last, with one type for all of them or one type for each."""

    first_offset: int = field(INT64)
    last_offset: int = field(INT64)
    acknowledge_types: list[int] = field(array(INT8))


@struct
class ShareAcknowledgeRequestPartition:
    """The acknowledgements of one partition, in ascending order."""

    partition_index: int = field(INT32)
    acknowledgement_batches: list[ShareAcknowledgeRequestBatch] = field(
        array(ShareAcknowledgeRequestBatch), default=ZERO
    )


@struct
class ShareAcknowledgeRequestTopic:
    """The partitions of one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[ShareAcknowledgeRequestPartition] = field(
        array(ShareAcknowledgeRequestPartition)
    )


@message(key=79, versions="1-2", flexible="0+")
class ShareAcknowledgeRequest:
    """Acknowledge records; session epoch -1 also closes the session."""

    group_id: str | None = field(STRING, nullable="0+", default=None)
    member_id: str | None = field(STRING, nullable="0+")
    share_session_epoch: int = field(INT32)
    is_renew_ack: bool = field(BOOLEAN, "2+", default=False)
    topics: list[ShareAcknowledgeRequestTopic] = field(array(ShareAcknowledgeRequestTopic))


@struct
class ShareAcknowledgeResponseLeader:
    """The current leader, if the broker is not the leader; -1 if there is no hint."""

    leader_id: int = field(INT32, default=-1)
    leader_epoch: int = field(INT32, default=-1)


@struct
class ShareAcknowledgeResponsePartition:
    """The result for one partition."""

    partition_index: int = field(INT32)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    current_leader: ShareAcknowledgeResponseLeader = field(
        ShareAcknowledgeResponseLeader, default=ZERO
    )


@struct
class ShareAcknowledgeResponseTopic:
    """The results for one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[ShareAcknowledgeResponsePartition] = field(
        array(ShareAcknowledgeResponsePartition)
    )


@struct
class ShareAcknowledgeResponseNodeEndpoint:
    """The address of a leader that the response names."""

    node_id: int = field(INT32)
    host: str = field(STRING)
    port: int = field(INT32)
    rack: str | None = field(STRING, nullable="0+", default=None)


@message(key=79, versions="1-2", flexible="0+")
class ShareAcknowledgeResponse:
    """One result per partition."""

    throttle_time_ms: int = field(INT32, default=0)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    acquisition_lock_timeout_ms: int = field(INT32, "2+", default=0, ignorable=True)
    responses: list[ShareAcknowledgeResponseTopic] = field(array(ShareAcknowledgeResponseTopic))
    node_endpoints: list[ShareAcknowledgeResponseNodeEndpoint] = field(
        array(ShareAcknowledgeResponseNodeEndpoint), default=ZERO
    )
