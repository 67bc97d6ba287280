"""Saves the producer state of a partition in snapshots, and restores it from one and the log.

A snapshot is written when a segment is rolled, at a clean shutdown, and at each *savepoint*: an
offset from which log recovery can start. It has a checksum, so it is written in place, and flushed
with the next records. A snapshot that is incomplete, or in a newer format, is ignored.
`log/checkpoints.py` has the format.
"""

import logging
from collections.abc import Iterable, Iterator, Mapping
from itertools import groupby
from operator import attrgetter

from ...protocol.batch import MAX_SEQUENCE, BatchHeader
from ...protocol.markers import Marker
from ..log.aborted import AbortedTransactions
from ..log.checkpoints import ProducerEntry, decode_snapshot, encode_snapshot, snapshot_name
from ..log.files import CorruptLog, Files, OutOfDescriptors, StorageError, StorageFailed
from ..log.log import Log
from ..log.scan import MAX_OFFSET
from ..log.steps import LogSteps, Pace
from ..log.transaction_indexes import forget_aborted, index_aborted
from ..runtime.process import WallClock
from .producers import WINDOW, Producer, Producers, SentBatch, TransactionState

SNAPSHOT_ENDING = ".snapshot"
KEPT_SNAPSHOTS = 2
_NO_TRANSACTIONS = TransactionState()

log = logging.getLogger("minikafka.store")


class Replay:
    """Rebuilds the producer state by reading a log in small steps, from `offset` on.

    `saved` is the state at `offset`. The log may grow between two steps. If it changes in any other
    way, `is_outdated` becomes true, and the replay must start again.
    """

    def __init__(
        self,
        opened: Log,
        offset: int,
        saved: Mapping[int, Producer],
        high_watermark: int,
        now_ms: int,
    ) -> None:
        self.offset = offset
        self.producers = Producers()
        self.producers.load(saved)
        self.aborted = AbortedTransactions()
        """The aborted transactions that the replay has found and that the log's transaction indexes
        lack: those that end at or after `Log.unindexed_offset`."""
        self._log = opened
        self._high_watermark = high_watermark
        self._now_ms = now_ms
        # DeleteRecords may have moved the log start into a batch, whose rest is still served.
        self._first_offset = offset if offset > opened.log_start_offset else 0
        self._first_state = self._state_of_log()

    def _state_of_log(self) -> object:
        """Return a value that changes whenever batches may have left the log.

        It includes the first segment, because retention and each compaction replace that.
        """
        return self._log.truncations, self._log.segments[0], self._log.unindexed_offset

    @property
    def is_outdated(self) -> bool:
        """Whether batches may have left the log since the replay began."""
        return self._state_of_log() != self._first_state

    def advance(self, end_offset: int = MAX_OFFSET) -> bool:
        """Replay the next few batches; return True at `end_offset` or at the end of the log.

        Raises CorruptLog.
        """
        if self.offset >= min(end_offset, self._log.written_offset):
            return True
        pace = Pace()
        for header, marker in self._log.headers_and_markers(self.offset):
            if header.next_offset > end_offset:
                break
            self.offset = header.next_offset
            if header.producer_id >= 0 and header.base_offset >= self._first_offset:
                self._add(header, marker)
            if self.offset == end_offset:
                break  # The next batch may be damaged.
            if pace.ends_step(header.size_bytes):
                return False
        return True

    def _add(self, header: BatchHeader, marker: Marker | None) -> None:
        if marker is not None:
            aborted = self.producers.replay_marker(
                header, marker, self._now_ms, self._high_watermark
            )
            unindexed_offset = self._log.unindexed_offset
            is_new = unindexed_offset is not None and header.last_offset >= unindexed_offset
            if aborted is not None and is_new:
                self.aborted.append(aborted)
        elif not header.is_control:
            self.producers.replay(header, self._now_ms)

    def finish(self) -> LogSteps[Producers]:
        """Replay the rest of the log, yielding between steps, and return the producer state.

        Aborted transactions that were missing from the log's transaction indexes are added to them.
        """
        while not self.advance():
            yield self.offset
        index_aborted(self._log, self.aborted)
        return self.producers


class Snapshots:
    """Reads and writes the producer snapshots of a node's logs."""

    def __init__(self, files: Files, clock: WallClock) -> None:
        self._files = files
        self._clock = clock
        self.damaged_files = 0
        """How often a producer snapshot was ignored because it was not valid."""

    def replay(self, opened: Log, high_watermark: int, max_offset: int = MAX_OFFSET) -> Replay:
        """Begin to rebuild the producer state, from the newest snapshot up to `max_offset`.

        If transaction indexes are missing, the snapshot must be older, because a transaction may
        begin before the segment with its marker.
        """
        if opened.unindexed_offset is not None:
            max_offset = min(max_offset, opened.unindexed_offset)
        offset, saved = self._load(opened, max_offset)
        return Replay(opened, offset, saved, high_watermark, self._clock.now_ms())

    def rebuild(self, opened: Log, high_watermark: int) -> LogSteps[Producers]:
        """Restore the producers from the whole log; replace its snapshots and transaction indexes.

        The old snapshot is still used for two things. It supplies the producers whose batches have
        all been deleted. And it shows which producers have expired. These must stay forgotten,
        because compaction may have removed their last batches, so that their sequences would be
        wrong.
        """
        start_offset, end_offset = opened.log_start_offset, opened.log_end_offset
        saved_offset, saved = self._load(opened, MAX_OFFSET)
        deleted = {
            producer_id: producer
            for producer_id, producer in saved.items()
            if all(batch.last_offset < start_offset for batch in producer.batches)
        }
        forget_aborted(opened)
        replay = Replay(opened, start_offset, deleted, high_watermark, self._clock.now_ms())
        producers = yield from replay.finish()
        active, pace = set(saved), Pace()
        for header in opened.headers(saved_offset):
            active.add(header.producer_id)
            if pace.ends_step(header.size_bytes):
                yield header.base_offset
        producers.keep_only(active)
        self.save(opened, end_offset, producers.snapshot(end_offset), 0)
        self._files.flush_now([_snapshot_path(opened, end_offset), opened.directory])
        for offset in self._offsets(opened):
            if offset != end_offset:
                self._files.unlink(_snapshot_path(opened, offset))
        self._files.fsync_directory(opened.directory)
        return producers

    def remove_after_end(self, opened: Log) -> list[int]:
        """Delete the snapshots beyond the end of the log; return the other offsets, newest first.

        Such snapshots describe records that are gone, and whose offsets new batches will reuse.
        """
        offsets = self._offsets(opened)
        while offsets and offsets[0] > opened.log_end_offset:
            self._files.unlink(_snapshot_path(opened, offsets.pop(0)))
            self._files.fsync_directory(opened.directory)
        return offsets

    def _load(self, opened: Log, max_offset: int) -> tuple[int, dict[int, Producer]]:
        """Return the offset and the producers of the newest valid snapshot up to `max_offset`.

        Without one, return the log start and no producers.
        """
        for end_offset in self.remove_after_end(opened):
            if end_offset > max_offset:
                continue
            path = _snapshot_path(opened, end_offset)
            entries = self._read(path)
            if entries is None:
                self.damaged_files += 1
                log.warning(
                    "ignoring %s, which is not a valid producer snapshot of version 1; "
                    "reading the log instead",
                    path,
                )
            elif end_offset >= opened.log_start_offset:
                return end_offset, _from_entries(entries)
        return opened.log_start_offset, {}

    def _read(self, path: str) -> list[ProducerEntry] | None:
        try:
            return decode_snapshot(self._files.read_bytes(path))
        except CorruptLog:
            return None

    def save(
        self,
        opened: Log,
        end_offset: int,
        producers: Mapping[int, Producer],
        saved_recovery_point: int,
    ) -> None:
        """Write a producer snapshot for `end_offset`, and delete old ones that are not needed.

        The log's next flush makes it durable. If it cannot be written, as on a full disk, this only
        logs a warning.
        """
        path = _snapshot_path(opened, end_offset)
        content = encode_producers(producers.items())
        try:
            if not self._has_content(path, content):  # A crash must not tear a confirmed one.
                file = self._files.open(path, create=True)
                file.truncate(0)
                file.append([content])
            self._remove_old(opened, saved_recovery_point)
        except StorageFailed:
            raise
        except OutOfDescriptors:
            pass  # The file is complete or missing, and the next start can do without it.
        except StorageError as error:
            log.warning(
                "cannot write a producer snapshot: %s; the next start will read more of the log",
                error,
            )
            self._files.unlink(path)
            return
        opened.flush_next(path)

    def _has_content(self, path: str, content: bytes) -> bool:
        try:
            return self._files.exists(path) and self._files.read_bytes(path) == content
        except CorruptLog:
            return False

    def _remove_old(self, opened: Log, saved_recovery_point: int) -> None:
        """Delete the snapshots, except the newest ones and those that log recovery may need."""
        offsets = self._offsets(opened)
        kept = {
            *offsets[:KEPT_SNAPSHOTS],
            _newest(offsets[1:], opened.recovery_point - 1),  # It is flushed.
            _newest(offsets, saved_recovery_point),  # Recovery begins at its savepoint,
            _newest(offsets, opened.segments[-1].base_offset),  # or here if that is damaged.
        }
        for offset in offsets:
            if offset not in kept:
                self._files.unlink(_snapshot_path(opened, offset))

    def _offsets(self, opened: Log) -> list[int]:
        """Return the offsets in the names of the snapshots, newest first."""
        names = self._files.list_directory(opened.directory)
        stems = [
            name.removesuffix(SNAPSHOT_ENDING) for name in names if name.endswith(SNAPSHOT_ENDING)
        ]
        return sorted((int(stem) for stem in stems if stem.isdigit()), reverse=True)


def _newest(offsets: Iterable[int], max_offset: int) -> int | None:
    return max((each for each in offsets if each <= max_offset), default=None)


def _snapshot_path(opened: Log, end_offset: int) -> str:
    return f"{opened.directory}/{snapshot_name(end_offset)}"


def encode_producers(producers: Iterable[tuple[int, Producer]]) -> bytes:
    """Return a snapshot with an entry for each batch, or one for a producer without batches."""
    return encode_snapshot(_to_entries(producers))


def _to_entries(producers: Iterable[tuple[int, Producer]]) -> Iterator[tuple[int, ...]]:
    """Yield the fields of each `ProducerEntry`; named tuples would take several times as long."""
    for producer_id, (epoch, batches, transaction) in producers:
        first_offset, coordinator, marked_ms = transaction or _NO_TRANSACTIONS
        for _, sequence, base_offset, offset, seen_ms in batches:
            delta = offset - base_offset
            yield producer_id, epoch, sequence, offset, delta, seen_ms, coordinator, first_offset
        if not batches:
            yield producer_id, epoch, -1, -1, 0, marked_ms, coordinator, first_offset


def _from_entries(entries: Iterable[ProducerEntry]) -> dict[int, Producer]:
    """Return the producers by their ids. The entries of a producer follow each other."""
    producers: dict[int, Producer] = {}
    for (producer_id, epoch), group in groupby(
        entries, attrgetter("producer_id", "producer_epoch")
    ):
        own = list(group)[-WINDOW:]
        batches = [
            SentBatch((sequence - delta) & MAX_SEQUENCE, sequence, offset - delta, offset, seen_ms)
            for _, _, sequence, offset, delta, seen_ms, _, _ in own
            if offset >= 0
        ]
        last = own[-1]
        state = TransactionState(
            last.current_transaction_first_offset, last.coordinator_epoch, last.timestamp
        )
        is_transactional = state[:2] != _NO_TRANSACTIONS[:2]
        producers[producer_id] = Producer(
            epoch, tuple(batches), state if is_transactional else None
        )
    return producers
