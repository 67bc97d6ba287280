"""A segment: one .log file with its two indexes. A log grows and shrinks by whole segments.

    <base offset, 20 digits>.log        the record batches, in the order of their offsets
                           .index       see `index`
                           .timeindex   see `index`
                           .txnindex    see `aborted`; only with aborted transactions

The last segment of a log is *active*: it takes appends, and its indexes are in memory. The others
are *closed*. A closed segment opens its file and reads its indexes when they are needed, and
`rest()` releases both.

A read returns a FileSlice: a position and a length in the file, instead of the bytes. It begins
with the batch that contains the requested offset, and has whole batches only. An index entry and a
short walk over batch headers find its start and its end. A consumer near the end of the log needs
neither: its next read begins where the last one ended. So each segment remembers the latest ends as
*cursors*, and a read that begins at a cursor makes no system call.

Invariant: looking up an offset, by cursor or by index, returns the position of the first batch
whose last offset is equal or larger. Batches can be read once they are written to the file.

A file name can have an ending after these names, as in `<base offset>.log.swap`:

    .cleaned, .swap    a compacted segment that has not replaced the old ones yet: see `cleaner`
    .deleted           about to be removed: see `deletion`
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import TypeAlias

from ...protocol.batch import CONTROL_BIT, BatchHeader
from ...protocol.markers import Marker, read_marker
from .deletion import delete_file
from .files import DiskFull, File, Files
from .index import NO_TIMESTAMP, Indexes, TimestampOffset
from .scan import (
    PROGRESS_BATCHES,
    REPLAY_WINDOW_BYTES,
    CorruptLog,
    OnProgress,
    ignore_progress,
    scan,
    walk,
)

MAX_CURSORS = 32
INDEX_SUFFIXES = ("index", "timeindex", "txnindex")
CLEANED_ENDING = ".cleaned"
SWAP_ENDING = ".swap"
DELETED_ENDING = ".deleted"

Batch: TypeAlias = tuple[memoryview, BatchHeader]


class FileSlice:
    """The place of whole batches in a .log file: a Fetch response carries it instead of bytes.

    The slice has all batches below `end_offset`. If that is less than the reader asked for, a size
    limit or the end of the segment cut the slice short.
    """

    __slots__ = ("end_offset", "file", "length", "position")

    def __init__(self, file: File, position: int, length: int, end_offset: int) -> None:
        self.file = file
        self.position = position
        self.length = length
        self.end_offset = end_offset

    def __len__(self) -> int:
        return self.length

    def read(self, start: int = 0, size: int | None = None) -> bytes:
        """Return the bytes of the batches in this slice, or `size` of them from `start` on."""
        return self.file.pread(self.length - start if size is None else size, self.position + start)


class Segment:
    """A part of a log in one .log file: the offsets from `base_offset` to `next_offset` - 1."""

    __slots__ = (
        "_are_indexes_saved",
        "_cursors",
        "_directory",
        "_file",
        "_files",
        "_first_timestamp",
        "_indexes",
        "_interval_bytes",
        "_largest",
        "_size_bytes",
        "base_offset",
        "ending",
        "has_markers",
        "next_offset",
    )

    def __init__(
        self,
        files: Files,
        directory: str,
        base_offset: int,
        next_offset: int,
        index_interval_bytes: int,
        ending: str = "",
    ) -> None:
        self._files = files
        self._directory = directory
        self._interval_bytes = index_interval_bytes
        self._file: File | None = None
        self._indexes: Indexes | None = None
        self._size_bytes: int | None = None
        self._largest: TimestampOffset | None = None
        self._first_timestamp: int | None = None
        self._cursors: dict[int, int] = {}
        self._are_indexes_saved = False
        self.base_offset = base_offset
        self.next_offset = next_offset
        self.ending = ending
        """The ending of the file names while the segment is being compacted; otherwise empty."""
        self.has_markers = False
        """Whether `recover` has found transaction markers."""

    @classmethod
    def create(
        cls,
        files: Files,
        directory: str,
        base_offset: int,
        index_interval_bytes: int,
        ending: str = "",
    ) -> "Segment":
        """Create an empty, active segment; its name is durable after the next flush.

        With an `ending`, its files are not part of the log yet.
        """
        segment = cls(files, directory, base_offset, base_offset, index_interval_bytes, ending)
        segment._file = files.open(segment.path("log"), create=True)
        segment._indexes = Indexes(base_offset, index_interval_bytes)
        if segment._file.size_bytes:
            raise CorruptLog(
                segment.path("log"),
                0,
                "a new segment needs this name, but the file exists and is not empty",
            )
        return segment

    def path(self, suffix: str) -> str:
        """Return the path of the segment's file with this suffix, such as log or index."""
        return self._path(suffix, self.ending)

    def _path(self, suffix: str, ending: str) -> str:
        return f"{self._directory}/{self.base_offset:020d}.{suffix}{ending}"

    @property
    def file(self) -> File:
        """The .log file, opened if necessary."""
        if self._file is None:
            self._file = self._files.open(self.path("log"))
        return self._file

    @property
    def indexes(self) -> Indexes:
        """Both indexes of the segment, read if they are not in memory, and rebuilt if damaged."""
        if self._indexes is None:
            self._indexes = self._read_indexes() or self._rebuild_indexes()
        return self._indexes

    @property
    def size_bytes(self) -> int:
        """The size of the .log file."""
        if self._file is not None:
            return self._file.size_bytes
        if self._size_bytes is None:
            self._size_bytes = self._files.file_size(self.path("log"))
        return self._size_bytes

    @property
    def largest(self) -> TimestampOffset:
        """The largest timestamp, with the last offset of the first batch that has it."""
        if self._indexes is not None:
            return self._indexes.largest
        if self._largest is None:
            self._largest = self.indexes.largest
            self.rest()
        return self._largest

    @property
    def newest_ms(self) -> int:
        """The largest timestamp, or the file's modification time if no record has a timestamp."""
        timestamp = self.largest.timestamp
        if timestamp != NO_TIMESTAMP:
            return timestamp
        return self._files.modified_ms(self.path("log"))

    @property
    def first_timestamp(self) -> int:
        """The max timestamp of the first batch, where `segment.ms` begins to count; -1: none."""
        if self._first_timestamp is None:
            was_open = self.is_open
            _, header = next(walk(self.file, 0, self.size_bytes), (0, None))
            if not was_open:
                self.rest()
            if header is None:
                return NO_TIMESTAMP
            self._first_timestamp = header.max_timestamp
        return self._first_timestamp

    @property
    def is_open(self) -> bool:
        """Whether the file is open or the indexes are in memory."""
        return self._file is not None or self._indexes is not None

    def append(self, batches: Sequence[Batch]) -> int:
        """Write one or more batches with one system call; return their size in bytes.

        On StorageError none of them is written.
        """
        file, indexes = self.file, self.indexes
        self._are_indexes_saved = False
        start = position = file.size_bytes
        file.append([view for view, _ in batches])
        if start == 0:
            self._first_timestamp = batches[0][1].max_timestamp
        for view, header in batches:
            size_bytes = len(view)
            indexes.note(position, size_bytes, header)
            position += size_bytes
        self.next_offset = batches[-1][1].next_offset
        return position - start

    def read(
        self, offset: int, max_bytes: int, end_offset: int, at_least_one: bool = True
    ) -> FileSlice | None:
        """Return whole batches from the one with `offset`, below `end_offset`.

        They have at most `max_bytes`; with `at_least_one` the first batch may be larger. Returns
        None if there is no such batch, or none fits.
        """
        if offset >= end_offset or offset >= self.next_offset:
            if offset == self.next_offset:
                self.remember_end()
            return None
        if max_bytes <= 0 and not at_least_one:
            return None
        start = self._find(offset)
        if end_offset >= self.next_offset:
            end_offset, end = self.next_offset, self.size_bytes
        else:
            end = self._find(end_offset)
        if end - start > max_bytes:
            end_offset, end = self._shorten(start, end_offset, end, max_bytes, at_least_one)
        if end <= start:
            return None
        self._remember(end_offset, end)
        return FileSlice(self.file, start, end - start, end_offset)

    def reaches(self, offset: int) -> bool:
        """Return whether the segment has a batch that ends at or after `offset`."""
        return self._find(offset) < self.size_bytes

    def remember_end(self) -> None:
        """Remember the file position of the end: waiting consumers will read from there."""
        self._remember(self.next_offset, self.size_bytes)

    def _remember(self, offset: int, position: int) -> None:
        """Remember the file position of an offset, and drop the oldest if there are many."""
        cursors = self._cursors
        cursors[offset] = position
        if len(cursors) > MAX_CURSORS:
            del cursors[next(iter(cursors))]

    def _find(self, offset: int) -> int:
        """Return the file position of the first batch that ends at or after `offset`.

        If there is none, return the end of the file.
        """
        position = self._cursors.get(offset)
        if position is not None:
            return position
        end = self.size_bytes
        if offset >= self.next_offset:
            return end
        for position, header in walk(self.file, self.indexes.offsets.floor(offset), end):
            if header.last_offset >= offset:
                return position
        return end

    def _shorten(
        self, start: int, end_offset: int, end: int, max_bytes: int, at_least_one: bool
    ) -> tuple[int, int]:
        """Return (offset, position) of the last batch boundary within `max_bytes` of `start`.

        It is (`end_offset`, `end`) or earlier. With `at_least_one` it is the end of the first batch
        or later.
        """
        limit = start + max_bytes
        walk_start = max(start, self.indexes.offsets.floor_position(limit))
        for position, header in walk(self.file, walk_start, end):
            batch_end = position + header.size_bytes
            if position == start and at_least_one:
                limit = max(limit, batch_end)
            if batch_end > limit:
                return header.base_offset, position
        return end_offset, end

    def headers(self, from_offset: int) -> Iterator[tuple[int, BatchHeader]]:
        """Yield (position, header) of the batches from the one with `from_offset`."""
        return walk(self.file, self._find(from_offset), self.size_bytes, REPLAY_WINDOW_BYTES)

    def marker_at(self, position: int, header: BatchHeader) -> Marker | None:
        """Return the transaction marker in the control batch at `position`, if there is one."""
        return read_marker(self.file.pread(header.size_bytes, position), header)

    def activate(self) -> None:
        """Prepare the last segment of a cleanly closed log for appends: find its next offset."""
        if self.file.size_bytes:
            self._walk_tail(self.indexes, self.file)
        else:
            self._indexes = Indexes(self.base_offset, self._interval_bytes)
            self.next_offset = self.base_offset
            self._are_indexes_saved = True  # If the files are missing, they are rebuilt.

    def truncate_to(self, offset: int) -> None:
        """Remove the first batch that ends at or after `offset` and all later ones; become active.

        Existing index files keep entries for the removed batches. That does no harm: they are
        overwritten when the segment is closed, and log recovery rebuilds them after a crash.
        """
        position, indexes, file = self._find(offset), self.indexes, self.file
        self._are_indexes_saved = False
        self._largest = None
        self._cursors.clear()
        file.truncate(position)
        indexes.truncate(offset)
        self._walk_tail(indexes, file)

    def _walk_tail(self, indexes: Indexes, file: File) -> None:
        """Set `next_offset` and largest timestamp from the batches after the last index entry."""
        indexes.resume(file.size_bytes)
        self.next_offset = self.base_offset
        for _, header in walk(file, indexes.offsets.last_position, file.size_bytes):
            indexes.note_tail(header)
            self.next_offset = header.next_offset

    def recover(
        self, leader_epoch: int, on_progress: OnProgress = ignore_progress
    ) -> tuple[int, CorruptLog | None]:
        """Check every byte and rebuild the indexes in memory.

        `leader_epoch` is that of the batch before the segment; -1: unknown. Returns the leader
        epoch of the last valid batch, and the first damage or None. The indexes and `next_offset`
        cover the valid batches before the damage.
        """
        self._indexes = indexes = Indexes(self.base_offset, self._interval_bytes)
        self._are_indexes_saved = False
        self.next_offset = self.base_offset
        try:
            batches = scan(self.file, self.base_offset, leader_epoch)
            for count, (position, header) in enumerate(batches):
                if not count % PROGRESS_BATCHES:
                    on_progress(header.base_offset)
                indexes.note(position, header.size_bytes, header)
                self.next_offset = header.next_offset
                leader_epoch = header.partition_leader_epoch
                if header.attributes & CONTROL_BIT:
                    self.has_markers = True
        except CorruptLog as damage:
            return leader_epoch, damage
        return leader_epoch, None

    def release_file(self) -> None:
        """Close the file but keep the indexes, which recover() has built."""
        self._size_bytes = self.size_bytes
        self._file = None

    def save_indexes(self) -> list[str]:
        """Write both index files; return their paths, which the caller must flush.

        If the disk is full, they are removed. A missing index is rebuilt, a partial one might be
        used.
        """
        indexes = self.indexes
        indexes.finish()
        paths = [self.path("index"), self.path("timeindex")]
        try:
            for path, content in zip(paths, (indexes.offsets, indexes.times), strict=True):
                file = self._files.open(path, create=True)
                file.truncate(0)
                file.append([bytes(content)])
        except DiskFull:
            for path in paths:
                self._files.unlink(path)
            return []
        self._are_indexes_saved = True
        return paths

    def save_aborted(self, content: bytes) -> list[str]:
        """Write the transaction index; return the paths to flush.

        If the disk is full, the file stays empty, and the next start rebuilds it.
        """
        path = self.path("txnindex")
        file = self._files.open(path, create=True)
        file.truncate(0)
        with suppress(DiskFull):
            file.append([content])
        return [path]

    def _read_indexes(self) -> Indexes | None:
        """Return the indexes from their files; None if these are missing or damaged.

        Raises CorruptLog if the .log file ends within a batch: it was truncated by other means.
        """
        try:
            offsets = self._files.read_bytes(self.path("index"))
            times = self._files.read_bytes(self.path("timeindex"))
        except FileNotFoundError:
            return None
        indexes = Indexes(self.base_offset, self._interval_bytes, offsets, times)
        if not indexes.are_sound(self.size_bytes):
            return None
        end_position = 0
        for position, header in walk(self.file, indexes.offsets.last_position, self.size_bytes):
            end_position = position + header.size_bytes
        if end_position != self.size_bytes:
            reason = f"the last batch ends at position {end_position}, not at the end of the file"
            raise CorruptLog(self.path("log"), self.size_bytes, reason)
        self._are_indexes_saved = True
        return indexes

    def _rebuild_indexes(self) -> Indexes:
        """Build the indexes by a scan of the segment; CorruptLog if the scan finds damage."""
        next_offset = self.next_offset
        _, damage = self.recover(-1)
        self.next_offset = next_offset
        if damage is not None:
            self._indexes = None
            raise damage
        self.save_indexes()
        return self.indexes

    def rest(self) -> None:
        """Close the file and free the indexes, until they are needed again.

        File slices that were returned earlier stay readable.
        """
        if self._file is not None:
            self._size_bytes = self._file.size_bytes
        self._file = self._indexes = None
        self._cursors.clear()

    def save(self) -> list[File | str]:
        """Write the index files unless they are up to date; return the segment's files to flush."""
        if self._are_indexes_saved:
            return []
        return [self.file, *self.save_indexes()]

    def rename(self, ending: str) -> None:
        """Change the ending of a closed segment's files; on StorageError it keeps the old one.

        The .log file is renamed last, since its name counts. An index file with another ending
        than the .log file counts as missing, and is rebuilt when it is needed.
        """
        self.rest()
        for suffix in INDEX_SUFFIXES:
            if self._files.exists(self.path(suffix)):
                self._files.rename(self.path(suffix), self._path(suffix, ending))
        self._files.rename(self.path("log"), self._path("log", ending))
        self.ending = ending

    def delete(self) -> None:
        """Remove the segment's files. File slices that were returned earlier stay readable."""
        self.rest()
        delete_file(self._files, self.path("log"), self._path("log", DELETED_ENDING))
        if self._files.exists(self.path("txnindex")):
            # If a power failure brought the records back without it, none would count as aborted.
            self._files.fsync_directory(self._directory)
        for suffix in INDEX_SUFFIXES:
            self._files.unlink(self.path(suffix))
