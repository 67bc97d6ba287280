"""What the fetches of consumers and of followers share: the responses without records."""

import logging

from ....protocol.api.fetch import (
    CurrentLeader,
    EpochEndOffset,
    FetchRequestPartition,
    FetchResponse,
    FetchResponsePartition,
    NodeEndpoint,
)
from ....protocol.errors import ErrorCode
from ...log.files import CorruptLog, StorageError
from ...log.holes import KnownHole
from ...log.log import OffsetOutOfRange
from ...replica.partition import Partition
from ...requests.context import Context
from ...requests.exchange import Exchange
from .topics import LeaderHints, unreadable

MAX_WAIT_MS = 3_600_000
FIRST_VERSION_WITH_ENDPOINTS = 16
NO_OFFSET = -1
READ_ERRORS = (OffsetOutOfRange, CorruptLog, StorageError)
_OTHER_LEADER = frozenset(
    map(int, (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH))
)
_NO_SUCH_TOPIC = (
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.UNKNOWN_TOPIC_ID,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED,
)
log = logging.getLogger("minikafka.fetch")


def refusal(
    asked: FetchRequestPartition, error_code: ErrorCode, log_start_offset: int = NO_OFFSET
) -> FetchResponsePartition:
    """Return the response for a partition with an error."""
    return FetchResponsePartition(
        partition_index=asked.partition,
        error_code=error_code,
        high_watermark=NO_OFFSET,
        log_start_offset=log_start_offset,
        aborted_transactions=[] if error_code in _NO_SUCH_TOPIC else None,  # As Kafka does.
        records=b"",
    )


def failed_read(
    asked: FetchRequestPartition,
    partition: Partition,
    error: OffsetOutOfRange | CorruptLog | StorageError,
) -> FetchResponsePartition:
    """Return the response after one of READ_ERRORS; log and count those of the disk."""
    if isinstance(error, OffsetOutOfRange):
        return refusal(asked, ErrorCode.OFFSET_OUT_OF_RANGE, partition.log.log_start_offset)
    if not isinstance(error, KnownHole):  # The repair warns of it, at intervals.
        log.error("cannot read %s at offset %d: %s", partition, asked.fetch_offset, error)
    partition.counters.failed_fetches += 1
    return refusal(asked, unreadable(partition, error))


def diverging(partition: Partition, epoch: int, end_offset: int) -> FetchResponsePartition:
    """Return a response with the offset at which the reader's log diverges from ours (KIP-595)."""
    return FetchResponsePartition(
        partition_index=partition.index,
        error_code=ErrorCode.NONE,
        high_watermark=partition.high_watermark,
        last_stable_offset=partition.last_stable_offset,
        log_start_offset=partition.log.log_start_offset,
        diverging_epoch=EpochEndOffset(epoch=epoch, end_offset=end_offset),
        records=b"",
    )


def add_leaders(response: FetchResponse, exchange: Exchange, context: Context) -> None:
    """Add to the response the leaders of partitions that this node does not lead (KIP-951)."""
    if exchange.version < FIRST_VERSION_WITH_ENDPOINTS:
        return
    hints = LeaderHints(exchange, context)
    for topic in response.responses:
        for partition in topic.partitions:
            if partition.error_code in _OTHER_LEADER:
                index = partition.partition_index
                leader_id, epoch = hints.leader_of(topic.topic, topic.topic_id, index)
                partition.current_leader = CurrentLeader(leader_id=leader_id, leader_epoch=epoch)
    response.node_endpoints = [
        NodeEndpoint(node_id=each.node_id, host=each.host, port=each.port)
        for each in hints.endpoints()
    ]
