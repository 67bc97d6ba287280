"""Checks a producer's batch against the configs of its topic: size, timestamps and keys.

The header is enough for most batches. The records are read only in compacted topics, where each
needs a key, if the topic limits their decompressed size, and to name those with a wrong timestamp.
"""

from itertools import islice

from ...protocol.batch import (
    BatchHeader,
)
from ...protocol.compression import (
    TooLarge,
)
from ...protocol.errors import ErrorCode
from ...protocol.primitives import ProtocolError
from ...protocol.records import Record, is_valid_with_keys, iterate_columns
from ..config.topic import TopicConfig
from ..log.index import NO_TIMESTAMP
from ..log.scan import MAX_OPENED_BYTES, check_record_count, open_batch
from .partition import AppendResult

MAX_RECORD_ERRORS = 100
"""Maximum number of invalid records that the response for a batch names."""


def refuse_batch(
    batch: memoryview, header: BatchHeader, config: TopicConfig, now_ms: int
) -> AppendResult | None:
    """Return an error if the topic's options or this broker do not allow a valid batch, or None."""
    if len(batch) > config.max_message_bytes:
        return refuse_large(batch, config)
    if header.base_offset:
        message = f"the base offset of a producer's batch must be 0, not {header.base_offset}"
        return AppendResult(ErrorCode.INVALID_RECORD, message)
    if config.message_timestamp_type != "LogAppendTime":
        message = _timestamp_problem(header, config, now_ms)
        if message is not None:
            refused = AppendResult(ErrorCode.INVALID_TIMESTAMP, message)
            refused.record_errors = _records_out_of_time(batch, header, config, now_ms)
            return refused
    is_limited = header.compression and config.has_record_limit
    return _refuse_records(batch, header, config) if is_limited or config.is_compacted else None


def refuse_large(batch: memoryview, config: TopicConfig) -> AppendResult:
    """Return the error response for a batch that exceeds max.message.bytes."""
    message = f"a batch of {len(batch)} bytes exceeds the limit of {config.max_message_bytes} bytes"
    return AppendResult(ErrorCode.MESSAGE_TOO_LARGE, message)


def refuse_unreadable(error: ProtocolError) -> AppendResult:
    """Return the error response for a batch that cannot be decompressed or decoded."""
    remedy = ", which max.message.bytes can raise" if isinstance(error, TooLarge) else ""
    return AppendResult(ErrorCode.INVALID_RECORD, f"{error}{remedy}")


def _timestamp_problem(header: BatchHeader, config: TopicConfig, now_ms: int) -> str | None:
    """Return an error message if timestamps differ too much from the broker's clock (KIP-937)."""
    ahead_ms = header.max_timestamp - now_ms
    if ahead_ms > config.message_timestamp_after_max_ms:
        return f"a timestamp is {ahead_ms} ms ahead of the broker's clock"
    behind_ms = now_ms - header.base_timestamp
    if behind_ms > config.message_timestamp_before_max_ms and header.base_timestamp != NO_TIMESTAMP:
        return f"a timestamp is {behind_ms} ms behind the broker's clock"
    return None


def _records_out_of_time(
    batch: memoryview, header: BatchHeader, config: TopicConfig, now_ms: int
) -> list[int]:
    """Return the indexes of records with timestamps too far from the broker's clock.

    Only these are refused; a producer may send the others again.
    """
    earliest_ms = now_ms - config.message_timestamp_before_max_ms
    latest_ms = now_ms + config.message_timestamp_after_max_ms
    refused = (
        index
        for index, record in enumerate(open_batch(batch, header))
        if record.timestamp != NO_TIMESTAMP and not earliest_ms <= record.timestamp <= latest_ms
    )
    try:
        return list(islice(refused, MAX_RECORD_ERRORS))
    except ProtocolError:
        return []


def _refuse_records(
    batch: memoryview, header: BatchHeader, config: TopicConfig
) -> AppendResult | None:
    """Return an error if a record is too large, or lacks a key in a compacted topic, or None.

    Compaction could never remove a record without a key.
    """
    max_bytes = config.max_decompressed_message_bytes
    is_limited = header.compression and config.has_record_limit
    keys: list[bytes | None] = []
    try:
        # The same limit with compression as without.
        max_batch_bytes = max(MAX_OPENED_BYTES, config.max_message_bytes)
        check_record_count(header)
        if not is_limited and is_valid_with_keys(batch, header, max_batch_bytes):
            return None
        for columns in iterate_columns(batch, header, max_batch_bytes):
            if is_limited:
                for index, record in enumerate(map(Record, *columns), len(keys)):
                    if record.size_bytes > max_bytes:
                        return _refuse_large_record(index, record, max_bytes)
            keys += columns.keys
    except ProtocolError as error:
        return refuse_unreadable(error)
    if None in keys and config.is_compacted:
        message = "a topic with cleanup.policy=compact requires a key in each record"
        return _invalid_records([index for index, key in enumerate(keys) if key is None], message)
    return None


def _refuse_large_record(index: int, record: Record, max_bytes: int) -> AppendResult:
    message = (
        f"record {index} has {record.size_bytes} bytes, which exceeds the limit of "
        f"{max_bytes} bytes (max.decompressed.message.bytes)"
    )
    return _invalid_records([index], message)


def _invalid_records(indexes: list[int], message: str) -> AppendResult:
    refused = AppendResult(ErrorCode.INVALID_RECORD, message)
    refused.record_errors = indexes[:MAX_RECORD_ERRORS]
    return refused
