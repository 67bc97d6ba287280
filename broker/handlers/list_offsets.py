"""ListOffsets: the offset for a timestamp, or the start or end of a partition.

For consumers of committed records, the partition ends at the last stable offset. The end of a
former leader's log would rewind them, so the leader first confirms that it has no successor.

On a single Kafka broker, the end includes every acknowledged record. Here, acks=1 is answered
before the flush, and the high watermark moves after it. So a leader that is the only in-sync
replica first waits for that flush, for up to MAX_FLUSH_WAIT_MS.

For a timestamp the log opens the batch that contains the record, since the response is the offset
of a record, not of a batch. If no record has this timestamp or a later one, offset and timestamp
are -1. This can take many milliseconds, and a request may name thousands of partitions. So other
requests run before each look-up by timestamp.

A new leader knows the true high watermark only when its own has reached the start of its leader
epoch. Until then it returns OFFSET_NOT_AVAILABLE for the end offset, for the largest timestamp,
and for timestamps not found below. Followers do not send this request, so every client is treated
as a consumer.
"""

import asyncio
import logging
from collections.abc import Collection
from functools import partial

from ...protocol.api.fetch import READ_COMMITTED
from ...protocol.api.list_offsets import (
    EARLIEST_LOCAL_TIMESTAMP,
    EARLIEST_PENDING_UPLOAD_TIMESTAMP,
    EARLIEST_TIMESTAMP,
    LATEST_TIERED_TIMESTAMP,
    LATEST_TIMESTAMP,
    MAX_TIMESTAMP,
    ListOffsetsRequest,
    ListOffsetsRequestPartition,
    ListOffsetsResponse,
    ListOffsetsResponsePartition,
    ListOffsetsResponseTopic,
)
from ...protocol.errors import ErrorCode
from ...protocol.primitives import ProtocolError
from ..log.files import CorruptLog, StorageError
from ..log.time_lookup import FoundOffset, Walk
from ..replica.manager import ReplicaManager, Unserved
from ..replica.partition import Partition
from ..replica.waiting import wait_for_high_watermark
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..runtime.outcome import outcome
from .shared.topics import look_up, unreadable

log = logging.getLogger("minikafka.list_offsets")

FIRST_VERSION_WITH_NOT_AVAILABLE = 5
MAX_FLUSH_WAIT_MS = 1000
_NOTHING_TIERED = (LATEST_TIERED_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP)
_FIRST_VERSION_OF = {
    MAX_TIMESTAMP: 7,
    EARLIEST_LOCAL_TIMESTAMP: 8,
    LATEST_TIERED_TIMESTAMP: 9,
    EARLIEST_PENDING_UPLOAD_TIMESTAMP: 11,
}


async def handle(
    exchange: Exchange, request: ListOffsetsRequest, context: Context
) -> ListOffsetsResponse:
    """Return the offset for each partition's timestamp; INVALID_REQUEST if one is repeated."""
    await _wait_for_flushes(request, context.replicas)
    unconfirmed = await _unconfirmed(request, context)
    topics: dict[str, dict[int, list[ListOffsetsRequestPartition]]] = {}
    for topic in request.topics:
        for wanted in topic.partitions:
            partitions = topics.setdefault(topic.name, {})
            partitions.setdefault(wanted.partition_index, []).append(wanted)
    return ListOffsetsResponse(
        topics=[
            ListOffsetsResponseTopic(
                name=name,
                partitions=[
                    await _answer(name, wanted[0], exchange.version, request, unconfirmed, context)
                    if len(wanted) == 1
                    else ListOffsetsResponsePartition(
                        partition_index=index, error_code=ErrorCode.INVALID_REQUEST
                    )
                    for index, wanted in partitions.items()
                ],
            )
            for name, partitions in topics.items()
        ]
    )


async def _unconfirmed(request: ListOffsetsRequest, context: Context) -> Collection[Partition]:
    """Return the partitions whose end matters to the request, unless this node still leads them."""
    if request.isolation_level != READ_COMMITTED:
        return ()
    led = {
        partition
        for topic in request.topics
        for wanted in topic.partitions
        if wanted.timestamp != EARLIEST_TIMESTAMP
        if (partition := context.replicas.find(topic.name, wanted.partition_index))
        if partition.is_leader
    }
    return () if await outcome(partial(context.confirmations.confirm, led)) else led


async def _wait_for_flushes(request: ListOffsetsRequest, replicas: ReplicaManager) -> None:
    """Wait briefly for the running flushes; `delete_records` says why it starts its own."""
    if replicas.faults.disk.hangs:
        return
    ends = {
        partition: end_offset
        for topic in request.topics
        for wanted in topic.partitions
        if wanted.timestamp >= 0 or wanted.timestamp in (LATEST_TIMESTAMP, MAX_TIMESTAMP)
        if (partition := replicas.find(topic.name, wanted.partition_index))
        if (end_offset := _end_after_flush(partition))
    }
    deadline_ms = replicas.now_ms() + MAX_FLUSH_WAIT_MS
    for partition, end_offset in ends.items():
        if (left_ms := deadline_ms - replicas.now_ms()) > 0:
            await wait_for_high_watermark(replicas, partition, end_offset, left_ms)


def _end_after_flush(partition: Partition) -> int | None:
    """Return the end of the acknowledged records, if only a flush keeps them from consumers."""
    # A failed write or a truncation may have removed the batch since.
    end_offset = min(partition.early_ack_offset, partition.log.log_end_offset)
    if end_offset <= partition.log.flushed_offset or not partition.is_leader:
        return None
    # Below min.insync.replicas, the high watermark stands still even after the flush.
    if len(partition.isr) > 1 or partition.refuse_few(after_append=False):
        return None
    return end_offset


async def _answer(
    topic: str,
    wanted: ListOffsetsRequestPartition,
    version: int,
    request: ListOffsetsRequest,
    unconfirmed: Collection[Partition],
    context: Context,
) -> ListOffsetsResponsePartition:
    if wanted.timestamp not in (LATEST_TIMESTAMP, EARLIEST_TIMESTAMP):
        await asyncio.sleep(0)
    partition = look_up(topic, wanted.partition_index, context)
    answer = ListOffsetsResponsePartition(partition_index=wanted.partition_index, error_code=0)
    if isinstance(partition, Unserved):
        answer.error_code = partition.error_code
        return answer
    answer.error_code = partition.refuse_as_leader(wanted.current_leader_epoch)
    if partition in unconfirmed:
        answer.error_code = answer.error_code or ErrorCode.NOT_LEADER_OR_FOLLOWER
    if wanted.timestamp < 0 and not _is_known_in(version, wanted.timestamp):
        answer.error_code = ErrorCode.UNSUPPORTED_VERSION
    if not answer.error_code:
        reads_committed = request.isolation_level == READ_COMMITTED
        end_offset = partition.last_stable_offset if reads_committed else partition.high_watermark
        try:
            if not await _find(partition, wanted.timestamp, end_offset, answer):
                answer.error_code = (
                    ErrorCode.OFFSET_NOT_AVAILABLE
                    if version >= FIRST_VERSION_WITH_NOT_AVAILABLE
                    else ErrorCode.LEADER_NOT_AVAILABLE
                )
        except ProtocolError:
            # The producer sent a batch that cannot be decompressed or decoded.
            answer.error_code = ErrorCode.CORRUPT_MESSAGE
        except (CorruptLog, StorageError) as error:
            log.error("cannot look up an offset by timestamp in %s: %s", partition, error)
            answer.error_code = unreadable(partition, error)
    return answer


def _is_known_in(version: int, timestamp: int) -> bool:
    known = timestamp in (LATEST_TIMESTAMP, EARLIEST_TIMESTAMP)
    return known or version >= _FIRST_VERSION_OF.get(timestamp, version + 1)


async def _find(
    partition: Partition, timestamp: int, end_offset: int, answer: ListOffsetsResponsePartition
) -> bool:
    """Write the offset for `timestamp` to `answer`; return False if it is not known yet.

    A new leader does not know the offset if it may be above its current high watermark.
    """
    log, is_end_known = partition.log, partition.is_high_watermark_known
    if timestamp in _NOTHING_TIERED:
        return True
    if timestamp in (LATEST_TIMESTAMP, MAX_TIMESTAMP) and not is_end_known:
        return False
    if timestamp == LATEST_TIMESTAMP:
        answer.offset = end_offset
        answer.leader_epoch = partition.leader_epoch
        return True
    if timestamp in (EARLIEST_TIMESTAMP, EARLIEST_LOCAL_TIMESTAMP):
        answer.offset = log.log_start_offset
        answer.leader_epoch = partition.epochs.epoch_at(log.log_start_offset)
        return True
    found = await _search(partition, timestamp, end_offset)
    if isinstance(found, ErrorCode):
        answer.error_code = found
        return True
    if found is not None:
        answer.offset, answer.timestamp, answer.leader_epoch = found
    return found is not None or is_end_known


async def _search(
    partition: Partition, timestamp: int, end_offset: int
) -> FoundOffset | ErrorCode | None:
    """Search in steps for the record with a timestamp, or with the largest one."""
    walk, leader_epoch = Walk(), partition.leader_epoch
    best: FoundOffset | None = None
    while True:
        if timestamp == MAX_TIMESTAMP:
            found = partition.log.max_timestamp(end_offset, walk)
        else:
            found = partition.log.offset_for_time(timestamp, end_offset, walk)
        if found is not None and (best is None or found.timestamp > best.timestamp):
            best = found
        if not walk.is_paused:
            return best
        await asyncio.sleep(0)
        if partition.refuse_as_leader(leader_epoch):
            return ErrorCode.NOT_LEADER_OR_FOLLOWER
