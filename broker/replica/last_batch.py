"""Compares the last batch of a follower with the one that its leader has at that offset.

    leader      | 6: a | 7: b | 8: c | 9: d |
    follower    | 6: a | 7: c | 8: d |

No checksum covers a base offset, and after a crash a log does not know its end. So damage can
leave a valid log with the right leader epochs, whose last batches have moved. Until its log has
matched a leader's, a follower therefore sends a *digest* of its last batch with each fetch. If the
leader answers MISMATCH, the follower moves that batch to a .cut file, and tries the one before it.

The digest is in `replica_directory_id`, a field that Kafka uses only for its metadata log. A leader
of release 0.5.0 or earlier ignores it.
"""

from contextlib import suppress
from struct import Struct

from ...protocol.batch import read_header
from ...protocol.compression import CompressionType
from ...protocol.errors import ErrorCode
from ...protocol.primitives import ZERO_UUID, ProtocolError
from ...protocol.rewrite import recompress
from ..log.files import CorruptLog, StorageError
from ..log.log import Log
from .partition import Partition

NO_DIGEST = ZERO_UUID
MISMATCH = ErrorCode.INVALID_RECORD
_DIGEST = Struct(">qq")


def digest_to_send(partition: Partition) -> bytes:
    """Return the digest for the next fetch of a follower."""
    if partition.matched_epoch >= max(partition.doubted_epoch, 0):
        return NO_DIGEST
    return _digest_at(partition.log, partition.log.written_offset - 1) or NO_DIGEST


def refuse_digest(
    partition: Partition, broker_epoch: int, fetch_offset: int, digest: bytes
) -> ErrorCode:
    """Return the leader's error for a follower that has another batch.

    It may be the leader's batch that has moved. So the follower waits until a repair has read that
    segment, and has filled any holes in it. It also waits while the leader cannot read its batch.
    """
    log, offset = partition.log, fetch_offset - 1
    if digest == NO_DIGEST or (own := _digest_at(log, offset)) in (digest, NO_DIGEST):
        return ErrorCode.NONE
    if own is None:
        return ErrorCode.KAFKA_STORAGE_ERROR
    segment = log.segment_of(offset)
    if (dispute := (broker_epoch, segment.base_offset)) not in partition.disputes:
        partition.disputes += (dispute,)
        reason = f"a follower has another batch at offset {offset}, so one of the two is damaged"
        log.report(CorruptLog(segment.path("log"), 0, reason))
    return ErrorCode.KAFKA_STORAGE_ERROR if segment in log.suspects or segment.holes else MISMATCH


def _digest_at(log: Log, offset: int) -> bytes | None:
    """Return the digest of a batch: NO_DIGEST if it is deleted or compacted, None if unreadable."""
    try:
        part = log.read(offset, 1, log.written_offset) if offset >= log.log_start_offset else None
        batch = memoryview(part.read() if part else b"")
    except (CorruptLog, StorageError):
        return None
    header = read_header(batch) if batch else None
    if header is None or header.base_offset > offset or header.is_changed_by_compaction:
        return NO_DIGEST
    if header.compression == CompressionType.lz4:  # `log recompress` changes its checksum.
        with suppress(ProtocolError):
            header = read_header(recompress(batch, header, CompressionType.none))
    return _DIGEST.pack(header.base_offset, header.crc)
