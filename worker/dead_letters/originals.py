"""Fills in a broker's dead letter from the record that it points to.

A broker's dead letter (KIP-1191) lacks the timestamp of its record, and by default its contents.
Kafka never copies headers. So the record is read from its topic, as long as it is there.
"""

import logging
from typing import Final

from ...client.record import ConsumerRecord
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from .letter import (
    DeadLetter,
    place_of,
)
from .session import POLL_RECORDS, Session

log = logging.getLogger("minikafka.client.work.dead_letters.originals")

_UNREADABLE: Final = (
    ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ErrorCode.INVALID_TOPIC_EXCEPTION,
    ErrorCode.CORRUPT_MESSAGE,
    ErrorCode.MESSAGE_TOO_LARGE,
)
MAX_SKEW_MS: Final = 60_000
"""A record that is this much newer than a dead letter cannot be the one that failed.

Its topic must have been created again.
"""


class Originals:
    """Reads the records that dead letters point to."""

    def __init__(self, session: Session) -> None:
        """Read with the clients of `session`."""
        self._session = session
        self._cache: dict[tuple[TopicPartition, int], ConsumerRecord] = {}
        """The records read last; the next dead letters often refer to them."""

    async def completed(self, letter: DeadLetter, needs_contents: bool) -> DeadLetter | None:
        """Return a broker's dead letter, filled in with the contents of its original record.

        If that is gone and the letter has no copy, return None if `needs_contents` and it is not
        resent yet.
        """
        is_copy = (letter.key, letter.value) != (None, None)
        original = await self._original_of(letter)
        if original is not None and (
            (original.key, original.value) == (letter.key, letter.value)
            if is_copy
            else _is_in_time(original, letter)
        ):
            return letter._replace(
                original_timestamp=original.timestamp,
                key=original.key,
                value=original.value,
                headers=original.headers,
            )
        letter = letter._replace(original_timestamp=-1)
        if not needs_contents or letter.is_resent:
            return letter
        result = "may lack its headers" if is_copy else "has no copy of it, and is not resent"
        log.warning("cannot read the original record of %s, which %s", place_of(letter), result)
        return letter if is_copy else None

    async def _original_of(self, letter: DeadLetter) -> ConsumerRecord | None:
        """Return the record at the offset that a dead letter names; None if gone or unreadable."""
        name = TopicPartition(letter.original_topic, letter.original_partition)
        offset = letter.original_offset
        if (name, offset) not in self._cache:
            try:
                if not 0 <= name.partition < await self._session.partition_count(name.topic):
                    return None
                kept = await self._session.admin.readable_offsets(name)
                if offset not in kept:
                    return None
                offsets = range(offset, min(offset + POLL_RECORDS, kept.stop))
                records = self._session.read(
                    await self._session.original_reader.start(), name, offsets
                )
                self._cache = {}
                async for record in records:  # A later batch may be unreadable.
                    self._cache[name, record.offset] = record
            except KafkaError as error:
                if error.code not in _UNREADABLE:
                    raise
        return self._cache.get((name, offset))


def _is_in_time(original: ConsumerRecord, pointer: DeadLetter) -> bool:
    """Return whether the timestamp of `original` fits the dead letter that names its offset.

    A worker's letter has the exact timestamp. For a broker's letter, the record must not be much
    newer than the letter.
    """
    if pointer.original_timestamp >= 0:
        return original.timestamp == pointer.original_timestamp
    return original.timestamp <= pointer.timestamp + MAX_SKEW_MS
