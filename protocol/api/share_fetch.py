"""ShareFetch (key 78): acquire records for a member of a share group, and acknowledge others.

The requests of a member to a broker form a share session, which remembers the partitions. Epoch 0
opens it, each request adds 1, and -1 closes it. Kafka 4.1 removed version 0.

    v1  share groups (KIP-932)
    v2  `share_acquire_mode` (KIP-1206); renewal of locks (KIP-1222)

Two tagged fields are minikafka's own. For `claims`, see `protocol/claims.py`; for
`accepts_while_waiting`, see `broker/share/fetch.py`.
"""

from ..codec import array, field, message, struct
from ..primitives import BOOLEAN, INT8, INT16, INT32, INT64, RECORDS, STRING, UUID, Buffer
from ..schema import ZERO

OPEN_EPOCH = 0
CLOSE_EPOCH = -1

BATCH_OPTIMIZED, RECORD_LIMIT = range(2)
"""The values of `share_acquire_mode`: whole batches, or at most `max_records` records."""


@struct
class ShareFetchRequestBatch:
    """Offsets from first to last, with one type for all or for each; see `share_acknowledge`."""

    first_offset: int = field(INT64)
    last_offset: int = field(INT64)
    acknowledge_types: list[int] = field(array(INT8))


@struct
class ShareFetchRequestPartition:
    """A partition to add to the session, or one with acknowledgements."""

    partition_index: int = field(INT32)
    acknowledgement_batches: list[ShareFetchRequestBatch] = field(
        array(ShareFetchRequestBatch), default=ZERO
    )


@struct
class ShareFetchRequestTopic:
    """The partitions of one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[ShareFetchRequestPartition] = field(array(ShareFetchRequestPartition))


@struct
class ShareFetchRequestForgottenTopic:
    """Partitions to remove from the session."""

    topic_id: bytes = field(UUID)
    partitions: list[int] = field(array(INT32))


@struct
class ShareFetchRequestClaim:
    """The only offsets to acquire in a partition of the session."""

    topic_id: bytes = field(UUID)
    partition_index: int = field(INT32)
    offsets: list[int] = field(array(INT64))


@message(key=78, versions="1-2", flexible="0+")
class ShareFetchRequest:
    """Acknowledge records, then wait for records of the session's partitions."""

    group_id: str | None = field(STRING, nullable="0+", default=None)
    member_id: str | None = field(STRING, nullable="0+")
    share_session_epoch: int = field(INT32)
    max_wait_ms: int = field(INT32)
    min_bytes: int = field(INT32)
    max_bytes: int = field(INT32, default=2**31 - 1)
    max_records: int = field(INT32)
    batch_size: int = field(INT32)
    share_acquire_mode: int = field(INT8, "2+", default=0, ignorable=True)
    is_renew_ack: bool = field(BOOLEAN, "2+", default=False)
    topics: list[ShareFetchRequestTopic] = field(array(ShareFetchRequestTopic))
    forgotten_topics_data: list[ShareFetchRequestForgottenTopic] = field(
        array(ShareFetchRequestForgottenTopic), default=ZERO
    )
    claims: list[ShareFetchRequestClaim] = field(
        array(ShareFetchRequestClaim), "2+", tag=16_000, default=ZERO, ignorable=True
    )


@struct
class ShareFetchResponseLeader:
    """The current leader, if the broker is not the leader; -1 if there is no hint."""

    leader_id: int = field(INT32, default=-1)
    leader_epoch: int = field(INT32, default=-1)


@struct
class ShareFetchResponseAcquiredRecords:
    """Offsets from first to last that are locked for the member."""

    first_offset: int = field(INT64)
    last_offset: int = field(INT64)
    delivery_count: int = field(INT16)


@struct
class ShareFetchResponsePartition:
    """The batches of one partition; they can contain records that were not acquired."""

    partition_index: int = field(INT32)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    acknowledge_error_code: int = field(INT16)
    acknowledge_error_message: str | None = field(STRING, nullable="0+", default=None)
    current_leader: ShareFetchResponseLeader = field(ShareFetchResponseLeader, default=ZERO)
    records: Buffer = field(RECORDS)
    acquired_records: list[ShareFetchResponseAcquiredRecords] = field(
        array(ShareFetchResponseAcquiredRecords)
    )


@struct
class ShareFetchResponseTopic:
    """The results for one topic."""

    topic_id: bytes = field(UUID)
    partitions: list[ShareFetchResponsePartition] = field(array(ShareFetchResponsePartition))


@struct
class ShareFetchResponseNodeEndpoint:
    """The address of a leader that the response names."""

    node_id: int = field(INT32)
    host: str = field(STRING)
    port: int = field(INT32)
    rack: str | None = field(STRING, nullable="0+", default=None)


@message(key=78, versions="1-2", flexible="0+")
class ShareFetchResponse:
    """The acquired records and the results of the acknowledgements."""

    throttle_time_ms: int = field(INT32, default=0)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    acquisition_lock_timeout_ms: int = field(INT32)
    responses: list[ShareFetchResponseTopic] = field(array(ShareFetchResponseTopic))
    node_endpoints: list[ShareFetchResponseNodeEndpoint] = field(
        array(ShareFetchResponseNodeEndpoint), default=ZERO
    )
    accepts_while_waiting: bool = field(BOOLEAN, "2+", tag=16_000, default=False, ignorable=True)
