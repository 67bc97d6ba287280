"""DeleteRecords (key 21): delete the records before an offset (KIP-107).

Admin clients send it to the leader of each partition. Kafka Streams uses it to delete records of
its internal topics after reading them.

    v0   partitions and offsets (KIP-107)
    v1   same fields; the broker responds before it throttles (KIP-219)
    v2   flexible (KIP-482)

The tagged field `expected_id` is minikafka's own, and other brokers skip it. It keeps a late
request away from a new topic with the same name.
"""

from ..codec import array, field, message, struct
from ..primitives import INT16, INT32, INT64, STRING, UUID, ZERO_UUID


@struct
class DeleteRecordsRequestPartition:
    """One partition and its new log start offset; -1 is the high watermark."""

    partition_index: int = field(INT32)
    offset: int = field(INT64)


@struct
class DeleteRecordsRequestTopic:
    """One topic, and the partitions whose records are deleted."""

    name: str = field(STRING)
    partitions: list[DeleteRecordsRequestPartition] = field(array(DeleteRecordsRequestPartition))
    expected_id: bytes = field(UUID, "2+", tag=16_000, default=ZERO_UUID, ignorable=True)


@message(key=21, versions="0-2", flexible="2+")
class DeleteRecordsRequest:
    """Delete the records before these offsets."""

    topics: list[DeleteRecordsRequestTopic] = field(array(DeleteRecordsRequestTopic))
    timeout_ms: int = field(INT32)


@struct
class DeleteRecordsResponsePartition:
    """The lowest log start offset of all replicas of one partition; -1 with an error."""

    partition_index: int = field(INT32)
    low_watermark: int = field(INT64)
    error_code: int = field(INT16)


@struct
class DeleteRecordsResponseTopic:
    """The results for one topic."""

    name: str = field(STRING)
    partitions: list[DeleteRecordsResponsePartition] = field(array(DeleteRecordsResponsePartition))


@message(key=21, versions="0-2", flexible="2+")
class DeleteRecordsResponse:
    """One result per partition in the request."""

    throttle_time_ms: int = field(INT32, default=0)
    topics: list[DeleteRecordsResponseTopic] = field(array(DeleteRecordsResponseTopic))
