"""The metadata log on disk, with one batch for each proposal.

    offset   0                   1                2                 3 4 5
            |ControllerElected   ClusterCreated  |BrokerRegistered |TopicCreated, PartitionCreated…
            |one batch, epoch 1                  |epoch 1          |epoch 1

The records of a batch are committed together or not at all. The leader epoch of a batch is Raft's
epoch, and each value is a msgpack map. Every write is flushed before other nodes learn of it,
whatever `--flush` says.

A voter must not forget a batch that it has acknowledged: its vote could then elect a leader without
that batch. So damage before a valid batch is cut off only if it is a *torn write*, of which a power
failure has left some sectors unwritten. Such a write was never flushed, and neither was any later
one, so no node has learned of them. Any other damage may be in an acknowledged batch.
"""

from collections.abc import Iterable, Iterator
from functools import partial

from ...protocol.batch import iterate_batches, read_header, validate_batch
from ...protocol.primitives import Buffer, ProtocolError
from ...protocol.records import Record as LogRecord
from ...protocol.records import build_batch, iterate
from ..log.files import CorruptLog, Files
from ..log.log import Log, LogOptions
from ..log.offset_checkpoints import directory_name
from ..log.recovery import Confirmed
from ..log.scan import is_torn
from ..process import WallClock
from .messages import METADATA_TOPIC, Batch, UnknownRecord
from .records import ClusterCreated, MetadataRecord, decode_only, encode

METADATA_LOG = (METADATA_TOPIC, 0)
METADATA_DIRECTORY = directory_name(METADATA_LOG)
READ_BYTES = 1 << 20
"""Maximum size of one read from the log; a larger batch is read alone."""
MAX_BATCHES_READ = 500
"""Maximum number of batches in one response to a follower."""
MAX_PROPOSAL_BYTES = (2 << 20) - (64 << 10)
"""Maximum size of the values of a proposal, whose batch must fit into a response to a follower."""
RECORD_OVERHEAD_BYTES = 16
"""Maximum size of a stored record in addition to its value."""
REMEDY = (
    "if the other nodes of its cluster are running, move the data directory away and start the "
    "node again, which then copies the metadata and its replicas from them; restore a single node "
    "from a backup"
)
"""What to do about a damaged metadata log."""


class MetadataLog:
    """The metadata log on disk: a `Log` in the directory of `__cluster_metadata`."""

    def __init__(self, files: Files, log: Log, clock: WallClock) -> None:
        """Create the object for an open log. Other code calls `open`, which checks the log."""
        self._files = files
        self._log = log
        self._clock = clock

    @staticmethod
    def open(files: Files, data_dir: str, clock: WallClock, confirmed: Confirmed) -> "MetadataLog":
        """Open the log and check all of it; raises CorruptLog if it is damaged.

        Nothing is changed in that case. A torn write at the end is no damage, and is cut off.
        """
        try:
            log = Log.open(
                files,
                f"{data_dir}/{METADATA_DIRECTORY}",
                LogOptions(flush_mode="fsync"),
                recovery_point=confirmed.recovery_point,
                high_watermark=confirmed.high_watermark,
                before_keeping=partial(_refuse_unless_torn, files),
            )
        except CorruptLog as error:
            raise CorruptLog(error.path, error.position, f"{error.reason}; {REMEDY}") from error
        return MetadataLog(files, log, clock)

    @property
    def start_offset(self) -> int:
        """Return the start of the log, which is always 0: no records are ever deleted."""
        return self._log.log_start_offset

    @property
    def end_offset(self) -> int:
        """Return the offset of the next record."""
        return self._log.log_end_offset

    def batches(self) -> Iterator[Batch]:
        """Yield a description (epoch and offsets) of every batch, without the records."""
        for header in self._log.headers(self.start_offset):
            yield Batch(header.partition_leader_epoch, header.base_offset, header.next_offset, None)

    def read(self, start_offset: int, end_offset: int) -> tuple[Batch, ...]:
        """Return the batches of this range that fit into a response, at least one."""
        part = self._log.read(start_offset, READ_BYTES, end_offset)
        found: list[Batch] = []
        for view in iterate_batches(part.read() if part is not None else b""):
            if len(found) == MAX_BATCHES_READ:
                break
            header = read_header(view)
            epoch = header.partition_leader_epoch
            found.append(Batch(epoch, header.base_offset, header.next_offset, bytes(view)))
        return tuple(found)

    def records(self, start_offset: int, end_offset: int) -> Iterator[tuple[int, list[LogRecord]]]:
        """Yield (epoch, records) of each batch, from the one that contains `start_offset` on."""
        offset = start_offset
        while offset < end_offset:
            part = self._log.read(offset, READ_BYTES, end_offset)
            if part is None:
                return
            for view in iterate_batches(part.read()):
                header = read_header(view)
                yield header.partition_leader_epoch, list(iterate(view, header))
                offset = header.next_offset

    def initial_voters(self) -> list[int]:
        """Return the voters with which the cluster was created; none if the log is empty.

        Raises UnknownRecord if the first batch is invalid.
        """
        first = self._log.read(self.start_offset, READ_BYTES, self.end_offset)
        return initial_voters(first.read() if first is not None else b"")

    async def append(self, batches: Iterable[Batch]) -> None:
        """Write and flush batches.

        After a StorageError nothing of them is in the log, unless it is a StorageFailed.
        """
        for batch in batches:
            data = memoryview(self._encoded(batch))
            self._log.stage(data, read_header(data))
        self._log.write()
        point = self._log.begin_flush()
        await self._files.flush(point.files)
        self._log.flushed(point)

    async def truncate(self, offset: int) -> None:
        """Delete the records from `offset` on, durably."""
        self._log.truncate_to(offset)

    def close(self) -> None:
        """Flush and close the files of the log."""
        self._log.close(sync=True)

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
                return list(created.voters) or [created.broker_id]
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


def _refuse_unless_torn(files: Files, damage: CorruptLog) -> None:
    if not is_torn(files.open(damage.path), damage.position):
        raise damage
