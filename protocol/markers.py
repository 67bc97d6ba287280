"""Transaction markers: the control records that end transactions (KIP-98).

The transaction coordinator writes a marker to each partition of a transaction. A marker has a batch
of its own, whose attributes have the transactional and the control bit, and one offset:

    key      int16 version, 0    int16 type, 0: abort, 1: commit
    value    int16 version, 0    int32 epoch of the transaction coordinator

Other types of control records occur only in Kafka's metadata log.
"""

from struct import Struct
from struct import error as struct_error
from typing import Final, NamedTuple

from .batch import BatchHeader
from .primitives import Buffer, ProtocolError
from .records import BatchBuilder, iterate

ABORT: Final = 0
COMMIT: Final = 1
EPOCH_PER_TRANSACTION: Final = 2
"""The first version of the protocol in which each transaction has an epoch of its own (KIP-890)."""

_KEY: Final = Struct(">hh")  # version, type
_VALUE: Final = Struct(">hi")  # version, coordinator epoch


class Marker(NamedTuple):
    """The content of a marker, which commits or aborts a transaction."""

    is_commit: bool
    coordinator_epoch: int

    @property
    def name(self) -> str:
        """The outcome, "commit" or "abort"."""
        return "commit" if self.is_commit else "abort"


def build_marker(
    marker: Marker,
    producer_id: int,
    producer_epoch: int,
    timestamp_ms: int,
    base_offset: int = 0,
    leader_epoch: int = -1,
) -> bytearray:
    """Return the control batch that ends the transaction of a producer."""
    builder = BatchBuilder(transactional=True, control=True)
    key = _KEY.pack(0, COMMIT if marker.is_commit else ABORT)
    builder.append(timestamp_ms, key, _VALUE.pack(0, marker.coordinator_epoch))
    return builder.build(base_offset, producer_id, producer_epoch, leader_epoch=leader_epoch)


def read_marker(batch: Buffer, header: BatchHeader) -> Marker | None:
    """Return the marker in a control batch.

    Returns None if there is none: for other types of control records, invalid ones, and if
    compaction has removed the marker.
    """
    try:
        for _, _, key, value, _ in iterate(batch, header):
            if key is None or value is None:
                return None
            _, kind = _KEY.unpack_from(key)
            _, coordinator_epoch = _VALUE.unpack_from(value)
            return Marker(kind == COMMIT, coordinator_epoch) if kind in (ABORT, COMMIT) else None
    except ProtocolError, struct_error:
        pass
    return None
