"""Appending as leader: the batches of producers and coordinators, and transaction markers.

    append                   checks a batch in Kafka's order, assigns its offset, and stages it
    Partition.write          writes all staged batches at the end of an event
    Partition.acks_outcome   with acks=all: whether the high watermark has passed the batch

A batch is refused if this node does not lead, if too few replicas are in sync, if it is damaged, if
the topic does not allow it (`batch_checks.py`), or if it lacks the next sequence number or the
permission of its transaction's coordinator (`producers.py`). A duplicate gets the offsets of its
original.

A batch is stored as it came, unless it must be compressed again: with the codec of the topic's
`compression.type`, or because it has linked lz4 blocks, which Java clients cannot read.
"""

from ...protocol.batch import (
    HEADER_BYTES,
    LOG_APPEND_TIME_BIT,
    TRANSACTIONAL_BIT,
    BatchHeader,
    InvalidBatch,
    assign_offset,
    header_at,
    read_header,
    restore_create_time,
    stamp_log_append_time,
    validate_batch,
)
from ...protocol.compression import MAX_DECOMPRESSED_BYTES, CompressionType, has_linked_blocks
from ...protocol.errors import ErrorCode
from ...protocol.markers import Marker, build_marker
from ...protocol.primitives import NO_EPOCH, ProtocolError
from .batch_checks import refuse_batch, refuse_large, refuse_unreadable
from .partition import AppendResult, Partition
from .producers import SentBatch

ALL_ACKS = -1


class OutOfOrder(AppendResult):
    """The result for a batch that lacks the next sequence number, whether or not it is deferred."""

    __slots__ = ()


def append(
    partition: Partition, batch: memoryview, now_ms: int, acks: int = ALL_ACKS
) -> AppendResult:
    """Check a producer's batch, assign its offset, and stage it for the next `Partition.write`.

    Returns its offsets or an error. To *stage* a batch is to queue it in memory, so that one write
    serves several batches. The offset and the leader epoch are written into `batch`, which must
    stay unchanged until then. `now_ms` is wall clock time.
    """
    if not partition.is_leader or partition.role.in_sync is not None:
        error = _refuse_append(partition, acks)
        if error:
            return AppendResult(error)
    try:
        header = validate_batch(batch)
    except InvalidBatch as error:
        return AppendResult(error.error_code, str(error))
    refused = refuse_batch(batch, header, partition.config, now_ms)
    if refused is not None:
        # The topic's limits may have changed since the original was written. A refusal would make
        # the producer send those records again in other batches, so unlike Kafka, we confirm them.
        earlier = partition.producers.check(header)
        return _duplicate(partition, earlier) if isinstance(earlier, SentBatch) else refused
    # A batch that arrives after its transaction has ended would open one that no coordinator knows.
    # That would never get a marker, and read_committed consumers would stop there (KIP-890; chapter
    # 12).
    if header.attributes & TRANSACTIONAL_BIT and not partition.producers.is_admitted(header):
        message = f"producer {header.producer_id} has no open transaction with {partition}"
        return AppendResult(ErrorCode.INVALID_TXN_STATE, message)
    if header.producer_id >= 0:
        # A producer that gets no response sends its batch again. If we have that batch, it gets
        # the offsets of the original, and nothing is stored twice (KIP-98; chapter 5).
        outcome = partition.producers.check(header, is_new=_knows_all_producers(partition))
        if isinstance(outcome, SentBatch):
            return _duplicate(partition, outcome)
        if outcome:
            return _refuse_sequence(partition, header, outcome)
    if partition.codec is not None and partition.codec != header.compression:
        return _stage_recompressed(partition, batch, header, partition.codec, now_ms)
    if header.compression == CompressionType.lz4 and has_linked_blocks(batch[HEADER_BYTES:]):
        return _stage_recompressed(partition, batch, header, header.compression, now_ms)
    return _stage(partition, batch, header, now_ms)


def _refuse_sequence(partition: Partition, header: BatchHeader, error: ErrorCode) -> AppendResult:
    reason, is_out_of_order = error.message, error is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    is_new = _knows_all_producers(partition)
    if is_out_of_order and partition.producers.defer(header, is_new=is_new):
        # All producers retry after this error, and know from it that the batch is not stored.
        error, reason = ErrorCode.NOT_ENOUGH_REPLICAS, "an earlier batch has to be sent again first"
    message = (
        f"{partition}: producer {header.producer_id} with epoch {header.producer_epoch} "
        f"sent sequence {header.base_sequence}: {reason}"
    )
    return (OutOfOrder if is_out_of_order else AppendResult)(error, message)


def _knows_all_producers(partition: Partition) -> bool:
    """Whether the partition still has the state of every producer that has ever written to it.

    If so, an unknown producer is new, and must begin at sequence 0. State can be lost through
    retention, compaction, expiry, an unclean election, or a recreation of the topic.
    """
    lacks_batches = partition.log.log_start_offset or partition.purged_offset
    is_unclean = partition.elections.unclean_epoch != NO_EPOCH
    is_lost = lacks_batches or partition.is_recreated or is_unclean
    return not is_lost and not partition.producers.has_forgotten


def append_internal(partition: Partition, batch: memoryview, now_ms: int) -> AppendResult:
    """Queue a batch for writing that a coordinator on this node has built for its internal topic.

    The batch is not validated again. It may belong to a producer's transaction, as when the group
    coordinator commits offsets for it. As in Kafka, all such batches have sequence 0, so the
    producer's epoch is checked, but not its sequence.
    """
    header = read_header(batch)
    error = _refuse_append(partition, ALL_ACKS)
    if header.attributes & TRANSACTIONAL_BIT and not error:
        error = partition.producers.check_epoch(header)
        if not error and not partition.producers.is_admitted(header):
            error = ErrorCode.INVALID_TXN_STATE
    if error:
        return AppendResult(error)
    if len(batch) > partition.config.max_message_bytes:
        return refuse_large(batch, partition.config)
    if partition.codec is not None and partition.codec != header.compression:
        return _stage_recompressed(partition, batch, header, partition.codec, now_ms)
    return _stage(partition, batch, header, now_ms)


def append_marker(
    partition: Partition, producer: tuple[int, int], marker: Marker, now_ms: int, version: int = 0
) -> AppendResult:
    """Queue the commit or abort marker of a producer's transaction for writing.

    `producer` is (id, epoch). `version` is the version of the transaction protocol, which decides
    the epochs that are accepted: see `producers.py`.
    """
    error = _refuse_append(partition, ALL_ACKS)
    error = error or partition.producers.check_marker(*producer, marker, version)
    if error:
        return AppendResult(error)
    offset, leader_epoch = partition.log.log_end_offset, partition.leader_epoch
    batch = memoryview(build_marker(marker, *producer, now_ms, offset, leader_epoch))
    header = read_header(batch)
    partition.log.stage(batch, header)
    partition.end_transaction(header, marker, now_ms)
    result = AppendResult()
    result.base_offset, result.next_offset = offset, header.next_offset
    result.leader_epoch = leader_epoch
    partition.staged.append(result)
    return result


def _refuse_append(partition: Partition, acks: int) -> ErrorCode:
    if not partition.is_leader:
        return ErrorCode.NOT_LEADER_OR_FOLLOWER
    # With too few replicas in sync, the batch could not be acknowledged. Refusing it before the
    # write tells the producer for certain that it is not stored (chapter 8).
    return partition.refuse_few(after_append=False) if acks == ALL_ACKS else ErrorCode.NONE


def _stage(
    partition: Partition, batch: memoryview, header: BatchHeader, now_ms: int
) -> AppendResult:
    result, base_offset = AppendResult(), partition.log.log_end_offset
    result.base_offset = base_offset
    result.next_offset = base_offset + header.last_offset_delta + 1
    result.leader_epoch = partition.leader_epoch
    # The epoch names the leader that chose this offset. Followers need it to find where their logs
    # differ after an election (KIP-101). The checksum covers neither field, so it stays valid.
    assign_offset(batch, base_offset, partition.leader_epoch)
    if partition.is_stamped:
        stamp_log_append_time(batch, now_ms)
        header = read_header(batch)
        result.log_append_time_ms = now_ms
    elif header.attributes & LOG_APPEND_TIME_BIT:  # Set by the producer, against the topic.
        restore_create_time(batch)
        header = read_header(batch)
    partition.log.stage(batch, header_at(header, base_offset))
    counters = partition.counters
    counters.batches_in += 1
    counters.records_in += result.next_offset - base_offset
    counters.bytes_in += len(batch)
    if header.producer_id >= 0:
        partition.producers.append(header, base_offset, now_ms)
    partition.staged.append(result)
    return result


def _stage_recompressed(
    partition: Partition, batch: memoryview, header: BatchHeader, codec: int, now_ms: int
) -> AppendResult:
    from ...protocol.rewrite import recompress  # Imported late because few batches need it.

    try:
        level = partition.config.compression_level
        max_bytes = max(MAX_DECOMPRESSED_BYTES, partition.config.max_message_bytes)
        packed = memoryview(recompress(batch, header, codec, level, max_bytes))
    except ProtocolError as error:
        return refuse_unreadable(error)
    if len(packed) > partition.config.max_message_bytes and codec != header.compression:
        return refuse_large(packed, partition.config)
    return _stage(partition, packed, read_header(packed), now_ms)


def _duplicate(partition: Partition, original: SentBatch) -> AppendResult:
    """Return the result for a batch that repeats `original`: the offsets of that batch."""
    result = AppendResult()
    result.base_offset = original.base_offset
    # The original may not be replicated yet, so the duplicate waits for the high watermark too.
    result.next_offset = original.last_offset + 1
    result.leader_epoch = partition.leader_epoch
    if partition.is_stamped:
        result.log_append_time_ms = original.seen_ms
    if original.last_offset >= partition.log.written_offset:
        # The original is only staged. If its write fails, this result must fail as well.
        partition.staged.append(result)
    return result
