"""Kafka's primitive types and their encodings, with a limit for every length and count.

    fixed      boolean int8 int16 uint16 int32 uint32 int64 float64 (big-endian), uuid (16 bytes)
    varint     7 bits per byte, lowest first; the high bit means that more follow; at most 5 bytes
    string     int16 length, UTF-8      compact: varint length + 1      null: -1, or 0 if compact
    bytes      int32 length, bytes      compact: varint length + 1      null: -1, or 0 if compact
    records    like bytes, but never copied
    array      int32 count, elements    compact: varint count + 1       null: -1, or 0 if compact
    tags       varint count, then (varint tag, varint size, bytes) in ascending order (KIP-482)

Flexible versions of a message use the compact form. The functions below are called by generated
source (see `compiler`). For invalid bytes they raise `ProtocolError` with the position.

Decoding a request must not use much more memory than its frame. Each message therefore has a
budget, from which arrays and tagged fields are subtracted before anything is allocated. A number
costs 1, a value with a length 4, a structure 4 plus its fields, a tagged field 8; nested arrays use
the same budget. Text is limited too, because one byte of it may take four bytes in memory. Only
bytes and records may fill a whole request. The limits of a response grow with its size, because a
large cluster has large responses.
"""

from collections.abc import Sized
from struct import Struct
from typing import Any

from .lazy_dataclass import dataclass

MAX_COST = 600_000
"""The budget of one request, equivalent to less than 32 MiB of objects.

That of a response is four times its size in bytes if this is more: no response costs more.
"""
COST_OF_NUMBER = 1
COST_OF_LENGTH = 4
COST_OF_STRUCTURE = 4
COST_OF_TAG = 8
MAX_PLAIN_BYTES = 8 << 20
"""Maximum size of a request without its bytes and records; mainly a limit for text."""
MAX_STRING_BYTES = 0x7FFF
"""Maximum size of a string in both forms, as in Kafka."""
MAX_TAGS = 64
"""Maximum number of tagged fields in a structure (CVE-2026-111115: no limit before authentication).
"""
MAX_VARINT_BYTES = 5
MIN_TAG_BYTES = 2

type Buffer = bytes | bytearray | memoryview


class ProtocolError(Exception):
    """Invalid bytes from a peer; `position` is the index of the invalid byte."""

    def __init__(self, message: str, position: int | None = None) -> None:
        super().__init__(message if position is None else f"{message} (at byte {position})")
        self.position = position


@dataclass(frozen=True, slots=True)
class Fixed:
    """A type of constant size: its `struct` format character, size, and zero value."""

    name: str
    format: str
    size_bytes: int
    zero: Any


@dataclass(frozen=True, slots=True)
class Variable:
    """A type with a length prefix: string, bytes or records."""

    name: str
    zero: Any


BOOLEAN = Fixed("boolean", "?", 1, False)
INT8 = Fixed("int8", "b", 1, 0)
INT16 = Fixed("int16", "h", 2, 0)
UINT16 = Fixed("uint16", "H", 2, 0)
INT32 = Fixed("int32", "i", 4, 0)
INT64 = Fixed("int64", "q", 8, 0)
FLOAT64 = Fixed("float64", "d", 8, 0.0)
ZERO_UUID = bytes(16)
UUID = Fixed("uuid", "16s", 16, ZERO_UUID)
STRING = Variable("string", "")
BYTES = Variable("bytes", b"")
RECORDS = Variable("records", b"")

NO_EPOCH = -1
"""An epoch that is unknown or not set: of a leader, a producer, or any other kind."""

_INT16 = Struct(">h")
_INT32 = Struct(">i")
_ONE_BYTE_VARINTS = tuple(bytes((value,)) for value in range(128))
_MAX_INT32 = 0x7FFFFFFF
_NULL_INT16 = _INT16.pack(-1)
_NULL_INT32 = _INT32.pack(-1)


def encode_varint(value: int) -> bytes:
    """Encode an unsigned varint, as used for lengths, counts and tags."""
    if 0 <= value < 128:
        return _ONE_BYTE_VARINTS[value]
    if not 0 <= value <= 0xFFFFFFFF:
        raise ValueError(f"{value} does not fit an unsigned 32-bit varint")
    encoded = bytearray()
    while value > 127:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)


def decode_varint(view: memoryview, position: int) -> tuple[int, int]:
    """Return the unsigned varint at `position`, and the position after it."""
    byte = view[position]
    if byte < 128:
        return byte, position + 1
    value = byte & 0x7F
    for length in range(1, MAX_VARINT_BYTES):
        byte = view[position + length]
        value |= (byte & 0x7F) << (7 * length)
        if byte < 128:
            if value > 0xFFFFFFFF:
                raise ProtocolError("a varint exceeds 32 bits", position)
            return value, position + length + 1
    raise ProtocolError(f"a varint is longer than {MAX_VARINT_BYTES} bytes", position)


def encode_string(value: str) -> bytes:
    """Encode a string with an int16 length."""
    encoded = value.encode()
    _check_string_length(encoded)
    return _INT16.pack(len(encoded)) + encoded


def encode_nullable_string(value: str | None) -> bytes:
    """Encode a string or null with an int16 length."""
    return _NULL_INT16 if value is None else encode_string(value)


def encode_compact_string(value: str) -> bytes:
    """Encode a string with a varint length, for flexible versions."""
    encoded = value.encode()
    _check_string_length(encoded)
    return encode_varint(len(encoded) + 1) + encoded


def encode_compact_nullable_string(value: str | None) -> bytes:
    """Encode a string or null with a varint length."""
    return b"\0" if value is None else encode_compact_string(value)


def _check_string_length(encoded: bytes) -> None:
    if len(encoded) > MAX_STRING_BYTES:
        raise ValueError(
            f"a string of {len(encoded)} bytes exceeds the limit of {MAX_STRING_BYTES} bytes"
        )


def bytes_length(value: Sized) -> bytes:
    """Encode the int32 length before bytes and records, or the count of an array."""
    if len(value) > _MAX_INT32:
        raise ValueError(
            f"a field of {len(value)} bytes or elements exceeds the limit of {_MAX_INT32}"
        )
    return _INT32.pack(len(value))


def nullable_bytes_length(value: Sized | None) -> bytes:
    """Encode the length like `bytes_length`; -1 stands for null."""
    return _NULL_INT32 if value is None else bytes_length(value)


def compact_bytes_length(value: Sized) -> bytes:
    """Encode the varint length or count before bytes, records and arrays, for flexible versions."""
    return encode_varint(len(value) + 1)


def compact_nullable_bytes_length(value: Sized | None) -> bytes:
    """Encode the length like `compact_bytes_length`; 0 stands for null."""
    return b"\0" if value is None else encode_varint(len(value) + 1)


def decode_length(view: memoryview, position: int) -> tuple[int, int]:
    """Return the int32 length or count at `position` (-1: null), and the position after it."""
    (length,) = _INT32.unpack_from(view, position)
    if length < -1:
        raise ProtocolError(f"invalid length {length}", position)
    return length, position + 4


def decode_compact_length(view: memoryview, position: int) -> tuple[int, int]:
    """Return the varint length or count at `position` (-1: null), and the position after it."""
    encoded = view[position]
    if encoded < 128:
        return encoded - 1, position + 1
    if (second := view[position + 1]) < 128:  # Most record batches have such a length.
        return (encoded & 0x7F | second << 7) - 1, position + 2
    encoded, position = decode_varint(view, position)
    return encoded - 1, position


def _decode_string_length(view: memoryview, position: int) -> tuple[int, int]:
    (length,) = _INT16.unpack_from(view, position)
    if length < -1:
        raise ProtocolError(f"invalid string length {length}", position)
    return length, position + 2


def _text(view: memoryview, position: int, length: int) -> tuple[str, int]:
    end = position + length
    if end > len(view) or length > MAX_STRING_BYTES:
        possible = min(MAX_STRING_BYTES, len(view) - position)
        raise ProtocolError(
            f"a string of {length} bytes exceeds the {possible} bytes that are possible here",
            position,
        )
    try:
        return str(view[position:end], "utf-8"), end
    except UnicodeDecodeError as error:
        raise ProtocolError("a string is not UTF-8", position + error.start) from error


def decode_nullable_string(view: memoryview, position: int) -> tuple[str | None, int]:
    """Return the string or null at `position`, and the position after it."""
    length, position = _decode_string_length(view, position)
    return _text(view, position, length) if length >= 0 else (None, position)


def decode_string(view: memoryview, position: int) -> tuple[str, int]:
    """Return the string at `position`, and the position after it; null is an error."""
    length, start = _decode_string_length(view, position)
    if length < 0:
        raise ProtocolError("null where a string is required", position)
    return _text(view, start, length)


def decode_compact_nullable_string(view: memoryview, position: int) -> tuple[str | None, int]:
    """Return the compact string or null at `position`, and the position after it."""
    length, position = decode_compact_length(view, position)
    return _text(view, position, length) if length >= 0 else (None, position)


def decode_compact_string(view: memoryview, position: int) -> tuple[str, int]:
    """Return the compact string at `position`, and the position after it; null is an error."""
    length, start = decode_compact_length(view, position)
    if length < 0:
        raise ProtocolError("null where a string is required", position)
    return _text(view, start, length)


def slice_bytes(view: memoryview, position: int, length: int) -> memoryview:
    """Return `length` bytes at `position`, without a copy."""
    end = position + length
    if end > len(view):
        raise ProtocolError(f"a field of {length} bytes exceeds the frame", position)
    return view[position:end]


def spend(
    budget: int, count: int, cost: int, view: memoryview, position: int, min_bytes: int
) -> int:
    """Return the rest of a message's budget after an array of `count` elements.

    Each element costs `cost` and has at least `min_bytes` in the frame. Wrong counts are therefore
    rejected before anything is allocated (CVE-2026-111108).
    """
    if count * min_bytes > len(view) - position:
        raise ProtocolError(f"an array of {count} elements exceeds the frame", position)
    budget -= count * cost
    if budget < 0:
        raise ProtocolError("too many array elements in total", position)
    return budget


def too_long(position: int) -> ProtocolError:
    """Return the error for a message that exceeds MAX_PLAIN_BYTES at `position`."""
    return ProtocolError(
        f"more than {MAX_PLAIN_BYTES} bytes of numbers and text in total", position
    )


def encode_tags(tags: list[tuple[int, list[Buffer]]], append: Any) -> None:
    """Append the tagged fields: (tag, chunks) in ascending order of tag."""
    append(encode_varint(len(tags)))
    for tag, chunks in tags:
        append(encode_varint(tag))
        append(encode_varint(sum(map(len, chunks))))
        for chunk in chunks:
            append(chunk)


def decode_tag_count(view: memoryview, position: int, budget: int) -> tuple[int, int, int]:
    """Return the number of tagged fields, the position after it, and the remaining budget."""
    count, after = decode_varint(view, position)
    if not count:
        return 0, after, budget
    if count > MAX_TAGS:
        raise ProtocolError(f"{count} tagged fields in one structure are too many", position)
    return count, after, spend(budget, count, COST_OF_TAG, view, after, MIN_TAG_BYTES)


def decode_tag(view: memoryview, position: int, previous: int) -> tuple[int, int, int]:
    """Return the tag at `position`, and start and end of its content; tags must be ascending."""
    tag, after = decode_varint(view, position)
    if tag <= previous:
        raise ProtocolError(
            f"tag {tag} follows tag {previous}, but tags must be in ascending order", position
        )
    size, start = decode_varint(view, after)
    if start + size > len(view):
        raise ProtocolError(f"a tagged field of {size} bytes exceeds the frame", start)
    return tag, start, start + size


def skip_tags(view: memoryview, position: int, budget: int = MAX_COST) -> tuple[int, int]:
    """Skip unknown tagged fields; return the position after them and the remaining budget."""
    count, position, budget = decode_tag_count(view, position, budget)
    tag = -1
    for _ in range(count):
        tag, _, position = decode_tag(view, position, tag)
    return position, budget
