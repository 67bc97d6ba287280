"""Reads the selected letters of a dead letter topic, only the first one of each record."""

import logging
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Final

from ...protocol.primitives import NO_EPOCH
from .letter import (
    BROKER_PREFIX,
    WORKER_PREFIX,
    DeadLetter,
    is_of_broker,
    parse_letter,
)
from .originals import Originals
from .resent_letters import RecordSet, ResentLetters
from .selection import Selection
from .session import Session

log = logging.getLogger("minikafka.client.work.dead_letters.listing")

MAX_OTHER_RECORDS: Final = 10_000
"""If a topic starts with this many records that are not dead letters, reading fails."""


class LetterReader:
    """Reads dead letters, and marks those that were resent."""

    def __init__(self, resent: ResentLetters, session: Session) -> None:
        """Read the topic that `resent` belongs to."""
        self._topic = resent.topic
        self._resent = resent
        self._session = session
        self._originals = Originals(session)

    async def letters(
        self, selection: Selection, *, needs_contents: bool = False
    ) -> AsyncGenerator[DeadLetter]:
        """Yield the selected dead letters, one for each original record.

        Letters that arrive during the call are left out, because resent records may fail again.
        """
        seen = RecordSet()
        async with aclosing(self._selected(selection, needs_contents)) as letters:
            async for letter in letters:
                if letter in seen:
                    continue
                seen.add(letter)
                if not letter.is_resent:
                    await self._resent.follow(letter.original_topic)
                yield letter._replace(is_resent=letter in self._resent)

    async def _selected(
        self, selection: Selection, needs_contents: bool
    ) -> AsyncGenerator[DeadLetter]:
        names = selection.partitions_of(self._topic)
        letter_count = other_count = 0
        # A worker with `exactly_once` writes its letters in transactions.
        async with self._session.clients.consumer("read_committed") as consumer:
            starts = await consumer.beginning_offsets(names)
            ends = await consumer.end_offsets(names)
            for name in names:
                wanted = range(ends[name]) if selection.offsets is None else selection.offsets
                offsets = range(max(wanted.start, starts[name]), min(wanted.stop, ends[name]))
                async for record in self._session.read(consumer, name, offsets):
                    # A new leader may have written this letter since the metadata was fetched.
                    if record.leader_epoch > self._resent.epochs.get(name.partition, NO_EPOCH):
                        self._resent.epochs[name.partition] = record.leader_epoch
                    is_resent = (name.partition, record.offset) in self._resent.log
                    letter = parse_letter(record, is_resent)
                    if letter is not None:
                        letter_count += 1
                        if not selection.matches(letter):
                            continue
                        if is_of_broker(record):
                            letter = await self._originals.completed(letter, needs_contents)
                        if letter is not None:
                            yield letter
                        continue
                    other_count += 1
                    if other_count == MAX_OTHER_RECORDS and not letter_count:
                        raise self._no_letters(other_count)
        if other_count and not letter_count:
            raise self._no_letters(other_count)
        if other_count:
            log.warning("%s: records that are not dead letters: %d", self._topic.name, other_count)

    def _no_letters(self, count: int) -> ValueError:
        return ValueError(
            f"found no dead letters in topic {self._topic.name!r}, only records without the "
            f"headers {WORKER_PREFIX}* or {BROKER_PREFIX}* ({count} read): name the "
            "dead_letter_topic of a worker or a share group"
        )
