"""Writes repaired segments beside the damaged ones, and swaps them in as compaction does.

The log keeps its old segments until the new ones are complete and flushed, so a crash or a full
disk loses nothing. If there are several new segments, either all of them take effect or none does:
see `recovery.UNFINISHED_SWAP`.

Batches below the log start are not copied, so damage in them cannot affect the result. One empty
batch takes their place, with the leader epoch of the batch after it.

Before the swap, the new segments are read again, and must pass the checks of log recovery.
"""

from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager, closing

from ...protocol.batch import MAX_BATCH_OFFSETS, BatchHeader
from ...protocol.markers import read_marker
from ...protocol.primitives import NO_EPOCH
from ..log.cleaner import WRITE_BYTES, swap
from ..log.files import CorruptLog, DiskFull, StorageError, StorageFailed
from ..log.recovery import UNFINISHED_SWAP, abandon_swap
from ..log.salvage import padding
from ..log.scan import ANY_GAPS, Expectations, Gaps, scan
from ..log.segment import CLEANED_ENDING, INDEX_SUFFIXES, Batch, Segment, add_to_fingerprint
from ..log.transaction_indexes import forget_aborted
from .damaged_log import DamagedLog, LogChanged

FLUSH_BYTES = 4 << 20
"""A repair flushes its new files each time it has written this many bytes. One large flush would
delay the flushes that producers wait for."""
SPARE_BYTES = 16 << 20
"""The free disk space that a large repair must leave for other partitions."""


@asynccontextmanager
async def rewrite(
    damaged: DamagedLog, old: Sequence[Segment], size_bytes: int
) -> AsyncGenerator[Rewriting]:
    """Provide a `Rewriting`, which writes segments of about `size_bytes` to replace `old`.

    Waits until other repairs have finished writing. The new files are removed at the end of the
    block, unless `finish` has put them into the log. Raises DiskFull if they would not fit.
    """
    async with damaged.writing:
        await damaged.flush_log()  # That includes the name of the next segment.
        rewriting = Rewriting(damaged, old, size_bytes)
        try:
            yield rewriting
        finally:
            await damaged.files.when_possible(rewriting.close)


class Rewriting:
    """Writes new segments that replace consecutive, inactive segments of a damaged log.

    Call `add` for each batch in order, then `finish`, and always `close`.
    """

    def __init__(self, damaged: DamagedLog, old: Sequence[Segment], size_bytes: int) -> None:
        self.new: list[Segment] = []
        self.next_offset = old[0].base_offset
        self.fingerprint = 0
        """A running checksum over the base offsets and CRCs of the last new segment's batches."""
        self.start_offset = damaged.log.log_start_offset
        """Batches that end below this offset count as deleted, and are not copied."""
        self._deleted: BatchHeader | None = None
        """The header of the last batch that was skipped because it is below the log start. None
        once an empty batch has been written in the place of the skipped ones."""
        self.has_holes = False
        """Whether some lost batches are still missing in the new segments."""
        self._damaged, self._log, self._old = damaged, damaged.log, old
        self._max_bytes = max(self._log.options.segment_bytes, *(each.size_bytes for each in old))
        self._pending: list[Batch] = []
        self._pending_bytes = self._unflushed_bytes = 0
        self._has_transactions = self._has_unknown_abort = self._is_swapped = False
        self._unfinished_path = f"{self._log.directory}/{UNFINISHED_SWAP}"
        self._check_room(size_bytes)

    def _check_room(self, size_bytes: int) -> None:
        needed_bytes = size_bytes + min(size_bytes, SPARE_BYTES)
        if self._damaged.files.volume_space(self._log.directory)[1] < needed_bytes:
            raise DiskFull(f"the repair needs {needed_bytes} bytes of free space")

    async def add(self, batch: Batch) -> None:
        """Append a batch to the new segments; skip it if its records are below the log start."""
        header = batch[1]
        is_in_reach = header.next_offset - self._old[0].base_offset <= MAX_BATCH_OFFSETS
        if header.next_offset <= self.start_offset and is_in_reach:
            self._deleted = header
            return
        await self._pad_deleted(header.partition_leader_epoch)
        await self._add(batch)

    async def _pad_deleted(self, epoch: int) -> None:
        deleted, self._deleted = self._deleted, None
        if deleted is not None:
            await self._add(padding(self.next_offset, deleted.next_offset, epoch))

    async def _add(self, batch: Batch) -> None:
        header = batch[1]
        if self._needs_segment(batch):
            await self._write()
            self._begin_segment(min(self.next_offset, header.base_offset))
        self._pending.append(batch)
        self._pending_bytes += header.size_bytes
        self.next_offset = header.next_offset
        self.fingerprint = add_to_fingerprint(self.fingerprint, header)
        self._has_transactions |= header.is_transactional
        if header.is_control and (marker := read_marker(*batch)) and not marker.is_commit:
            is_known = self._log.aborted.encode(header.base_offset, header.next_offset)
            self._has_unknown_abort |= not is_known
        if self._pending_bytes >= WRITE_BYTES:
            await self._write()

    def _needs_segment(self, batch: Batch) -> bool:
        if not self.new:
            return True
        last, header = self.new[-1], batch[1]
        is_full = last.size_bytes + self._pending_bytes + header.size_bytes > self._max_bytes
        return is_full or header.next_offset - last.base_offset > MAX_BATCH_OFFSETS

    def _begin_segment(self, base_offset: int) -> None:
        stem = f"{self._log.directory}/{base_offset:020d}"
        for suffix in ("log", *INDEX_SUFFIXES):  # A crash may have left them.
            self._damaged.files.unlink(f"{stem}.{suffix}{CLEANED_ENDING}")
        self.new.append(self._log.create_segment(base_offset, CLEANED_ENDING))
        self.fingerprint = 0

    async def _write(self) -> None:
        if not self._pending:
            return
        last = self.new[-1]
        self._unflushed_bytes += last.append(self._pending)
        self._pending, self._pending_bytes, last.fingerprint = [], 0, self.fingerprint
        if self._unflushed_bytes >= FLUSH_BYTES:
            self._unflushed_bytes = 0
            await self._damaged.flush([last.file])
            self._check_room(FLUSH_BYTES)  # The size of a missing file is not known in advance.

    async def finish(self, copied_offset: int = 0) -> None:
        """Flush and verify the new segments, and swap them into the log in place of the old ones.

        Below `copied_offset`, their batches are a copy of another replica's log, which may have
        gaps from compaction. Raises LogChanged and StorageError.
        """
        damaged, log, old, new = self._damaged, self._log, self._old, self.new
        await self._pad_deleted(0)  # No later batch can have a lower epoch.
        await self._write()
        new[-1].next_offset = old[-1].next_offset
        has_transactions = self._has_transactions or log.aborted.has_files or damaged.unloaded
        is_unindexed = self._has_unknown_abort or log.unindexed_offset is not None
        is_unindexed |= bool(copied_offset and has_transactions)
        for segment in new:
            if self.has_holes:
                segment.distrust()
            if segment.base_offset >= max(damaged.compacted_offset, copied_offset):
                segment.fingerprint = None
            # An empty transaction index makes a start rebuild it.
            offsets = segment.base_offset, segment.next_offset
            content = b"" if is_unindexed else log.aborted.encode(*offsets)
            paths = segment.save_aborted(content) if content or is_unindexed else []
            await damaged.flush([segment.file, *segment.save_indexes(), *paths])
        await self._verify(copied_offset)
        damaged.before_swap(copied_offset)
        if len(new) > 1:
            damaged.files.open(self._unfinished_path, create=True)
            await damaged.flush([log.directory])
        aborted = log.aborted.encode(old[0].base_offset, old[-1].next_offset)
        with closing(swap(log, old, new, aborted, lambda: self._commit(copied_offset))) as steps:
            for files in steps:
                if self._is_swapped and is_unindexed:
                    log.aborted.has_files = True
                    forget_aborted(log)
                await damaged.flush(files)
        if not self._is_swapped:
            raise LogChanged

    async def _verify(self, copied_offset: int) -> None:
        """Raise StorageError unless log recovery would accept the new segments."""
        gaps = self._log.expected.gaps.including(Gaps(copied_offset, 0))
        expected = Expectations(ANY_GAPS if self.has_holes else gaps)
        # The epochs of a log that is about to be cut may be out of order, after that place.
        epoch = NO_EPOCH if self._damaged.diverging_offset is None else None
        try:
            for segment in self.new:
                for _, header in scan(segment.file, segment.base_offset, epoch, expected=expected):
                    epoch = None if epoch is None else header.partition_leader_epoch
                    await self._damaged.count_work(header.size_bytes)
        except CorruptLog as error:
            raise StorageError(f"the repaired segment is not valid: {error}") from None

    def _commit(self, copied_offset: int) -> None:
        if len(self.new) > 1:
            self._damaged.files.unlink(self._unfinished_path)
            self._damaged.files.fsync_directory(self._log.directory)
        self._damaged.on_swap(copied_offset)
        self._is_swapped, self._damaged.held = True, ()
        self._log.suspects += [each for each in self.new if not each.is_verified]

    def close(self) -> None:
        """Delete the files of the new segments, unless `finish` has put them into the log."""
        if self._is_swapped:
            return
        with self._log.indivisible():
            try:
                for segment in self.new:
                    segment.delete()
                if self._damaged.files.exists(self._unfinished_path):
                    abandon_swap(self._damaged.files, self._log.directory)
            except StorageError as error:
                raise StorageFailed(f"{error}; the next start ends the repair") from error
        self._log.flush_directory_next()  # After a power failure, a .swap file would be used.
