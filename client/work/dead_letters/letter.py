"""A dead letter and its headers: how they are written, and how they are read. PURE.

A worker's letter has the key, value and headers of its record. These headers, in UTF-8, are added:

    dead-letter.topic, .partition, .offset     the place of the record
    dead-letter.timestamp                      its timestamp; the dead letter has its own, because
                                               retention starts there
    dead-letter.error                          type and message of the last failure, cut off at
                                               MAX_ERROR_BYTES
    dead-letter.attempts                       how often the handler was called

A broker's letter (KIP-1191) may only point to its record. A worker writes such a letter for a
record that it cannot copy:

    __dlq.errors.topic, .partition, .offset    the place of the record
    __dlq.errors.delivery.count                how often it was delivered
    __dlq.errors.message                       why it was given up

A record that is resent has its own headers, and one more:

    dead-letter.resent                         its letter, as TOPIC_ID:PARTITION:OFFSET
"""

from typing import Final, NamedTuple

from ....protocol.records import RecordHeader
from ...record import ConsumerRecord, ProducerRecord, ShareRecord

WORKER_PREFIX: Final = "dead-letter."
BROKER_PREFIX: Final = "__dlq.errors."
RESENT_HEADER: Final = f"{WORKER_PREFIX}resent"
MAX_ERROR_BYTES: Final = 4096
MAX_MESSAGE_CHARACTERS: Final = 300
_REASONS: Final = ("topic", "partition", "offset", "timestamp", "error", "attempts")
_BROKER_REASONS: Final = ("topic", "partition", "offset", "delivery.count", "message")
_MARKS: Final = (f"{WORKER_PREFIX}topic", f"{BROKER_PREFIX}topic")


class DeadLetter(NamedTuple):
    """A record that a worker or a broker has given up on; times are in ms since 1970.

    `partition`, `offset` and `timestamp` are those in the dead letter topic, so the timestamp is
    the time of the failure. `key`, `value` and `headers` are those of the original record.

    In a broker's letter, `attempts` counts deliveries. If its original record cannot be read any
    more, `original_timestamp` is -1, and the letter has only what the broker has copied.
    """

    partition: int
    offset: int
    timestamp: int
    original_topic: str
    original_partition: int
    original_offset: int
    original_timestamp: int
    error: str
    attempts: int
    is_resent: bool
    key: bytes | None
    value: bytes | None
    headers: tuple[RecordHeader, ...]


def dead_letter(topic: str, record: ConsumerRecord, error: str, attempts: int) -> ProducerRecord:
    """Return the copy of a record for the dead-letter topic."""
    headers = (*record.headers, *reasons(record, error, attempts))
    return ProducerRecord(topic, record.value, record.key, headers)


def reasons(record: ConsumerRecord, error: str, attempts: int) -> list[RecordHeader]:
    """Return the headers of a dead letter: the record's position, the error and the attempts."""
    values = record.topic, record.partition, record.offset, record.timestamp, error, attempts
    return _headers(WORKER_PREFIX, _REASONS, values)


def pointer(topic: str, record: ShareRecord, error: str) -> ProducerRecord:
    """Return a letter without the contents of its record, as a broker writes it."""
    message = error[:MAX_MESSAGE_CHARACTERS]
    values = record.topic, record.partition, record.offset, record.delivery_count, message
    return ProducerRecord(topic, None, None, _headers(BROKER_PREFIX, _BROKER_REASONS, values))


def _headers(prefix: str, names: tuple[str, ...], values: tuple[object, ...]) -> list[RecordHeader]:
    return [
        (prefix + name, str(value).encode(errors="replace")[:MAX_ERROR_BYTES])
        for name, value in zip(names, values, strict=True)
    ]


def parse_letter(record: ConsumerRecord, is_resent: bool = False) -> DeadLetter | None:
    """Return the dead letter in a record; None without the headers of a worker or a broker."""
    by_broker = is_of_broker(record)
    # The last header of each name counts: the original record may have had such headers too.
    last = {name: index for index, (name, _) in enumerate(record.headers)}
    names = (
        [name for name in last if name.startswith(BROKER_PREFIX)]
        if by_broker
        else [WORKER_PREFIX + name for name in _REASONS]
    )
    try:
        added = [last[name] for name in names]
        texts = {
            name.rpartition(".")[2]: (value or b"").decode(errors="replace")
            for name, value in map(record.headers.__getitem__, added)
        }
        if by_broker:
            error, attempts = texts.get("message", ""), texts.get("count", "0")
            texts |= {"timestamp": "-1", "error": error, "attempts": attempts}
        return DeadLetter(
            record.partition,
            record.offset,
            record.timestamp,
            texts["topic"],
            int(texts["partition"]),
            int(texts["offset"]),
            int(texts["timestamp"]),
            texts["error"],
            int(texts["attempts"]),
            is_resent,
            record.key,
            record.value,
            tuple(each for index, each in enumerate(record.headers) if index not in added),
        )
    except (KeyError, ValueError):
        return None


def is_of_broker(record: ConsumerRecord) -> bool:
    """Return whether a broker has given up the record last: a letter may have failed again."""
    marks = [name for name, _ in record.headers if name in _MARKS]
    return bool(marks) and marks[-1].startswith(BROKER_PREFIX)


def resent_headers(topic_id: bytes, letter: DeadLetter) -> list[RecordHeader]:
    """Return the headers of a resent record; its mark replaces that of an earlier letter."""
    others = (each for each in letter.headers if each[0] != RESENT_HEADER)
    return [*others, resent_mark(topic_id, letter.partition, letter.offset)]


def resent_mark(topic_id: bytes, partition: int, offset: int) -> RecordHeader:
    """Return the header that names a letter, even among those of other dead letter topics."""
    return RESENT_HEADER, f"{topic_id.hex()}:{partition}:{offset}".encode()
