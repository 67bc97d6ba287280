"""A dead letter and its headers: how they are written, and how they are read. PURE.

A worker's letter has the key, value and headers of its record. These headers, in UTF-8, are added:

    dead-letter.topic, .partition, .offset     the position of the original record
    dead-letter.timestamp                      the timestamp of the original record
    dead-letter.error                          the last exception and its causes, up to 4 KiB
    dead-letter.attempts                       how often the handler was called
    dead-letter.worker                         the name of the worker
    dead-letter.traceback                      the traceback, unless the letter would be too large

A broker's letter (KIP-1191) has other headers, and may lack the record's content. A worker also
uses this format for a record that it cannot copy:

    __dlq.errors.topic, .partition, .offset    the position of the original record
    __dlq.errors.delivery.count                how often the record was delivered
    __dlq.errors.message                       why the record was given up
    __dlq.errors.timestamp, .worker, .traceback   as above, if a worker wrote the letter

A record that is resent has its original headers, and one more if there is room for it:

    dead-letter.resent                         its letter, as TOPIC_ID:PARTITION:OFFSET
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from ...client.record import ConsumerRecord, ProducerRecord
from ...protocol.dead_letters import HEADER_PREFIX as BROKER_PREFIX
from ...protocol.dead_letters import RESENT_HEADER
from ...protocol.records import RecordHeader

WORKER_PREFIX: Final = "dead-letter."
MAX_ERROR_BYTES: Final = 4096
MAX_MESSAGE_CHARACTERS: Final = 300
_REASONS: Final = ("topic", "partition", "offset", "timestamp", "error", "attempts")
_DETAILS: Final = ("worker", "traceback")
_MARKS: Final = (f"{WORKER_PREFIX}topic", f"{BROKER_PREFIX}topic")


class DeadLetter(NamedTuple):
    """A record that a worker or a broker has given up on; times are in ms since 1970.

    `partition`, `offset` and `timestamp` are those in the dead letter topic, so the timestamp is
    the time of the failure. `key`, `value` and `headers` are those of the original record.

    If a broker wrote the letter, `attempts` counts deliveries, and `worker` and `traceback` are
    empty. If the original record of such a letter is gone, `original_timestamp` is -1.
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
    worker: str = ""
    traceback: str = ""


class Failure(NamedTuple):
    """The details of a record's last failure, for the headers of its dead letter."""

    error: str
    attempts: int
    worker: str = ""
    traceback: str = ""


def copies_of(topic: str, record: ConsumerRecord, failure: Failure) -> list[ProducerRecord]:
    """Return the dead letter that copies a record: first with the traceback, then without.

    The caller writes the first of these that the topic accepts.
    """
    error = failure.error.encode(errors="replace")[:MAX_ERROR_BYTES].decode(errors="ignore")
    reasons = {"error": error, "attempts": failure.attempts}
    return [
        ProducerRecord(topic, record.value, record.key, (*record.headers, *headers))
        for headers in _headers(WORKER_PREFIX, record, reasons, failure)
    ]


def pointers_to(topic: str, record: ConsumerRecord, failure: Failure) -> list[ProducerRecord]:
    """Return dead letters that name only the topic, partition and offset of a failed record.

    They are for a record that cannot be copied. The first has the traceback, if there is one; the
    last has none.
    """
    message = failure.error[:MAX_MESSAGE_CHARACTERS]
    reasons = {"delivery.count": failure.attempts, "message": message}
    return [
        ProducerRecord(topic, None, None, headers)
        for headers in _headers(BROKER_PREFIX, record, reasons, failure)
    ]


def is_pointer(letter: ProducerRecord) -> bool:
    """Return whether a dead letter only names the place of its record, instead of copying it."""
    return list(letter.headers or ())[-1][0].startswith(BROKER_PREFIX)


def _headers(
    prefix: str, record: ConsumerRecord, reasons: Mapping[str, object], failure: Failure
) -> list[list[RecordHeader]]:
    """Return the header lists to try for a dead letter: with the traceback, then without it."""
    place = dict(zip(_REASONS, record[:4], strict=False))
    values = {**place, **reasons, "worker": failure.worker, "traceback": failure.traceback}
    headers: list[RecordHeader] = [
        (prefix + name, str(value).encode(errors="replace"))
        for name, value in values.items()
        if value or name not in _DETAILS
    ]
    return [headers, headers[:-1]] if failure.traceback else [headers]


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
        if not by_broker:  # Details before the other headers are those of an earlier letter.
            details = (last.get(WORKER_PREFIX + name, -1) for name in _DETAILS)
            added += [index for index in details if index > added[0]]
        texts = {
            name.rpartition(".")[2]: (value or b"").decode(errors="replace")
            for name, value in map(record.headers.__getitem__, added)
        }
        if by_broker:
            error, attempts = texts.get("message", ""), texts.get("count", "0")
            texts = {"timestamp": "-1", **texts, "error": error, "attempts": attempts}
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
            *(texts.get(name, "") for name in _DETAILS),
        )
    except KeyError, ValueError:
        return None


def is_of_broker(record: ConsumerRecord) -> bool:
    """Return whether a broker wrote this dead letter, and not a worker.

    A record that has failed twice may have the headers of both. The last ones decide.
    """
    marks = [name for name, _ in record.headers if name in _MARKS]
    return bool(marks) and marks[-1].startswith(BROKER_PREFIX)


def resent_headers(topic_id: bytes, letter: DeadLetter) -> list[RecordHeader]:
    """Return the headers for resending a dead letter: the record's own, and one naming the letter.

    That header replaces the one from an earlier resend.
    """
    others = (each for each in letter.headers if each[0] != RESENT_HEADER)
    return [*others, resent_mark(topic_id, letter.partition, letter.offset)]


def resent_mark(topic_id: bytes, partition: int, offset: int) -> RecordHeader:
    """Return the header that identifies a dead letter by topic id, partition and offset."""
    return RESENT_HEADER, f"{topic_id.hex()}:{partition}:{offset}".encode()


def place_of(letter: DeadLetter) -> str:
    """Return the words by which a message names a dead letter."""
    return f"the dead letter at offset {letter.offset} of partition {letter.partition}"
