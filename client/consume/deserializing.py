"""Applies a program's deserializers to records. PURE.

A record for which a deserializer raises becomes a DeserializationError. Each kind of consumer has
one rule for it, and first hands out the records that it has deserialized already:

    Consumer       stops the partition there until the program seeks   PartitionState.stop_at
    ShareConsumer  releases the record, and continues behind it        ShareFeed.release_undecodable

The asyncio consumers deserialize in their event loop. The blocking ones deserialize in the caller's
thread, and pass the errors to the loop.
"""

from collections.abc import Callable, Mapping
from typing import Any

from ...protocol.topic_partition import TopicPartition
from ..errors import DeserializationError
from ..record import ConsumerRecord, Value

Deserializer = Callable[[bytes], Value]
type RecordDeserializer = Callable[[ConsumerRecord], ConsumerRecord]
type Originals = dict[tuple[str, int, int], ConsumerRecord]
"""Records with bytes, by topic, partition and offset."""

# Twice as fast as the named tuple's own constructor. The type checker does not know its type.
make_record: Callable[[type[ConsumerRecord], tuple[Any, ...]], ConsumerRecord]
make_record = tuple.__new__  # pyright: ignore[reportUnknownMemberType, reportUnknownVariableType]


def record_deserializer(
    key_deserializer: Deserializer | None, value_deserializer: Deserializer | None
) -> RecordDeserializer | None:
    """Return a function for the records of a `Consumer`, or None if they stay bytes.

    The function raises DeserializationError.
    """

    def deserialize(record: ConsumerRecord) -> ConsumerRecord:
        topic, partition, offset, timestamp, timestamp_type, key, value, headers, epoch = record
        try:
            if key is not None and key_deserializer is not None:
                key = key_deserializer(key)
            if value is not None and value_deserializer is not None:
                value = value_deserializer(value)
        except Exception as cause:  # A program's function may raise anything.
            raise error_of(record, cause, f"; seek to {offset + 1} to go on") from cause
        return make_record(
            ConsumerRecord,
            (topic, partition, offset, timestamp, timestamp_type, key, value, headers, epoch),
        )

    return None if key_deserializer is None and value_deserializer is None else deserialize


def deserialize_batches[Record: ConsumerRecord](
    deserialize: Callable[[Record], Record],
    batches: Mapping[TopicPartition, list[Record]],
    *,
    stops_at_error: bool,
) -> tuple[dict[TopicPartition, list[Record]], list[DeserializationError]]:
    """Return the deserialized records of the partitions that have any, and the errors.

    With `stops_at_error`, the records behind an error in the same partition are left out.
    """
    done: dict[TopicPartition, list[Record]] = {}
    errors: list[DeserializationError] = []
    for name, raws in batches.items():
        records: list[Record] = []
        for raw in raws:
            try:
                records.append(deserialize(raw))
            except DeserializationError as error:
                errors.append(error)
                if stops_at_error:
                    break
        if records:
            done[name] = records
    return done, errors


def error_of(record: ConsumerRecord, cause: Exception, remedy: str = "") -> DeserializationError:
    """Return the error for a record at which a deserializer has raised `cause`."""
    where = f"{record.topic}-{record.partition} offset {record.offset}"
    error = DeserializationError(f"{where} cannot be decoded: {cause}{remedy}")
    error.record, error.__cause__ = record, cause
    error.seek_to = (record.topic, record.partition), record.offset + 1
    return error
