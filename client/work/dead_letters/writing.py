"""Writes the records that a worker has given up to its dead-letter topic.

With `exactly_once`, a letter is instead part of the transaction that commits its record (see
partitions/transactions).
"""

import asyncio
import contextlib
import logging
from typing import Final, cast

from ....protocol.errors import ErrorCode, KafkaError
from ...feed import Feed
from ...producer import Producer
from ...record import ShareRecord
from ...share.acquired import UnreadableRecord
from ..queue import Work
from .creation import MAX_RECORD_BYTES, DeadLetterSetup
from .letter import dead_letter, pointer

log = logging.getLogger(__name__)

COMPRESSION: Final = "gzip"
"""The worker's own producers compress: some records fit only compressed. All clients read gzip."""
CREATE_AGAIN_S: Final = 1.0
RETRY_S: Final = 5.0
_TOO_LARGE: Final = (ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE)


class LetterWriter:
    """Writes records that could not be processed to a topic."""

    def __init__(self, topic: DeadLetterSetup, feed: Feed, producer: Producer | None) -> None:
        """Write with `producer`; with None, create one for the consumer's cluster."""
        self._topic = topic
        self._is_own = producer is None
        self._producer = producer or Producer(
            bootstrap_servers=feed.consumer.bootstrap_servers,
            connector=feed.consumer.connector,
            compression_type=COMPRESSION,
            max_request_bytes=MAX_RECORD_BYTES,
        )

    async def start(self) -> None:
        """Start the producer, unless it is the user's."""
        if self._is_own:
            await self._producer.start()

    async def close(self) -> None:
        """Close the producer, unless it is the user's; does not wait for unfinished letters."""
        if self._is_own:
            with contextlib.suppress(KafkaError):  # Their records are not committed.
                await self._producer.close(timeout=0)

    async def send(self, work: Work, error: str) -> None:
        """Write a record, and wait until it is written.

        Raises KafkaError, TypeError if the consumer deserialized the record and the producer has no
        serializers for the result, or the exception of a serializer.
        """
        while not await self._has_topic():
            await asyncio.sleep(CREATE_AGAIN_S)
        letter = dead_letter(self._topic.name, work.record, error, work.failures + 1)
        await self._producer.send_and_wait(*letter)

    async def _has_topic(self) -> bool:
        try:
            await self._topic.prepare()
        except KafkaError as error:
            log.warning("a dead letter waits for the topic %s: %s", self._topic.name, error)
            return False
        return True


class ShareLetterWriter(LetterWriter):
    """Writes the dead letters of a worker in a share group, and never gives up on one.

    Each restart would use up a delivery of the record, and the broker may drop it after the last
    one. So a letter has the bytes from the broker, and is tried again after each error. If these
    bytes are unreadable or too large, it only points to the record. `DeadLetterTopic` then reads
    the record from its topic.
    """

    async def send(self, work: Work, error: str) -> None:
        """Write a letter, and wait until it is written."""
        record, attempts = cast(ShareRecord, work.as_fetched()), work.failures + 1
        while True:
            try:
                await self._topic.prepare()
                return await self._write(record, error, attempts)
            except KafkaError as problem:
                text = "%s: its dead letter waits for the topic %s: %s"
                log.warning(text, work, self._topic.name, problem)
                await asyncio.sleep(RETRY_S)

    async def _write(self, record: ShareRecord, error: str, attempts: int) -> None:
        topic, send = self._topic.name, self._producer.send_and_wait
        if not isinstance(record, UnreadableRecord):
            try:
                await send(*dead_letter(topic, record, error, attempts))
            except KafkaError as problem:
                if problem.code not in _TOO_LARGE:
                    raise
            else:
                return
        await send(*pointer(topic, record, error))
