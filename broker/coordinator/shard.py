"""One partition of an internal topic, which stores the state of a coordinator.

    load      reads the partition from its start, and replays its records in the order of the log
    append    writes records, and reports in the order of the log when they are replicated
    sweep     visits many keys in steps, and writes the records of each step together

A `Shard` gets every record, so a state may be a snapshot and the updates after it; its topic must
not be compacted then. A `CompactedShard` gets only the records that compaction keeps.

A shard exists for one leader epoch of the partition; the next leader reads the log again. All
changes that an earlier leader has acknowledged are in the log, but possibly above the high
watermark known here. So loading first waits until the high watermark reaches the log's end at the
start of the leader epoch.

Offsets and transactions never run ahead of the replicated log: their coordinator applies a change
when its append is complete. Members of groups change at once, and their responses wait for the
append (see docs/groups.md). If replication takes long, the client gets a timeout in time, and its
change still applies later. Its retry writes again, and would be just as late with a slow follower.
So a client waits longer if the last write was slow too. While a shard loads, its coordinator
answers no requests.
"""

import asyncio
import logging
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from ...protocol.errors import ErrorCode
from ...protocol.markers import read_marker
from ...protocol.primitives import Buffer, ProtocolError
from ...protocol.records import BatchBuilder, iterate, iterate_batches, read_header
from ..replica import appending
from ..replica.manager import ReplicaManager
from ..replica.partition import AppendResult, Partition
from ..replica.waiting import wait_for_high_watermark
from ..runtime.patience import Patience
from ..runtime.process import WallClock
from ..runtime.step_type import Steps
from ..runtime.steps import ENTRIES_PER_STEP
from .errors import after_append
from .table import NO_PRODUCER_ID, Table

READ_BYTES = 32 << 10
"""Number of bytes that are read at a time while a shard loads."""
WRITE_TIMEOUT_MS = 5_000
"""How long a client waits for a change (Kafka's offsets.commit.timeout.ms)."""
SLOW_WRITE_TIMEOUT_MS = 9_000
"""The same after a slow write. A follower that needs much longer leaves the in-sync replicas. A
member's heartbeat waits behind its commit, and some clients give up on it after 10 s."""
NO_DEADLINE_MS = 2**53
"""Timeout of an append that is awaited until the replicas and the disk report its result, however
late."""

type KeyValue = tuple[bytes, bytes | None]
type Done = Callable[[ErrorCode], None]

log = logging.getLogger("minikafka.coordinator")


class Write(NamedTuple):
    """Records for one batch, and the function that gets the result of their append."""

    entries: Sequence[KeyValue]
    done: Done


class Shard(ABC):
    """One partition of an internal topic in one leader epoch; subclasses add the state."""

    def __init__(
        self,
        partition: Partition,
        replicas: ReplicaManager,
        clock: WallClock,
        loop: asyncio.AbstractEventLoop,
    ) -> None:
        self.partition = partition
        self.leader_epoch = partition.leader_epoch
        self.loading: asyncio.Task[None] | None = None
        self.is_loaded = False
        self.is_unreadable = False
        """Whether loading has failed."""
        self.is_outdated = False
        """Whether an append has an unknown result, so that the state must be loaded again."""
        self.is_resigned = False
        """Whether the leader epoch has ended, so that no more timers may start."""
        self._patience = Patience(WRITE_TIMEOUT_MS)
        self._end_offset = partition.log.log_end_offset
        self._replayed_offset = 0
        self._replicas = replicas
        self._clock = clock
        self._loop = loop

    @abstractmethod
    def replay(self, key: bytes, value: bytes | None, producer_id: int) -> None:
        """Apply the next record of the log while the shard loads; may raise ProtocolError.

        `value` is None in a tombstone. `producer_id` is that of the transaction to which the record
        belongs, or NO_PRODUCER_ID.
        """

    def replay_marker(self, producer_id: int, *, is_commit: bool) -> None:  # noqa: B027
        """End a transaction while the shard loads, if its topic can have transactions."""

    @property
    def is_empty(self) -> bool:
        """Whether the partition's log was empty at the start of the leader epoch."""
        return self.partition.log.log_start_offset == self._end_offset

    @property
    def is_current(self) -> bool:
        """Whether the state is loaded, up to date, and may be changed here."""
        return self.is_loaded and not self.is_outdated and self.partition.is_leader

    def load(self) -> Steps[None]:
        """Replay the log up to the high watermark; call `wait_for_high_watermark` first.

        Between the steps, the log may grow by the markers of transactions that end. Raises
        CorruptLog, ProtocolError and StorageError.
        """
        while self._replayed_offset < self.partition.high_watermark:
            offset = max(self._replayed_offset, self.partition.log.log_start_offset)
            part = self.partition.read(offset, READ_BYTES, True)
            if part is None:
                break
            for batch in iterate_batches(part.read()):
                yield from self._replay_batch(batch)

    def append(
        self,
        entries: Sequence[KeyValue],
        done: Done,
        answer: Done | None = None,
        producer: tuple[int, int] | None = None,
    ) -> None:
        """Write records to the partition; call `done` with NONE after replication, or the error.

        `answer` gets the same result after that, or COORDINATOR_NOT_AVAILABLE after
        WRITE_TIMEOUT_MS or SLOW_WRITE_TIMEOUT_MS. With the id and epoch of a `producer`, the
        records belong to its transaction.
        """
        now_ms = self._clock.now_ms()
        builder = BatchBuilder(transactional=producer is not None)
        for key, value in entries:
            builder.append(now_ms, key, value)
        batch = builder.build() if producer is None else builder.build(0, *producer, 0)
        self._replicas.will_append(self.partition)
        appended = appending.append_internal(self.partition, memoryview(batch), now_ms)
        began_ms = self._replicas.now_ms()

        def known(error: ErrorCode) -> None:
            self._patience.note(began_ms, self._replicas.now_ms())
            result = self.partition.acks_outcome(appended)
            self.is_outdated |= result is ErrorCode.NOT_LEADER_OR_FOLLOWER
            done(error)

        wait = AppendWait(self.partition, appended, known)
        self._replicas.finish_after_write(wait, NO_DEADLINE_MS)
        if answer is not None:
            wait = AppendWait(self.partition, appended, answer)
            timeout_ms = self._patience.limit_ms(SLOW_WRITE_TIMEOUT_MS, began_ms)
            self._replicas.finish_after_write(wait, timeout_ms)
        # While received data is being handled, the append is settled at the end of that event; this
        # call then has nothing left to do.
        self._replicas.settle_soon()

    def sweep[T](self, keys: Iterable[T], visit: Callable[[T], Iterable[Write]]) -> Steps[None]:
        """Append what `visit` returns for each of these keys, which may be gone by its turn.

        The work ends early if the shard may no longer be changed; its successor does it again.
        """
        waiting = list(keys)
        while waiting and not (self.is_resigned or self.is_outdated):
            writes: list[Write] = []
            entries = 0
            while waiting and entries < ENTRIES_PER_STEP:
                entries += 1
                for write in visit(waiting.pop()):
                    writes.append(write)
                    entries += len(write.entries)
            for batch in self.batches(writes, lambda write: write.entries):
                self._append_together(batch)
            yield entries

    def batches[T](
        self, items: Iterable[T], entries_of: Callable[[T], Iterable[KeyValue]]
    ) -> list[list[T]]:
        """Split items into runs whose records fit into one batch."""
        batches: list[list[T]] = []
        room_bytes = 0
        for item in items:
            size_bytes = sum(len(key) + len(value or b"") for key, value in entries_of(item))
            if not batches or size_bytes > room_bytes:
                batches.append([])
                room_bytes = self.partition.config.max_message_bytes // 2
            batches[-1].append(item)
            room_bytes -= size_bytes
        return batches

    def _append_together(self, writes: Sequence[Write]) -> None:
        def done(error: ErrorCode) -> None:
            for write in writes:
                write.done(error)
            if error:
                message = "cannot delete obsolete records of %s, trying again later: %s"
                log.warning(message, self.partition, error.name)

        if entries := [entry for write in writes for entry in write.entries]:
            self.append(entries, done)
        else:
            done(ErrorCode.NONE)

    async def wait_for_high_watermark(self) -> None:
        """Wait until all records of earlier leaders are replicated."""
        await wait_for_high_watermark(
            self._replicas, self.partition, self._end_offset, NO_DEADLINE_MS
        )

    def _replay_batch(self, batch: Buffer) -> Steps[None]:
        header = read_header(batch)
        self._replayed_offset = header.next_offset
        if header.is_control:
            marker = read_marker(batch, header)
            if marker is not None:
                self.replay_marker(header.producer_id, is_commit=marker.is_commit)
            yield 1
            return
        yield 1  # Compaction leaves batches without records.
        producer_id = header.producer_id if header.is_transactional else NO_PRODUCER_ID
        for record in iterate(batch, header):
            try:
                self.replay(record.key or b"", record.value, producer_id)
            except ProtocolError as error:
                self._skip(error)
            yield 1

    def _skip(self, error: ProtocolError) -> None:
        log.error("ignoring an invalid record in %s: %s", self.partition, error)


class CompactedShard(Shard):
    """A shard whose state is the newest record of each key, whether or not the log is compacted.

    It collects these records in a `Table`, so it never decodes one that a later one replaces.
    """

    _table: Table[bytes, bytes]
    """The records that are replayed, but not yet restored."""

    @abstractmethod
    def restore(self, key: bytes, value: bytes, producer_id: int) -> None:
        """Apply the newest record of a key, in the order of the log; may raise ProtocolError.

        `producer_id` is that of the open transaction to which the record belongs, or
        NO_PRODUCER_ID.
        """

    def replay(self, key: bytes, value: bytes | None, producer_id: int) -> None:
        """Keep a record until a later one replaces it."""
        self._table.add(key, value, producer_id)

    def replay_marker(self, producer_id: int, *, is_commit: bool) -> None:
        """Keep or discard the records of a transaction."""
        self._table.end_transaction(producer_id, is_commit=is_commit)

    def load(self) -> Steps[None]:
        """Restore the newest records, and then replay what the log has got in the meantime."""
        restored_offset = None
        while restored_offset != self._replayed_offset:
            restored_offset = self._replayed_offset
            self._table = Table[bytes, bytes]()
            yield from super().load()
            for key, value, producer_id in self._table.records():
                if value is not None:
                    try:
                        self.restore(key, value, producer_id)
                    except ProtocolError as error:
                        self._skip(error)
                yield 1


class AppendWait:
    """Waits until appended records are replicated; calls `done` once with the result."""

    __slots__ = ("_appended", "_done", "_partition")

    def __init__(self, partition: Partition, appended: AppendResult, done: Done) -> None:
        self._partition = partition
        self._appended = appended
        self._done = done

    def partitions(self) -> list[Partition]:
        """Return the partitions whose changes may end the wait."""
        return [self._partition]

    def is_ready(self) -> bool:
        """Whether the records are replicated, or certainly will not be."""
        return self._partition.acks_outcome(self._appended) is not None

    def finish(self) -> None:
        """Report the result; it may still be unknown at the deadline or shutdown."""
        outcome = self._partition.acks_outcome(self._appended)
        if outcome is None:
            outcome = ErrorCode.REQUEST_TIMED_OUT
        self._done(after_append(outcome))

    def fail(self, error: Exception) -> None:
        """Log an error that was raised while the result was reported."""
        log.error(
            "internal error after a write to %s: restart this broker, because it may still use the "
            "old state of a group or transaction",
            self._partition,
            exc_info=error,
        )
