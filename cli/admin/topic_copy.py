"""`minikafka topic copy`: copies topics to another cluster, with the committed offsets of groups.

    create missing topics -> read -> write to the same partition -> save progress -> commit offsets

Every record keeps its key, value, headers and timestamp; null stays null. The progress is stored at
the destination, as committed offsets of COPY_GROUP. Their metadata has the cluster id, the topic id
and the offset of the source. An interrupted copy resumes there, and a second copy adds the records
written since the first. Until the last copy has finished, nothing else may write to the topics at
the destination.

The producer stops at the first record that the destination refuses. So the records written since
the progress was saved are the next ones of the source, and a copy resumes after as many records. It
compares the last one, because the source may have deleted some of them meanwhile. A second copy
does so too: after a power failure, the source may have new records at offsets that were copied.

The topic of a task queue stands for all that the queue owns, and has a copy of its own (see
queue_copy). Only the offsets of other groups take the same way.
"""

from collections.abc import Container, Iterable, Mapping, Sequence
from contextlib import AsyncExitStack
from typing import Final, NamedTuple

import click

from ...client.admin import AdminClient, ConfigChange, ConfigResource, NewTopic
from ...client.administration.permissions import if_allowed
from ...client.administration.positions import is_share_group, read_offsets, write_offsets
from ...client.administration.remedy import Remedy, naming
from ...client.consumer import Consumer
from ...client.errors import KafkaError
from ...client.group.offsets import OffsetAndMetadata
from ...client.network.requests import LATEST
from ...client.produce.delivery import Delivery
from ...client.producer import Producer
from ...client.record import ConsumerRecord
from ...protocol.api.describe_configs import ConfigSource
from ...protocol.claims import is_task_name
from ...protocol.errors import ErrorCode
from ...protocol.topic_partition import TopicPartition
from ...registry.topic import TOPIC as SCHEMAS_TOPIC
from ...tasks.admin.copying import NewOffsets
from ...tasks.formats.names import owned_by, queue_name
from ...tasks.progress import without_lost
from .. import command
from ..client_config import ClientConfig, client_config_option, config_of
from ..command import Bootstrap
from ..failure import Failure
from ..permissions import allow
from ..records.in_flight import InFlight
from ..terminal import completion
from ..terminal.progress_reporter import ProgressReporter, progress_reporter
from ..terminal.table import counted
from .queue_copy import checked_queue, copy_queue

COPY_GROUP: Final = "minikafka-copy"
MAX_RECORD_BYTES: Final = 100 << 20
"""A limit of the client only; the limits of the destination apply."""
POLL_MS: Final = 1000
POLL_RECORDS: Final = 5000
SAVE_EVERY_RECORDS: Final = 100_000
CLEANUP_POLICY: Final = "cleanup.policy"
TIMESTAMP_TYPE: Final = "message.timestamp.type"
BATCH_BYTES: Final = 256 << 10


class Group(NamedTuple):
    """A group whose offsets are copied."""

    name: str
    is_share: bool


Offsets = Mapping[TopicPartition, OffsetAndMetadata]
Groups = Mapping[Group, Offsets]
"""The committed offsets of each group, or the start offsets of a share group."""


class CopyProgress(NamedTuple):
    """The next offset to copy, and the offset that its record will get."""

    source: int
    destination: int


@click.command()
@click.argument("names", nargs=-1, required=True, shell_complete=completion.topics)
@click.option(
    "--to",
    "destination",
    metavar="HOST:PORT[,...]",
    help="Address of one or more brokers of the destination.",
)
@client_config_option("--to-client-config", "The same as --client-config, for the destination.")
@command.cluster_options
@click.pass_context
def copy(
    context: click.Context, names: tuple[str, ...], destination: str | None, bootstrap: Bootstrap
) -> None:
    """Copy topics and group offsets to another cluster.

    Missing topics are created with the same partitions and options. Run the command again to resume
    an interrupted copy, or to add the records written since. Until the last copy has finished,
    nothing else may write to the topics at the destination.

    The topic of a task queue, minikafka-queue.NAME, stands for the whole queue: its jobs in all
    states, its pause, schedules and hooks. Stop its workers first.

    \b
    Examples:
      minikafka topic copy orders payments --to kafka.example.com:9092
      minikafka topic copy orders --to-client-config cloud.properties
      minikafka topic copy minikafka-queue.mail --to kafka.example.com:9092
    """
    sides = _sides(bootstrap, destination, config_of(context, "--to-client-config"))
    with progress_reporter() as reporter:
        command.run_until_terminated(_copy_all(*sides, sorted(set(names)), reporter))


def _sides(
    source: Bootstrap, servers: str | None, config: ClientConfig | None
) -> tuple[Bootstrap, Bootstrap]:
    """Return source and destination; raises click.UsageError.

    If the file of the variable names its cluster, only the side with that cluster uses it.
    """
    if servers is None and config is not None:
        servers = config.servers or None
    if servers is None:
        raise click.UsageError("give --to, or --to-client-config with bootstrap.servers in it")
    command.check_servers(servers)
    general = source.config
    if general is not None and general.is_from_variable and general.servers:
        if not general.is_for(source.servers):
            source = Bootstrap(source.servers)
        if config is None and general.is_for(servers):
            config = general
    return source, Bootstrap(servers, config)


class PartitionCopy:
    """The state of the copy of one partition.

    Call `is_new` for every record from `start` on, in order.
    """

    def __init__(
        self,
        saved: CopyProgress,
        destination_end: int,
        committed: Iterable[int],
        *,
        is_compacted: bool = False,
    ) -> None:
        """`destination_end` may be larger than `saved`: an interrupted copy wrote more records."""
        self._is_compacted = is_compacted
        self._committed = sorted(set(committed))
        self._next_committed = 0
        self._saved = saved
        self.end = destination_end
        """The end offset at the destination when the copy began."""
        self._count = 0
        self._count_at: dict[int, int] = {}
        self._count_at_saved = 0
        self.progress = saved
        """The position after the last record that `is_new` has seen."""

    @property
    def has_unsaved(self) -> bool:
        """Whether an interrupted copy wrote records after it had saved its progress."""
        return self.end > self._saved.destination

    @property
    def start(self) -> int:
        """The first source offset to read; the last copied record is read again, to compare it."""
        return min([self._saved.source - 1, *self._committed[:1]])

    def is_new(self, offset: int) -> bool:
        """Count the record at this source offset, and return whether to write it."""
        self._count_before(offset)
        if offset < self._saved.source:
            self._count += 1
            self._count_at_saved = self._count
            return False
        self._count += 1
        copied = self._count - self._count_at_saved
        self.progress = CopyProgress(offset + 1, self._saved.destination + copied)
        return self.progress.destination > self.end

    def translate(self, offset: int) -> int:
        """Return the destination offset for an offset that a group has committed at the source.

        Call this only after `is_new` has seen the last record. In a compacted topic, the source may
        have deleted records after they were copied. The number of offsets then replaces the number
        of records, so that the group reads some records again rather than miss one.
        """
        if self._is_compacted and offset < self._saved.source:
            return max(self._saved.destination - (self._saved.source - offset), 0)
        count = self._count_at.get(offset, self._count)
        return max(self._saved.destination + count - self._count_at_saved, 0)

    def _count_before(self, offset: int) -> None:
        """Store the number of records before each committed offset up to this one."""
        while self._next_committed < len(self._committed):
            committed = self._committed[self._next_committed]
            if committed > offset:
                return
            self._count_at[committed] = self._count
            self._next_committed += 1


Copies = dict[TopicPartition, PartitionCopy]
Records = dict[TopicPartition, ConsumerRecord]


async def _copy_all(
    bootstrap: Bootstrap, destination: Bootstrap, names: list[str], reporter: ProgressReporter
) -> None:
    queues = [
        name for name in names if is_task_name(name) and not await _is_plain_copy(destination, name)
    ]
    owned = {name for each in queues for name in owned_by(each)}
    if queues:
        await _copy_queues(bootstrap, destination, queues, reporter)
    if plain := [name for name in names if name not in owned]:
        to_read = allow("read describe-configs", topic=plain)
        to_write = (
            allow("read write create alter-configs", topic=plain),
            allow("read", group=COPY_GROUP),
        )
        with naming(
            Remedy(bootstrap.connector, to_read, case="at the source"),
            Remedy(destination.connector, *to_write, case="at the destination"),
        ):
            await _copy(bootstrap, destination, plain, reporter)


async def _is_plain_copy(destination: Bootstrap, topic: str) -> bool:
    """Return whether 0.6.0 or older has begun to copy a queue's topic, and warn if so.

    A script that keeps such a copy up to date has to go on working.
    """
    async with await command.connect_admin(destination) as target:
        saved = await if_allowed(target.list_group_offsets(COPY_GROUP, [TopicPartition(topic, 0)]))
    if saved:
        click.echo(
            f"warning: continuing an earlier version's copy of {topic}, which lacks the queue's "
            "delayed jobs and state: to copy the whole queue, first run `minikafka queue delete "
            f"{queue_name(topic)}` at the destination",
            err=True,
        )
    return bool(saved)


async def _copy_queues(
    bootstrap: Bootstrap, destination: Bootstrap, topics: list[str], reporter: ProgressReporter
) -> None:
    """Check all queues before the first one is written."""
    async with (
        await command.connect_admin(bootstrap) as source,
        await command.connect_admin(destination) as target,
        AsyncExitStack() as stack,
    ):
        await _source_cluster_id(source, target, bootstrap, destination)
        checking = (checked_queue(each, bootstrap, destination) for each in topics)
        for queue in [await stack.enter_async_context(each) for each in checking]:
            offsets = await copy_queue(queue, reporter)
            others = await _committed(source, list(offsets), queue.owned.groups)
            if count := await _commit(target, others, offsets, reporter):
                reporter.say(f"copied the offsets of {counted(count, 'other group')}")


async def _source_cluster_id(
    source: AdminClient, target: AdminClient, bootstrap: Bootstrap, destination: Bootstrap
) -> str:
    """Raises Failure if the destination has the same one."""
    cluster_id = (await source.describe_cluster()).cluster_id or ""
    if cluster_id == (await target.describe_cluster()).cluster_id:
        raise Failure(f"{destination} and {bootstrap} are the same cluster")
    return cluster_id


async def _copy(
    bootstrap: Bootstrap, destination: Bootstrap, names: list[str], reporter: ProgressReporter
) -> None:
    consumer = Consumer(
        **bootstrap.options,
        auto_offset_reset="earliest",  # The source may delete the next records during the copy.
        isolation_level="read_committed",
        allow_auto_create_topics=False,
        request_timeout_ms=command.REQUEST_TIMEOUT_MS,
    )
    producer = Producer(
        **destination.options,
        batch_size_bytes=BATCH_BYTES,
        enable_gapless_guarantee=True,  # An interrupted copy resumes after the last record.
        max_request_bytes=MAX_RECORD_BYTES,
        buffer_memory_bytes=2 * MAX_RECORD_BYTES,
    )
    async with (
        await command.connect_admin(bootstrap) as source,
        await command.connect_admin(destination) as target,
        await command.connect(consumer),
    ):
        cluster_id = await _source_cluster_id(source, target, bootstrap, destination)
        configs = await _create_topics(source, target, names)
        timestamp_types = {name: options[TIMESTAMP_TYPE] for name, options in configs.items()}
        compacted = {
            name for name, options in configs.items() if "compact" in options[CLEANUP_POLICY]
        }
        topics = await source.describe_topics(names)
        source_ids = {topic.name: f"{cluster_id}/{topic.id.hex()}" for topic in topics}
        partitions = [
            TopicPartition(topic.name, each.index) for topic in topics for each in topic.partitions
        ]
        groups = await _committed(source, partitions)
        copies = await _prepare(source_ids, target, consumer, partitions, groups, compacted)
        # Compaction may have deleted the last record that the saved progress names.
        ends = {
            name: copy.end
            for name, copy in copies.items()
            if copy.has_unsaved or (copy.end and name.topic not in compacted)
        }
        last_written = await _last_records(destination, ends) if ends else {}
        await _set_timestamp_types(target, dict.fromkeys(names, "CreateTime"))
        try:
            async with await command.connect(producer):  # Sends the last records when it is closed.
                copier = _Copier(
                    source_ids, consumer, producer, target, copies, last_written, reporter
                )
                count = await copier.run()
        finally:
            await _set_timestamp_types(target, timestamp_types)
        group_count = await _commit(target, groups, copies, reporter)
        ours, theirs = await source.list_topics(), await target.list_topics()
        lacks_schemas = SCHEMAS_TOPIC in ours and SCHEMAS_TOPIC not in theirs
    reporter.say(
        f"copied {counted(count, 'record')} in {counted(len(partitions), 'partition')}, "
        f"and the offsets of {counted(group_count, 'group')}"
    )
    if lacks_schemas:
        reporter.say(
            f"the destination has no topic {SCHEMAS_TOPIC}: copy it too, unless a Schema Registry "
            "there knows the ids in these records"
        )


async def _create_topics(
    source: AdminClient, target: AdminClient, names: Sequence[str]
) -> dict[str, dict[str, str]]:
    """Create missing topics at the destination; return the options of each topic at the source."""
    resources = {name: ConfigResource.topic(name) for name in names}
    topics = await source.describe_topics(names)
    configs = await source.describe_configs(list(resources.values()))
    existing = {each.name: len(each.partitions) for each in await target.describe_topics()}
    new: list[NewTopic] = []
    for topic in topics:
        count = len(topic.partitions)
        if topic.name not in existing:
            options = {
                entry.name: entry.value
                for entry in configs[resources[topic.name]].values()
                if entry.source == ConfigSource.DYNAMIC_TOPIC_CONFIG
            }
            new.append(NewTopic(topic.name, count, configs=options))
        elif existing[topic.name] != count:
            raise Failure(
                f"topic {topic.name} has {counted(count, 'partition')} at the source, but "
                f"{existing[topic.name]} at the destination: delete it at the destination, or add "
                "partitions until the numbers are equal"
            )
    if new:
        await target.create_topics(new)
    return {
        name: {entry.name: entry.value or "" for entry in configs[resource].values()}
        for name, resource in resources.items()
    }


async def _set_timestamp_types(target: AdminClient, wanted: Mapping[str, str]) -> None:
    """Set the timestamp type of topics: with LogAppendTime, brokers replace timestamps."""
    resources = {name: ConfigResource.topic(name) for name in wanted}
    now = await target.describe_configs(list(resources.values()))
    changes = {
        resource: [ConfigChange(TIMESTAMP_TYPE, wanted[name])]
        for name, resource in resources.items()
        if now[resource][TIMESTAMP_TYPE].value != wanted[name]
    }
    if changes:
        await target.incremental_alter_configs(changes)


async def _committed(
    source: AdminClient, partitions: Sequence[TopicPartition], left_out: Iterable[str] = ()
) -> Groups:
    """Return the groups with committed offsets for these partitions, except those `left_out`."""
    listed = [Group(each.group_id, is_share_group(each)) for each in await source.list_groups()]
    skipped = {COPY_GROUP, *left_out}
    found = {each: await read_offsets(source, *each) for each in listed if each.name not in skipped}
    wanted = set(partitions)
    groups = {
        group: {each: offset for each, offset in offsets.items() if each in wanted}
        for group, offsets in found.items()
    }
    ends = await source.list_offsets({e: LATEST for offsets in groups.values() for e in offsets})
    for group, offsets in groups.items():
        _warn_of_lost(group, offsets, await without_lost(source, offsets, ends))
    return {group: offsets for group, offsets in groups.items() if offsets}


def _warn_of_lost(group: Group, offsets: Offsets, corrected: Offsets) -> None:
    """Warn of each commit that is beyond the end of its leader epoch.

    It is copied as it is, because some programs commit a constant epoch, although nothing is lost.
    """
    for name, commit in corrected.items():
        if commit.offset < offsets[name].offset:
            click.echo(
                f"warning: group {group.name!r} has committed offset {offsets[name].offset} of "
                f"{name.topic}-{name.partition} with leader epoch {offsets[name].leader_epoch}, "
                f"which ends at offset {commit.offset}. If the source has lost records, the group "
                "has not read those in between: move it back with `minikafka group reset-offsets` "
                "at the destination",
                err=True,
            )


async def _prepare(
    source_ids: Mapping[str, str],
    target: AdminClient,
    consumer: Consumer,
    partitions: Sequence[TopicPartition],
    groups: Groups,
    compacted: Container[str],
) -> Copies:
    """Find the position in each partition, and set the consumer to the first record needed."""
    consumer.assign(partitions)
    starts = await consumer.beginning_offsets(partitions)
    ends = await target.list_offsets(dict.fromkeys(partitions, LATEST))
    saved = await target.list_group_offsets(COPY_GROUP, partitions)
    copies: Copies = {}
    for each in partitions:
        end = ends[each].offset
        progress = CopyProgress(starts[each], end)
        if each in saved:
            progress = _parse_progress(saved[each], each.topic, source_ids[each.topic])
            if end < progress.destination:
                raise Failure(
                    f"the destination has lost copied records of {each.topic}-{each.partition}: "
                    "delete the topic there, and copy it again"
                )
        elif end > 0:
            raise Failure(
                f"{each.topic}-{each.partition} has records at the destination, but no progress of "
                "a copy is stored there: another program wrote them, or the last copy is older "
                "than offsets.retention.minutes (by default 7 days). Delete the topic there first"
            )
        committed = [offsets[each].offset for offsets in groups.values() if each in offsets]
        copies[each] = PartitionCopy(progress, end, committed, is_compacted=each.topic in compacted)
        consumer.seek(each, max(copies[each].start, starts[each]))
    return copies


async def _last_records(bootstrap: Bootstrap, ends: Mapping[TopicPartition, int]) -> Records:
    """Return the last record before each end offset, unless it was deleted."""
    consumer = Consumer(**bootstrap.options, request_timeout_ms=command.REQUEST_TIMEOUT_MS)
    found: Records = {}
    async with await command.connect(consumer):
        consumer.assign(list(ends))
        starts = await consumer.beginning_offsets(list(ends))
        unread = {each for each, end in ends.items() if end > starts[each]}
        for each in ends:
            consumer.seek(each, max(ends[each] - 1, starts[each]))
        while unread:
            batches = await consumer.getmany(POLL_MS)
            found |= {each: records[-1] for each, records in batches.items()}
            unread = {each for each in unread if await consumer.position(each) < ends[each]}
    return found


def _parse_progress(saved: OffsetAndMetadata, topic: str, source_id: str) -> CopyProgress:
    """Return the stored progress; raises Failure if it belongs to another source topic.

    `source_id` is the cluster id and the topic id; older versions stored only the cluster id.
    """
    saved_id, _, offset = saved.metadata.partition(" ")
    if saved_id not in (source_id, source_id.partition("/")[0]) or not offset.isdecimal():
        raise Failure(
            f"topic {topic} at the destination was copied from another cluster, or the topic was "
            "created again at the source: delete it at the destination first"
        )
    return CopyProgress(int(offset), saved.offset)


async def _commit(
    target: AdminClient,
    groups: Groups,
    copies: Mapping[TopicPartition, PartitionCopy | NewOffsets],
    reporter: ProgressReporter,
) -> int:
    """Set the offsets of each group at the destination, but never back; return how many groups."""
    count = 0
    for group, offsets in groups.items():
        remedy = Remedy(
            target.connector, allow("read", group=group.name), case="at the destination"
        )
        try:
            with naming(remedy):
                existing = await read_offsets(target, *group)
        except KafkaError as error:
            if not group.is_share or error.code is not ErrorCode.UNSUPPORTED_VERSION:
                raise
            reporter.say(
                f"left out share group {group.name!r}: the destination has no share groups"
            )
            continue
        moved = {
            each: OffsetAndMetadata(copies[each].translate(committed.offset), committed.metadata)
            for each, committed in offsets.items()
        }
        ahead = {
            each: offset
            for each, offset in moved.items()
            if each not in existing or existing[each].offset < offset.offset
        }
        with naming(remedy):
            await write_offsets(target, *group, ahead)
        count += 1
    return count


class _Copier:
    """Copies the records of all partitions, and saves the progress at the destination."""

    def __init__(
        self,
        source_ids: Mapping[str, str],
        consumer: Consumer,
        producer: Producer,
        target: AdminClient,
        copies: Copies,
        last_written: Records,
        reporter: ProgressReporter,
    ) -> None:
        """`last_written` has the last records of an earlier copy, to compare them."""
        self._source_ids = source_ids
        self._consumer = consumer
        self._producer = producer
        self._target = target
        self._copies = copies
        self._last_written = last_written
        self._reporter = reporter
        self._in_flight = InFlight()
        self._last: dict[TopicPartition, Delivery] = {}

    async def run(self) -> int:
        """Copy all records, and return the number written; raises Failure if one is refused."""
        try:
            return await self._run()
        except KafkaError as error:
            self._in_flight.count_answered()  # Otherwise the producer logs the error of each one.
            message = f"the copy stopped: {error}; run the command again to resume it"
            raise Failure(message) from error

    async def _run(self) -> int:
        """Copy up to the current end of each partition; return the number of records written."""
        ends = await self._consumer.end_offsets(list(self._copies))
        for each, end in ends.items():
            if end < self._copies[each].progress.source:
                raise _cannot_resume(each)
        total = sum(end - self._copies[each].progress.source for each, end in ends.items())
        open_partitions = set(self._copies)
        count = saved_count = 0
        await self._save()  # Marks the topics at the destination as written by this command.
        while True:
            for each in list(open_partitions):
                if await self._consumer.position(each) >= ends[each]:
                    self._consumer.pause(each)
                    open_partitions.discard(each)
            if not open_partitions:
                break
            batches = await self._consumer.getmany(POLL_MS, POLL_RECORDS)
            for each, records in batches.items():
                count += await self._write(each, records, ends[each])
            if total:
                self._reporter.progress("records copied", min(count, total), total)
            if count - saved_count >= SAVE_EVERY_RECORDS:
                await self._save()
                saved_count = count
        for each in self._last_written:
            if self._copies[each].has_unsaved:  # The source has fewer records than were written.
                raise _cannot_resume(each)
        await self._save()
        return count

    async def _write(
        self, partition: TopicPartition, records: Sequence[ConsumerRecord], end: int
    ) -> int:
        """Write the new records before `end`, and return their number."""
        copy, count = self._copies[partition], 0
        for record in records:
            if record.offset >= end:
                continue
            if not copy.is_new(record.offset):
                if copy.progress == CopyProgress(record.offset + 1, copy.end):
                    self._compare_last(partition, record)
                continue
            self._last[partition] = await self._producer.send(
                partition.topic,
                record.value,
                record.key,
                record.headers,
                partition.partition,
                record.timestamp,
            )
            self._in_flight.add(self._last[partition])
            count += 1
        return count

    def _compare_last(self, partition: TopicPartition, record: ConsumerRecord) -> None:
        """Raise Failure if `record` is not the last one that an earlier copy has written."""
        written = self._last_written.pop(partition, None)
        if written is not None and _content(written) != _content(record):
            raise _cannot_resume(partition)

    async def _save(self) -> None:
        """Wait for all acknowledgements, then store the progress; raises the error of a record."""
        await self._in_flight.settle(0)
        if self._in_flight.first_error is not None:
            raise self._in_flight.first_error
        for partition, delivery in self._last.items():
            if (await delivery).offset != self._copies[partition].progress.destination - 1:
                raise Failure(
                    f"another program writes to {partition.topic}-{partition.partition} at the "
                    "destination: stop it, delete the topic there, and copy it again"
                )
        saved: dict[TopicPartition, OffsetAndMetadata] = {}
        for each, copy in self._copies.items():
            metadata = f"{self._source_ids[each.topic]} {copy.progress.source}"
            saved[each] = OffsetAndMetadata(copy.progress.destination, metadata)
        await self._target.alter_group_offsets(COPY_GROUP, saved)


def _content(record: ConsumerRecord) -> tuple[object, ...]:
    return record.key, record.value, record.headers, record.timestamp


def _cannot_resume(partition: TopicPartition) -> Failure:
    return Failure(
        f"cannot resume the copy of {partition.topic}-{partition.partition}, because the source "
        "has deleted or lost records since: delete the topic at the destination, and copy it again"
    )
