"""Savepoints: the places in a segment from which log recovery can continue.

The indexes of the active segment are in memory, so a crash loses them. From time to time, what they
have gained is appended to `<base offset>.savepoints`, as one entry:

    0    uint32    CRC-32C of the body, big-endian
    4    uint32    size of the body
    8    msgpack   [position of the last batch, its header, the largest timestamp and its offset,
                   [[kept size, new bytes], ...]], with a pair for each of the `Tables`

The file may be torn, damaged, or left from before another release changed the log. So a savepoint
counts only if its entry and all earlier ones are intact, the disk has confirmed its records, and
its last batch is still in its place. That batch has its offset and leader epoch, and two logs that
agree in these are equal up to there.
"""

from collections.abc import Iterator
from struct import Struct
from typing import Any, NamedTuple, cast

import msgpack

from ...protocol.batch import HEADER_BYTES, BatchHeader, read_header
from ...protocol.crc32c import crc32c
from .files import File
from .index import TimestampOffset

_HEAD = Struct(">II")


class Tables(NamedTuple):
    """The contents of a segment's .index, .timeindex, .txnindex and .checksums."""

    offsets: bytes
    times: bytes
    aborted: bytes
    blocks: bytes


class Savepoint(NamedTuple):
    """What is derived from a segment up to and including the batch `last` at `position`."""

    position: int
    last: BatchHeader
    largest: TimestampOffset
    tables: Tables

    @property
    def end_position(self) -> int:
        """Where log recovery continues."""
        return self.position + self.last.size_bytes


def encode_savepoint(savepoint: Savepoint, kept_sizes: tuple[int, ...]) -> bytes:
    """Return an entry of the file; earlier ones have the first `kept_sizes` of the tables."""
    changes = [(size, each[size:]) for size, each in zip(kept_sizes, savepoint.tables, strict=True)]
    body: bytes = cast(Any, msgpack).packb([*savepoint[:-1], changes])
    return _HEAD.pack(crc32c(body), len(body)) + body


def find_savepoint(content: bytes, log_file: File, recovery_point: int) -> Savepoint | None:
    """Return the last savepoint up to the recovery point, if it belongs to this .log file."""
    tables = [bytearray() for _ in Tables._fields]
    found = None
    for position, fields, largest, changes in _intact_entries(content):
        last = BatchHeader(*fields)
        follows = all(size <= len(each) for each, (size, _) in zip(tables, changes, strict=True))
        if last.next_offset > recovery_point or not follows:
            break
        found = position, last, TimestampOffset(*largest)
        for table, (kept_size, new) in zip(tables, changes, strict=True):
            table[kept_size:] = new
    if found is None:
        return None
    savepoint = Savepoint(*found, Tables(*map(bytes, tables)))
    return savepoint if _is_in_place(savepoint, log_file) else None


def _is_in_place(savepoint: Savepoint, log_file: File) -> bool:
    if savepoint.end_position > log_file.size_bytes:
        return False
    return read_header(log_file.pread(HEADER_BYTES, savepoint.position)) == savepoint.last


def _intact_entries(content: bytes) -> Iterator[list[Any]]:
    rest = memoryview(content)
    while len(rest) > _HEAD.size:
        checksum, size_bytes = _HEAD.unpack_from(rest)
        body, rest = rest[_HEAD.size :][:size_bytes], rest[_HEAD.size + size_bytes :]
        if not body or crc32c(body) != checksum:
            return
        yield cast(Any, msgpack).unpackb(body)
