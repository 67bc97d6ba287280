"""How a replica answers another replica that asks for batches to repair its log.

Any replica can answer. It need not be the leader, be in sync, or be free of damage.

The metadata log uses ReadBatches on the control port, which works before a broker has registered.
Partitions use Fetch with ANY_REPLICA_ID, because only voters have a known control port. The
response is a `Batches`, and spare fields of the Fetch response carry some of its values:

    diverging_epoch.end_offset   first_offset
    last_stable_offset           log_end_offset
    snapshot_id.end_offset       compacted_offset
    snapshot_id.epoch            standing
"""

from ...protocol.api.fetch import EpochEndOffset, FetchResponsePartition, SnapshotId
from ...protocol.control import Batches
from ...protocol.errors import ErrorCode
from ..log.files import CorruptLog
from ..log.holes import KnownHole
from ..log.log import Log

MAX_BYTES = 256 << 10
"""Maximum size of a response, unless its first batch is larger."""
UNLOADED, LOADED, LEADER = range(3)
"""The state of the replica that answers (`Batches.standing`), from least to most reliable.
UNLOADED: damage kept the node from opening the log. LOADED: the log is open, so its leader epochs
are known. LEADER: the replica also leads, so it has every committed record."""


def read_batches(
    log: Log, offset: int, max_bytes: int, standing: int, high_watermark: int, compacted_offset: int
) -> Batches:
    """Answer the request of a replica that repairs its log: return our batches from `offset` on.

    Their checksums are verified. If our batch at `offset` is damaged too, the response has no data,
    and its `first_offset` is the end of the damaged range if that is known. The last three
    arguments describe this replica, and are copied into the response. Raises StorageError.
    """
    data, first_offset = b"", max(offset, log.log_start_offset)
    if log.log_start_offset <= offset < log.written_offset:
        try:
            part = log.read(offset, min(max_bytes, MAX_BYTES), log.written_offset)
            data = part.read() if part else b""
        except KnownHole:
            first_offset = next(each.end_offset for each in log.holes if each.end_offset > offset)
        except CorruptLog as damage:
            log.report(damage)
    offsets = log.log_start_offset, compacted_offset, high_watermark, log.written_offset
    return Batches(data, first_offset, *offsets, standing)


def has_hole_at(answer: Batches, offset: int) -> bool:
    """Return whether a response shows that the other replica has lost its batch at `offset`.

    That is so if its log extends beyond `offset`, but it has sent no data.
    """
    return not answer.data and offset < answer.log_end_offset


def to_fetch_response(index: int, batches: Batches) -> FetchResponsePartition:
    """Encode the answer to a repair request as the entry of partition `index` in a Fetch response.

    `from_fetch_response` decodes it.
    """
    return FetchResponsePartition(
        partition_index=index,
        error_code=ErrorCode.NONE,
        high_watermark=batches.high_watermark,
        last_stable_offset=batches.log_end_offset,
        log_start_offset=batches.log_start_offset,
        diverging_epoch=EpochEndOffset(end_offset=batches.first_offset),
        snapshot_id=SnapshotId(end_offset=batches.compacted_offset, epoch=batches.standing),
        records=batches.data,
    )


def from_fetch_response(answer: FetchResponsePartition) -> Batches | None:
    """Decode a partition's entry in the response to a repair's Fetch; None if it has an error."""
    if answer.error_code:
        return None
    return Batches(
        data=bytes(answer.records or b""),
        first_offset=answer.diverging_epoch.end_offset,
        log_start_offset=answer.log_start_offset,
        compacted_offset=answer.snapshot_id.end_offset,
        high_watermark=answer.high_watermark,
        log_end_offset=answer.last_stable_offset,
        standing=answer.snapshot_id.epoch,
    )
