"""The partitions of this node, and the requests that wait for them.

    append    a request handler stages a batch
    settle    at the end of an event: writes all staged batches, with one write for each partition
    flush     flushes all partitions written since the last round; one round at a time
              (group commit)
    expire    one timer for the timeouts of all waiting requests

After each of the last three, high watermarks may have moved. The manager then notifies the watchers
of these partitions, and finishes the requests in the purgatory whose condition is met.

In a cluster, a node leads partitions only while it has a `lease`.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Hashable, Iterable
from typing import TYPE_CHECKING, NamedTuple, Protocol

from ...hosting.durations import Durations
from ...protocol.batch import HEADER_BYTES, BatchHeader, read_header
from ...protocol.errors import ErrorCode
from ...protocol.primitives import Buffer
from ..log.files import DiskFull, Files, StorageFailed
from ..log.log import FlushPoint
from ..log.topic_partition import TopicPartition
from ..runtime.process import WallClock, stopwatch_s
from ..runtime.refusal_log import RefusalLog
from ..runtime.tasks import guarded, start_task
from ..runtime.time_slice import MAX_AT_ONCE_S, TimeSlice
from . import appending, leading
from .counters import PartitionCounters, add_up
from .disk_watch import DiskWatch
from .fetch_sessions import FetchSession
from .follower_sessions import FollowerSessions
from .in_sync import IsrProposal
from .lease.state import Lease
from .partition import AppendResult, Partition
from .purgatory import Purgatory, Wait, finish
from .shared_reads import SharedReads

if TYPE_CHECKING:
    from ..log.unloaded import UnloadedLog

MAX_UNFLUSHED_BYTES = 64 << 20
"""If a partition has more written but unflushed data than this, no client connection is read."""
MAX_EARLY_BATCHES = 1_000
EARLY_BATCH_MS = 5_000
"""A batch of an idempotent producer is rejected if its partition is not open yet. If the partition
opens within this time, it refuses the producer's later batches until that one is sent again, which
keeps them in order."""


log = logging.getLogger("minikafka.replicas")


class AppendWait(Wait, Protocol):
    """A request that has appended records and waits for acknowledgements."""

    def partitions(self) -> list[Partition]:
        """Return the partitions to which the request has appended records."""
        ...


class Unserved(NamedTuple):
    """The reason why a partition is unavailable on this node; clients get this error."""

    error_code: ErrorCode
    message: str | None = None
    is_damaged: bool = False


class _EarlyBatch(NamedTuple):
    partition: Hashable
    header: BatchHeader
    error: ErrorCode
    rejected_ms: int


class Faults:
    """What is wrong with the replicas of a node, for the controller and for metrics."""

    def __init__(self) -> None:
        self.has_news = asyncio.Event()
        """Set when a replica becomes faulty, to wake the task that reports this to the
        controller."""
        self.is_full = False
        """Whether a write to a replicated partition has failed because the disk is full; see
        `node/faulty_replicas.py`."""
        self.disk = DiskWatch()
        self.has_stale_metadata = False
        """Whether a hanging disk keeps this node from storing new metadata, so that its view of the
        cluster may be outdated."""
        self.repaired_replicas = 0
        """How often a damaged log was repaired with batches from other replicas."""
        self.verified_bytes = self.passes = 0
        """The bytes that the background scan for damage has read, and the number of its complete
        passes."""

    def count_repair(self) -> None:
        """Count a completed repair of a damaged log, for metrics."""
        self.repaired_replicas += 1


def _raise_failure(error: StorageFailed) -> None:
    raise error


class ReplicaManager:
    """All partitions of a node: writes and flushes them, and finishes the requests that wait."""

    def __init__(
        self,
        files: Files,
        loop: asyncio.AbstractEventLoop,
        on_failure: Callable[[StorageFailed], None] = _raise_failure,
        clock: WallClock | None = None,
    ) -> None:
        self.partitions: dict[TopicPartition, Partition] = {}
        self.unserved: dict[TopicPartition, Unserved] = {}
        """Partitions that could not be opened: damaged, or no room on the disk."""
        self.unloaded: dict[TopicPartition, UnloadedLog] = {}
        """The logs of partitions that could not be opened because of damage. They wait for a repair
        with batches from other replicas."""
        self.on_failure = on_failure
        self.on_isr_proposal: Callable[[Partition], None] = _ignore_partition
        """Called when a partition has a new `isr_proposal` for the controller."""
        self.on_damage: Callable[[Partition], None] = _ignore_partition
        """Called whenever new damage is found in a replica, perhaps during a request."""
        self.on_suspended: Callable[[], None] = lambda: None
        """Called when this broker stops leading its partitions, because it has no lease."""
        self.on_role_change: Callable[[], None] = lambda: None
        """Called when the leader or the ISR of a partition has changed, or it was removed."""
        self.before_append: Callable[[memoryview], None] | None = None
        """A hook for the test kit: called with each batch before it is appended, and may change
        it."""
        self.faults = Faults()
        self.lacks_metadata: Callable[[], bool] = lambda: False
        """Whether this node cannot store new metadata, which may name other leaders."""
        self.is_full = False
        """Whether a partition has more than MAX_UNFLUSHED_BYTES, so that appends must wait."""
        self.lease = Lease(loop, self._suspend, self._count_led)
        self.follower_sessions = FollowerSessions()
        self.flush_times = Durations()
        self.former_counters = PartitionCounters()
        """The totals of partitions that this node no longer has."""
        self._refusals = RefusalLog(loop.time)
        self._early_batches = deque[_EarlyBatch](maxlen=MAX_EARLY_BATCHES)
        """The latest batches of idempotent producers that were rejected because their partition was
        not open. See `note_rejected`."""
        self.files = files
        self._loop = loop
        self._clock = clock or WallClock()
        self._purgatory = Purgatory()
        self.shared_reads = SharedReads()
        self._timer: asyncio.TimerHandle | None = None
        self._timer_ms = 0
        """The time at which `_timer` runs; the handles of uvloop do not always know it."""
        self._staged: dict[Partition, None] = {}
        """The partitions with batches that are queued in memory, and that the next `settle`
        writes."""
        self._unwritten: list[tuple[AppendWait, int]] = []
        """The requests whose batches the next `settle` will write, each with its timeout in ms."""
        self._dirty: dict[Partition, None] = {}
        """Partitions with written but unflushed records."""
        self._flushing: asyncio.Task[None] | None = None
        self._until_flushed: list[tuple[int, int]] = []
        """The waiting requests whose timeout starts only after the next flush, so that a slow disk
        does not use it up: (number in the purgatory, timeout in ms)."""
        self._waiting_for_room: list[Callable[[], None]] = []

    def now_ms(self) -> int:
        """Return the monotonic time of the event loop."""
        return int(self._loop.time() * 1000)

    def find(self, topic: str, index: int) -> Partition | None:
        """Return the partition; None if this node has no replica of it."""
        return self.partitions.get((topic, index))

    def look_up(self, topic: str, index: int) -> Partition | Unserved:
        """Return the partition, or the reason why it is unavailable, with an error for clients."""
        found = self.partitions.get((topic, index)) or self.unserved.get((topic, index))
        return found or Unserved(
            ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "this broker has no replica of the partition"
        )

    def append(
        self, partition: Partition, batch: memoryview, now_ms: int, acks: int = appending.ALL_ACKS
    ) -> AppendResult:
        """Check a batch, assign its offsets, and queue it; `settle` writes it to the log later.

        Returns the offsets or an error. `now_ms` is wall clock time.
        """
        self.lease.check()
        if self.before_append is not None:
            self.before_append(batch)
        result = appending.append(partition, batch, now_ms, acks)
        self._staged[partition] = None
        if result.error_code:
            self.note_rejected(partition, batch, result.error_code)
        elif acks != appending.ALL_ACKS:
            partition.early_ack_offset = partition.log.log_end_offset
        return result

    def note_rejected(
        self, target: Partition | tuple[str | bytes, int], batch: Buffer, error: ErrorCode
    ) -> None:
        """Remember a rejected batch, so that later ones of its producer are not stored before it.

        This concerns only idempotent producers. If the partition is not open, `target` is its topic
        (the id if known, else the name) and its index. It may be open by the time that the
        producer's next batch arrives.
        """
        if len(batch) < HEADER_BYTES:
            return
        header = read_header(batch)
        if isinstance(target, Partition):
            target.producers.note_rejected(header, error)
        elif header.producer_id >= 0:
            self._early_batches.append(_EarlyBatch(target, header, error, self.now_ms()))

    def will_append(self, partition: Partition) -> None:
        """Call this before appending to a partition directly, without `append`.

        It stops leading if the lease from the controller has expired, and makes the next `settle`
        write the partition's queued batches.
        """
        self.lease.check()
        self._staged[partition] = None

    def finish_after_write(self, wait: AppendWait, timeout_ms: int) -> None:
        """Finish a request when `settle` has written its batches and they are acknowledged.

        `timeout_ms` limits the wait for followers. The write and the flush on this node do not
        count: a request does not time out because the disk is slow.
        """
        self._unwritten.append((wait, timeout_ms))

    @property
    def has_staged(self) -> bool:
        """Whether `settle` has batches to write or requests to answer."""
        return bool(self._unwritten or self._staged)

    def settle(self) -> None:
        """Write the batches that requests have staged (queued in memory), and start to flush them.

        Each of these requests is answered if it is complete, and otherwise waits in the purgatory.
        Answering one may queue more batches, such as the next step of a transaction, and these are
        written too.
        """
        while self._unwritten or self._staged:
            unwritten, self._unwritten = self._unwritten, []
            staged, self._staged = self._staged, {}
            self._write(*staged)
            for wait, timeout_ms in unwritten:
                if wait.is_ready():
                    finish(wait)
                elif self._dirty or self._flushing is not None:
                    number = self._purgatory.park(wait, wait.partitions(), None)
                    self._until_flushed.append((number, timeout_ms))
                else:
                    self.park(wait, wait.partitions(), timeout_ms)
            if self._dirty:
                self._start_flushing()

    def settle_soon(self) -> None:
        """Schedule `settle`, which writes the queued batches, for the next loop iteration."""
        self._loop.call_soon(self.settle)

    def _write(self, *partitions: Partition) -> None:
        usable = [each for each in partitions if self._write_staged(each)]
        self._advance(*usable)
        for partition in usable:
            if partition.end_watchers:
                self._notify_followers(partition)

    def _write_staged(self, partition: Partition) -> bool:
        """Write a partition's batches; False if it is removed or its disk has become unreliable."""
        if partition.is_removed:
            return False
        try:
            partition.write()
        except StorageFailed as error:
            self.on_failure(error)
            return False
        if partition.write_error is not None:
            self.write_failed(partition)
        if partition.log.needs_flush:
            self._dirty[partition] = None
            self.is_full |= partition.log.unflushed_bytes > MAX_UNFLUSHED_BYTES
        return True

    def _start_flushing(self) -> None:
        if self._flushing is None:
            self._flushing = start_task(self._flush_rounds(), "flushing records", self._loop)

    async def _flush_rounds(self) -> None:
        try:
            while self._dirty or self._until_flushed:
                self.settle()  # What is only staged would have to wait for the next round.
                dirty, self._dirty = self._dirty, {}
                waiting, self._until_flushed = self._until_flushed, []
                points = [(partition, partition.log.begin_flush()) for partition in dirty]
                began_s = stopwatch_s()
                await self._flush_files(points)
                self.flush_times.add(stopwatch_s() - began_s)
                # More may have been written in the meantime: only `points` are flushed.
                self._flushed(points)
                self._start_timeouts(waiting)
        except StorageFailed as error:
            self.on_failure(error)
        finally:
            self._flushing = None

    async def _flush_files(self, points: list[tuple[Partition, FlushPoint]]) -> None:
        files = [file for _, point in points for file in point.files]
        await self.files.flush(files, has_records=True)

    def _flushed(self, points: list[tuple[Partition, FlushPoint]]) -> None:
        for partition, point in points:
            partition.log.flushed(point)
        self._advance(*[partition for partition, _ in points])
        self.is_full = False
        waiting, self._waiting_for_room = self._waiting_for_room, []
        for resume in waiting:
            resume()

    def _start_timeouts(self, waiting: list[tuple[int, int]]) -> None:
        """Start the timeouts of requests that now wait only for followers."""
        now_ms = self.now_ms()
        for number, timeout_ms in waiting:
            deadline_ms = now_ms + max(timeout_ms, 0)
            if self._purgatory.set_deadline(number, deadline_ms):
                self._wake_by(deadline_ms)

    def _advance(self, *partitions: Partition) -> None:
        now_ms = self.now_ms()
        if advanced := [each for each in partitions if each.advance_high_watermark(now_ms)]:
            self.moved(*advanced)

    def moved(self, *partitions: Partition) -> None:
        """Notify readers and waiting requests that the readable range or the leader has changed."""
        # All watchers learn of the changes before any request is answered. A waiting fetch then
        # returns the records of all these partitions, and not only those of the first.
        keys: dict[Hashable, None] = {}
        for partition in partitions:
            if partition.watchers:
                watchers, partition.watchers = partition.watchers, {}
                for watcher in watchers:
                    keys[watcher.moved()] = None
            keys[partition] = None
        if self._purgatory:
            self._notify(keys)

    def _notify(self, keys: Iterable[Hashable]) -> None:
        """Finish the waiting requests that are ready.

        One batch can wake thousands of consumers. Those that do not fit into MAX_AT_ONCE_S follow
        in the next iteration of the event loop.
        """
        time_slice: TimeSlice | None = None
        later: list[Hashable] = []
        with self.shared_reads:
            for key in keys:
                if isinstance(key, FetchSession):
                    if time_slice is None:
                        time_slice = TimeSlice(self._clock, MAX_AT_ONCE_S)
                    elif time_slice.is_over:
                        later.append(key)
                        continue
                self._purgatory.notify(key)
        if later:
            self._loop.call_soon(self._notify, later)

    def start_moved(self, partition: Partition) -> None:
        """Notify readers and followers that the oldest records were deleted."""
        self.moved(partition)
        self._notify_followers(partition)

    def count_waiting(self, partition: Partition) -> int:
        """Return the number of requests that wait for the acknowledgement of their records."""
        return self._purgatory.count(partition)

    def _notify_followers(self, partition: Partition) -> None:
        """Let the waiting fetch requests of followers check for new records."""
        watchers, partition.end_watchers = partition.end_watchers, {}
        for watcher in watchers:
            self._purgatory.notify(watcher.moved())

    def wait_for_room(self, resume: Callable[[], None]) -> None:
        """Call `resume` once, after the next flush, which makes room for more appends."""
        self._waiting_for_room.append(resume)

    def park(self, wait: Wait, keys: Iterable[Hashable], timeout_ms: int) -> int:
        """Keep a waiting request until it is ready or `timeout_ms` has passed.

        Returns a number for `cancel`. The request's condition is checked when one of `keys`
        changes: partitions or fetch sessions.
        """
        deadline_ms = self.now_ms() + max(timeout_ms, 0)
        number = self._purgatory.park(wait, keys, deadline_ms)
        self._wake_by(deadline_ms)
        return number

    def cancel(self, number: int) -> bool:
        """Remove a waiting request whose client has disconnected; False if it has finished."""
        return self._purgatory.cancel(number)

    def finish(self, key: Hashable) -> None:
        """Respond at once to all requests that wait for `key`, ready or not."""
        self._purgatory.finish(key)

    def _wake_by(self, deadline_ms: int) -> None:
        if self._timer is None or deadline_ms < self._timer_ms:
            self._start_timer()

    def _start_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        deadline_ms = self._purgatory.deadline_ms()
        if deadline_ms is not None:
            self._timer_ms = deadline_ms
            self._timer = self._loop.call_at(
                deadline_ms / 1000, guarded(self._expire, "timing out requests")
            )

    def _expire(self) -> None:
        self._timer = None
        self._purgatory.expire(self.now_ms())
        self._start_timer()

    def _count_led(self) -> int:
        return sum(each.is_leader for each in self.partitions.values())

    def _suspend(self, is_suspended: bool) -> None:
        partitions = list(self.partitions.values())
        for partition in partitions:
            partition.suspend(is_suspended)
        # Only now may requests wake up, because one request can concern several partitions.
        for partition in partitions:
            self.changed_role(partition)
        if is_suspended:
            self.on_suspended()

    def changed_role(self, partition: Partition) -> None:
        """Notify waiting requests that the leader, the leader epoch or the ISR has changed."""
        if partition.log.needs_flush:
            self._dirty[partition] = None
            self._start_flushing()
        self._advance(partition)
        self.moved(partition)
        self._notify_followers(partition)
        self.on_role_change()

    def follower_fetched(
        self, partition: Partition, replica_id: int, broker_epoch: int, fetch_offset: int
    ) -> ErrorCode:
        """Record that a follower has the records below `fetch_offset`, or return an error."""
        now_ms, before = self.now_ms(), partition.isr_proposal
        error = leading.follower_fetched(partition, replica_id, broker_epoch, fetch_offset, now_ms)
        if not error:
            self._report_proposal(partition, before)
            self._advance(partition)
        return error

    def shrink_isrs(self) -> None:
        """Propose ISRs without the followers that have fallen behind.

        Call it regularly, twice in replica.lag.time.max.ms. It also ends the wait of the high
        watermark for a follower that was about to join the ISR and has stopped.
        """
        for partition in list(self.partitions.values()):
            in_sync, end_offset = partition.role.in_sync, partition.log.written_offset
            if in_sync is None:
                continue
            if partition.high_watermark < end_offset or not in_sync.have_all_reached(end_offset):
                before = partition.isr_proposal
                leading.shrink_isr(partition, self.now_ms())
                if partition.isr_proposal is not before:
                    self._log_slow_followers(partition)
                self._report_proposal(partition, before)
                self._advance(partition)

    def _log_slow_followers(self, partition: Partition) -> None:
        """Log each follower that the proposed ISR leaves out, and how far behind it is."""
        in_sync, proposal = partition.role.in_sync, partition.isr_proposal
        if in_sync is None or proposal is None:
            return
        for broker_id in set(in_sync.isr) - set(proposal.isr):
            follower = in_sync.followers[broker_id]
            log.info(
                "%s: broker %d leaves the in-sync replicas, because it has not caught up for "
                "%.1f s: its log ends at offset %d, the leader's log at offset %d",
                partition,
                broker_id,
                (self.now_ms() - follower.caught_up_ms) / 1000,
                max(follower.log_end_offset, 0),
                partition.log.written_offset,
            )

    def isr_answered(self, partition: Partition, proposal: IsrProposal, error: ErrorCode) -> bool:
        """Apply the controller's response to a proposed ISR; True if it must be sent again."""
        must_repeat = leading.isr_answered(partition, proposal, error)
        self._advance(partition)  # It does not wait for a follower whose proposal was refused.
        return must_repeat

    def _report_proposal(self, partition: Partition, before: IsrProposal | None) -> None:
        if partition.isr_proposal is not before:
            self.on_isr_proposal(partition)

    def add(self, partition: Partition) -> None:
        """Make a partition that was opened available to clients and followers."""
        self.partitions[partition.log_name] = partition
        self.unserved.pop(partition.log_name, None)
        self.unloaded.pop(partition.log_name, None)
        partition.log.on_damage = lambda _: self.on_damage(partition)
        partition.log.expected.has_indexes = True
        for early in list(self._early_batches):
            target, header, error, rejected_ms = early
            if target in (partition.log_name, (partition.topic_id, partition.index)):
                self._early_batches.remove(early)
                if self.now_ms() - rejected_ms < EARLY_BATCH_MS:
                    partition.producers.note_rejected(header, error)

    def remove(self, topic: str, index: int) -> Partition | None:
        """Stop serving a partition and return it, None if it is unknown.

        Requests that wait for it are notified.
        """
        self.unserved.pop((topic, index), None)
        self.unloaded.pop((topic, index), None)
        partition = self.partitions.pop((topic, index), None)
        if partition is not None:
            partition.leave()
            self.former_counters = add_up([self.former_counters, partition.counters])
            self._dirty.pop(partition, None)
            self.moved(partition)
            self._notify_followers(partition)
            self.on_role_change()
        return partition

    def damaged(self) -> list[TopicPartition]:
        """Return the names of the damaged replicas, open or not."""
        names = [name for name, each in self.unserved.items() if each.is_damaged]
        return names + [name for name, each in self.partitions.items() if each.damage]

    def write_failed(self, partition: Partition) -> None:
        """Log why records cannot be written, at intervals; report it if the disk is full."""
        error = partition.write_error
        message = "cannot write to partition %s, retrying with the next records: %s"
        self._refusals.warn(log, (partition.log_name, str(error)), message, partition, error)
        is_known = self.faults.is_full and partition.trouble.full_in_epoch == partition.leader_epoch
        if isinstance(error, DiskFull) and len(partition.replicas) > 1 and not is_known:
            partition.trouble.full_in_epoch = partition.leader_epoch
            self.faults.is_full = True
            self.faults.has_news.set()

    async def flush(self, *partitions: Partition) -> None:
        """Flush all written records of these partitions; return when they are on disk."""
        points = [(partition, partition.log.begin_flush()) for partition in partitions]
        await self._flush_files(points)
        for partition, point in points:
            if not partition.is_removed:
                partition.log.flushed(point)
                self._advance(partition)

    async def flush_all(self) -> None:
        """Wait until all written records are flushed, for a clean shutdown."""
        while self._flushing is not None:
            await self._flushing

    def stop(self) -> None:
        """Finish all waiting requests, and stop the timers."""
        self._purgatory.finish_all()
        self.lease.stop()
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


def _ignore_partition(partition: Partition) -> None:
    """Do nothing: the default of the callbacks."""
