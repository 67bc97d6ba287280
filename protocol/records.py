"""Records: build a batch from records, and decode the records of a batch.

Records follow the header of their batch (see `batch`) and are compressed together. All numbers
except the attributes are zigzag varints:

    length | attributes int8 | timestamp delta | offset delta
    key length (-1: null) | key | value length (-1: null) | value
    header count | (name length | name | value length (-1: null) | value)*

The deltas are relative to the base timestamp and base offset of the batch. Invariant: no record is
returned whose fields do not end exactly where its length says.

The module also exports the names of `batch`, so that callers need only one import.
"""

from bisect import bisect
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate, repeat
from typing import Any, Final, NamedTuple

from .batch import (
    CONTROL_BIT,
    HEADER_BYTES,
    LENGTH_END,
    MAGIC,
    MAX_SEQUENCE,
    MIN_RECORD_BYTES,
    TRANSACTIONAL_BIT,
    BatchHeader,
    InvalidBatch,
    assign_offset,
    crc_matches,
    iterate_batches,
    read_header,
    stamp_log_append_time,
    validate_batch,
    write_header,
)
from .compression import MAX_DECOMPRESSED_BYTES, compress, decompress
from .primitives import Buffer, ProtocolError

__all__ = [
    "HEADER_BYTES",
    "LENGTH_END",
    "MAGIC",
    "MAX_SEQUENCE",
    "NULL",
    "PLACE_BYTES",
    "BatchBuilder",
    "BatchHeader",
    "Columns",
    "InvalidBatch",
    "Record",
    "RecordHeader",
    "assign_offset",
    "build_batch",
    "crc_matches",
    "encode_contents",
    "encode_nullable",
    "encode_record_headers",
    "encode_varint",
    "is_valid_with_keys",
    "iterate",
    "iterate_batches",
    "iterate_columns",
    "read_header",
    "stamp_log_append_time",
    "validate_batch",
]

RecordHeader = tuple[str, bytes | None]

NULL: Final = b"\x01"  # length -1: null
PLACE_BYTES: Final = 21
"""The most that a record needs besides its content: for length, attributes and the two deltas."""
_USUAL_PLACE_BYTES: Final = 6
"""What most records need for these fields; it serves to estimate how many fit into a batch."""
RECORDS_AT_ONCE: Final = 256
"""Number of records decoded in one run: many for speed, but few enough to limit memory."""

_MAX_VARINT_SHIFT: Final = 63  # ten bytes of seven bits contain 64 bits
_INVALID: Final = -(1 << 14)  # the sum of two bytes stays negative if one of them is invalid
_ONE_BYTE: Final = tuple(
    byte >> 1 if byte < 0x80 and not byte & 1 else _INVALID for byte in range(0x100)
)
"""The non-negative number that this byte encodes alone; negative if it does not encode one."""
_FIRST_BYTE: Final = tuple(
    (byte & 0x7F) >> 1 if not byte & 1 else _INVALID for byte in range(0x100)
)
_SECOND_BYTE: Final = tuple(byte << 6 if byte < 0x80 else _INVALID for byte in range(0x100))
"""A two-byte varint is the sum of both entries; negative if it is not a non-negative number."""


# The constructor of a named tuple takes twice the time of `tuple.__new__`, which has no exact type.
_new_tuple: Callable[[type[Any], Iterable[Any]], Any]
_new_tuple = tuple.__new__  # pyright: ignore[reportUnknownMemberType, reportUnknownVariableType]


class Record(NamedTuple):
    """One record; `timestamp` is in ms since 1970, or -1 if there is none."""

    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: tuple[RecordHeader, ...] = ()

    @property
    def size_bytes(self) -> int:
        """The size of key, value and headers in bytes, without their length fields."""
        headers = sum(len(name.encode()) + len(value or b"") for name, value in self.headers)
        return len(self.key or b"") + len(self.value or b"") + headers


class Columns(NamedTuple):
    """Consecutive records of a batch by column: one list per field, all of the same length."""

    offsets: list[int]
    timestamps: list[int]
    keys: list[bytes | None]
    values: list[bytes | None]
    headers: list[tuple[RecordHeader, ...]]


def iterate(
    view: Buffer, header: BatchHeader | None = None, max_bytes: int = MAX_DECOMPRESSED_BYTES
) -> Iterator[Record]:
    """Yield the records of one complete batch; see iterate_columns."""
    for columns in iterate_columns(view, header, max_bytes):
        yield from map(_new_tuple, repeat(Record), zip(*columns, strict=True))


def iterate_columns(
    view: Buffer, header: BatchHeader | None = None, max_bytes: int = MAX_DECOMPRESSED_BYTES
) -> Iterator[Columns]:
    """Yield the records of one complete batch lazily, RECORDS_AT_ONCE at a time.

    Raises only ProtocolError, whatever the bytes, also if they decompress to more than `max_bytes`.
    Records before the damage are yielded first. The CRC is not checked (see crc_matches).
    """
    if header is None:
        header = read_header(view)
    body = _read_body(view, header, max_bytes)
    position, left, error = 0, header.record_count, None
    while left and error is None:
        count = left if left < RECORDS_AT_ONCE else RECORDS_AT_ONCE
        left -= count
        empty = [0] * count, [0] * count, [None] * count, [None] * count, [()] * count
        columns: Columns = _new_tuple(Columns, empty)
        position, error = _decode_records(columns, body, position, header)
        if header.is_log_append_time:
            columns.timestamps[:] = [header.max_timestamp] * len(columns.offsets)
        if columns.offsets:
            yield columns
    if error is not None:
        raise error
    if position != len(body):
        raise ProtocolError("extra bytes follow the last record of the batch", position)


def is_valid_with_keys(view: Buffer, header: BatchHeader, max_bytes: int) -> bool:
    """Return whether `iterate_columns` accepts all records of a batch, and each has a key.

    This only steps over the fields, which is nearly twice as fast. It does not say what is wrong,
    but raises ProtocolError if the batch cannot be opened at all.
    """
    body, position = _read_body(view, header, max_bytes), 0
    one, low, high = _ONE_BYTE, _FIRST_BYTE, _SECOND_BYTE
    try:
        for _ in range(header.record_count):
            if (length := one[byte := body[position]]) >= 0:
                position += 1
            elif (length := low[byte] + high[body[position + 1]]) >= 0:
                position += 2
            else:
                length, position = _read_varint(body, position)
            end = position + length
            if body[position + 1] < 0x80:  # attributes and timestamp delta
                position += 2
            elif body[position + 2] < 0x80:
                position += 3
            else:
                _, position = _read_varint(body, position + 1)
            if body[position] < 0x80:  # offset delta
                position += 1
            elif body[position + 1] < 0x80:
                position += 2
            else:
                _, position = _read_varint(body, position)
            if (length := one[body[position]]) >= 0:
                position += 1 + length
            else:
                key, position = _read_bytes(body, position)
                if key is None:
                    return False
            if (length := one[byte := body[position]]) >= 0:  # value
                position += 1 + length
            elif (length := low[byte] + high[body[position + 1]]) >= 0:
                position += 2 + length
            else:
                _, position = _read_bytes(body, position)
            if body[position] == 0:
                position += 1
            else:
                _, position = _read_record_headers(body, position)
            if position != end:
                return False
    except IndexError, ProtocolError:
        return False
    return position == len(body)


def _read_body(view: Buffer, header: BatchHeader, max_bytes: int) -> bytes:
    """Return the encoded records of a batch, without compression; raises ProtocolError."""
    if header.magic != MAGIC or header.size_bytes != len(view):
        message = (
            f"invalid record batch: magic {header.magic}, length {header.batch_length}, "
            f"{len(view)} bytes"
        )
        raise ProtocolError(message)
    codec, stored = header.compression, view[HEADER_BYTES:]
    body = bytes(decompress(codec, stored, max_bytes) if codec else stored)
    if not 0 <= header.record_count <= len(body) // MIN_RECORD_BYTES:
        raise ProtocolError(
            f"a record batch of {len(body)} bytes cannot contain {header.record_count} records"
        )
    return body


def _decode_records(
    columns: Columns, body: bytes, position: int, header: BatchHeader
) -> tuple[int, ProtocolError | None]:
    """Fill the columns with records; return the position after them and None, or an error.

    Varints of one and two bytes are looked up inline, because nearly all are that short: this
    halves the time of the loop. Lengths are not checked individually. A slice past the end is too
    short, so that the record does not end where its length says, which is checked for each record.
    """
    offsets, timestamps, keys, values, headers = columns
    base_offset, base_timestamp = header.base_offset, header.base_timestamp
    one, low, high = _ONE_BYTE, _FIRST_BYTE, _SECOND_BYTE
    index = 0
    try:
        for index in range(len(offsets)):
            if (number := one[byte := body[position]]) >= 0:
                position += 1
            elif (number := low[byte] + high[body[position + 1]]) >= 0:
                position += 2
            else:
                number, position = _read_varint(body, position)
            end = position + number
            position += 1  # skip the record's attributes, which are unused
            if (number := one[byte := body[position]]) >= 0:
                position += 1
            elif (number := low[byte] + high[body[position + 1]]) >= 0:
                position += 2
            else:
                number, position = _read_varint(body, position)
            timestamps[index] = base_timestamp + number
            if (number := one[byte := body[position]]) >= 0:
                position += 1
            elif (number := low[byte] + high[body[position + 1]]) >= 0:
                position += 2
            else:
                number, position = _read_varint(body, position)
            offsets[index] = base_offset + number
            if (byte := body[position]) == 1:
                position += 1
            elif (number := one[byte]) >= 0:
                start = position + 1
                position = start + number
                keys[index] = body[start:position]
            else:
                keys[index], position = _read_bytes(body, position)
            if (number := one[byte := body[position]]) >= 0:
                start = position + 1
                position = start + number
                values[index] = body[start:position]
            elif (number := low[byte] + high[body[position + 1]]) >= 0:
                start = position + 2
                position = start + number
                values[index] = body[start:position]
            else:
                values[index], position = _read_bytes(body, position)
            if body[position] == 0:
                position += 1
            else:
                headers[index], position = _read_record_headers(body, position)
            if position != end:
                raise ProtocolError("the length of a record is wrong", position)
    except IndexError:
        error = ProtocolError("a record is cut short", len(body))
    except ProtocolError as caught:
        error = caught
    else:
        return position, None
    for column in columns:
        del column[index:]
    return position, error


def _read_varint(body: bytes, position: int) -> tuple[int, int]:
    """Return the zigzag varint at `position` (at most ten bytes) and the position after it."""
    number = body[position]
    position += 1
    if number >= 0x80:
        byte = body[position]
        position += 1
        number += (byte - 1) << 7  # without the continuation bit of the first byte
        shift = 7
        while byte >= 0x80:
            byte = body[position]
            position += 1
            shift += 7
            if shift > _MAX_VARINT_SHIFT:
                raise ProtocolError("a varint is longer than ten bytes", position)
            number += (byte - 1) << shift
    return (number >> 1) ^ -(number & 1), position


def _read_bytes(body: bytes, position: int) -> tuple[bytes | None, int]:
    """Return the nullable bytes at `position` and the position after them."""
    number = body[position]
    if number < 0x80 and not number & 1:
        position += 1
        end = position + (number >> 1)
        return body[position:end], end
    length, position = _read_varint(body, position)
    if length < 0:
        if length == -1:
            return None, position
        raise ProtocolError(f"invalid length {length} of a key, value or header", position)
    end = position + length
    return body[position:end], end


def _read_record_headers(body: bytes, position: int) -> tuple[tuple[RecordHeader, ...], int]:
    """Return the record's headers and the position after them."""
    count, position = _read_varint(body, position)
    if not 0 <= count <= len(body) - position:
        raise ProtocolError(f"invalid number of record headers: {count}", position)
    headers: list[RecordHeader] = []
    for _ in range(count):
        name, position = _read_bytes(body, position)
        value, position = _read_bytes(body, position)
        if name is None:
            raise ProtocolError("a record header has no name", position)
        # Clients in C and Go can write other bytes than UTF-8. Java's consumer replaces them too.
        headers.append((name.decode(errors="replace"), value))
    if position > len(body):
        raise ProtocolError("a record header is cut short", position)
    return tuple(headers), position


class BatchBuilder:
    """Builds one batch from records with consecutive offsets.

    A builder cannot be used again after build().
    """

    __slots__ = (
        "_attributes",
        "_base_timestamp",
        "_buffer",
        "_compression",
        "_last_timestamp",
        "_max_timestamp",
        "_start",
        "record_count",
    )

    def __init__(
        self, compression: int = 0, *, transactional: bool = False, control: bool = False
    ) -> None:
        self._compression = compression
        self._attributes = compression
        if transactional:
            self._attributes |= TRANSACTIONAL_BIT
        if control:
            self._attributes |= CONTROL_BIT
        self._buffer = bytearray(HEADER_BYTES)
        self._base_timestamp = self._max_timestamp = -1
        self._last_timestamp, self._start = -1, b""
        """The last timestamp of `append`, and the attributes and timestamp delta that it gives."""
        self.record_count = 0

    @property
    def size_bytes(self) -> int:
        """The current size of the batch without compression, including its header."""
        return len(self._buffer)

    def append(
        self,
        timestamp: int,
        key: bytes | None,
        value: bytes | None,
        headers: Sequence[RecordHeader] | bytes = b"\0",
    ) -> int:
        """Add a record and return `size_bytes`; `timestamp` is in ms since 1970, or -1 for none.

        `headers` are pairs, or the result of `encode_record_headers`.
        """
        if not headers:
            headers = b"\0"
        elif not isinstance(headers, bytes):
            headers = encode_record_headers(headers)
        count, varint = self.record_count, _VARINTS
        if count == 0:
            self._base_timestamp = self._max_timestamp = self._last_timestamp = timestamp
            self._start = b"\0\0"
        elif timestamp != self._last_timestamp:
            self._start = b"\0" + varint[timestamp - self._base_timestamp]
            self._last_timestamp = timestamp
        body = b"".join(
            (
                self._start,
                varint[count],
                NULL if key is None else varint[len(key)] + key,
                NULL if value is None else varint[len(value)],
                value or b"",
                headers,
            )
        )
        buffer = self._buffer
        buffer += varint[len(body)]
        buffer += body
        if timestamp > self._max_timestamp:
            self._max_timestamp = timestamp
        self.record_count = count + 1
        return len(buffer)

    def extend(self, timestamps: Sequence[int], contents: Sequence[bytes], max_bytes: int) -> int:
        """Add the first record, and further ones that fit into `max_bytes`; return how many.

        `contents` are from `encode_contents`. Each step is done for all records at once.
        """
        first, room = self.record_count, max_bytes - len(self._buffer)
        if first == 0:
            self._base_timestamp = self._max_timestamp = self._last_timestamp = timestamps[0]
            self._start = b"\0\0"
        sizes = [*map(len, contents)]
        ends = [*accumulate(sizes)]
        count = bisect(range(len(ends)), room, key=lambda n: ends[n] + _USUAL_PLACE_BYTES * n) or 1
        timestamps, deltas = timestamps[:count], [*map(_varint, range(first, first + count))]
        start_of = {each: b"\0" + _VARINTS[each - self._base_timestamp] for each in set(timestamps)}
        starts = [*map(start_of.__getitem__, timestamps)]
        lengths = [len(a) + len(b) + n for a, b, n in zip(starts, deltas, sizes, strict=False)]
        parts = [b""] * (4 * count)
        parts[0::4], parts[1::4] = map(_varint, lengths), starts
        parts[2::4], parts[3::4] = deltas, contents[:count]
        data = b"".join(parts)
        size_bytes = len(data)
        while size_bytes > room and count > 1:
            count -= 1
            size_bytes -= len(parts[4 * count]) + lengths[count]
        self._buffer += memoryview(data)[:size_bytes]
        latest = max(start_of if count == len(timestamps) else timestamps[:count])
        self._max_timestamp = max(self._max_timestamp, latest)
        self.record_count += count
        return count

    def build(
        self,
        base_offset: int = 0,
        producer_id: int = -1,
        producer_epoch: int = -1,
        base_sequence: int = -1,
        leader_epoch: int = -1,
    ) -> bytearray:
        """Return the batch with its CRC; raises ValueError if it has no records."""
        if self.record_count == 0:
            raise ValueError("a batch must contain at least one record")
        batch = self._buffer
        if self._compression:
            batch = bytearray(HEADER_BYTES)
            batch += compress(self._compression, memoryview(self._buffer)[HEADER_BYTES:])
            self._buffer = batch  # release the uncompressed records
        header = BatchHeader(
            base_offset=base_offset,
            batch_length=len(batch) - LENGTH_END,
            partition_leader_epoch=leader_epoch,
            magic=MAGIC,
            crc=0,
            attributes=self._attributes,
            last_offset_delta=self.record_count - 1,
            base_timestamp=self._base_timestamp,
            max_timestamp=self._max_timestamp,
            producer_id=producer_id,
            producer_epoch=producer_epoch,
            base_sequence=base_sequence,
            record_count=self.record_count,
        )
        write_header(batch, header)
        return batch


def build_batch(
    records: Iterable[Record], compression: int = 0, base_offset: int = 0, leader_epoch: int = -1
) -> bytearray:
    """Return one batch of `records`, with consecutive offsets instead of the records' own."""
    builder = BatchBuilder(compression)
    for _, timestamp, key, value, headers in records:
        builder.append(timestamp, key, value, headers)
    return builder.build(base_offset, leader_epoch=leader_epoch)


def encode_varint(number: int) -> bytes:
    """Return `number` (64-bit, signed) as a zigzag varint."""
    number = (number << 1) ^ (number >> 63)
    encoded = bytearray()
    while number >= 0x80:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


class _Varints(dict[int, bytes]):
    """Varints by number; caches those of one and two bytes."""

    def __missing__(self, number: int) -> bytes:
        encoded = encode_varint(number)
        if len(encoded) <= 2:
            self[number] = encoded
        return encoded


_VARINTS: Final = _Varints()
_varint: Final = _VARINTS.__getitem__
"""For `map`; in Python code, a subscript is faster."""


def encode_nullable(data: bytes | None) -> bytes:
    """Return `data` with its length, or a null."""
    return NULL if data is None else _VARINTS[len(data)] + data


def encode_contents(
    keys: Sequence[bytes | None], values: Sequence[bytes | None], headers: Iterable[bytes]
) -> list[bytes]:
    """Return the part of each record that does not depend on its place in a batch.

    `headers` are from `encode_record_headers`.
    """
    parts = zip(*_encode_column(keys), *_encode_column(values), headers, strict=True)
    return [*map(b"".join, parts)]


def _encode_column(column: Sequence[Any]) -> tuple[Iterable[bytes], ...]:
    """Do `encode_nullable` for each item; return one or two columns with the parts of the results.

    Most columns have only nulls or none, and then need no Python code for each item.
    """
    if all(column):
        return map(_varint, map(len, column)), column
    if column.count(None) == len(column):
        return (repeat(NULL, len(column)),)
    return (map(encode_nullable, column),)


def encode_record_headers(headers: Sequence[RecordHeader]) -> bytes:
    """Return the number of headers, and the encoded headers."""
    chunks = [_VARINTS[len(headers)]]
    for name, value in headers:
        chunks += (encode_nullable(name.encode()), encode_nullable(value))
    return b"".join(chunks)
