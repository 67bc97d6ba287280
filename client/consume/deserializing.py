"""Applies a program's deserializers to records. PURE."""

from collections.abc import Callable
from typing import Any

from ..errors import DeserializationError
from ..record import ConsumerRecord, Value

Deserializer = Callable[[bytes], Value]
RecordDeserializer = Callable[[ConsumerRecord], ConsumerRecord]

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


def error_of(record: ConsumerRecord, cause: Exception, remedy: str = "") -> DeserializationError:
    """Return the error for a record at which a deserializer has raised `cause`."""
    where = f"{record.topic}-{record.partition} offset {record.offset}"
    error = DeserializationError(f"{where} cannot be decoded: {cause}{remedy}")
    error.record, error.__cause__ = record, cause
    error.seek_to = (record.topic, record.partition), record.offset + 1
    return error
