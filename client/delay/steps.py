"""The rules of delayed records: where a record waits, for how long, and where it goes next. PURE.

    send_later ──> step 19 ──> step 17 ──> ... ──> step 0 ──> the record's topic
                   36 h        9 h                 0.25 s

The records of a topic wait in its delay topic. Partition `n` is a step that holds each record for
SHORTEST_STEP_MS * 2**n. So records leave a step in the order in which they came, and only the first
one of each step has to be watched. A record enters the longest step that ends by its due time. This
is computed again at each move, so lateness does not add up.

A waiting record has its own key, value and headers, and then one more header, its ticket:

    minikafka-delay: due=1798236000000 leave=1798235998000 partition=3

Times are in ms since 1970, by the clocks of producers and workers. The timestamps of records are
not used, because brokers may change them. Invariant: a record goes to its topic only if `due` has
passed. Leaving a step too soon is harmless, since the record then enters another one.

If all clocks agree, a record never needs a longer step than its last one. If they differ or jump,
it gets at most the next longer step, and only after it has waited. So workers do not pass it back
and forth, and a clock that was behind makes it late by at most about the time that this lasted.
"""

import hashlib
import math
import re
from collections.abc import Sequence
from datetime import datetime
from typing import Final, NamedTuple

from ...protocol.records import RecordHeader
from ..options.durations import in_seconds
from ..record import ConsumerRecord, ProducerRecord

PREFIX: Final = "minikafka-delay."
"""A prefix, because a suffix would match the patterns of other clients, such as `orders.*`."""
HEADER: Final = "minikafka-delay"
SHORTEST_STEP_MS: Final = 250
STEP_COUNT: Final = 20
PARKED: Final = STEP_COUNT
"""The partition for records that cannot go to their topic. No worker reads or deletes them."""
CHANNEL: Final = PARKED + 1
"""The partition for the instructions of operators (tasks/channel); older topics may lack it."""
PARTITION_COUNT: Final = CHANNEL + 1
MAX_DELAY_DAYS: Final = 366
MAX_SKEW_MS: Final = 1000
"""How long a ticket from a clock that is ahead may hold up the records behind it."""
MAX_TOPIC_LENGTH: Final = 249

_TICKET: Final = re.compile(rb"due=(\d{1,15}) leave=(\d{1,15}) partition=(\d{1,9})")


class DelayedRecord(NamedTuple):
    """A serialized record for a partition of `topic`, and its due time in ms since 1970."""

    topic: str
    partition: int
    key: bytes | None
    value: bytes | None
    headers: Sequence[RecordHeader]
    due_ms: int


def delay_topic_of(topic: str) -> str:
    """Return the name of a topic's delay topic, which is also that of the group that reads it."""
    name = PREFIX + topic
    if len(name) < MAX_TOPIC_LENGTH:  # Only shortened names have the full length.
        return name
    digest = hashlib.sha256(topic.encode()).hexdigest()[:32]
    return name[: MAX_TOPIC_LENGTH - len(digest)] + digest


def due_time_ms(delay_s: object, at: object, now_s: float) -> int:
    """Return the due time for the arguments of `send_later`; raises TypeError and ValueError."""
    if (delay_s is None) == (at is None):
        raise TypeError("send_later() needs either delay_s or at")
    if at is not None:
        if not isinstance(at, datetime):
            raise TypeError(f"at must be a datetime, not {at!r}")
        if at.utcoffset() is None:
            raise ValueError(f"at={at} has no time zone: add one, as in datetime.now(UTC)")
        delay_s = at.timestamp() - now_s
    if not isinstance(delay_s := in_seconds(delay_s), int | float):
        raise TypeError(f"delay_s must be seconds or a timedelta, not {delay_s!r}")
    if not delay_s <= MAX_DELAY_DAYS * 24 * 3600:  # also NaN
        given = f"delay_s={delay_s}" if at is None else f"at={at}"
        raise ValueError(
            f"a delayed record must be due within {MAX_DELAY_DAYS} days, but this has {given}"
        )
    return math.ceil((now_s + delay_s) * 1000) if delay_s > 0 else int(now_s * 1000)


def enter_step(
    delayed: DelayedRecord, now_ms: int, longest: int = STEP_COUNT - 1
) -> tuple[int, Sequence[RecordHeader]]:
    """Return the step for a record that is not due, and its headers with a ticket for that step."""
    shortest_steps = max((delayed.due_ms - now_ms) // SHORTEST_STEP_MS, 1)
    step = min(shortest_steps.bit_length() - 1, longest)
    leave_ms = min(now_ms + (SHORTEST_STEP_MS << step), delayed.due_ms)
    ticket = b"due=%d leave=%d partition=%d" % (delayed.due_ms, leave_ms, delayed.partition)
    return step, (*delayed.headers, (HEADER, ticket))


def next_record(
    delayed: DelayedRecord, now_ms: int, longest: int = STEP_COUNT - 1
) -> ProducerRecord:
    """Return what moves a delayed record on: to its topic if it is due, or else into a step."""
    if delayed.due_ms <= now_ms:
        return ProducerRecord(
            delayed.topic, delayed.value, delayed.key, delayed.headers, delayed.partition
        )
    step, headers = enter_step(delayed, now_ms, longest)
    return ProducerRecord(delay_topic_of(delayed.topic), delayed.value, delayed.key, headers, step)


def delayed_record_of(record: ConsumerRecord, topic: str) -> DelayedRecord | None:
    """Parse a record of the delay topic of `topic`; return None if it has no valid ticket."""
    ticket = _ticket_of(record)
    if ticket is None:
        return None
    due_ms, _, partition = ticket
    return DelayedRecord(topic, partition, record.key, record.value, record.headers[:-1], due_ms)


def wait_ms(record: ConsumerRecord, now_ms: int) -> int:
    """Return how much longer a record stays in its step; 0 if it leaves now.

    A record leaves at once if it has no ticket, or if its ticket would keep it longer than the step
    lasts: it would hold up all records behind it.
    """
    ticket = _ticket_of(record)
    left_ms = 0 if ticket is None else ticket[1] - now_ms
    return left_ms if 0 < left_ms <= (SHORTEST_STEP_MS << record.partition) + MAX_SKEW_MS else 0


def longest_next_step(record: ConsumerRecord, now_ms: int) -> int:
    """Return the longest step that a record may enter when it leaves its own now."""
    ticket = _ticket_of(record)
    has_waited = ticket is not None and ticket[1] <= now_ms
    return min(record.partition + has_waited, STEP_COUNT - 1)


def parked(record: ConsumerRecord) -> ProducerRecord:
    """Return the record that moves a record of the delay topic out of the steps, unchanged."""
    return ProducerRecord(record.topic, record.value, record.key, record.headers, PARKED)


def _ticket_of(record: ConsumerRecord) -> tuple[int, int, int] | None:
    name, value = record.headers[-1] if record.headers else (None, None)
    found = _TICKET.fullmatch(value or b"") if name == HEADER else None
    return None if found is None else (int(found[1]), int(found[2]), int(found[3]))
