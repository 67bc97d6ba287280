"""The two indexes of a segment: from an offset to a position, and from a timestamp to an offset.

The files have Kafka's formats: big-endian, without a header, entries in ascending order.

    offset index  <base offset>.index
        0   int32   last offset of a batch, relative to the segment's base offset
        4   int32   position of that batch in the .log file
    time index    <base offset>.timeindex
        0   int64   the largest timestamp of the segment so far, ms since 1970
        8   int32   last offset of the first batch with that timestamp, relative to the base offset

Both indexes are sparse: they get an entry each for the first batch after more than
`index.interval.bytes` of other batches. A look-up returns a position before the batch, from which
the caller walks over batch headers.

In memory, an index has the same bytes as its file, and a binary search reads its entries in place.
The indexes of the active segment are only in memory until the segment or the log is closed. A
crash loses them, and log recovery, which reads the segment anyway, rebuilds them. The indexes of a
closed segment are read at the first look-up. They are not memory-mapped, because a disk fault would
then cause a signal instead of an error.

The files have no checksum, so a look-up compares the entry that it uses with the batch in the log.
If they differ, it begins earlier.

The time index ignores batches without records: compaction has removed the record with their max
timestamp.

Not supported: preallocation, which Kafka needs for memory-mapping. Kafka trims the files when it
closes them, so the files of a clean shutdown are the same.
"""

import struct
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from ...protocol.batch import BatchHeader

NO_TIMESTAMP = -1

_OFFSET_ENTRY = struct.Struct(">ii")  # relative offset, position
_TIME_ENTRY = struct.Struct(">qi")  # timestamp, relative offset


class TimestampOffset(NamedTuple):
    """A timestamp in ms since 1970 and the last offset of the first batch that has it."""

    timestamp: int
    offset: int


class OffsetIndex:
    """Maps an offset to the position in the .log file of a batch at or before it."""

    __slots__ = ("_base_offset", "_entries", "is_right")

    ENTRY_BYTES: Final = _OFFSET_ENTRY.size

    def __init__(self, base_offset: int, entries: bytes = b"") -> None:
        self._base_offset = base_offset
        self._entries: bytes | bytearray = entries or bytearray()
        self.is_right: Callable[[int, int], bool] | None = None
        """Compares an entry (offset, position) with the log; None if no entry is from a file."""

    def __len__(self) -> int:
        return len(self._entries) // _OFFSET_ENTRY.size

    def __iter__(self) -> Iterator[tuple[int, int]]:
        """Yield (last offset of a batch, its position) for each entry."""
        for index in range(len(self)):
            yield self._base_offset + self._offset(index), self._position(index)

    def append(self, last_offset: int, position: int) -> None:
        """Add an entry for the batch at `position`, which ends with `last_offset`."""
        self._entries += _OFFSET_ENTRY.pack(last_offset - self._base_offset, position)

    def floor(self, offset: int, is_right: Callable[[int, int], bool] | None = None) -> int:
        """Return the position of the last indexed batch that ends at or before `offset`, or 0.

        With `is_right`, entries are compared with the log even if none of them is from a file.
        """
        count = bisect_right(range(len(self)), offset - self._base_offset, key=self._offset)
        return self._last_right(count, is_right or self.is_right)

    def floor_position(self, position: int) -> int:
        """Return the position of the last indexed batch that begins at or before `position`."""
        count = bisect_right(range(len(self)), position, key=self._position)
        return self._last_right(count, self.is_right)

    def last_below(self, offset: int) -> int:
        """Return the largest offset below `offset` that has an entry, or else the base offset."""
        count = bisect_left(range(len(self)), offset - self._base_offset, key=self._offset)
        return self._base_offset + (self._offset(count - 1) if count else 0)

    def position_after(self, position: int, count: int) -> int | None:
        """Return the position in the entry that is `count` entries after `position`, if any."""
        index = bisect_right(range(len(self)), position, key=self._position) + count
        return self._position(index) if index < len(self) else None

    def _last_right(self, count: int, is_right: Callable[[int, int], bool] | None) -> int:
        """Return the position in the last right one of the first `count` entries, or 0."""
        for index in reversed(range(count)):
            last_offset, position = self._base_offset + self._offset(index), self._position(index)
            if is_right is None or is_right(last_offset, position):
                return position
        return 0

    @property
    def last(self) -> tuple[int, int] | None:
        """The last entry: (last offset of a batch, its position)."""
        index = len(self) - 1
        if index < 0:
            return None
        return self._base_offset + self._offset(index), self._position(index)

    @property
    def last_position(self) -> int:
        """The position of the last batch that has an entry; 0 if there is none."""
        return self._position(len(self) - 1) if len(self) else 0

    def truncate(self, offset: int) -> None:
        """Remove the entries of batches that end at or after `offset`."""
        index = bisect_left(range(len(self)), offset - self._base_offset, key=self._offset)
        self._entries = self._entries[: index * _OFFSET_ENTRY.size]

    def resume(self) -> None:
        """Allow appends. Until then, the index uses the bytes of its file without a copy."""
        self._entries = bytearray(self._entries)

    def is_sound(self, log_bytes: int) -> bool:
        """Return whether the entries can belong to a .log file of `log_bytes`.

        Like Kafka, this checks the first and the last entry only: an incomplete write leaves a
        short file or zeros at its end.
        """
        count, rest = divmod(len(self._entries), _OFFSET_ENTRY.size)
        if rest or not count:
            return not rest
        last = count - 1
        return self._offset(last) >= last and self._position(0) <= self._position(last) < log_bytes

    def __bytes__(self) -> bytes:
        """Return the content of the index file."""
        return bytes(self._entries)

    def _offset(self, index: int) -> int:
        """Return the offset in an entry, relative to the segment's base offset."""
        return _OFFSET_ENTRY.unpack_from(self._entries, index * _OFFSET_ENTRY.size)[0]

    def _position(self, index: int) -> int:
        """Return the position in the .log file that an entry contains."""
        return _OFFSET_ENTRY.unpack_from(self._entries, index * _OFFSET_ENTRY.size)[1]


class TimeIndex:
    """Maps a timestamp to an offset; all records before that offset are older."""

    __slots__ = ("_base_offset", "_entries")

    ENTRY_BYTES: Final = _TIME_ENTRY.size

    def __init__(self, base_offset: int, entries: bytes = b"") -> None:
        self._base_offset = base_offset
        self._entries: bytes | bytearray = entries or bytearray()

    def __len__(self) -> int:
        return len(self._entries) // _TIME_ENTRY.size

    def __iter__(self) -> Iterator[TimestampOffset]:
        """Yield each entry, with its absolute offset."""
        return map(self._entry, range(len(self)))

    @property
    def last(self) -> TimestampOffset:
        """The last entry, which has the largest timestamp; NO_TIMESTAMP if there is none."""
        return self._entry(len(self) - 1) if len(self) else self._none()

    def append(self, entry: TimestampOffset) -> None:
        """Add an entry if its timestamp is larger than the last one."""
        if entry.timestamp > self.last.timestamp:
            self._entries += _TIME_ENTRY.pack(entry.timestamp, entry.offset - self._base_offset)

    def floor(self, timestamp: int) -> TimestampOffset:
        """Return the last entry with `timestamp` or an earlier one."""
        index = bisect_right(range(len(self)), timestamp, key=self._timestamp)
        return self._entry(index - 1) if index else self._none()

    def ceiling(self, timestamp: int) -> TimestampOffset | None:
        """Return the first entry with `timestamp` or a later one."""
        index = bisect_left(range(len(self)), timestamp, key=self._timestamp)
        return self._entry(index) if index < len(self) else None

    def last_below(self, offset: int) -> TimestampOffset:
        """Return the last entry whose batch ends before `offset`."""
        index = bisect_left(range(len(self)), offset - self._base_offset, key=self._offset)
        return self._entry(index - 1) if index else self._none()

    def truncate(self, offset: int) -> None:
        """Remove the entries of batches that end at or after `offset`."""
        index = bisect_left(range(len(self)), offset - self._base_offset, key=self._offset)
        self._entries = self._entries[: index * _TIME_ENTRY.size]

    def resume(self) -> None:
        """Allow appends. Until then, the index uses the bytes of its file without a copy."""
        self._entries = bytearray(self._entries)

    def is_sound(self) -> bool:
        """Return whether the first and last entry can be valid, so that the file can be used."""
        count, rest = divmod(len(self._entries), _TIME_ENTRY.size)
        if rest or not count:
            return not rest
        last = count - 1
        return self._offset(last) >= last and self._timestamp(last) >= self._timestamp(0) >= 0

    def __bytes__(self) -> bytes:
        """Return the content of the index file."""
        return bytes(self._entries)

    def _none(self) -> TimestampOffset:
        """Return what `last` and `floor` return if no entry fits: no timestamp, the base offset."""
        return TimestampOffset(NO_TIMESTAMP, self._base_offset)

    def _entry(self, index: int) -> TimestampOffset:
        """Return the entry at `index`, with its absolute offset."""
        timestamp, offset = _TIME_ENTRY.unpack_from(self._entries, index * _TIME_ENTRY.size)
        return TimestampOffset(timestamp, self._base_offset + offset)

    def _timestamp(self, index: int) -> int:
        """Return the timestamp in the entry at `index`."""
        return _TIME_ENTRY.unpack_from(self._entries, index * _TIME_ENTRY.size)[0]

    def _offset(self, index: int) -> int:
        """Return the offset in the entry at `index`, relative to the segment's base offset."""
        return _TIME_ENTRY.unpack_from(self._entries, index * _TIME_ENTRY.size)[1]


class Indexes:
    """The offset index and the time index of one segment, updated with each appended batch."""

    __slots__ = ("_bytes_since_entry", "_interval_bytes", "largest", "offsets", "times")

    def __init__(
        self, base_offset: int, interval_bytes: int, offsets: bytes = b"", times: bytes = b""
    ) -> None:
        self.offsets = OffsetIndex(base_offset, offsets)
        self.times = TimeIndex(base_offset, times)
        self._interval_bytes = interval_bytes
        self._bytes_since_entry = 0
        self.largest = self.times.last
        """The largest timestamp of the segment, with the last offset of its batch."""

    def note(self, position: int, size_bytes: int, header: BatchHeader) -> None:
        """Process the batch appended at `position`, and add index entries if they are due."""
        if header.max_timestamp > self.largest.timestamp and header.record_count:
            self.largest = TimestampOffset(header.max_timestamp, header.last_offset)
        if self._bytes_since_entry > self._interval_bytes:
            self.offsets.append(header.last_offset, position)
            self.times.append(self.largest)
            self._bytes_since_entry = 0
        self._bytes_since_entry += size_bytes

    def note_tail(self, header: BatchHeader) -> None:
        """Update the largest timestamp from a batch at or after the last offset entry."""
        if header.max_timestamp > self.largest.timestamp and header.record_count:
            self.largest = TimestampOffset(header.max_timestamp, header.last_offset)

    def truncate(self, offset: int) -> None:
        """Remove the entries of batches that end at or after `offset`. Call resume() next."""
        self.offsets.truncate(offset)
        self.times.truncate(offset)

    def resume(self, end_position: int) -> None:
        """Prepare the indexes for more batches in a segment that ends at `end_position`.

        The caller then passes each batch from the last offset entry on to note_tail().
        """
        self.offsets.resume()
        self.times.resume()
        self.largest = self.times.last
        self._bytes_since_entry = end_position - self.offsets.last_position

    def finish(self) -> None:
        """Add an entry for the largest timestamp, as Kafka does when a segment is closed."""
        self.times.append(self.largest)

    def has_same_entries(self, other: Indexes) -> bool:
        """Return whether the files of both would be equal."""
        is_same_times = bytes(self.times) == bytes(other.times)
        return is_same_times and bytes(self.offsets) == bytes(other.offsets)

    def has_more_times_than(self, other: Indexes) -> bool:
        """Return whether only additional time entries differ: each clean shutdown adds one."""
        is_longer = len(self.times) > len(other.times) and self.largest == other.largest
        return is_longer and bytes(self.offsets) == bytes(other.offsets)

    def are_sound(self, log_bytes: int) -> bool:
        """Return whether both indexes can belong to a .log file of `log_bytes`."""
        return self.offsets.is_sound(log_bytes) and self.times.is_sound()
