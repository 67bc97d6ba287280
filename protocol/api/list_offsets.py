"""ListOffsets (key 2): find the offset of a timestamp, or the first or last offset.

Clients send it to the partition's leader if they have no position (`auto.offset.reset`), to seek to
a time, and to calculate the lag of a group. The timestamp is in ms since 1970, and the response has
the first record at or after it. Negative timestamps have special meanings:

    -1  latest: the high watermark, or the last stable offset for `isolation_level` 1
    -2  earliest: the log start offset             -4  earliest on local disk (KIP-405)
    -3  the record with the largest timestamp      -5  last in tiered storage (KIP-1005)
        (KIP-734)                                  -6  first not uploaded yet (KIP-1023)

If there is no record at or after the timestamp, the response has offset -1 and timestamp -1, and no
error.

    v1   the oldest supported version: one offset per partition, with its timestamp (KIP-79)
    v2   `isolation_level`, `throttle_time_ms` (KIP-98, KIP-124)
    v3   same fields; the broker responds before it throttles (KIP-219)
    v4   `current_leader_epoch`, and `leader_epoch` of the record (KIP-320)
    v5   same fields; the client understands OFFSET_NOT_AVAILABLE (KIP-207)
    v6   flexible (KIP-482)
    v7   same fields; timestamp -3 (KIP-734)
    v8   same fields; timestamp -4 (KIP-405)
    v9   same fields; timestamp -5 (KIP-1005)
    v10  `timeout_ms`, for a search in tiered storage (KIP-1075)
    v11  same fields; timestamp -6 (KIP-1023)

Kafka 4 removed version 0, which returned a list of offsets at segment boundaries (KIP-896).
Encoders omit `leader_epoch` of a response silently in versions that do not have it; Kafka's broker
checks the version instead.
"""

from ..codec import array, field, message, struct
from ..primitives import INT8, INT16, INT32, INT64, STRING

LATEST_TIMESTAMP = -1
EARLIEST_TIMESTAMP = -2
MAX_TIMESTAMP = -3
EARLIEST_LOCAL_TIMESTAMP = -4
LATEST_TIERED_TIMESTAMP = -5
EARLIEST_PENDING_UPLOAD_TIMESTAMP = -6


@struct
class ListOffsetsRequestPartition:
    """One partition and a timestamp: ms since 1970, or one of the constants above."""

    partition_index: int = field(INT32)
    current_leader_epoch: int = field(INT32, "4+", default=-1, ignorable=True)
    timestamp: int = field(INT64)


@struct
class ListOffsetsRequestTopic:
    """One topic and its partitions."""

    name: str = field(STRING)
    partitions: list[ListOffsetsRequestPartition] = field(array(ListOffsetsRequestPartition))


@message(key=2, versions="1-11", flexible="6+")
class ListOffsetsRequest:
    """Find the offsets of these timestamps; `replica_id` is -1 for a consumer.

    Kafka declares no default for `replica_id`, which makes it 0, a valid broker id. Here it is -1,
    so that a client that omits it is not taken for broker 0.
    """

    replica_id: int = field(INT32, default=-1)
    isolation_level: int = field(INT8, "2+", default=0, ignorable=True)
    """A broker that lacks this field has no transactions either."""
    topics: list[ListOffsetsRequestTopic] = field(array(ListOffsetsRequestTopic))
    timeout_ms: int = field(INT32, "10+", default=0, ignorable=True)


@struct
class ListOffsetsResponsePartition:
    """The offset, timestamp and leader epoch of the record; all -1 if there is none."""

    partition_index: int = field(INT32)
    error_code: int = field(INT16)
    timestamp: int = field(INT64, default=-1)
    offset: int = field(INT64, default=-1)
    leader_epoch: int = field(INT32, "4+", default=-1, ignorable=True)


@struct
class ListOffsetsResponseTopic:
    """The results for one topic."""

    name: str = field(STRING)
    partitions: list[ListOffsetsResponsePartition] = field(array(ListOffsetsResponsePartition))


@message(key=2, versions="1-11", flexible="6+")
class ListOffsetsResponse:
    """The offset found for the timestamp of each partition in the request."""

    throttle_time_ms: int = field(INT32, "2+", default=0, ignorable=True)
    topics: list[ListOffsetsResponseTopic] = field(array(ListOffsetsResponseTopic))
