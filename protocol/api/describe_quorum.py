"""DescribeQuorum (key 55): describe the controllers and their replication progress.

Admin clients send it to the controller, or to any broker, which forwards it. The only valid
partition is partition 0 of `__cluster_metadata`.

    v0   leader, epoch, high watermark, and the log end of each voter and observer (KIP-595)
    v1   when each of them last fetched, and when it had last caught up (KIP-836)
    v2   directory ids, addresses, and error messages (KIP-853)
"""

from collections.abc import Iterable, Mapping

from ..codec import array, field, message, struct
from ..primitives import INT16, INT32, INT64, STRING, UINT16, UUID, ZERO_UUID


@struct
class RequestPartitionData:
    """One partition whose quorum is described; only partition 0 is valid."""

    partition_index: int = field(INT32)


@struct
class RequestTopicData:
    """One topic, which must be `__cluster_metadata`, and its partitions to describe."""

    topic_name: str = field(STRING)
    partitions: list[RequestPartitionData] = field(array(RequestPartitionData))


@message(key=55, versions="0-2", flexible="0+")
class DescribeQuorumRequest:
    """Describe the quorum of these partitions."""

    topics: list[RequestTopicData] = field(array(RequestTopicData))


@struct
class ReplicaState:
    """One voter or observer, as known to the leader; timestamps are the leader's, -1 if unknown."""

    replica_id: int = field(INT32)
    replica_directory_id: bytes = field(UUID, "2+", default=ZERO_UUID, ignorable=True)
    log_end_offset: int = field(INT64)
    last_fetch_timestamp: int = field(INT64, "1+", default=-1, ignorable=True)
    last_caught_up_timestamp: int = field(INT64, "1+", default=-1, ignorable=True)


@struct
class PartitionData:
    """The quorum of one partition."""

    partition_index: int = field(INT32)
    error_code: int = field(INT16)
    error_message: str | None = field(STRING, "2+", nullable="2+", default=None, ignorable=True)
    leader_id: int = field(INT32)
    leader_epoch: int = field(INT32)
    high_watermark: int = field(INT64)
    current_voters: list[ReplicaState] = field(array(ReplicaState))
    observers: list[ReplicaState] = field(array(ReplicaState))


@struct
class TopicData:
    """The quorums of one topic."""

    topic_name: str = field(STRING)
    partitions: list[PartitionData] = field(array(PartitionData))


@struct
class Listener:
    """One address of a voter."""

    name: str = field(STRING)
    host: str = field(STRING)
    port: int = field(UINT16)


@struct
class Node:
    """One voter and its addresses."""

    node_id: int = field(INT32)
    listeners: list[Listener] = field(array(Listener))


@message(key=55, versions="0-2", flexible="0+")
class DescribeQuorumResponse:
    """The requested quorums, or one error for the whole request."""

    error_code: int = field(INT16)
    error_message: str | None = field(STRING, "2+", nullable="2+", default=None, ignorable=True)
    topics: list[TopicData] = field(array(TopicData))
    nodes: list[Node] = field(array(Node), "2+", ignorable=True)


def missing_votes(
    voters: Mapping[int, int], observers: Iterable[tuple[int, int]]
) -> tuple[int, ...]:
    """Return the voters that run with a new disk, which is only an observer (KIP-853).

    Such an observer has the id of a voter, and has fetched more recently. Both arguments give the
    time of the last fetch for each id.
    """
    found = (each for each, fetched_ms in observers if fetched_ms > voters.get(each, fetched_ms))
    return tuple(dict.fromkeys(found))
