"""Fetch (key 1): read record batches from an offset on.

Consumers send it to the partition's leader, or to a replica that the leader recommended (KIP-392).
Followers replicate with the same request and identify themselves by their replica id. The broker
responds when `min_bytes` are available or `max_wait_ms` has passed. With a *fetch session*
(KIP-227), requests and responses contain only the partitions that changed: `session_epoch` 0 starts
a session, -1 does without one, and any other value continues one.

    v4   the oldest supported version: `isolation_level`, `last_stable_offset`, aborted transactions
         (KIP-98)
    v5   `log_start_offset`, of the follower in requests and of the leader in responses (KIP-107)
    v6   same fields; the client understands KAFKA_STORAGE_ERROR (KIP-112)
    v7   fetch sessions: `session_id`, `session_epoch`, forgotten topics (KIP-227)
    v8   same fields; the broker responds before it throttles (KIP-219)
    v9   `current_leader_epoch`: fences clients with outdated metadata (KIP-320)
    v10  same fields; the client supports zstd (KIP-110)
    v11  `rack_id`, `preferred_read_replica`: consumers read from a replica in their rack (KIP-392)
    v12  flexible (KIP-482); `last_fetched_epoch` and `diverging_epoch`, for the truncation of
         followers (KIP-595); `cluster_id`, `current_leader` (KIP-595) and `snapshot_id` (KIP-630)
    v13  `topic_id` instead of the topic's name (KIP-516)
    v14  same fields; the client understands OFFSET_MOVED_TO_TIERED_STORAGE (KIP-405)
    v15  `replica_state`, id and epoch of the follower, instead of `replica_id` (KIP-903)
    v16  `node_endpoints`: the addresses of the leaders in `current_leader` (KIP-951)
    v17  `replica_directory_id` of a voter (KIP-853)
    v18  `high_watermark` of the follower (KIP-1166)

Versions 0 to 3 use record formats that Kafka 4 removed (KIP-896).
`current_leader` and `node_endpoints` are optional hints, so encoders omit them silently in versions
that do not have them; Kafka's broker checks the version before it sets them.
"""

from ..codec import array, field, message, struct
from ..primitives import INT8, INT16, INT32, INT64, RECORDS, STRING, UUID, ZERO_UUID, Buffer
from ..schema import ZERO

MAX_INT32 = 2**31 - 1
ANY_REPLICA_ID = -2
"""The replica id of a fetch that followers answer too: Kafka's "debugging consumer"."""
READ_COMMITTED = 1
"""Isolation level of consumers that skip the records of aborted and open transactions (KIP-98)."""
HIGH_WATERMARK_NOT_SENT = 2**63 - 1
"""Value of `high_watermark` if the follower does not send its own (KIP-1166)."""


@struct
class ReplicaState:
    """The id and broker epoch of the fetching follower; -1 for a consumer."""

    replica_id: int = field(INT32, default=-1)
    replica_epoch: int = field(INT64, default=-1)


@struct
class FetchRequestPartition:
    """One partition: the offset to read from, the maximum size, and the client's leader epoch."""

    partition: int = field(INT32)
    current_leader_epoch: int = field(INT32, "9+", default=-1, ignorable=True)
    fetch_offset: int = field(INT64)
    last_fetched_epoch: int = field(INT32, "12+", default=-1)
    log_start_offset: int = field(INT64, "5+", default=-1, ignorable=True)
    partition_max_bytes: int = field(INT32)
    replica_directory_id: bytes = field(UUID, "17+", tag=0, default=ZERO_UUID, ignorable=True)
    high_watermark: int = field(
        INT64, "18+", tag=1, default=HIGH_WATERMARK_NOT_SENT, ignorable=True
    )


@struct
class FetchRequestTopic:
    """One topic to read, by name up to v12 and by id from v13 on."""

    topic: str = field(STRING, "0-12", default="", ignorable=True)
    topic_id: bytes = field(UUID, "13+", default=ZERO_UUID, ignorable=True)
    partitions: list[FetchRequestPartition] = field(array(FetchRequestPartition))


@struct
class ForgottenTopic:
    """Partitions to remove from the fetch session (KIP-227)."""

    topic: str = field(STRING, "7-12", default="", ignorable=True)
    topic_id: bytes = field(UUID, "13+", default=ZERO_UUID, ignorable=True)
    partitions: list[int] = field(array(INT32))


@message(key=1, versions="4-18", flexible="12+")
class FetchRequest:
    """Read records from these offsets on."""

    cluster_id: str | None = field(
        STRING, "12+", tag=0, nullable="12+", default=None, ignorable=True
    )
    replica_id: int = field(INT32, "0-14", default=-1)
    replica_state: ReplicaState = field(ReplicaState, "15+", tag=1, default=ZERO)
    max_wait_ms: int = field(INT32)
    min_bytes: int = field(INT32)
    max_bytes: int = field(INT32, default=MAX_INT32)
    isolation_level: int = field(INT8, default=0)
    session_id: int = field(INT32, "7+", default=0, ignorable=True)
    session_epoch: int = field(INT32, "7+", default=-1, ignorable=True)
    topics: list[FetchRequestTopic] = field(array(FetchRequestTopic))
    forgotten_topics_data: list[ForgottenTopic] = field(array(ForgottenTopic), "7+", default=ZERO)
    rack_id: str = field(STRING, "11+", default="", ignorable=True)


@struct
class EpochEndOffset:
    """The last epoch that both logs have, and its end offset on the leader; -1: no divergence."""

    epoch: int = field(INT32, default=-1)
    end_offset: int = field(INT64, default=-1)


@struct
class CurrentLeader:
    """The current leader of the partition; -1 if unknown."""

    leader_id: int = field(INT32, default=-1)
    leader_epoch: int = field(INT32, default=-1)


@struct
class SnapshotId:
    """The metadata snapshot to load if the fetch offset is before the log start (KIP-630)."""

    end_offset: int = field(INT64, default=-1)
    epoch: int = field(INT32, default=-1)


@struct
class AbortedTransaction:
    """An aborted transaction: readers skip its records, from `first_offset` to its marker."""

    producer_id: int = field(INT64)
    first_offset: int = field(INT64)


@struct
class FetchResponsePartition:
    """The record batches of one partition, as stored on disk, and the bounds of its log."""

    partition_index: int = field(INT32)
    error_code: int = field(INT16)
    high_watermark: int = field(INT64)
    last_stable_offset: int = field(INT64, default=-1)
    log_start_offset: int = field(INT64, "5+", default=-1, ignorable=True)
    diverging_epoch: EpochEndOffset = field(EpochEndOffset, "12+", tag=0, default=ZERO)
    current_leader: CurrentLeader = field(CurrentLeader, "12+", tag=1, default=ZERO, ignorable=True)
    snapshot_id: SnapshotId = field(SnapshotId, "12+", tag=2, default=ZERO)
    aborted_transactions: list[AbortedTransaction] | None = field(
        array(AbortedTransaction), nullable="4+", default=None
    )
    preferred_read_replica: int = field(INT32, "11+", default=-1)
    records: Buffer | None = field(RECORDS, nullable="0+")


@struct
class FetchResponseTopic:
    """The results for one topic, with the name or id of the request."""

    topic: str = field(STRING, "0-12", default="", ignorable=True)
    topic_id: bytes = field(UUID, "13+", default=ZERO_UUID, ignorable=True)
    partitions: list[FetchResponsePartition] = field(
        array(FetchResponsePartition, accepts_encoded=True)
    )


@struct
class NodeEndpoint:
    """The address of a broker that appears as `current_leader` in this response."""

    node_id: int = field(INT32)
    host: str = field(STRING)
    port: int = field(INT32)
    rack: str | None = field(STRING, nullable="16+", default=None)


@message(key=1, versions="4-18", flexible="12+")
class FetchResponse:
    """The records; in a fetch session, only partitions with new data or other changes."""

    throttle_time_ms: int = field(INT32, default=0)
    error_code: int = field(INT16, "7+", default=0, ignorable=True)
    session_id: int = field(INT32, "7+", default=0)
    responses: list[FetchResponseTopic] = field(array(FetchResponseTopic))
    node_endpoints: list[NodeEndpoint] = field(
        array(NodeEndpoint), "16+", tag=0, default=ZERO, ignorable=True
    )
