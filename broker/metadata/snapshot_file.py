"""The file `metadata-snapshot`, with which a start replays only the end of the metadata log.

It is derived from committed records. If it is missing, damaged or from another log, the start
replays the whole log, and the node writes a new one. For the format, see `snapshot`.
"""

import asyncio
import logging
from contextlib import closing, suppress

from ..log.files import (
    TEMPORARY_ENDING,
    CorruptLog,
    Files,
    OutOfDescriptors,
    StorageError,
    StorageFailed,
)
from ..raft.metadata_log import MetadataLog
from .image import Image
from .snapshot import Snapshot, decode_snapshot, encode_snapshot, is_intact

METADATA_SNAPSHOT = "metadata-snapshot"

log = logging.getLogger("minikafka.controller")


class SnapshotFile:
    """The metadata snapshot of a locked data directory."""

    def __init__(self, files: Files, data_dir: str, interval_bytes: int = 0) -> None:
        self.unsaved_bytes = 0
        """The size of the records that were applied after the snapshot; the caller adds to it."""
        self._files = files
        self._path = f"{data_dir}/{METADATA_SNAPSHOT}"
        self._interval_bytes = interval_bytes
        self._size_bytes = 0
        self._is_lost = False

    @property
    def is_due(self) -> bool:
        """Whether to write a snapshot. A large one waits, so that it costs no more than the log."""
        return self._is_lost or self.unsaved_bytes >= max(self._interval_bytes, self._size_bytes)

    def load(self) -> Snapshot | None:
        """Return the snapshot, if it is usable. The caller compares its prefix with the log."""
        data = self._read()
        snapshot = decode_snapshot(data)
        self._size_bytes, self._is_lost = len(data), bool(data) and snapshot is None
        if self._is_lost:
            log.info("replaying the whole metadata log, because %s is unusable", self._path)
        return snapshot

    def verify(self) -> int:
        """Make a new snapshot due if the file is damaged or missing; return its size."""
        if self._size_bytes and not self._is_lost and not is_intact(self._read()):
            log.warning("writing %s again, which is damaged or missing", self._path)
            self._is_lost = True
        return self._size_bytes

    async def save(self, image: Image, metadata: MetadataLog, end_offset: int) -> None:
        """Save the image of the records below `end_offset`, in steps; raises StorageFailed.

        The image must not change meanwhile. If the disk is full, the old snapshot stays.
        """
        temporary = self._path + TEMPORARY_ENDING
        try:
            size_bytes = await self._write(temporary, Snapshot(metadata.prefix(end_offset), image))
            self._files.rename(temporary, self._path)
            self._size_bytes = size_bytes
        except StorageFailed:
            raise
        except (CorruptLog, StorageError) as error:
            log.warning("cannot write the metadata snapshot: %s; a start will take longer", error)
            with suppress(StorageError):
                self._files.unlink(temporary)
        self.unsaved_bytes, self._is_lost = 0, False

    async def _write(self, path: str, snapshot: Snapshot) -> int:
        with closing(self._files.open(path, create=True)) as file:
            file.truncate(0)
            file.reserve = self._files.reserve  # That space is for files that a node needs.
            for piece in encode_snapshot(snapshot):
                file.append([piece])
                await asyncio.sleep(0)
        await self._files.flush([path])
        return file.size_bytes

    def _read(self) -> bytes:
        try:
            return self._files.read_bytes(self._path)
        except OutOfDescriptors:
            raise  # The file may be intact.
        except FileNotFoundError, CorruptLog, StorageError:
            return b""
