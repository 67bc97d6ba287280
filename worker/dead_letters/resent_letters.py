"""Finds out which dead letters were resent, from the resend logs of their topic and its twins.

A record may have several letters: from a worker and a broker, or repeated after a crash. It counts
as resent if any of them is. This includes the letters in a *twin*, another dead letter topic whose
resend log has claims for the same original topic: a share worker and its brokers may have one each.

A claim without a result (see resend_log) may be that of a crashed call. Its letters are looked for
in their original topics: each resent record names its letter in a header.
"""

import logging
from collections.abc import Awaitable, Callable
from hashlib import blake2b
from typing import Any

from ...client.network.metadata import TopicInfo
from ...client.record import ConsumerRecord, ProducerRecord
from ...protocol.errors import KafkaError
from ...protocol.primitives import NO_EPOCH
from ...protocol.topic_partition import TopicPartition
from .letter import (
    DeadLetter,
    is_of_broker,
    parse_letter,
    resent_mark,
)
from .originals import Originals
from .resend_log import LOG_SUFFIX, Batch, Claim, ResendLog
from .session import TOPIC_REFUSES, Session

log = logging.getLogger("minikafka.client.work.dead_letters.resent_letters")


class RecordSet:
    """The set of original records that some dead letters stand for, stored as hashes."""

    def __init__(self) -> None:
        """Create an empty set."""
        self._timestamps: dict[bytes, tuple[int, ...]] = {}
        """The timestamps seen for each hash, or -1 if unknown; a recreated topic may repeat one."""

    def __contains__(self, letter: DeadLetter) -> bool:
        known, timestamp = self._timestamps.get(_digest(letter), ()), letter.original_timestamp
        return any(each == timestamp or min(each, timestamp) < 0 for each in known)

    def add(self, letter: DeadLetter) -> None:
        """Add the original record that this dead letter stands for."""
        digest = _digest(letter)
        self._timestamps[digest] = (*self._timestamps.get(digest, ()), letter.original_timestamp)


def contents_digest(record: ConsumerRecord | ProducerRecord) -> str:
    """Return the hash by which a claim names a record that is resent without the header."""
    contents: Any = record.key, record.value, tuple(record.headers or ())
    return blake2b(repr(contents).encode(), digest_size=16).hexdigest()


def _digest(letter: DeadLetter) -> bytes:
    place = letter.original_topic, letter.original_partition, letter.original_offset
    digest = blake2b(repr((place, letter.key)).encode(), digest_size=16)
    digest.update(letter.value or b"")
    return digest.digest()


class ResentLetters:
    """Which letters of one dead letter topic were resent, as far as the logs have been read."""

    def __init__(
        self, topic: TopicInfo, session: Session, records: RecordSet | None = None
    ) -> None:
        """Begin with nothing read. Twins share `records`, the original records that were resent."""
        self.topic = topic
        self.log = ResendLog(topic.id)
        self.log_partition = TopicPartition(topic.name + LOG_SUFFIX, 0)
        self.epochs = {e.index: e.leader_epoch for e in topic.partitions if e.leader >= 0}
        """The newest leader epoch seen for each partition, in metadata or in a dead letter."""
        self.noted = ResendLog(topic.id)
        """The resent dead letters whose original records need not be added to `_records`."""
        self._session = session
        self._originals = Originals(session)
        self._records = RecordSet() if records is None else records
        self._others: dict[str, ResentLetters | None] = {}
        """The other topics that have a resend log; None for one that this client cannot read."""
        self._destinations: set[str] = set()
        """The original topics of the dead letters selected so far that were not resent."""
        self._counts_unfinished = False

    def __contains__(self, letter: DeadLetter) -> bool:
        return (letter.partition, letter.offset) in self.log or letter in self._records

    async def start(self) -> None:
        """Read the resend log, if there is one."""
        if await self._session.partition_count(self.log_partition.topic):
            await self.read_log()

    async def follow(self, destination: str) -> None:
        """Also consider the twins that resend to this original topic."""
        if destination not in self._destinations:
            self._destinations.add(destination)
            await self.refresh()

    async def note_unfinished(self) -> None:
        """If another resend is unfinished, count the letters that it has written as resent.

        This changes only the state in memory, and not the resend log.
        """
        self._counts_unfinished = True
        if (claim := self.log.open_claim) is not None:
            self.log.add(await self.find_written(claim, self._session.admin.high_watermark))

    async def refresh(self) -> None:
        """Find out which original records were resent, from this and other dead letter topics.

        A record may have several letters, and must be resent only once.
        """
        names = set(await self._session.admin.list_topics())
        for name in sorted(names - {self.topic.name}):
            if name + LOG_SUFFIX in names:
                try:
                    await self._read_other(name)
                except (KafkaError, ValueError) as error:
                    if isinstance(error, KafkaError) and error.code not in TOPIC_REFUSES:
                        raise
                    log.warning("cannot tell which letters of %s were resent: %s", name, error)
                    self._others[name] = None
        await self._note_own_records()

    async def _read_other(self, name: str) -> None:
        if name not in self._others:
            (topic,) = await self._session.admin.describe_topics([name])
            self._others[name] = other = ResentLetters(topic, self._session, self._records)
            await other.start()
        if (other := self._others[name]) is not None:
            await other.read_log()
            if other in self.twins():
                if self._counts_unfinished:
                    await other.note_unfinished()
                await other._note_own_records()

    def twins(self) -> list[ResentLetters]:
        """Return the other dead letter topics that resend to the same original topics."""
        others = filter(None, self._others.values())
        return [each for each in others if each.log.destinations & self._destinations]

    async def _note_own_records(self) -> None:
        if not (batches := self.log.beyond(self.noted)):
            return
        async with self._session.clients.consumer() as consumer:
            for batch in batches:
                name, offsets = TopicPartition(self.topic.name, batch.partition), batch.offsets
                kept = await self._session.admin.readable_offsets(name)
                wanted = range(max(offsets[0], kept.start), min(offsets[-1] + 1, kept.stop))
                async for record in self._session.read(consumer, name, wanted):
                    if (name.partition, record.offset) in self.log:
                        letter = parse_letter(record, is_resent=True)
                        if letter is not None and is_of_broker(record):
                            letter = await self._originals.completed(letter, needs_contents=False)
                        if letter is not None:
                            self._records.add(letter)
                self.noted.add(batch)

    async def find_written(
        self, claim: Claim, end_of: Callable[[TopicPartition], Awaitable[int]]
    ) -> Batch:
        """Return the letters of an announced batch that have arrived in their original topics.

        Each partition is searched up to the offset that `end_of` returns.
        """
        batch = claim.batch
        missing = {
            resent_mark(self.topic.id, batch.partition, each): each for each in batch.offsets
        }
        async with self._session.clients.consumer() as consumer:
            for topic, partition, begin in claim.ends:
                if partition >= await self._session.partition_count(topic):
                    continue  # The topic was deleted.
                name = TopicPartition(topic, partition)
                offsets = range(begin, await end_of(name))
                async for record in self._session.read(consumer, name, offsets):
                    if claim.digest and claim.digest == contents_digest(record):
                        return batch
                    for header in record.headers:
                        missing.pop(header, None)
                    if not missing:
                        return batch
        return batch.with_only(set(batch.offsets).difference(missing.values()))

    async def append(self, entry: bytes) -> int:
        """Write an entry to the resend log, read the log up to it, and return its offset."""
        record = ProducerRecord(self.log_partition.topic, entry, partition=0)
        written = await self._session.copier.write(record)
        await self.read_log(written.offset + 1)
        return written.offset

    async def read_log(self, end: int | None = None) -> None:
        """Read the new entries of the resend log, by default up to its end."""
        reader, name = self._session.log_reader, self.log_partition
        if end is None:
            end = (await reader.end_offsets([name]))[name]
        async for record in self._session.read(reader, name, range(self.log.next_offset, end)):
            self.log.apply(record)
            if (claim := self.log.open_claim) is not None:  # Its result has the same epoch.
                await self._note_epoch_end(claim.batch.partition, claim.batch.leader_epoch)

    async def _note_epoch_end(self, partition: int, epoch: int) -> None:
        """Look up where a leader epoch of the dead letter topic has ended, once.

        The present epoch is left out: its end still moves, and it has not lost a letter.
        """
        is_past = NO_EPOCH < epoch < self.epochs.get(partition, NO_EPOCH)
        if is_past and (partition, epoch) not in self.log.epoch_ends:
            name = TopicPartition(self.topic.name, partition)
            self.log.epoch_ends[partition, epoch] = await self._session.admin.epoch_end(name, epoch)
