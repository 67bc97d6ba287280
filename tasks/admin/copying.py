"""Copies a whole task queue to another cluster.

    check ──> create topics ──> pause ──> write records ──> delete an earlier copy ──> end the pause

Only unfinished jobs are written, so a new group at the destination starts at the first record, and
no position of a worker has to move. The records get new offsets and topic ids. These are in:

    the channel          the retries of operators, and the copy of a pause     translated
    the resend log       which letters were resent                             translated
    the hook log         the checkpoints                                       translated
    a dead letter        the place of its record, which only identifies it     kept
    a resent job         its letter, for an interrupted resend                 kept

Each run replaces the earlier one, because jobs move and end while the source is in use. So nothing
is resumed, and two rules keep it from deleting or repeating a job:

- Each copied job has the header MARK. The destination must have no job without it.
- The channel notes where the last copy began (`Import`). No job from there on must have left.

The earlier copy is deleted only when the new one is stored. So a run that fails leaves every job at
the destination, but some twice, and its pause keeps workers from running them.
"""

import time
from array import array
from asyncio.tasks import sleep
from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Mapping
from itertools import groupby
from typing import Any, Final, NamedTuple

from ...client.admin import ConfigResource, NewTopic
from ...client.administration.configs import own_values
from ...client.administration.durability import keep_all
from ...client.administration.permissions import DENIED
from ...client.administration.remedy import add_remedy, naming
from ...client.administration.side_topics import (
    KEEP_ALL,
    MAX_BYTES,
    SideTopic,
    ensure_topic,
    look_up,
    room_for,
)
from ...client.copies import Copier, CopyProducer
from ...client.delay.steps import CHANNEL
from ...client.errors import KafkaTimeout
from ...client.produce.accumulator import record_bytes
from ...client.producer import CompressionName
from ...client.record import ConsumerRecord, ProducerRecord
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ...worker import ResendLog
from ..channel import send_instructions
from ..formats.hook_log import CHECKPOINT_KEY, Checkpoint, TopicEnds, parse_checkpoint
from ..formats.instructions import Import, pause
from .stored import Records, StoredQueue

MARK: Final = "minikafka-copied", b""
"""The header that marks a copied job.

It comes first, because the last headers have a meaning in delayed jobs and dead letters.
"""
BATCH_BYTES: Final = 256 << 10
DELIVERY_TIMEOUT_MS: Final = 120_000


class NewOffsets:
    """Maps the offsets of one partition at the source to the offsets of their copies."""

    def __init__(self, start: int) -> None:
        """Start an empty map from a partition's offsets to those of its copied records.

        `start` is the end of the partition at the destination, before the copy.
        """
        self.start = start
        # For each run of records without a gap: the offset after it, on both sides.
        self._old_ends, self._new_ends = array("q", [-1]), array("q", [start])

    def add(self, old: int, new: int) -> None:
        """Note that the record at offset `old` was copied to `new`; call in ascending order."""
        if (old, new) == (self._old_ends[-1], self._new_ends[-1]):
            self._old_ends.pop()
            self._new_ends.pop()
        self._old_ends.append(old + 1)
        self._new_ends.append(new + 1)

    def translate(self, offset: int) -> int:
        """Return the new offset of the first record at or after an old one, or else the end."""
        run = bisect_right(self._old_ends, offset)
        if run == len(self._old_ends):
            return self._new_ends[-1]
        return max(self._new_ends[run] - (self._old_ends[run] - offset), self._new_ends[run - 1])


class CopyResult(NamedTuple):
    """The jobs of both sides by state, and the offsets of the copied records."""

    source: Counter[str]
    destination: Counter[str]
    offsets: Mapping[TopicPartition, NewOffsets]
    has_source_changed: bool


class QueueDestination(StoredQueue):
    """The queue at the destination, which `copy` replaces with that of `source`."""

    ROLES = ("worker", "operator")

    def __init__(
        self, source: StoredQueue, delivery_timeout_ms: int = DELIVERY_TIMEOUT_MS, **options: Any
    ) -> None:
        """Create the admin client that copies the queue `source` to another cluster.

        `source` is started, and `delivery_timeout_ms` limits the write of each record. The options
        are those of a `QueueAdmin`.
        """
        super().__init__(source.owned.jobs, **options)
        self.source = source
        self.is_incomplete = False
        """Whether `copy` has paused the queue, and has not finished."""
        self._delivery_timeout_ms = delivery_timeout_ms
        self._copier = Copier(self._new_producer)
        self._new: dict[TopicPartition, NewOffsets] = {}
        self._new_topics: list[SideTopic] = []

    async def check(self) -> None:
        """Check that the queue can be copied, without writing; raises ValueError or KafkaError."""
        source = self.source
        with naming(source.remedy):
            await source.load()
            if self.owned.jobs not in source.topics:
                text = f"the source has no topic {self.owned.jobs!r}"
                raise KafkaError.of(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, text)
            self._new_topics = await self._wanted_topics()
        try:
            await self.load()
            self._check_share_groups()
            await self._check_unused()
            await self._check_topics()
        except KafkaError as error:
            add_remedy(error, self.remedy)
            raise KafkaError.of(error.code, f"at the destination: {error}") from error

    async def copy(self, on_progress: Callable[[int, int], None]) -> CopyResult:
        """Replace the queue at the destination with the source's; call `check` first.

        `on_progress` gets the number of offsets copied so far, and their total.
        """
        try:
            await self._create_topics()
            earlier = await self._to_clear()
            note = await self._begin()
            counts = await self._copy_jobs(on_progress)
            await self._copy_bookkeeping()
            await self._finish(note, earlier)
        finally:
            await self._copier.close()
        await self.load()
        found = Counter[str]()
        for name in self._with_jobs(self):
            async for records in self.read(name):
                found += self.count(records)
        copied = _snapshot(self.source)
        await self.source.load()
        return CopyResult(counts, found, self._new, _snapshot(self.source) != copied)

    def _check_share_groups(self) -> None:
        group = self.source.group
        may_share = self.source.has_share_groups if group is None else group.is_share
        if may_share and not self.has_share_groups:
            raise ValueError(
                f"queue {self.name!r} needs share groups with dead letters (Apache Kafka 4.4, "
                "share.version=2), which the destination lacks. Enable them, or first run the "
                f"workers at the source with Queue({self.name!r}, share=False)"
            )

    async def _check_unused(self) -> None:
        """Raise ValueError if copying would destroy or repeat jobs at the destination.

        The queue there must have no workers, and be empty or an earlier copy from which no job has
        run.
        """
        queue = f"queue {self.name!r} at the destination"
        remedy = "To replace it, run `minikafka queue delete` there"
        if self.worker_count:
            raise ValueError(f"{queue} has running workers: stop them first")
        last = self.instructions.last_import
        if last is not None and last.source != self._source_id:
            last = None
        if last is not None and self._left_count > self._deleted_by_copies(last):
            raise ValueError(f"{queue} was used since its copy, so jobs would run again. {remedy}")
        for name in self.job_offsets:
            async for records in self.read(name):
                jobs = (each for each in records if self.state_of(each) != "resent")
                if any(last is None or MARK not in each.headers for each in jobs):
                    raise ValueError(f"{queue} has jobs that are not from this source. {remedy}")

    @property
    def _left_count(self) -> int:
        """How many records with jobs have ever been finished, moved on or deleted here."""
        return sum(each.start for each in self.job_offsets.values()) + self.finished_count

    def _deleted_by_copies(self, last: Import) -> int:
        """Return how much of `_left_count` is the work of copies, and not of workers."""
        if last.earlier_start is None or self.instructions.is_incomplete_copy:
            return last.start
        # An operator has resumed an incomplete copy, so workers may have run the earlier jobs.
        return last.earlier_start

    async def _check_topics(self) -> None:
        for wanted in self._new_topics:
            found = self.topics.get(wanted.name)
            if found is not None and len(found.partitions) < wanted.partition_count:
                raise ValueError(
                    f"topic {wanted.name!r} has {wanted.partition_count} partitions at the source, "
                    f"but {len(found.partitions)} at the destination: add partitions there"
                )
        names = {self.owned.delayed, *self.source.topics, *self.topics}
        cleared = {name.topic for name in await self._to_clear()}
        await self.require(dict.fromkeys(sorted(names), ("read", "write")))
        await self.require(dict.fromkeys(cleared, ("delete",)))
        try:
            if missing := sorted(names - self.topics.keys()):
                await self.create_topics([NewTopic(e, 1) for e in missing], validate_only=True)
        except KafkaError as error:
            if error.code in DENIED:  # Other errors may be those of the default configs.
                raise

    async def _wanted_topics(self) -> list[SideTopic]:
        """Return the topics to create at the destination, modelled on those of the source."""
        topics = self.source.topics
        found = await self.source.describe_configs([*map(ConfigResource.topic, topics)])
        wanted: list[SideTopic] = []
        for name in filter(topics.__contains__, self.owned):
            configs = found[ConfigResource.topic(name)]
            tuning = own_values(configs)
            if (limit := int(configs[MAX_BYTES].value or 0)) > room_for(0):
                tuning[MAX_BYTES] = str(limit)  # The source may have it from its brokers.
            needed = {key: tuning.pop(key) for key in KEEP_ALL if key in tuning}
            sources = () if name == self.owned.jobs else [self.owned.jobs]
            wanted.append(SideTopic(name, sources, len(topics[name].partitions), needed, tuning))
        return wanted

    async def _create_topics(self) -> None:
        network = self._require_running()
        for each in self._new_topics:
            await ensure_topic(network, each, self._timeout_ms)
            await self._wait_for(each.name)
        # Retention would delete jobs with old timestamps before a worker repairs the topic.
        await keep_all(network, self.owned.jobs, self._timeout_ms)

    async def _wait_for(self, topic: str) -> None:
        """Wait until the brokers know a new topic, which can take seconds; raises KafkaTimeout."""
        network = self._require_running()
        deadline_ms = network.now_ms() + self._timeout_ms
        while (await look_up(network, [topic], self._timeout_ms))[topic].error_code:
            if network.now_ms() > deadline_ms:
                raise KafkaTimeout(f"topic {topic!r} was not ready within {self._timeout_ms} ms")
            await sleep(network.settings.retry_backoff_ms / 1000)

    async def _to_clear(self) -> dict[TopicPartition, int]:
        """Return the offsets below which the destination has earlier jobs and instructions.

        These are only the jobs that `check` has seen, because another may have arrived since. The
        other topics are left as they are, because there the later records prevail.
        """
        ends = {name: self.offsets[name].stop for name in self._with_jobs(self)}
        channel = TopicPartition(self.owned.delayed, CHANNEL)
        kept = await self._kept(self.topics, [channel.topic])
        ends[channel] = kept.get(channel, range(0)).stop
        return {name: end for name, end in ends.items() if end}

    async def _begin(self) -> Import:
        """Pause the queue, and store and return the note that its copy is incomplete."""
        self._new = {e: NewOffsets(self.offsets.get(e, range(0)).stop) for e in self.source.offsets}
        known, start = self.instructions, self._left_count
        since_ms = known.pause.since_ms if known.is_incomplete_copy else int(time.time() * 1000)
        note = Import(self._source_id, start, paused_ms=since_ms, earlier_start=start)
        # Cancellations precede their jobs, because an operator may resume an incomplete copy.
        cancellations = self.source.instructions.cancellations()
        await self._send(pause(since_ms, None), note.encoded(), *cancellations)
        self.is_incomplete = True
        await self.look()
        return note

    async def _finish(self, note: Import, earlier: Mapping[TopicPartition, int]) -> None:
        """Delete the records below the `earlier` offsets, and give the queue the source's pause."""
        start = sum(each.stop for each in self.job_offsets.values())
        if earlier:
            # The note comes first. Otherwise the deletion would look like a worker's after a crash.
            await self._send(note._replace(start=start).encoded())
            await self.delete_records(earlier)
        _, since_ms, until_ms = self.source.instructions.pause
        await self._send(Import(note.source, start).encoded(), pause(since_ms, until_ms))
        self.is_incomplete = False

    async def _send(self, *instructions: bytes) -> None:
        if instructions:
            await send_instructions(self._options(), self.owned.jobs, instructions)

    async def _copy_jobs(self, on_progress: Callable[[int, int], None]) -> Counter[str]:
        source, counts, done = self.source, Counter[str](), 0
        names = self._with_jobs(source)
        total = sum(len(source.offsets[name]) for name in names)
        for name in names:
            offsets = source.offsets[name]
            async for records in source.read(name):
                if records:
                    await self._write([_marked(each) for each in records])
                    counts += source.count(records)
                    on_progress(done + records[-1].offset + 1 - offsets.start, total)
            done += len(offsets)
        return counts

    async def _copy_bookkeeping(self) -> None:
        source, owned = self.source, self.owned
        if owned.schedules in source.topics:
            async for records in source.read(TopicPartition(owned.schedules, 0)):
                await self._write(records)
        if owned.resend_log in source.topics and owned.letters in source.topics:
            for entry in self._resend_entries():
                await self._copier.write(ProducerRecord(owned.resend_log, entry, partition=0))
        await self._copy_hook_log()
        retries = source.instructions.translated_retries(
            lambda step, offset: self._translate(owned.delayed, step, offset)
        )
        await self._send(*retries)

    def _resend_entries(self) -> list[bytes]:
        """Return resend log entries that mark the resent dead letters at their new offsets."""
        source, letters = self.source, self.owned.letters
        places: list[tuple[int, int]] = []
        for batch in source.resent.beyond(ResendLog(b"")):
            name = TopicPartition(letters, batch.partition)
            unpurged = (each for each in batch.offsets if each in source.offsets[name])
            places += ((name.partition, self._new[name].translate(each)) for each in unpurged)
        return ResendLog(self.topics[letters].id).entries_for(places)

    async def _copy_hook_log(self) -> None:
        name = TopicPartition(self.owned.hooks, 0)
        if self.checkpoint is not None:
            # Its hooks would run for the copied letters. No worker looks beyond one that is so old.
            barrier = Checkpoint(frozenset(), 0, TopicEnds("", {})).encoded()
            await self._copier.write(ProducerRecord(name.topic, barrier, CHECKPOINT_KEY, (), 0, 0))
        if name in self.source.offsets:
            async for records in self.source.read(name):
                await self._write([self._with_new_checkpoint(each) for each in records])

    def _with_new_checkpoint(self, record: ConsumerRecord) -> ConsumerRecord:
        """Return a record of the log of `on_dead` hooks, with its offsets translated for the copy.

        Only checkpoints have offsets. Other records name a job by its id, and are returned
        unchanged.
        """
        if record.key != CHECKPOINT_KEY or (old := parse_checkpoint(record.value)) is None:
            return record
        ends, letters = old.ends, self.source.topics.get(self.owned.letters)
        if letters is not None and ends.topic_id == letters.id.hex():
            offsets = {n: self._translate(letters.name, n, end) for n, end in ends.offsets.items()}
            ends = TopicEnds(self.topics[letters.name].id.hex(), offsets)
        # This is too early for a mark that is not written yet, which only costs a longer read.
        first_mark = self._translate(record.topic, 0, old.first_mark)
        return record._replace(value=old._replace(first_mark=first_mark, ends=ends).encoded())

    async def _write(self, records: Records) -> None:
        """Write records of one partition in order, and note their new offsets."""
        for is_large, some in groupby(records, _is_large):
            old = list(some)
            copies = map(_copy_of, old)
            if is_large:  # It may fit only alone, or with another codec.
                places = [await self._copier.write(each) for each in copies]
            else:
                producer = await self._copier.producer()
                sent = [await producer.send(*each) for each in copies]
                await producer.flush(raise_errors=False)
                errors = [each.exception() for each in sent]  # Otherwise the producer logs each.
                if any(errors):
                    raise next(filter(None, errors))
                places = [each.result() for each in sent]
            new = self._new[TopicPartition(*old[0][:2])]
            for record, place in zip(old, places, strict=True):
                new.add(record.offset, place.offset)

    def _translate(self, topic: str, partition: int, offset: int) -> int:
        return self._new[TopicPartition(topic, partition)].translate(offset)

    def _with_jobs(self, side: StoredQueue) -> list[TopicPartition]:
        """Return the partitions with jobs in any state: waiting, delayed, dead or completed."""
        return [*side.job_offsets, *(e for e in side.offsets if e.topic == self.owned.receipts)]

    @property
    def _source_id(self) -> str:
        return self.source.topics[self.owned.jobs].id.hex()

    def _new_producer(self, codec: CompressionName) -> CopyProducer:
        return CopyProducer(
            codec,
            **self._options(),
            batch_size_bytes=BATCH_BYTES,
            linger_ms=0,
            delivery_timeout_ms=self._delivery_timeout_ms,
        )


def _snapshot(queue: StoredQueue) -> object:
    """Return a value that changes with the jobs, the pause and the cancellations of a queue."""
    return queue.job_offsets, queue.instructions.pause, set(queue.instructions.cancelled)


def _marked(record: ConsumerRecord) -> ConsumerRecord:
    return record if MARK in record.headers else record._replace(headers=(MARK, *record.headers))


def _is_large(record: ConsumerRecord) -> bool:
    return record_bytes(record.key, record.value, record.headers) > BATCH_BYTES


def _copy_of(record: ConsumerRecord) -> ProducerRecord:
    return ProducerRecord(
        record.topic, record.value, record.key, record.headers, record.partition, record.timestamp
    )
