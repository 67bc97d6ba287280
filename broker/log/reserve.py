"""The file `reserved-space`, which keeps room for a node's own files when its volume fills up.

A start, a vote, DeleteRecords and the deletion of a topic all have to write something. Without the
reserve, a node on a full volume could neither start nor make room.

    write                                            if the volume is full
    the metadata log, files in the data directory    may use the whole reserve
    small files of partitions that are replaced      may use half of it
    records                                          fail; they also wait until the reserve is whole

The reserve is written before the first records or with the first regular checkpoint, so that it
does not delay the start. Its content has no meaning: only its size is ever read. File systems that
keep snapshots may not return its space.
"""

import os
from collections.abc import Callable
from contextlib import suppress

from .files import DiskFull, Files

RESERVED_SPACE = "reserved-space"
STEP_BYTES = 16 << 10
"""The reserve grows and shrinks by this size. Other programs can take the unused part of a step."""


class Reserve:
    """The reserve of a locked data directory. The methods raise StorageError."""

    def __init__(self, files: Files, data_dir: str, metadata_dir: str) -> None:
        self._files = files
        self._data_dir = data_dir
        self._metadata_dir = metadata_dir
        self._path = f"{data_dir}/{RESERVED_SPACE}"
        self.is_short = self._size_bytes() < files.reserve_bytes
        """Whether records have to wait for `fill`."""

    def precedes(self, path: str) -> bool:
        """Return whether this is a file for records, which get no space that the reserve lacks."""
        directory, _, name = path.rpartition("/")
        return ".log" in name and directory != self._metadata_dir

    def fill(self) -> None:
        """Give the reserve its whole size; raises DiskFull, but keeps what it has got."""
        self.is_short = self._size_bytes() < self._files.reserve_bytes
        if not self.is_short:
            return
        try:
            file = self._files.open(self._path, create=True)
            while file.size_bytes < self._files.reserve_bytes:
                file.append([os.urandom(STEP_BYTES)])  # A file system may compress zeros.
        except DiskFull as error:
            raise DiskFull(f"no space is left for records in {self._data_dir}") from error
        self.is_short = False

    def use[Result](self, path: str, write: Callable[[], Result]) -> Result:
        """Call `write` for the file at `path`, and again with more space while it does not fit."""
        is_own = path.rpartition("/")[0] in (self._data_dir, self._metadata_dir)
        kept_bytes = 0 if is_own else self._files.reserve_bytes // 2
        step_bytes = STEP_BYTES
        while True:
            try:
                return write()
            except DiskFull:
                size_bytes = self._size_bytes()
                if size_bytes <= kept_bytes:
                    raise
            self.is_short = True
            self._files.open(self._path).truncate(max(size_bytes - step_bytes, kept_bytes))
            step_bytes *= 2

    def _size_bytes(self) -> int:
        with suppress(FileNotFoundError):
            return self._files.file_size(self._path)
        return 0
