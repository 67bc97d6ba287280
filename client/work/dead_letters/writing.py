"""Writes the dead letters of a worker in a share group, and never gives up on one.

Each restart would use up a delivery of the record, and the broker may drop it after the last one.
So a letter has the bytes from the broker, and is tried again after each error. If these bytes are
unreadable or too large, it only points to the record, with the headers of a broker's letter
(KIP-1191). `DeadLetterTopic` then reads the record from its topic.
"""

import asyncio
from typing import Final, cast

from ....protocol.errors import ErrorCode, KafkaError
from ...record import ProducerRecord, ShareRecord
from ...share.acquired import UnreadableRecord
from ..partitions.commits import DeadLetters, dead_letter, log
from ..queue import Work
from ..shares.queue import ShareWork

BROKER_PREFIX: Final = "__dlq.errors."
MAX_MESSAGE_CHARACTERS: Final = 300
RETRY_S: Final = 5.0
_TOO_LARGE: Final = (ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE)


class ShareLetters(DeadLetters):
    """Writes the records of a share group that could not be processed to a topic."""

    async def send(self, work: Work, error: str) -> None:
        """Write a letter, and wait until it is written."""
        record, attempts = cast(ShareWork, work).delivery, work.failures + 1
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
        await send(*_pointer(topic, record, error))


def _pointer(topic: str, record: ShareRecord, error: str) -> ProducerRecord:
    values = {
        "topic": record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "delivery.count": record.delivery_count,
        "message": error[:MAX_MESSAGE_CHARACTERS],
    }
    headers = [
        (BROKER_PREFIX + name, str(value).encode(errors="replace"))
        for name, value in values.items()
    ]
    return ProducerRecord(topic, None, None, headers)
