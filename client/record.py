"""The records that consumers return and workers write, and their positions. PURE."""

import reprlib
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, Generic, NamedTuple, Self, TypeVar

from ..protocol.records import RecordHeader

# With these defaults, a program that names no types is checked as if the classes were not generic.
# With type parameters, type checkers would infer that records and consumers are invariant.
Key = TypeVar("Key", covariant=True, default=Any)
Value = TypeVar("Value", covariant=True, default=Any)

_NONE: Any = None
CREATE_TIME: Final = 0
LOG_APPEND_TIME: Final = 1
FINISHED_PREFIX: Final = "minikafka.finished."
"""Begins the metadata in which a worker lists finished records (worker/partitions/finished)."""


class RecordMetadata(NamedTuple):
    """The position of a written record; with `acks=0`, `offset` is -1."""

    topic: str
    partition: int
    offset: int
    timestamp_ms: int


class OffsetAndMetadata(NamedTuple):
    """A committed offset: that of the next record to read. `leader_epoch` is -1 if unknown."""

    offset: int
    metadata: str = ""
    leader_epoch: int = -1


class ProducerRecord(NamedTuple, Generic[Key, Value]):
    """A record to write; the fields are the arguments of `Producer.send`."""

    topic: str
    value: Value = _NONE
    key: Key = _NONE
    headers: Mapping[str, bytes | None] | Sequence[RecordHeader] | None = None
    partition: int | None = None
    timestamp_ms: int | None = None


class ConsumerRecord(NamedTuple, Generic[Key, Value]):
    """A record from a partition; `timestamp` is in ms since 1970, or -1.

    `timestamp_type` is 0 if the producer set the timestamp, and 1 if the broker did. `headers` are
    pairs of name and value. `leader_epoch` is that of the leader that wrote the record, or -1.
    `key` and `value` are bytes or None, or the results of the consumer's deserializers.
    """

    topic: str
    partition: int
    offset: int
    timestamp: int
    timestamp_type: int
    key: Key
    value: Value
    headers: tuple[RecordHeader, ...]
    leader_epoch: int


class ShareRecord(ConsumerRecord[Key, Value]):
    """A ConsumerRecord from a share group; `delivery_count` is 1 at its first delivery."""

    delivery_count: int = 0
    topic_id: bytes = b""
    """Distinguishes the topic from a deleted topic with the same name."""

    @classmethod
    def of(cls, fields: Iterable[Any], delivery_count: int, topic_id: bytes) -> Self:
        """Create a record from the fields of a ConsumerRecord."""
        record = cls._make(fields)
        record.delivery_count, record.topic_id = delivery_count, topic_id
        return record


type Records = ConsumerRecord | Iterable[ConsumerRecord] | Mapping[Any, Sequence[ConsumerRecord]]
"""A record, a list of records, or the result of `getmany`."""


def records_in(records: Records) -> list[ConsumerRecord]:
    """Return the records as a new list; raises TypeError for anything else."""
    given: Any = records
    if isinstance(records, ConsumerRecord):
        return [given]
    parts: Iterable[Any] = given.values() if isinstance(records, Mapping) else [given]
    found: list[Any] = []
    for part in parts:
        found += part if hasattr(part, "__iter__") and not isinstance(part, str | bytes) else [part]
    if not all(issubclass(kind, ConsumerRecord) for kind in set(map(type, found))):
        raise TypeError(
            "expected a record, a list of records, or the result of getmany(), not "
            f"{reprlib.repr(given)}"
        )
    return found
