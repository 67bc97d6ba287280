"""DeleteRecords: move the start of partitions to a later offset (KIP-107).

The new start is on disk before the response; retention deletes the segments below it later.
Followers learn the new start with their next fetch. So the low watermark in the response is the
leader's start; Kafka waits for the replicas and returns their minimum. Only the disk is awaited,
and the request's timeout has no effect.

    internal topic                             INVALID_TOPIC_EXCEPTION
    this broker is not the leader              NOT_LEADER_OR_FOLLOWER
    unknown partition                          UNKNOWN_TOPIC_OR_PARTITION
    the request has another topic's id         UNKNOWN_TOPIC_ID
    the topic is only compacted                POLICY_VIOLATION
    offset above the high watermark, or < -1   OFFSET_OUT_OF_RANGE
    a new leader cannot tell that yet          LEADER_NOT_AVAILABLE, so that clients try again
    offset below the start                     no error, no effect
"""

import logging

from ...protocol.api.delete_records import (
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsResponsePartition,
    DeleteRecordsResponseTopic,
)
from ...protocol.errors import ErrorCode
from ...protocol.primitives import NO_EPOCH, ZERO_UUID
from ..coordinator.registry import INTERNAL_TOPICS
from ..log.files import StorageError, StorageFailed
from ..replica.deleting import TO_HIGH_WATERMARK
from ..replica.manager import Unserved
from ..replica.partition import Partition
from ..requests.context import Context
from ..requests.exchange import Exchange
from .shared.topics import look_up

NO_LOW_WATERMARK = -1

log = logging.getLogger("minikafka.delete_records")


async def handle(
    exchange: Exchange, request: DeleteRecordsRequest, context: Context
) -> DeleteRecordsResponse:
    """Raise the start offset of each partition; return one result per partition.

    If a partition is repeated, its last offset counts.
    """
    del exchange
    offsets: dict[str, dict[int, int]] = {}
    for topic in request.topics:
        for each in topic.partitions:
            offsets.setdefault(topic.name, {})[each.partition_index] = each.offset
    await _flush_acknowledged(offsets, context)
    ids = _topic_ids(request)
    response = DeleteRecordsResponse(topics=[])
    wanted: list[tuple[Partition, int]] = []
    answers: list[DeleteRecordsResponsePartition] = []
    for name, partitions in offsets.items():
        topic_answer = DeleteRecordsResponseTopic(name=name, partitions=[])
        response.topics.append(topic_answer)
        for index, offset in partitions.items():
            found = _find(name, index, offset, context)
            if isinstance(found, Partition) and ids.get(name) not in (None, found.topic_id):
                found = ErrorCode.UNKNOWN_TOPIC_ID
            answer = DeleteRecordsResponsePartition(
                partition_index=index,
                low_watermark=NO_LOW_WATERMARK,
                error_code=found if isinstance(found, ErrorCode) else ErrorCode.NONE,
            )
            topic_answer.partitions.append(answer)
            if isinstance(found, Partition):
                wanted.append((found, offset))
                answers.append(answer)
    codes = await _delete(wanted, context)
    for (partition, _), answer, code in zip(wanted, answers, codes, strict=True):
        answer.error_code = code
        if not code:
            answer.low_watermark = partition.log.log_start_offset
    return response


async def _flush_acknowledged(offsets: dict[str, dict[int, int]], context: Context) -> None:
    """Wait for the flush of records to delete: acks=1 comes before it, the high watermark after.

    ListOffsets waits for the high watermark instead, and only briefly. That is not enough here: on
    a slow disk, the deletion would miss acknowledged records. And ListOffsets cannot flush as this
    does, because monitors call it so often that it would double the flushes.
    """
    unflushed: list[Partition] = []
    for name, partitions in offsets.items():
        for index, offset in partitions.items():
            if (found := context.replicas.find(name, index)) and found.is_leader:
                written_offset = found.log.written_offset
                end_offset = written_offset if offset == TO_HIGH_WATERMARK else offset
                if found.log.flushed_offset < end_offset <= written_offset:
                    unflushed.append(found)
    try:
        if unflushed:
            await context.replicas.flush(*unflushed)
    except StorageFailed as error:
        context.replicas.on_failure(error)


def _topic_ids(request: DeleteRecordsRequest) -> dict[str, bytes]:
    return {each.name: each.expected_id for each in request.topics if each.expected_id != ZERO_UUID}


def _find(topic: str, index: int, offset: int, context: Context) -> Partition | ErrorCode:
    if topic in INTERNAL_TOPICS:
        return ErrorCode.INVALID_TOPIC_EXCEPTION
    found = look_up(topic, index, context)
    if isinstance(found, Unserved):
        return found.error_code
    if not context.replicas.lease.is_valid:  # A successor would not know of the deletion.
        return ErrorCode.NOT_LEADER_OR_FOLLOWER
    return found.refuse_as_leader(NO_EPOCH) or _refuse_as_new_leader(found, offset) or found


def _refuse_as_new_leader(partition: Partition, offset: int) -> ErrorCode:
    """Return an error if the previous leader may have had a high watermark that allows more."""
    is_above = partition.high_watermark < offset <= partition.log.log_end_offset
    if (is_above or offset == TO_HIGH_WATERMARK) and not partition.is_high_watermark_known:
        return ErrorCode.LEADER_NOT_AVAILABLE
    return ErrorCode.NONE


async def _delete(wanted: list[tuple[Partition, int]], context: Context) -> list[ErrorCode]:
    try:
        return await context.housekeeping.delete_records(wanted)
    except StorageError as error:
        log.error(
            "cannot save the new log start offsets: %s; deleted records may reappear after a "
            "restart",
            error,
        )
        if isinstance(error, StorageFailed):
            context.replicas.on_failure(error)
        return [ErrorCode.KAFKA_STORAGE_ERROR] * len(wanted)
