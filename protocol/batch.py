"""Record batches, format 2 (KIP-98): read, validate and modify the header.

Producers send record batches, the log stores them, and followers and consumers fetch them, all with
the same bytes. The header has 61 bytes; integers are big-endian.

    position  bytes  field
    0         8      base offset                  offset of the first record
    8         4      batch length                 size of everything after this field
    12        4      partition leader epoch       set by the leader
    16        1      magic                        2
    17        4      CRC-32C                      of everything after this field
    21        2      attributes                   bits 0-2 codec, 3 timestamp type (1: append time),
                                                  4 transactional, 5 control, 6 delete horizon
    23        4      last offset delta            last record's offset minus the base offset
    27        8      base timestamp               ms since 1970; of the first record, or the delete
                                                  horizon, see `rewrite`
    35        8      max timestamp                the largest; with append time, that of all records
    43        8      producer id                  -1: none
    51        2      producer epoch               -1: none
    53        4      base sequence                -1: none
    57        4      record count                 below last offset delta + 1 after compaction
    61               the records, see `records`

The broker reads only the header, with a few exceptions, and does not check the records. The CRC
does not cover the base offset, length, leader epoch and magic. The broker can therefore set the
offset and epoch without a new CRC, and log recovery checks these fields separately.

Left out: formats 0 and 1, which Kafka 4 no longer writes. It still returns old records in them.
"""

import functools
import struct
from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple, cast

from .compression import MAX_DECOMPRESSED_BYTES, CompressionType
from .crc32c import crc32c, native_crc32c
from .errors import ErrorCode
from .primitives import Buffer, ProtocolError

MAGIC: Final = 2
HEADER_BYTES: Final = 61
MIN_RECORD_BYTES: Final = 7  # seven fields of at least one byte
LENGTH_END: Final = 12  # the batch length does not include itself and the base offset
MAGIC_POSITION: Final = 16
CRC_POSITION: Final = 17
CRC_END: Final = 21  # start of the bytes that the checksum covers
MAX_SEQUENCE: Final = 2**31 - 1
MAX_BATCH_OFFSETS: Final = 2**31  # offset deltas are int32, in a batch as in an index

CODEC_MASK: Final = 0x07
LOG_APPEND_TIME_BIT: Final = 0x08
TRANSACTIONAL_BIT: Final = 0x10
CONTROL_BIT: Final = 0x20
DELETE_HORIZON_BIT: Final = 0x40

_MIN_LENGTH: Final = 14  # minimum batch length in all formats

_HEADER: Final = struct.Struct(">qiibIhiqqqhii")  # see the table above
_OFFSET: Final = struct.Struct(">q")  # base offset
_LENGTH: Final = struct.Struct(">i")  # batch length, at position 8
_LEADER_EPOCH: Final = struct.Struct(">i")  # partition leader epoch, at position 12
_CRC: Final = struct.Struct(">I")  # CRC-32C, at position 17
_ATTRIBUTES: Final = struct.Struct(">h")  # attributes, at position 21
_MAX_TIMESTAMP: Final = struct.Struct(">q")  # max timestamp, at position 35


class InvalidBatch(ProtocolError):
    """The broker rejects a producer's batch; `error_code` is the same as Kafka's."""

    def __init__(self, error_code: ErrorCode, message: str) -> None:
        super().__init__(message)
        self.error_code = error_code


class OldFormat(ProtocolError):
    """Records have format 0 or 1, which minikafka cannot read."""


class BatchHeader(NamedTuple):
    """The fields of a batch header, see the table above."""

    base_offset: int
    batch_length: int
    partition_leader_epoch: int
    magic: int
    crc: int
    attributes: int
    last_offset_delta: int
    base_timestamp: int
    max_timestamp: int
    producer_id: int
    producer_epoch: int
    base_sequence: int
    record_count: int

    @property
    def size_bytes(self) -> int:
        """The size of the whole batch in bytes, including its header."""
        return self.batch_length + LENGTH_END

    @property
    def last_offset(self) -> int:
        """The offset of the last record, even if compaction has removed it."""
        return self.base_offset + self.last_offset_delta

    @property
    def next_offset(self) -> int:
        """The offset after the batch."""
        return self.base_offset + self.last_offset_delta + 1

    @property
    def last_sequence(self) -> int:
        """The last record's sequence number; 0 follows 2^31 - 1; -1 without sequence numbers."""
        if self.base_sequence < 0:
            return -1
        return (self.base_sequence + self.last_offset_delta) & MAX_SEQUENCE

    @property
    def compression(self) -> int:
        """The codec, see compression.CompressionType; 5 to 7 are invalid."""
        return self.attributes & CODEC_MASK

    @property
    def is_log_append_time(self) -> bool:
        """Whether the max timestamp, set by the broker, is the timestamp of all records."""
        return self.attributes & LOG_APPEND_TIME_BIT != 0

    @property
    def is_transactional(self) -> bool:
        """Whether the batch belongs to a transaction."""
        return self.attributes & TRANSACTIONAL_BIT != 0

    @property
    def is_control(self) -> bool:
        """Whether the batch contains a transaction marker instead of user records."""
        return self.attributes & CONTROL_BIT != 0

    @property
    def delete_horizon_ms(self) -> int | None:
        """The time from which compaction may delete the batch's tombstones; None if not set yet."""
        return self.base_timestamp if self.attributes & DELETE_HORIZON_BIT else None

    @property
    def is_changed_by_compaction(self) -> bool:
        """Whether the batch has lost records, or has got a time at which its tombstones expire."""
        return self.record_count <= self.last_offset_delta or bool(self.delete_horizon_ms)

    @property
    def has_producer_id(self) -> bool:
        """Whether the producer was idempotent or transactional."""
        return self.producer_id >= 0


_new_header = cast(
    Callable[[tuple[int, ...]], BatchHeader],
    functools.partial(cast(Any, tuple).__new__, BatchHeader),
)
"""Does the same as `BatchHeader._make` with two Python calls less, on the hottest path."""


def read_header(view: Buffer, position: int = 0) -> BatchHeader:
    """Return the header of the batch at `position`, without validation.

    Raises ProtocolError if there are fewer bytes than a header has.
    """
    if len(view) - position < HEADER_BYTES:
        raise ProtocolError("a record batch is shorter than its header", position)
    return _new_header(_HEADER.unpack_from(view, position))


def header_at(header: BatchHeader, base_offset: int) -> BatchHeader:
    """Return the header with another base offset; faster than `_replace`."""
    return _new_header((base_offset, *header[1:]))


def crc_matches(view: Buffer, header: BatchHeader) -> bool:
    """Whether the CRC in `header` is correct for `view`, which must be the whole batch."""
    return native_crc32c(memoryview(view)[CRC_END:], 0) == header.crc


def validate_batch(view: memoryview) -> BatchHeader:
    """Return the header of a producer's batch; raises InvalidBatch.

    Checks only the header and the CRC; Kafka's LogValidator also checks the records.
    """
    if len(view) < HEADER_BYTES:
        raise _not_one_batch(view)
    header = _new_header(_HEADER.unpack_from(view))
    if header.magic != MAGIC or header.batch_length + LENGTH_END != len(view):
        raise _not_one_batch(view)
    if native_crc32c(view[CRC_END:], 0) != header.crc:
        raise InvalidBatch(ErrorCode.CORRUPT_MESSAGE, "the record batch's CRC does not match")
    if header.record_count <= 0 or header.last_offset_delta != header.record_count - 1:
        message = (
            f"the last offset delta {header.last_offset_delta} does not match the "
            f"{header.record_count} records of the batch"
        )
        raise InvalidBatch(ErrorCode.INVALID_RECORD, message)
    body_bytes, codec = len(view) - HEADER_BYTES, header.attributes & CODEC_MASK
    max_body_bytes = MAX_DECOMPRESSED_BYTES if codec else body_bytes
    if header.record_count * MIN_RECORD_BYTES > max_body_bytes:
        message = (
            f"a record batch of {body_bytes} bytes cannot contain {header.record_count} records"
        )
        raise InvalidBatch(ErrorCode.INVALID_RECORD, message)
    if header.attributes & CONTROL_BIT:
        raise InvalidBatch(ErrorCode.INVALID_RECORD, "clients cannot write control batches")
    if codec and codec > CompressionType.zstd:
        message = f"unknown compression codec {codec}"
        raise InvalidBatch(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, message)
    if header.producer_id >= 0 and header.base_sequence < 0:
        message = (
            f"producer {header.producer_id} sent the invalid sequence number {header.base_sequence}"
        )
        raise InvalidBatch(ErrorCode.INVALID_RECORD, message)
    return header


def _not_one_batch(view: memoryview) -> InvalidBatch:
    """Return the error for bytes that are not exactly one batch of magic 2, with Kafka's code.

    Producers retry after CORRUPT_MESSAGE and fail after INVALID_RECORD. CORRUPT_MESSAGE is for an
    impossible length or magic. An incomplete batch counts as a missing one, that is INVALID_RECORD.
    """
    try:
        size = _first_batch_bytes(view)
        if size is None:
            message = f"the {len(view)} bytes contain no complete record batch"
        elif view[MAGIC_POSITION] != MAGIC:
            message = f"unsupported record batch format: magic {view[MAGIC_POSITION]}, not {MAGIC}"
        elif size < HEADER_BYTES:
            return InvalidBatch(
                ErrorCode.CORRUPT_MESSAGE, f"a record batch of {size} bytes is too small"
            )
        elif _first_batch_bytes(view[size:]) is None:
            message = f"{len(view) - size} extra bytes follow the record batch"
        else:
            message = "a partition has more than one record batch in the request"
    except InvalidBatch as error:
        return error
    return InvalidBatch(ErrorCode.INVALID_RECORD, message)


def _first_batch_bytes(view: memoryview) -> int | None:
    """Return the size of the batch at the start of `view`, in any format; None if incomplete."""
    if len(view) < LENGTH_END:
        return None
    (length,) = _LENGTH.unpack_from(view, 8)
    if length < _MIN_LENGTH:
        raise InvalidBatch(ErrorCode.CORRUPT_MESSAGE, f"invalid record batch length {length}")
    if len(view) <= MAGIC_POSITION:
        return None
    if view[MAGIC_POSITION] > MAGIC:
        message = f"unsupported record batch format: magic {view[MAGIC_POSITION]}"
        raise InvalidBatch(ErrorCode.CORRUPT_MESSAGE, message)
    return length + LENGTH_END if length + LENGTH_END <= len(view) else None


def assign_offset(view: bytearray | memoryview, base_offset: int, leader_epoch: int) -> None:
    """Set the base offset and the partition leader epoch in place; the CRC covers neither."""
    _OFFSET.pack_into(view, 0, base_offset)
    _LEADER_EPOCH.pack_into(view, LENGTH_END, leader_epoch)


def stamp_log_append_time(view: bytearray | memoryview, timestamp_ms: int) -> None:
    """Set the timestamp of all records to `timestamp_ms` in place, and update the CRC (KIP-32)."""
    (attributes,) = _ATTRIBUTES.unpack_from(view, CRC_END)
    _ATTRIBUTES.pack_into(view, CRC_END, attributes | LOG_APPEND_TIME_BIT)
    _MAX_TIMESTAMP.pack_into(view, 35, timestamp_ms)
    _CRC.pack_into(view, CRC_POSITION, crc32c(memoryview(view)[CRC_END:]))


def restore_create_time(view: bytearray | memoryview) -> None:
    """Undo `stamp_log_append_time` in place: the records' own timestamps apply again."""
    (attributes,) = _ATTRIBUTES.unpack_from(view, CRC_END)
    _ATTRIBUTES.pack_into(view, CRC_END, attributes & ~LOG_APPEND_TIME_BIT)
    _CRC.pack_into(view, CRC_POSITION, crc32c(memoryview(view)[CRC_END:]))


def write_header(batch: bytearray | memoryview, header: BatchHeader) -> None:
    """Write `header` at the start of `batch`, with a newly calculated CRC."""
    _HEADER.pack_into(batch, 0, *header)
    _CRC.pack_into(batch, CRC_POSITION, crc32c(memoryview(batch)[CRC_END:]))


def iterate_batches(view: Buffer) -> Iterator[memoryview]:
    """Yield the batches of a fetch response, without an incomplete one at the end.

    Raises OldFormat for a record in format 0 or 1, and ProtocolError if the length of a batch is
    smaller than its header.
    """
    view = memoryview(view)
    position, end = 0, len(view)
    while end - position > MAGIC_POSITION:
        (length,) = _LENGTH.unpack_from(view, position + 8)
        magic = view[position + MAGIC_POSITION]
        # A record in an old format can be smaller than a batch header.
        if magic < MAGIC and length >= _MIN_LENGTH:
            (offset,) = _OFFSET.unpack_from(view, position)
            raise OldFormat(f"the record at offset {offset} has the old format {magic}")
        if end - position < HEADER_BYTES:
            return
        if length < HEADER_BYTES - LENGTH_END:
            raise ProtocolError(f"invalid record batch length {length}", position)
        if length + LENGTH_END > end - position:
            return
        yield view[position : position + LENGTH_END + length]
        position += LENGTH_END + length
