"""Decides which records a worker processes next, and which offsets it can commit. PURE.

    admit ──> waiting ──> ready ──take──> running ──done──>  removed; the next of its lane is ready
                            ^                │
                            └──── due ── backing off  <──retry

A *lane* is a sequence of records that have to be processed in order: those with the same key in one
partition or, with `by_partition`, all records of a partition. The first record of a lane is ready,
running or backing off; the others wait for it. A record without a key has no lane, and without
`is_ordered` none has one.

    offset       10   11   12   13   14   15
                done  run done wait done  (not admitted yet)
                       └─ committable: 11, the first unfinished one

Invariants:
- At most one record of a lane runs, and the records of a lane finish in the order of their offsets.
- `committable` is never above a record that was admitted and is not done.
- At most `slots` records run at the same time; at most `max_in_flight` are admitted and unfinished.

When a partition is revoked or lost, its running records keep their slots and lanes until they
finish. So two records with the same key never run at once, even if the partition returns. But they
no longer affect the offsets, unless they are admitted again while they still run.

Records beyond `committable` that are done are skipped when they are read again, by this worker
after `hand_back` or by the next one after a commit (see finished). A seek back undoes that.
So are those that were done but not committed when the worker lost the partition, or since then, if
the partition returns with the same topic id and committed offset.

A new leader may have lost records, and have others at their offsets. So each commit has the leader
epoch of the last record that was read. With it, the next reader notices the loss (KIP-320).
"""

from collections import Counter, deque
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from ...client.consume.deserializing import Originals
from ...client.record import ConsumerRecord, OffsetAndMetadata, ProducerRecord
from ...protocol.primitives import NO_EPOCH
from ...protocol.topic_partition import TopicPartition
from ..in_flight import InFlight, Work
from .finished import NO_TOPIC_ID, Finished, ReadRecords, union

MAX_UNCOMMITTED: Final = 10_000
"""The worker takes no more records of a partition that is this far ahead of its oldest unfinished
one. A commit may be unable to store that the records in between are done."""
MAX_OUTPUTS: Final = 100_000
"""The worker takes no more records of a partition with this many uncommitted handler results.

With `exactly_once`, results wait in memory for a commit, which may be slow or fail.
"""

type Commits = dict[TopicPartition, OffsetAndMetadata]
"""Offsets to commit, with their leader epochs and without metadata."""


class PartitionWork:
    """The records of one partition that a worker has fetched and not yet completed."""

    __slots__ = (
        "committed",
        "committed_finished",
        "epoch",
        "name",
        "next_offset",
        "outputs",
        "read",
        "start",
        "unfinished",
    )

    def __init__(
        self,
        name: TopicPartition,
        offset: int,
        finished: Finished | None = None,
        epoch: int = NO_EPOCH,
    ) -> None:
        """Start to track a worker's progress in a partition, from the record at `offset`."""
        self.name = name
        self.next_offset = offset
        """The next record to admit. Every record below is done or in `unfinished`."""
        self.epoch = epoch
        """A leader epoch whose log had all the records below `next_offset`; NO_EPOCH if unknown."""
        self.committed: OffsetAndMetadata | None = None
        """The last commit of this worker; None before its first one."""
        self.committed_finished = finished
        """The records beyond the offset that the last commit, of any worker, lists as finished."""
        self.start = OffsetAndMetadata(offset, leader_epoch=epoch)
        self.read = ReadRecords(finished)
        self.unfinished: dict[int, OffsetWork] = {}
        self.outputs: dict[int, Output] = {}
        """With `exactly_once`: what to write when each of these offsets is committed."""

    @property
    def committable(self) -> int:
        """Return the offset of the first record that is not done, including those handed back."""
        return min(self.next_offset, min(self.unfinished, default=self.next_offset))

    @property
    def commit(self) -> OffsetAndMetadata:
        """Return `committable` with its leader epoch."""
        return OffsetAndMetadata(self.committable, leader_epoch=self.epoch)

    @property
    def finished(self) -> Finished | None:
        """Return the records processed out of order, beyond the offset to commit; or None."""
        return self.read.finished(self.committable, self.unfinished)

    @property
    def is_far_ahead(self) -> bool:
        """Return whether the next record is MAX_UNCOMMITTED or more beyond the first unfinished."""
        return self.next_offset - self.committable >= MAX_UNCOMMITTED

    @property
    def stored_offset(self) -> int:
        """Return the offset at which the partition's next owner would start to read.

        That holds unless another worker commits.
        """
        return (self.committed or self.start).offset

    @property
    def uncommitted(self) -> int:
        """Return how many offsets are done that the last commit does not cover."""
        now, then = self.finished, self.committed_finished
        passed = self.committable - self.stored_offset
        return max(passed + (now.size if now else 0) - (then.size if then else 0), 0)

    def inherit(self, former: PartitionWork, topic_id: bytes) -> None:
        """Take over the records that this worker finished when it last owned the partition.

        This does nothing if the topic was replaced, or the group's offset has changed since then.
        """
        was_reset = former.committed_finished is not None and self.committed_finished is None
        start = self.start.offset
        if (former.read.topic_id, former.stored_offset) == (topic_id, start) and not was_reset:
            own = former.read.finished(start, ())
            self.read = ReadRecords(union(own, self.committed_finished))


class OffsetWork(Work):
    """A record that a worker in a consumer group has taken for processing."""

    __slots__ = ("lane", "original", "partition", "topic_id")

    def __init__(
        self, record: ConsumerRecord, partition: PartitionWork, lane: Any, now_s: float
    ) -> None:
        """Wrap a fetched record with its processing state; the worker took it at `now_s`.

        Records with the same `lane` run in order.
        """
        super().__init__(record, now_s)
        self.partition = partition
        self.topic_id = partition.read.topic_id
        self.lane = lane
        self.original: ConsumerRecord | None = None
        """The record as bytes, if the consumer has deserializers."""

    def as_fetched(self) -> ConsumerRecord:
        """Return the record as it was before the consumer's deserializers."""
        return self.original or self.record

    def is_for(self, record: ConsumerRecord, topic_id: bytes) -> bool:
        """Return whether `record` is this same record, and not another one at the same offset."""
        own = self.record.leader_epoch, self.record.timestamp, self.topic_id
        return own == (record.leader_epoch, record.timestamp, topic_id)


class Output(NamedTuple):
    """With `exactly_once`: the records to write for a finished record."""

    work: OffsetWork
    records: list[ProducerRecord]
    is_dead_letter: bool = False
    """If True, `records` are versions of one dead letter, and only the first is written."""
    error: Exception | None = None
    """Why the records could not be serialized, if so."""

    def belongs_to(self, commit: OffsetAndMetadata) -> bool:
        """Return whether a commit in the record's partition marks the record as done.

        A record of a later epoch is not covered: it replaced a lost one after the commit had begun.
        """
        record, epoch = self.work.record, commit.leader_epoch
        return record.offset < commit.offset and (epoch == NO_EPOCH or record.leader_epoch <= epoch)


class WorkLedger(InFlight[OffsetWork]):
    """The unfinished records of a consumer group's worker: which run next, and what to commit."""

    def __init__(
        self,
        slots: int,
        max_in_flight: int,
        *,
        by_partition: bool = False,
        is_ordered: bool = True,
        skips_finished: bool = True,
    ) -> None:
        """Start to track which fetched records may run next, and which offsets to commit.

        `slots` limits the running records, and `max_in_flight` the unfinished ones. With
        `is_ordered`, records with the same key run in order; with `by_partition`, all of a
        partition do. With `skips_finished`, a finished record is not handled again when it is read
        again.
        """
        super().__init__(slots, max_in_flight)
        self.share = self.portion = 1
        """A partition's limit of unfinished records, and the least room for which it takes more."""
        self.partitions: dict[TopicPartition, PartitionWork] = {}
        self.former: dict[TopicPartition, PartitionWork] = {}
        """The partitions that were revoked or lost with running or uncommitted records."""
        self._excused: dict[TopicPartition, int] = {}
        """For each partition, how many records wait for a retry and do not count to its limit."""
        self._by_partition = by_partition
        self._is_ordered = is_ordered
        self._skips_finished = skips_finished
        self._orphans: dict[tuple[TopicPartition, int], OffsetWork] = {}
        """The running records of partitions that were revoked or lost, by their offset."""
        self._first: dict[Any, OffsetWork] = {}
        """The first unfinished record of each key or partition that is handled in order."""
        self._waiting: dict[Any, deque[OffsetWork]] = {}
        """The records that wait behind the first one of their key or partition."""

    def open(
        self,
        name: TopicPartition,
        offset: int,
        finished: Finished | None = None,
        topic_id: bytes | None = None,
        epoch: int = NO_EPOCH,
    ) -> None:
        """Start to track a partition at `offset`, so that this offset is committed at once.

        Without a committed offset, the next worker would apply auto_offset_reset again, and with
        "latest" skip the records that arrive in between. `finished` is from the commit there.
        With the `topic_id` of that commit, the records of an earlier assignment count too. `epoch`
        is the leader epoch of the offset.
        """
        if name not in self.partitions:
            kept = finished if self._skips_finished else None
            self.partitions[name] = PartitionWork(name, offset, kept, epoch)
            if (former := self.former.pop(name, None)) is not None and topic_id is not None:
                self.partitions[name].inherit(former, topic_id)

    def advance(self, name: TopicPartition, position: int, epoch: int = NO_EPOCH) -> None:
        """Let commits include the offsets without records below the consumer's position.

        A transaction marker has such an offset. When retention has deleted it, a worker that starts
        there would apply auto_offset_reset. All records below the position must have been admitted.
        `epoch` is the leader epoch of the position.
        """
        self.open(name, position, epoch=epoch)
        partition = self.partitions[name]
        if position > partition.next_offset:
            partition.next_offset, partition.epoch = position, epoch

    def admit(
        self,
        name: TopicPartition,
        records: Sequence[ConsumerRecord],
        now_s: float,
        topic_id: bytes = NO_TOPIC_ID,
        originals: Originals | None = None,
    ) -> None:
        """Queue fetched records of one partition, except those that are done or in progress.

        `records` must be in ascending order. If they are deserialized, `originals` has their bytes.
        """
        if not records:
            return
        self.open(name, records[0].offset)
        partition = self.partitions[name]
        if records[0].offset < partition.next_offset or not self._skips_finished:
            partition.read.forget_from(records[0].offset)  # after a seek back or a truncation
        partition.next_offset, partition.epoch = records[0].offset, records[-1].leader_epoch
        unfinished, orphans = partition.unfinished, self._orphans
        try:
            for record in partition.read.read(records, topic_id):
                offset = record.offset
                original = originals[record[:3]] if originals else None
                # Only the bytes tell equal keys: a deserializer's objects may lack equality.
                key = (original or record).key if self._is_ordered else None
                lane = name if self._by_partition else None if key is None else (name, key)
                if (orphans or offset in unfinished) and self._continues(partition, record, lane):
                    continue
                work = unfinished[offset] = OffsetWork(record, partition, lane, now_s)
                work.original = original
                self.in_flight += 1
                self._enqueue(work)
        except BaseException:  # from a signal handler: the remaining records are not finished
            partition.read.forget_from(partition.next_offset)
            raise
        partition.next_offset = records[-1].offset + 1

    def done(self, work: OffsetWork) -> None:
        """Remove a finished record; the next one that had to wait for it becomes ready."""
        self.running.discard(work)
        del work.partition.unfinished[work.record.offset]
        self.in_flight -= 1
        if self._orphans and self._orphans.get(place := _place(work)) is work:
            del self._orphans[place]
        self._leave_lane(work.lane)

    def set_aside(self, work: OffsetWork) -> None:
        """Let a record wait for its dead letter to be written, without blocking its key."""
        self._leave_lane(work.lane)
        work.lane = None
        super().set_aside(work)

    def _leave_lane(self, lane: Any) -> None:
        waiting = self._waiting.get(lane)
        if waiting is not None:
            self._first[lane] = waiting.popleft()
            self._ready.append(self._first[lane])
            if not waiting:
                del self._waiting[lane]
        elif lane is not None:
            del self._first[lane]

    def done_late(self, work: OffsetWork) -> None:
        """Remove a record that finished after its partition was lost, and remember it as done.

        If the partition returns, the record is not handled again.
        """
        name = work.partition.name
        partition = self.partitions.get(name) or self.former.get(name)
        if partition is not None and self._orphans.get(_place(work)) is work:
            partition.read.finish(work.record, work.topic_id)
        self.done(work)

    def committable(self) -> Commits:
        """Return the offsets to commit, for partitions where they or their epochs have changed."""
        return {
            partition.name: commit
            for partition in self.partitions.values()
            if (commit := partition.commit) != partition.committed
        }

    def changed(self) -> Commits:
        """Return the offsets to commit, if they or the finished records beyond them changed."""
        return self.committable() | {
            name: partition.commit
            for name, partition in self.partitions.items()
            if partition.finished != partition.committed_finished
        }

    def committed_positions(self, positions: Mapping[TopicPartition, int]) -> Commits:
        """Return those of the consumer's positions that this worker has committed."""
        return {
            name: partition.commit
            for name, position in positions.items()
            if (partition := self.partitions.get(name)) is not None
            and partition.committed == partition.commit
            and partition.committable == position
        }

    def committed(
        self, offsets: Commits, finished: Mapping[TopicPartition, Finished | None] | None = None
    ) -> None:
        """Note a successful commit of `offsets`, whose metadata listed the `finished` records."""
        for name, commit in offsets.items():
            partition = self.partitions.get(name)
            if partition is not None:
                partition.committed = commit
                partition.committed_finished = finished.get(name) if finished else None
                partition.read.forget_below(min(commit.offset, partition.committable))
                outputs = partition.outputs.items()
                partition.outputs = {o: each for o, each in outputs if not each.belongs_to(commit)}

    def keep(
        self,
        work: OffsetWork,
        records: list[ProducerRecord],
        is_dead_letter: bool,
        error: Exception | None = None,
    ) -> Output:
        """Keep the records to write for `work` until its offset is committed (`exactly_once`).

        They replace those of an earlier call for the same record.
        """
        output = Output(work, records, is_dead_letter, error)
        work.partition.outputs[work.record.offset] = output
        return output

    def outputs(self, offsets: Commits) -> list[Output]:
        """Return the outputs to write before these offsets are committed, in order."""
        return [
            output
            for name, commit in offsets.items()
            for _, output in sorted(self.partitions[name].outputs.items())
            if output.belongs_to(commit) and output.records
        ]

    def limits(self, assigned: Collection[TopicPartition]) -> dict[TopicPartition, int]:
        """Return how many records of each assigned partition the worker can take now.

        Each partition has an equal share of `max_in_flight`, so that one with a slow key does not
        block the others; but a single busy one may occupy all slots. It gets no records before a
        quarter of its share is free, because a poll for a few records costs as much as for many.

        Records that wait for a retry do not count towards a share, up to half of `max_in_flight`.
        """
        equal_share = self.max_in_flight // max(len(assigned), 1)
        self.share = max(equal_share, min(self.slots + self.ahead, self.max_in_flight))
        self.portion = max(self.share // 4, 1)
        if self.room < self.portion:
            return dict.fromkeys(assigned, 0)
        retrying = self.retrying()
        scale = min(self.max_in_flight / 2 / max(retrying.total(), 1), 1)
        self._excused = {name: int(count * scale) for name, count in retrying.items()}
        limits = dict.fromkeys(assigned, self.share)
        for name in limits.keys() & self.partitions.keys():
            partition = self.partitions[name]
            free = self.share - len(partition.unfinished) + self._excused.get(name, 0)
            is_full = free < self.portion or len(partition.outputs) >= MAX_OUTPUTS
            limits[name] = 0 if is_full or partition.is_far_ahead else free
        return limits

    def retrying(self) -> Counter[TopicPartition]:
        """Count, by partition, the records that wait for their own retry or that of their key."""
        counts = Counter[TopicPartition]()
        if not self._by_partition:  # Otherwise no later record could run anyway.
            for work in self.postponed():
                counts[work.partition.name] += 1 + len(self._waiting.get(work.lane, ()))
        return counts

    def stalled(self, assigned: Collection[TopicPartition]) -> list[PartitionWork]:
        """Return the partitions that can neither run nor take a record until a retry is due."""
        if not (retrying := self.retrying()):
            return []
        is_all_retrying = retrying.total() == self.in_flight
        return [
            partition
            for name, limit in self.limits(assigned).items()
            if not limit
            and (partition := self.partitions.get(name)) is not None
            and (is_all_retrying or 0 < retrying[name] == len(partition.unfinished))
        ]

    def makes_room(self, work: OffsetWork) -> bool:
        """Return whether finishing this record has freed just enough room to fetch more."""
        unfinished = len(work.partition.unfinished)
        if self._excused:
            unfinished -= self._excused.get(work.partition.name, 0)
        return self.room == self.portion or unfinished == self.share - self.portion

    def hand_back(self, names: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
        """Remove the waiting records of these partitions, which have to be read again.

        Returns the offset at which the consumer has to continue, for each one that had any.
        """
        partitions = [self.partitions[name] for name in names if name in self.partitions]
        back = [
            work
            for partition in partitions
            for work in partition.unfinished.values()
            if not work.is_running
        ]
        for work in back:
            work.partition.next_offset = min(work.partition.next_offset, work.record.offset)
            work.partition.read.repeat(work.record.offset)
        self._remove(back)
        return {work.partition.name: work.partition.next_offset for work in back}

    def forget(self, names: Collection[TopicPartition]) -> None:
        """Remove partitions that were revoked or lost."""
        self.hand_back(names)
        for name in names:
            if (partition := self.partitions.pop(name, None)) is None:
                continue
            if self._skips_finished and (partition.unfinished or partition.uncommitted):
                self.former[name] = partition
            for offset, work in partition.unfinished.items():
                self._orphans[name, offset] = work
                partition.read.repeat(offset)

    def owns(self, work: OffsetWork) -> bool:
        """Return whether the worker still has the partition of this record."""
        return self.partitions.get(work.partition.name) is work.partition

    def unfinished(self, names: Iterable[TopicPartition]) -> list[OffsetWork]:
        """Return the records of these partitions that are not done."""
        return [
            work
            for name in names
            if name in self.partitions
            for work in self.partitions[name].unfinished.values()
        ]

    def uncommitted(self, names: Iterable[TopicPartition]) -> int:
        """Return how many offsets of these partitions are done, but not covered by a commit."""
        return sum(self.partitions[name].uncommitted for name in names if name in self.partitions)

    def _continues(self, partition: PartitionWork, record: ConsumerRecord, lane: Any) -> bool:
        """Return whether a fetched record is in progress already, and so must not be queued.

        A call that still runs from an earlier assignment of the partition is adopted by the current
        one.
        """
        topic_id, place = partition.read.topic_id, (partition.name, record.offset)
        if (work := partition.unfinished.get(record.offset)) is not None:
            if work.is_for(record, topic_id):
                return True
            if work.is_running:
                _move(work, PartitionWork(*place))
            else:
                self._remove([work])
        orphan = self._orphans.pop(place, None)
        # If earlier records of its lane have to run again, it has to run again after them.
        if orphan is None or not orphan.is_for(record, topic_id) or lane in self._waiting:
            return False
        _move(orphan, partition)
        return True

    def _remove(self, works: Collection[OffsetWork]) -> None:
        """Remove records that are not running."""
        gone = set(works)
        for work in gone:
            del work.partition.unfinished[work.record.offset]
        self._unqueue(gone)
        for lane in {work.lane for work in gone} - {None}:
            if self._first[lane] in gone:
                del self._first[lane]
            for work in self._waiting.pop(lane, ()):
                if work not in gone:
                    self._enqueue(work)

    def _enqueue(self, work: OffsetWork) -> None:
        """Queue a record behind those that must run before it; make it ready if there are none."""
        lane = work.lane
        if lane is not None:
            if lane in self._first:
                waiting = self._waiting.get(lane)
                if waiting is None:
                    waiting = self._waiting[lane] = deque()
                waiting.append(work)
                return
            self._first[lane] = work
        self._ready.append(work)


def _place(work: OffsetWork) -> tuple[TopicPartition, int]:
    return work.partition.name, work.record.offset


def _move(work: OffsetWork, partition: PartitionWork) -> None:
    """Move a running record to `partition`, so that it counts there when it finishes."""
    partition.unfinished[work.record.offset] = work.partition.unfinished.pop(work.record.offset)
    work.partition = partition
