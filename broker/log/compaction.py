"""Compaction: which logs need it, up to which segment, and which records stay. PURE.

    log start         first dirty offset             first uncleanable offset        log end
    |  clean: most    |  dirty: not compacted yet,   |  the active segment, and records    |
    |  keys occur     |  keys may occur many times   |  above the last stable offset or    |
    |  only once      |                              |  younger than min.compaction.lag.ms |

A log is compacted if the ratio dirty / (clean + dirty) bytes exceeds `min.cleanable.dirty.ratio`,
or if a dirty record is older than `max.compaction.lag.ms`. The log with the highest ratio is the
first. The dirty part is read to find the newest offset of each key. Then all segments of both
parts are rewritten:

    a record                                                     stays
    with a newer one of the same key                             no
    without a key (from before the topic was compacted)          no
    that is the newest of its key, with a value                  yes
    that is the newest of its key, without a value:              until its delete horizon, which is
    a tombstone, which deletes the key                           delete.retention.ms after the first
                                                                 compaction that reads it

    a batch that has lost all its records                        stays, empty
    the last one of its producer                                 yes, for its sequence number
    the last one of the new segment                              yes, for its offset
    any other                                                    no

The empty batch at the end of a segment shows readers where the next offset is. Offsets never
change. A batch stays as it is if its records cannot be read, or have offsets outside the batch: its
producer sent invalid data. A batch that keeps all its records is copied unchanged, unless it has
lz4 blocks that Java cannot read. These are compressed again.

Memory is bounded. If there is no room for another key, the round ends before the current batch, and
the next round continues there. If a single batch has too many keys, the result is TooManyKeys.
Skipping the batch would be wrong: a tombstone in it might expire before the value that it deletes
is removed.

**Transactions.** Only the part of a log without open transactions is compacted. Aborted records are
removed, and do not replace older ones with the same key. Markers follow later, as in Kafka:

    the marker of a transaction              stays
    with a batch left before this round      yes, and an aborted one stays in the transaction index
    without batches                          until its delete horizon, set as for tombstones

Tombstones and markers stay beyond their delete horizon while a replica may not have them: `Hold`.
"""

from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from hashlib import blake2b
from typing import NamedTuple, Protocol

from ...protocol.batch import CONTROL_BIT, MAX_BATCH_OFFSETS, TRANSACTIONAL_BIT, BatchHeader
from ...protocol.markers import read_marker
from ...protocol.primitives import Buffer, ProtocolError
from ...protocol.records import Record, iterate
from ...protocol.rewrite import BatchRewriter, empty_batch, rewrite, unlink_blocks
from .aborted import AbortedTransaction, encode_aborted
from .retention import RetainedSegment

type Pause = tuple[()]
PAUSE: Pause = ()
"""Yielded by a compaction between two steps, so that the event loop can serve requests."""
DIGEST_BYTES = 16
KEY_ENTRY_BYTES = 150
"""Memory for one key in `NewestOffsets`: its digest, offset and dict entry (measured: 137 to 150
bytes)."""
RECORDS_PER_STEP = 100
MAX_TIMESTAMP_MS = 2**63 - 1


class TooManyKeys(Exception):
    """A single batch has more keys than fit into memory, so the log cannot be compacted."""


class CompactedSegment(RetainedSegment, Protocol):
    """What compaction needs to know of a segment without reading its records."""

    @property
    def first_timestamp(self) -> int:
        """The max timestamp of the segment's first batch, or -1."""
        ...


@dataclass(frozen=True, slots=True)
class CompactionPolicy:
    """The options of a topic that decide when its logs are compacted."""

    min_dirty_ratio: float
    min_lag_ms: int
    max_lag_ms: int


class Offsets(NamedTuple):
    """The end of a log's compacted part, and its last stable offset."""

    cleaned: int
    last_stable: int


class DirtyPart(NamedTuple):
    """The part of a log that a compaction would read, and whether the compaction is due."""

    start_offset: int
    end_offset: int
    clean_bytes: int
    dirty_bytes: int
    is_due: bool

    @property
    def ratio(self) -> float:
        """The bytes not compacted yet, as a share of all bytes that a compaction reads."""
        return self.dirty_bytes / max(self.clean_bytes + self.dirty_bytes, 1)


def find_dirty_part(
    segments: Sequence[CompactedSegment], offsets: Offsets, policy: CompactionPolicy, now_ms: int
) -> DirtyPart:
    """Return the dirty part of a log. The last of the `segments` is active.

    Unlike in Kafka, it includes records below the log start. If tombstones there were skipped, they
    would expire while the values that they delete stay in the file. After a crash, a follower can
    start with an older log start, and these values would be readable again.
    """
    start_offset = max(offsets.cleaned, segments[0].base_offset)
    if start_offset > segments[-1].next_offset:
        start_offset = segments[0].base_offset
    clean_bytes = dirty_bytes = 0
    dirty: list[CompactedSegment] = []
    for segment in segments[:-1]:
        if segment.next_offset > offsets.last_stable:
            break
        if segment.next_offset <= start_offset:
            clean_bytes += segment.size_bytes
            continue
        if policy.min_lag_ms and segment.newest_ms > now_ms - policy.min_lag_ms:
            break
        dirty.append(segment)
        dirty_bytes += segment.size_bytes
    end_offset = dirty[-1].next_offset if dirty else start_offset
    part = DirtyPart(start_offset, end_offset, clean_bytes, dirty_bytes, False)
    is_due = part.ratio > policy.min_dirty_ratio or _holds_older(dirty, now_ms - policy.max_lag_ms)
    return part._replace(is_due=is_due)


def _holds_older(segments: Sequence[CompactedSegment], oldest_ms: int) -> bool:
    """Return whether a segment's first batch is older than `oldest_ms`."""
    return oldest_ms > 0 and any(0 < each.first_timestamp < oldest_ms for each in segments)


def group_segments[SomeSegment: CompactedSegment](
    segments: Sequence[SomeSegment], max_bytes: int
) -> list[list[SomeSegment]]:
    """Return the segments in groups; compaction merges each group into one segment."""
    groups: list[list[SomeSegment]] = []
    group_bytes = 0
    for segment in segments:
        group_bytes += segment.size_bytes
        if (
            groups
            and group_bytes <= max_bytes
            and segment.next_offset - groups[-1][0].base_offset <= MAX_BATCH_OFFSETS
        ):
            groups[-1].append(segment)
        else:
            groups.append([segment])
            group_bytes = segment.size_bytes
    return groups


class NewestOffsets:
    """The newest offset of each key in the dirty part, up to a maximum number of keys.

    Long keys are stored as a cryptographic digest, so that no producer can forge a collision.
    """

    def __init__(self, start_offset: int, max_keys: int) -> None:
        self._offsets: dict[bytes, int] = {}
        self._max_keys = max(max_keys, 1)
        self.end_offset = start_offset
        """The end of the records whose keys were added, up to which this round compacts the log."""
        self.is_full = False

    def __len__(self) -> int:
        return len(self._offsets)

    def add_batch(
        self, batch: Buffer, header: BatchHeader, is_aborted: bool = False
    ) -> Generator[Pause]:
        """Add the keys of the next batch, in steps.

        If they do not fit, `is_full` is set, and the round must end before this batch.
        """
        is_first = not self._offsets
        if not (header.is_control or is_aborted):
            try:
                for index, record in enumerate(read_records(batch, header)):
                    if not self._add(record):
                        break
                    if index % RECORDS_PER_STEP == 0:
                        yield PAUSE
            except ProtocolError:
                pass  # The batch stays as it is. The keys before the invalid record are valid.
        if not self.is_full:
            self.end_offset = header.next_offset
        elif is_first:
            message = f"the batch at offset {header.base_offset} has more than {len(self)} keys"
            raise TooManyKeys(f"{message}; log.cleaner.dedupe.buffer.size is too small")

    def is_newest(self, key: bytes, offset: int) -> bool:
        """Return whether the record at `offset` is the newest one of this key, as far as known."""
        return offset >= self._offsets.get(_digest(key), -1)

    def _add(self, record: Record) -> bool:
        if record.key is None:
            return True
        digest = _digest(record.key)
        if len(self._offsets) >= self._max_keys and digest not in self._offsets:
            self.is_full = True
            return False
        self._offsets[digest] = record.offset
        return True


def _digest(key: bytes) -> bytes:
    """Return the digest of a long key, and a short key itself. Their lengths always differ."""
    return key if len(key) < DIGEST_BYTES else blake2b(key, digest_size=DIGEST_BYTES).digest()


def read_records(batch: Buffer, header: BatchHeader) -> Iterator[Record]:
    """Yield the records of a batch; ProtocolError if they or their offsets are invalid."""
    least_offset = header.base_offset
    for record in iterate(batch, header):
        if not least_offset <= record.offset <= header.last_offset:
            raise ProtocolError(
                f"offset {record.offset} does not belong in the batch at offset "
                f"{header.base_offset}"
            )
        least_offset = record.offset + 1
        yield record


class TransactionFilter:
    """Finds the batches of transactions that readers do not need; pass it each batch in order."""

    def __init__(self, aborted: Iterable[AbortedTransaction]) -> None:
        """`aborted` are the aborted transactions of the part to read, by their first offset."""
        self._later = iter(aborted)
        self._next = next(self._later, None)
        self._aborted: dict[int, AbortedTransaction] = {}
        """The aborted transactions at this place, by producer id."""
        self._with_batches: set[int] = set()
        """The producers with batches in their present transaction."""
        self.remaining = bytearray()
        """The aborted transactions that have ended and had batches, as in a .txnindex file."""

    def is_obsolete(self, batch: Buffer, header: BatchHeader) -> bool:
        """Return whether the batch was aborted, or is the marker of an empty transaction."""
        if not header.attributes & (TRANSACTIONAL_BIT | CONTROL_BIT):
            return False
        while self._next and self._next.first_offset <= header.last_offset:
            transaction, self._next = self._next, next(self._later, None)
            self._aborted[transaction.producer_id] = transaction
        producer_id = header.producer_id
        if not header.is_control:
            self._with_batches.add(producer_id)
            return producer_id in self._aborted
        marker = read_marker(batch, header)
        if marker is None:
            return not header.record_count  # An earlier round has removed the marker.
        had_batches = producer_id in self._with_batches
        self._with_batches.discard(producer_id)
        if not marker.is_commit:
            transaction = self._aborted.pop(producer_id, None)
            if transaction is not None and had_batches:
                self.remaining += encode_aborted([transaction])
        return not had_batches


class Hold(NamedTuple):
    """Which tombstones and markers stay beyond their delete horizon, for other replicas."""

    duration_ms: int = 0
    """All of them stay this much longer."""
    from_offset: int | None = None
    """Those from this offset on stay in any case."""


NO_HOLD = Hold()


@dataclass(frozen=True, slots=True)
class Survival:
    """Decides which records and batches a compaction keeps."""

    newest: NewestOffsets
    last_offsets: Mapping[int, int]
    """The last offset of each producer's last batch, by producer id."""
    now_ms: int
    delete_retention_ms: int
    hold: Hold = NO_HOLD
    expiry_ms: int | None = None
    """The time to compare delete horizons with, if it is not now: the clock may have jumped."""

    def is_expired(self, header: BatchHeader) -> bool:
        """Return whether the tombstones or the marker in a batch may be removed."""
        horizon_ms, (duration_ms, from_offset) = header.delete_horizon_ms, self.hold
        if horizon_ms is None or (from_offset is not None and header.last_offset >= from_offset):
            return False
        now_ms = self.now_ms if self.expiry_ms is None else self.expiry_ms
        return now_ms >= horizon_ms + duration_ms

    def compact(
        self, batch: Buffer, header: BatchHeader, is_last: bool, is_obsolete: bool = False
    ) -> Generator[Pause, None, Buffer | None]:
        """Return the compacted batch, in steps; None if it is removed.

        `is_last` says whether it is the last batch of the new segment, and `is_obsolete` is the
        result of the TransactionFilter.
        """
        must_stay = is_last or self.last_offsets.get(header.producer_id) == header.last_offset
        try:
            if header.base_offset >= self.newest.end_offset:
                return unlink_blocks(batch, header)
            if header.is_control:
                return self._compact_marker(batch, header, must_stay) if is_obsolete else batch
            if is_obsolete:
                return empty_batch(header) if must_stay else None
            return (yield from self._compact(batch, header, must_stay))
        except ProtocolError:
            return batch

    @property
    def _new_horizon_ms(self) -> int:
        """The delete horizon of tombstones and markers that this compaction is the first to read.

        With a very long `delete.retention.ms`, it is the latest time that a batch can store.
        """
        return min(self.now_ms + self.delete_retention_ms, MAX_TIMESTAMP_MS)

    def _compact_marker(self, batch: Buffer, header: BatchHeader, must_stay: bool) -> Buffer | None:
        """Set the delete horizon of an obsolete marker, or remove the marker after this time."""
        horizon_ms = header.delete_horizon_ms
        if header.record_count and horizon_ms is None:
            return rewrite(header, list(iterate(batch, header)), self._new_horizon_ms)
        if horizon_ms is not None and not self.is_expired(header):
            return batch
        return empty_batch(header) if must_stay else None

    def _compact(
        self, batch: Buffer, header: BatchHeader, must_stay: bool
    ) -> Generator[Pause, None, Buffer | None]:
        """Return the compacted batch, or None, in steps.

        This reads the records once to count those that stay, and again to copy them if some do not.
        """
        horizon_ms, is_expired = header.delete_horizon_ms, self.is_expired(header)
        first: Record | None = None
        count, has_tombstones = 0, False
        for index, record in enumerate(read_records(batch, header)):
            if self._stays(record, is_expired):
                first = first or record
                count += 1
                has_tombstones |= record.value is None
            if index % RECORDS_PER_STEP == 0:
                yield PAUSE
        if first is None:
            return empty_batch(header) if must_stay else None
        needs_horizon = has_tombstones and horizon_ms is None
        if count == header.record_count and not needs_horizon:
            return unlink_blocks(batch, header)
        new_horizon_ms = self._new_horizon_ms if needs_horizon else horizon_ms
        rewriter = BatchRewriter(header, first, new_horizon_ms)
        for index, record in enumerate(iterate(batch, header)):
            if self._stays(record, is_expired):
                rewriter.append(record)
            if index % RECORDS_PER_STEP == 0:
                yield PAUSE
        return rewriter.build()

    def _stays(self, record: Record, is_expired: bool) -> bool:
        if record.key is None or not self.newest.is_newest(record.key, record.offset):
            return False
        return record.value is not None or not is_expired
