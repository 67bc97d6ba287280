"""The file `checkpoint-manifest`: a checksummed copy of the offset checkpoints.

    0    uint32    CRC-32C of all bytes after it, big-endian
    4    msgpack   [version, [row, ...]], with a row for each log: the topic, the partition, and
                   the fields of `Confirmed`

Kafka's checkpoints have no checksum, and a flipped bit in a log start offset would delete records.
The rows also say what the other files of a log must contain: where offsets may be missing, the
topic id, and checksums of leader epochs, aborted transactions and compacted segments.
"""

from collections.abc import Mapping
from typing import Any, Final, cast

import msgpack

from ...protocol.crc32c import crc32c
from .checkpoints import CorruptCheckpoint
from .recovery import Checksums, Confirmed
from .scan import Gaps
from .topic_partition import TopicPartition

MANIFEST: Final = "checkpoint-manifest"
_VERSION: Final = 1
_CRC_BYTES: Final = 4


def encode_manifest(rows: Mapping[TopicPartition, Confirmed]) -> bytes:
    """Return the content of the manifest."""
    body = cast(
        "bytes", cast(Any, msgpack).packb([_VERSION, [name + row for name, row in rows.items()]])
    )
    return crc32c(body).to_bytes(_CRC_BYTES) + body


def decode_manifest(data: bytes) -> dict[TopicPartition, Confirmed]:
    """Return the rows of a manifest; raises CorruptCheckpoint."""
    body = data[_CRC_BYTES:]
    if not body or crc32c(body) != int.from_bytes(data[:_CRC_BYTES]):
        raise CorruptCheckpoint("the checksum is wrong")
    try:
        version, rows = cast("list[Any]", cast(Any, msgpack).unpackb(body))
        if version != _VERSION:
            raise CorruptCheckpoint(f"unsupported version {version!r}")
        return {(row[0], row[1]): _decode_row(*row[2:]) for row in rows}
    except (ValueError, TypeError, LookupError) as error:
        raise CorruptCheckpoint(f"a row has the wrong format: {error}") from None


def _decode_row(
    recovery_point: int,
    high_watermark: int,
    log_start_offset: int,
    cleaned_offset: int,
    gaps: list[int],
    topic_id: bytes,
    checksums: list[int] | None,
    fingerprints: list[list[int]],
) -> Confirmed:
    offsets = recovery_point, high_watermark, log_start_offset, cleaned_offset
    return Confirmed(
        *offsets,
        Gaps(*gaps),
        topic_id,
        Checksums(*checksums) if checksums else None,
        tuple((base_offset, fingerprint) for base_offset, fingerprint in fingerprints),
    )
