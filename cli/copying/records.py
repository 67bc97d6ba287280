"""Copies the records of topics to the same partitions, and saves the progress.

Every record keeps its key, value, headers and timestamp; null stays null. Each topic is compressed
with the codec of most of its compressed records so far, so its consumers need no other codec.

The producer stops at the first record that the destination refuses. So the records written since
the progress was saved are the next ones of the source, and a copy resumes after as many records. It
compares the last one, because the source may have deleted some of them meanwhile. A second copy
does so too: after a power failure, the source may have new records at offsets that were copied.
"""

import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from functools import partial
from itertools import groupby
from typing import Final

from ...client.consumer import Consumer
from ...client.errors import KafkaError
from ...client.network.requests import LATEST
from ...client.produce.bulk import Span
from ...client.produce.delivery import Delivery
from ...client.produce.in_flight import InFlight
from ...client.produce.table import Arguments
from ...client.producer import Producer, send_records
from ...client.reading import Reader
from ...client.record import ConsumerRecord, OffsetAndMetadata
from ...protocol.batch import BatchHeader
from ...protocol.claims import is_task_name
from ...protocol.compression import CompressionType, compress
from ...protocol.errors import ErrorCode, UnknownTopicOrPartition
from ...protocol.topic_partition import TopicPartition
from ...tasks.formats.names import is_delay_name
from .deleted_keys import has_revived_keys
from .groups import Groups
from .options import Options, has_policy
from .progress import COPY_GROUP, CopyProgress, PartitionCopy, progress_in
from .run import POLL_RECORDS, CopyFailed, Run, Side, content
from .stalls import failing_if_stalled

MAX_RECORD_BYTES: Final = 100 << 20
"""A limit of the client only; the limits of the destination apply."""
POLL_MS: Final = 1000
SAVE_EVERY_RECORDS: Final = 100_000
BATCH_BYTES: Final = 256 << 10
CODEC_REFUSED: Final = (
    ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
    ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT,
)

type Records = dict[TopicPartition, ConsumerRecord]


class CompressedRefused(CopyFailed):
    """The destination does not support a codec, but may accept uncompressed records."""


async def source_ids(source: Side, topics: Iterable[str]) -> dict[str, str]:
    """Return for each topic the text that identifies it in the saved progress."""
    cluster_id, found = await source.cluster_id(), await source.describe_topics(list(topics))
    return {topic.name: f"{cluster_id}/{topic.id.hex()}" for topic in found}


class RecordCopier:
    """Copies the records of partitions. Call `prepare`, and then `copy`."""

    def __init__(self, run: Run, reader: Reader, *, compresses: bool = True) -> None:
        """`reader` is a started consumer of the source."""
        self.copies: dict[TopicPartition, PartitionCopy] = {}
        self.count = 0
        """The number of records written."""
        self._run = run
        self._reader = reader
        self._compresses = compresses
        self._source_ids: dict[str, str] = {}
        self._options: Mapping[str, Options] = {}
        self._began_s = time.monotonic()
        self._to_read: dict[TopicPartition, range] = {}
        self._last_written: Records = {}
        """The last records of an earlier copy, until they are compared."""
        self._total = self._saved_count = 0
        self._codecs = Counter[int]()
        """For each codec, the compressed records of the current topic that were fetched."""
        self._producers: dict[int, Producer] = {}
        self._last_codec = 0
        self._closing = AsyncExitStack()
        self._in_flight = InFlight()
        self._last: dict[TopicPartition, Delivery] = {}

    async def prepare(
        self, partitions: Sequence[TopicPartition], groups: Groups, options: Mapping[str, Options]
    ) -> None:
        """Find the offsets to read, up to the present last stable offsets; raises CopyFailed.

        `options` has the options of each topic at the source.
        """
        destination, self._options = self._run.destination, options
        compacted = {topic for topic, each in options.items() if has_policy(each, "compact")}
        self._source_ids = await source_ids(self._run.source, {each.topic for each in partitions})
        async with failing_if_stalled(self._run.timeout_s, self._activity):
            starts = await self._reader.beginning_offsets(partitions)
            ends = await self._reader.end_offsets(partitions)
        written = await destination.offsets_at(partitions, LATEST)
        saved = await destination.list_group_offsets(COPY_GROUP, partitions)
        copied_before = {name.topic for name in saved}
        for name in partitions:
            end = written[name]
            progress = self._resumed(name, saved.get(name), end) or CopyProgress(starts[name], end)
            if ends[name] < progress.source:
                raise _cannot_resume(name)
            checked = starts[name]
            if name in saved:
                checked = progress.checked_in(saved[name])
                self._warn_of_gap(name, range(max(progress.source, checked), starts[name]), groups)
            elif name.topic in copied_before:  # The partition was added since.
                self._warn_of_gap(name, range(starts[name]), groups)
            committed = [offsets[name].offset for offsets in groups.values() if name in offsets]
            copy = PartitionCopy(
                progress, end, committed, is_compacted=name.topic in compacted, checked=checked
            )
            self.copies[name] = copy
            self._to_read[name] = range(max(copy.start, starts[name]), ends[name])
            self._total += ends[name] - progress.source
        # Compaction may have deleted the last record that the saved progress names.
        compared = {
            name: copy.end
            for name, copy in self.copies.items()
            if copy.has_unsaved or (copy.end and name.topic not in compacted)
        }
        if compared:
            await self._read_last_written(compared)
        for name, copy in self.copies.items():
            # The source has deleted some of the records to count, and nothing is left to compare.
            is_uncountable = starts[name] > max(copy.progress.source, copy.checked)
            if copy.has_unsaved and is_uncountable and name not in self._last_written:
                raise _cannot_resume(name)

    async def _read_last_written(self, ends: Mapping[TopicPartition, int]) -> None:
        """Read the last record before each end offset of the destination, unless it was deleted."""
        side = self._run.destination
        consumer = Consumer(
            **side.client_options,
            request_timeout_ms=side.timeout_ms,
            isolation_level="read_uncommitted",  # The ends are high watermarks.
            auto_offset_reset="latest",  # A deleted record has no substitute.
        )
        async with failing_if_stalled(self._run.timeout_s, consumer.positions), consumer:
            consumer.assign(list(ends))
            starts = await consumer.beginning_offsets(list(ends))
            unread = {each for each, end in ends.items() if end > starts[each]}
            for each in ends:
                consumer.seek(each, max(ends[each] - 1, starts[each]))
            while unread:
                batches = await consumer.getmany(POLL_MS)
                self._last_written |= {each: records[-1] for each, records in batches.items()}
                unread = {each for each in unread if await consumer.position(each) < ends[each]}

    def _warn_of_gap(self, name: TopicPartition, gap: range, groups: Groups) -> None:
        """Warn if the source has deleted offsets that no copy has read."""
        # In these topics, workers delete the records that they have finished.
        if not gap or is_delay_name(name.topic) or is_task_name(name.topic):
            return
        self._run.warn(
            f"the source has deleted records of {name.topic}-{name.partition} before they were "
            f"copied (up to {len(gap):,}): copy more often, or raise the topic's retention"
        )
        for group, offsets in groups.items():
            if name in offsets and offsets[name].offset < gap.stop:
                self._run.skips(group.name, f"group {group.name!r} has not read all of them")

    def _resumed(
        self, name: TopicPartition, saved: OffsetAndMetadata | None, end: int
    ) -> CopyProgress | None:
        """Return the saved progress, if any; `end` is the partition's end at the destination."""
        if saved is None:
            if end == 0:
                return None
            raise CopyFailed(
                f"{name.topic}-{name.partition} has records at the destination, but no progress of "
                "a copy is stored there: another program wrote them, or the last copy is older "
                "than offsets.retention.minutes (in Kafka 7 days). Delete the topic there first"
            )
        if (progress := progress_in(saved, self._source_ids[name.topic])) is None:
            raise CopyFailed(
                f"topic {name.topic} at the destination was copied from another cluster, or the "
                "topic was created again at the source: delete it at the destination first"
            )
        if end < progress.destination:
            raise CopyFailed(
                f"the destination has lost copied records of {name.topic}-{name.partition}: "
                "delete the topic there, and copy it again"
            )
        return progress

    async def copy(self) -> None:
        """Copy the records; raises CopyFailed, for example if the destination refuses one."""
        async with self._closing:  # A producer sends its last records when it is closed.
            try:
                async with failing_if_stalled(self._run.timeout_s, self._activity):
                    await self._copy_topics()
                await self._check_deletions()
            except KafkaError as error:
                self._in_flight.count_answered()  # Otherwise the producer logs each error.
                message = f"the copy stopped: {error}; run the command again to resume it"
                first = self._in_flight.first_error or error
                if (
                    self._last_codec
                    and isinstance(first, KafkaError)
                    and first.code in CODEC_REFUSED
                ):
                    raise CompressedRefused(str(first)) from error
                raise CopyFailed(message) from error

    def _activity(self) -> object:
        """Return a value that changes whenever a record is read or acknowledged."""
        self._in_flight.count_answered()
        return self._reader.positions(), self._in_flight.acknowledged_count

    async def _copy_topics(self) -> None:
        await self._save()  # Marks the topics at the destination as written by a copy.
        for topic, partitions in groupby(self.copies, lambda name: name.topic):
            await self._copy_topic(list(partitions))
            await self._require_same_topic(topic)
        for name in self._last_written:
            if self.copies[name].has_unsaved:  # The source has fewer than were written.
                raise _cannot_resume(name)
        await self._save()

    async def _check_deletions(self) -> None:
        """Note deleted keys that remain at the destination, and save how far all is checked."""
        duration_ms = (time.monotonic() - self._began_s) * 1000
        for name, copy in self.copies.items():
            options = self._options[name.topic]
            unchecked = range(copy.checked, self._to_read[name].stop)
            # A first copy reads the tombstone of each value that it has read, unless it is slow.
            may_miss = copy.end or duration_ms > int(options.get("delete.retention.ms") or 0)
            is_at_risk = has_policy(options, "compact") and unchecked and may_miss
            end = copy.progress.destination
            if is_at_risk and await has_revived_keys(self._run, name, unchecked, end):
                self._run.lacks(
                    f"the destination still has keys of {name.topic} that the source has deleted: "
                    "delete the topic at the destination, and copy it again. Leave less time "
                    "between two copies than the topic's delete.retention.ms"
                )
            else:
                copy.checked = unchecked.stop
        await self._save()

    async def _require_same_topic(self, topic: str) -> None:
        """Raise CopyFailed if the source has deleted a topic, even if it has created it again."""
        with suppress(UnknownTopicOrPartition):
            if (await source_ids(self._run.source, [topic]))[topic] == self._source_ids[topic]:
                return
        raise CopyFailed(f"topic {topic} was deleted at the source during the copy")

    async def _copy_topic(self, partitions: list[TopicPartition]) -> None:
        reader = self._reader
        [options] = (await self._run.destination.options_of([partitions[0].topic])).values()
        limit_bytes = int(options.get("max.message.bytes") or 0)
        reader.assign(partitions)
        reader.watch_batches(self._count_codec)
        self._codecs.clear()
        for name in partitions:
            reader.seek(name, self._to_read[name].start)
        while partitions := [name for name in partitions if not await self._stop_at_end(name)]:
            if not (polled := await reader.getmany(POLL_MS, POLL_RECORDS)):
                with suppress(KafkaError):  # The copy outlasts an outage of the source.
                    await self._require_same_topic(partitions[0].topic)
            for name, records in polled.items():
                usual = max(self._codecs, key=self._codecs.__getitem__, default=0)
                for codec, some in groupby(records, partial(_codec_for, usual, limit_bytes)):
                    await self._write(await self._producer(codec), name, some)
            if self._total:
                self._run.progress("records copied", min(self.count, self._total), self._total)
            if self.count - self._saved_count >= SAVE_EVERY_RECORDS:
                await self._save()

    async def _stop_at_end(self, name: TopicPartition) -> bool:
        """Return whether a partition is copied, and if so, fetch no more of it."""
        if is_copied := await self._reader.position(name) >= self._to_read[name].stop:
            self._reader.pause(name)
        return is_copied

    def _count_codec(self, header: BatchHeader) -> None:
        if header.compression and self._compresses:
            self._codecs[header.compression] += header.record_count

    async def _producer(self, codec: int) -> Producer:
        """Return the producer for the next records, which compresses with this codec."""
        if codec != self._last_codec:
            await self._settle()  # Otherwise the records of two producers could change places.
            self._last_codec = codec
        if codec not in self._producers:
            self._producers[codec] = await self._start_producer(codec)
        return self._producers[codec]

    async def _start_producer(self, codec: int) -> Producer:
        producer = Producer(
            **self._run.destination.client_options,
            compression_type=CompressionType(codec).name,
            batch_size_bytes=BATCH_BYTES,
            check_timestamp_unit=False,
            enable_gapless_guarantee=True,  # An interrupted copy resumes after the last record.
            max_request_bytes=MAX_RECORD_BYTES,
            buffer_memory_bytes=2 * MAX_RECORD_BYTES,
        )
        return await self._closing.enter_async_context(producer)

    async def _write(
        self, producer: Producer, partition: TopicPartition, records: Iterable[ConsumerRecord]
    ) -> None:
        """Write those of the records that the destination lacks."""
        copy, end = self.copies[partition], self._to_read[partition].stop

        def lacking() -> Iterator[Arguments]:
            for record in records:
                if record.offset >= end:
                    continue
                if copy.is_new(record.offset):
                    topic, index, _, timestamp, _, key, value, headers, _ = record
                    yield topic, value, key, headers, index, timestamp
                elif copy.progress == CopyProgress(record.offset + 1, copy.end):
                    self._compare_last(partition, record)

        def note(span: Span) -> None:
            self._in_flight.add_span(span)
            self._last[partition] = span.delivery(len(span.tags) - 1)
            self.count += len(span.tags)

        await send_records(producer, lacking(), note)

    def _compare_last(self, partition: TopicPartition, record: ConsumerRecord) -> None:
        """Raise CopyFailed if `record` is not the last one that an earlier copy has written."""
        written = self._last_written.pop(partition, None)
        if written is not None and content(written) != content(record):
            raise _cannot_resume(partition)

    async def _settle(self) -> None:
        """Wait for all acknowledgements; raises the error of a record."""
        await self._in_flight.settle(0)
        if self._in_flight.first_error is not None:
            raise self._in_flight.first_error

    async def _save(self) -> None:
        """Store the progress, once the destination has acknowledged all records."""
        await self._settle()
        for partition, delivery in self._last.items():
            if (await delivery).offset != self.copies[partition].progress.destination - 1:
                raise CopyFailed(
                    f"another program writes to {partition.topic}-{partition.partition} at the "
                    "destination: stop it, delete the topic there, and copy it again"
                )
        saved = {
            name: copy.progress.as_commit(self._source_ids[name.topic], copy.checked)
            for name, copy in self.copies.items()
        }
        await self._run.destination.alter_group_offsets(COPY_GROUP, saved)
        self._saved_count = self.count


def _codec_for(usual: int, limit_bytes: int, record: ConsumerRecord) -> int:
    """Return the `usual` codec, or 0 if that could make a large record exceed its topic's limit."""
    value = record.value or b""
    grows = len(value) > limit_bytes // 2 and len(compress(usual, value)) > len(value)
    return 0 if grows else usual


def _cannot_resume(partition: TopicPartition) -> CopyFailed:
    return CopyFailed(
        f"cannot resume the copy of {partition.topic}-{partition.partition}, because the source "
        "has deleted or lost records since: delete the topic at the destination, and copy it again"
    )
