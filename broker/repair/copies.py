"""How a replica answers another replica that asks for batches to repair its log.

Any replica can answer. It need not be the leader, be in sync, or be free of damage.

The metadata log uses ReadBatches on the control port, which works before a broker has registered.
Partitions use Fetch with ANY_REPLICA_ID, because only voters have a known control port. A leader of
0.4.0 or earlier answers that like the fetch of a consumer. The response is a `Batches`, and fields
of the Fetch response that it would not otherwise need carry some of its values:

    diverging_epoch.end_offset   first_offset
    last_stable_offset           log_end_offset
    snapshot_id.end_offset       compacted_offset; -1 from earlier releases
    snapshot_id.epoch            standing
"""

from ...protocol.api.fetch import EpochEndOffset, FetchResponsePartition, SnapshotId
from ...protocol.control import Batches
from ...protocol.errors import ErrorCode
from ..log.files import CorruptLog
from ..log.holes import KnownHole
from ..log.log import Log
from ..log.scan import MAX_OFFSET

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
    # An earlier release does not tell its end, and answers a read of damage with an error.
    return not answer.data and offset < answer.log_end_offset < MAX_OFFSET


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


def from_fetch_response(answer: FetchResponsePartition, offset: int) -> Batches | None:
    """Decode a partition's entry in the response to a Fetch that a repair has sent for `offset`.

    Returns None if it has an error code. OFFSET_OUT_OF_RANGE is the exception: it becomes an answer
    from the leader without batches.
    """
    data, start_offset = bytes(answer.records or b""), answer.log_start_offset
    if answer.error_code == int(ErrorCode.OFFSET_OUT_OF_RANGE):
        end_offset = offset if offset >= start_offset else MAX_OFFSET
        return Batches(b"", max(offset, start_offset), start_offset, 0, 0, end_offset, LEADER)
    if answer.error_code:
        return None
    compacted_offset, high_watermark = answer.snapshot_id.end_offset, answer.high_watermark
    if compacted_offset < 0:
        offsets = start_offset, 0, high_watermark, MAX_OFFSET
        return Batches(data, offset, *offsets, LEADER)
    offsets = start_offset, compacted_offset, high_watermark, answer.last_stable_offset
    return Batches(data, answer.diverging_epoch.end_offset, *offsets, answer.snapshot_id.epoch)
