"""The metadata log on disk, with one batch for each proposal.

    offset   0                   1                2                 3 4 5
            |ControllerElected   ClusterCreated  |BrokerRegistered |TopicCreated, PartitionCreated…
            |one batch, epoch 1                  |epoch 1          |epoch 1

The records of a batch are committed together or not at all. The leader epoch of a batch is Raft's
epoch, and each value is a msgpack map. Every write is flushed before other nodes learn of it,
whatever `--flush` says.

A voter must not forget a batch that it has acknowledged: its vote could then elect a leader without
that batch. So damage is cut off only if it is a *torn write*, of which a power failure has left the
end or some sectors unwritten. Such a write was never flushed, and neither was any later one, so no
node has learned of them. Any other damage may be in an acknowledged batch.

Every read checks the checksums, the offsets and the epochs of its batches, so no damaged batch is
applied or sent to another node. `repair/metadata.py` fills the holes.
"""

from bisect import bisect_right
from collections.abc import Generator, Iterable, Iterator, Sequence
from functools import partial
from itertools import islice
from math import inf
from typing import TYPE_CHECKING

from ...protocol.batch import (
    BatchHeader,
    iterate_batches,
    read_header,
    validate_batch,
)
from ...protocol.crc32c import crc32c
from ...protocol.primitives import NO_EPOCH, Buffer, ProtocolError
from ...protocol.records import Record as LogRecord
from ...protocol.records import build_batch, iterate
from ...protocol.topic_names import METADATA_TOPIC
from ..log.damage import check_truncation
from ..log.files import CorruptLog, Files, StorageError
from ..log.log import Log, LogOptions
from ..log.offset_checkpoints import directory_name
from ..log.recovery import INDEX_INTERVAL_BYTES, Confirmed, Damage
from ..log.scan import NO_GAPS, is_incomplete_write
from ..log.steps import run_through
from ..runtime.process import WallClock
from .messages import Batch, LogPrefix, UnknownRecord
from .records import ClusterCreated, MetadataRecord, decode_only, encode

if TYPE_CHECKING:
    from ..log.unloaded import UnloadedLog

METADATA_LOG = (METADATA_TOPIC, 0)
METADATA_DIRECTORY = directory_name(METADATA_LOG)
SEGMENT_BYTES = 1 << 20
"""Segments are small, because each start scans the last one."""
READ_BYTES = 1 << 20
"""Maximum size of one read from the log; a larger batch is read alone."""
MAX_BATCHES_READ = 500
"""Maximum number of batches in one response to a follower."""
TYPICAL_BATCH_BYTES = 256
"""Limits a read of a few batches, which would otherwise verify many more than it returns."""
MAX_PROPOSAL_BYTES = (2 << 20) - (64 << 10)
"""Maximum size of the values of a proposal, whose batch must fit into a response to a follower."""
RECORD_OVERHEAD_BYTES = 16
"""Maximum size of a stored record in addition to its value."""
REMEDY = (
    "start the other voters, from which the node copies the lost batches; if none has them, "
    "restore a backup or see `minikafka recover-quorum --help`"
)
"""What to do about a damaged metadata log."""


class MetadataLog:
    """The metadata log on disk: a `Log` in the directory of `__cluster_metadata`."""

    def __init__(self, files: Files, log: Log, clock: WallClock) -> None:
        """Create the object for an open log. Other code calls `open`, which checks the log."""
        self.files = files
        self.log = log
        self._clock = clock
        self.unloaded: UnloadedLog | None = None
        """Set if the log has holes that the start must wait for."""
        self.has_prefix = False
        """Whether the log begins with the prefix that `open` was given."""
        self._epochs: list[tuple[int, int]] = []
        """(start offset, epoch) of each epoch, in order."""

    @staticmethod
    def open(
        files: Files,
        data_dir: str,
        clock: WallClock,
        confirmed: Confirmed,
        prefix: LogPrefix | None = None,
        segment_bytes: int = SEGMENT_BYTES,
    ) -> MetadataLog:
        """Open the log; raises CorruptLog if it is damaged.

        Nothing is changed in that case. A torn write at the end is not damage, and is cut off. If
        the log has the `prefix`, damage in its old segments shows only when they are read.
        """
        interval_bytes = min(INDEX_INTERVAL_BYTES, segment_bytes // 4)
        log = Log.open(
            files,
            f"{data_dir}/{METADATA_DIRECTORY}",
            LogOptions(segment_bytes, index_interval_bytes=interval_bytes, flush_mode="fsync"),
            recovery_point=confirmed.recovery_point,
            high_watermark=confirmed.high_watermark,
            gaps=NO_GAPS,
            before_keeping=partial(_refuse_unless_torn, files),
        )
        self = MetadataLog(files, log, clock)
        self.has_prefix = prefix is not None and self._begins_with(prefix)
        self.read_epochs(log.log_end_offset, prefix if self.has_prefix else None)
        log.expected.has_right_epoch = lambda header: (
            header.partition_leader_epoch == self.epoch_at(header.base_offset)
        )
        return self

    @staticmethod
    def open_unloaded(
        files: Files, data_dir: str, clock: WallClock, confirmed: Confirmed, min_end: int
    ) -> MetadataLog:
        """Open a log that `open` has refused, only to repair it; it ends at `min_end` or later."""
        from ..log.unloaded import UnloadedLog  # Imported on use, for a fast start.

        directory = f"{data_dir}/{METADATA_DIRECTORY}"
        row = confirmed._replace(recovery_point=0, gaps=NO_GAPS)
        unloaded = UnloadedLog(files, directory, row, min_end)
        damage = CorruptLog(directory, 0, "a batch has a wrong epoch")
        run_through(unloaded.open(LogOptions(), damage, partial(_refuse_unless_torn, files)))
        self = MetadataLog(files, unloaded.log, clock)
        self.unloaded = unloaded
        return self

    def prefix(self, end_offset: int) -> LogPrefix:
        """Describe the batches up to the one that ends at `end_offset`; raises CorruptLog."""
        crc = self._header_before(end_offset).crc
        return LogPrefix(end_offset, crc, tuple(self.epochs_below(end_offset)))

    def _begins_with(self, prefix: LogPrefix) -> bool:
        if prefix.end_offset > self.end_offset:
            return False
        last = self._header_before(prefix.end_offset)
        found = last.next_offset, last.crc, last.partition_leader_epoch
        return found == (prefix.end_offset, prefix.last_batch_crc, prefix.epochs[-1][1])

    def _header_before(self, offset: int) -> BatchHeader:
        return self._read(offset - 1, self.end_offset, 1)[0][0]

    def epochs_below(self, end_offset: int) -> list[tuple[int, int]]:
        """Return (start offset, epoch) of each epoch that begins below `end_offset`."""
        return self._epochs[: bisect_right(self._epochs, (end_offset - 1, inf))]

    def read_epochs(self, end_offset: int, known: LogPrefix | None = None) -> None:
        """Build the table of epochs from the batches below `end_offset`; raises CorruptLog."""
        self._epochs, offset = (list(known.epochs), known.end_offset) if known else ([], 0)
        headers = self.log.headers(offset)
        while offset < end_offset:
            header = next(headers, None)
            if not header or header.base_offset != offset:
                raise self._damage_at(offset)
            if header.partition_leader_epoch < self.last_epoch:
                # Either batch may have the wrong epoch, and they may be in different files.
                earlier = f"the one before it, in {self._path_at(offset - 1)}"
                raise self._damage_at(offset, f"has a lower epoch than {earlier}")
            self._note_epoch(offset, header.partition_leader_epoch)
            offset = header.next_offset

    def epoch_at(self, offset: int) -> int:
        """Return the epoch of the record at `offset`, or NO_EPOCH before the first one."""
        index = bisect_right(self._epochs, (offset, inf))
        return self._epochs[index - 1][1] if index else NO_EPOCH

    @property
    def end_offset(self) -> int:
        """Return the offset of the next record."""
        return self.log.log_end_offset

    @property
    def directory(self) -> str:
        """Return the path of the log's directory."""
        return self.log.directory

    @property
    def last_epoch(self) -> int:
        """Return the epoch of the last batch; 0 if there is none."""
        return self._epochs[-1][1] if self._epochs else 0

    def epochs_checksum(self, end_offset: int) -> int:
        """Return a checksum of the epochs of the records below `end_offset`."""
        return crc32c(b"".join(b"%d %d\n" % each for each in self.epochs_below(end_offset)))

    def read(self, start_offset: int, end_offset: int) -> tuple[Batch, ...]:
        """Return the batches of this range that fit into a response, at least one."""
        return tuple(
            Batch(
                header.partition_leader_epoch, header.base_offset, header.next_offset, bytes(view)
            )
            for header, view in self._read(start_offset, end_offset, MAX_BATCHES_READ)
        )

    def records(self, start_offset: int, end_offset: int) -> Iterator[tuple[int, list[LogRecord]]]:
        """Yield (epoch, records) of each batch, from the one that contains `start_offset` on."""
        offset = start_offset
        while offset < end_offset and (batches := self._read(offset, end_offset)):
            for header, view in batches:
                yield header.partition_leader_epoch, list(iterate(view, header))
                offset = header.next_offset

    def verify(self) -> Generator[int]:
        """Check all files in steps, and yield the bytes of each; raises CorruptLog."""
        from ..log.verification import Verification  # Imported on use, for a fast start.

        return Verification(self.log).of_log()

    async def append(self, batches: Sequence[Batch]) -> None:
        """Write and flush batches.

        After a StorageError nothing of them is in the log, unless it is a StorageFailed.
        """
        encoded = [memoryview(self._encoded(batch)) for batch in batches]

        def write() -> None:
            for data in encoded:
                self.log.stage(data, read_header(data))
            self.log.write()

        self.files.with_reserve(self.log.segments[-1].path("log"), write)
        for batch in batches:
            self._note_epoch(batch.base_offset, batch.epoch)
        point = self.log.begin_flush()
        await self.files.flush(point.files)
        self.log.flushed(point)

    async def truncate(self, offset: int) -> None:
        """Delete the records from `offset` on, durably; StorageError if damage prevents it."""
        try:
            check_truncation(self.log, offset)
        except CorruptLog as damage:
            raise StorageError(str(damage)) from damage
        with self.log.indivisible():
            self.log.truncate_to(offset)
        self._epochs = self.epochs_below(self.end_offset)

    def close(self) -> None:
        """Flush and close the files of the log; those of a damaged log are only closed."""
        if self.log.damage:
            self.log.release_files()
        else:
            self.log.close(sync=True)

    def _read(
        self, start_offset: int, end_offset: int, max_batches: int | None = None
    ) -> list[tuple[BatchHeader, memoryview]]:
        """Return checked batches from the one with `start_offset` on; none only at the end."""
        if start_offset >= min(end_offset, self.end_offset):
            return []
        max_bytes = READ_BYTES if max_batches is None else max_batches * TYPICAL_BATCH_BYTES
        part = self.log.read(start_offset, max_bytes, end_offset)
        if part is None:
            raise self._damage_at(start_offset)
        return [
            (read_header(view), view) for view in islice(iterate_batches(part.read()), max_batches)
        ]

    def _damage_at(self, offset: int, problem: str = "is damaged or missing") -> CorruptLog:
        return CorruptLog(self._path_at(offset), 0, f"the batch with offset {offset} {problem}")

    def _path_at(self, offset: int) -> str:
        begun = [each for each in self.log.segments if each.base_offset <= offset]
        return begun[-1].path("log") if begun else self.directory

    def _note_epoch(self, base_offset: int, epoch: int) -> None:
        if not self._epochs or epoch != self.last_epoch:
            self._epochs.append((base_offset, epoch))

    def _encoded(self, batch: Batch) -> bytes | bytearray:
        """Return the bytes of a batch: as fetched, or encoded now if this node created it."""
        if isinstance(batch.data, bytes):
            return batch.data
        now_ms = self._clock.now_ms()
        records = [LogRecord(0, now_ms, None, encode(record)) for record in batch.data]
        return build_batch(records, base_offset=batch.base_offset, leader_epoch=batch.epoch)


def initial_voters(data: Buffer) -> list[int]:
    """Return the voters with which a cluster was created, from the start of its metadata log.

    They are in the first batch; without a complete one, there are none. Raises UnknownRecord if it
    is invalid.
    """
    try:
        first = next(iterate_batches(data), b"")
        records = iterate(first, read_header(first)) if first else ()
        for record in records:
            if created := decode_only(record.value, ClusterCreated):
                return list(created.voter_ids)
    except ValueError as error:
        message = f"the metadata log has no valid ClusterCreated record: {error!r}"
        raise UnknownRecord(message) from error
    return []


def check_fetched(batches: Iterable[Batch]) -> None:
    """Check the bytes of fetched batches against their descriptions; raises ProtocolError."""
    for batch in batches:
        if not isinstance(batch.data, bytes):
            raise ProtocolError("a metadata batch is not bytes")
        header = validate_batch(memoryview(batch.data))
        found = (header.partition_leader_epoch, header.base_offset, header.next_offset)
        expected = (batch.epoch, batch.base_offset, batch.next_offset)
        if found != expected:
            raise ProtocolError(
                f"a metadata batch has epoch, start and end offset {found}, but the response says "
                f"{expected}"
            )


def is_too_large(records: Iterable[MetadataRecord]) -> bool:
    """Return whether a proposal of these records would not fit into a response to a follower."""
    size_bytes = sum(len(encode(record)) + RECORD_OVERHEAD_BYTES for record in records)
    return size_bytes > MAX_PROPOSAL_BYTES


def _refuse_unless_torn(files: Files, damage: Damage) -> None:
    file, position = files.open(damage.error.path), damage.error.position
    if not run_through(is_incomplete_write(file, position, damage.offset)):
        raise damage.error
