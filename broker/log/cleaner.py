"""The cleaner: compacts one log, and replaces its old segments by the compacted ones.

`compaction` decides which records stay. A `Round` carries that out:

    read the dirty part           to find the newest offset of each key
    for each group of segments    write the records that stay to one new segment, named .cleaned,
                                  and let it replace the group: see `swap`

The round is a generator. Each step takes a fraction of a millisecond, and requests are served
between the steps. A step yields the files that must be flushed before the next one, mostly none. So
there is no thread and no lock, a test can stop after each step, and the caller decides how much of
the event loop's time the cleaner gets. Only decompressing a batch, and writing to the page cache,
are not divided into steps.

Between steps the log can change in any way, but only one cleaner may work on it. The round ends if
its segments are deleted, or if the log is truncated: an unclean leader election can truncate it
below the high watermark. It also ends if the log turns out to be damaged.

The active segment is never compacted. Each batch is checked as in log recovery before it is read,
since a flipped bit must not decide which records are removed. On CorruptLog the round ends, and the
log keeps its segments.

A compacted segment replaces several old ones in four steps. A power failure may interrupt them:

    step                                           after a crash there are    and the next start
    1  write B.*.cleaned, flush                    unfinished files           removes them
    2  rename to B.*.swap, flush the directory     old and new segments       does steps 3 and 4
    3  remove the old segments, flush the          the new segment            does step 4
       directory
    4  rename B.*.swap to B.*, flush the           the compacted log
       directory

B is the base offset of the first old segment and of the new one; `*` stands for log and for
each kind of index. From step 3 on, reads use the new segment, whatever its file names are. File
slices that were returned before still refer to the open files of the old segments.

The new .log file itself shows which segments it replaces: all that begin before its last offset. So
it must never be empty. Each step needs the previous one on disk, since a file system can lose a
rename and keep a later one. The names of the index files do not matter: a .swap index without its
.log file is removed, and a missing index is rebuilt.

The node can also abandon a replacement while it runs. After step 1 or 2, the new files are removed.
After step 3 they belong to the log, and the next compaction or start does step 4.
`recovery.complete_swaps` does the steps of the next start.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial

from ...protocol.batch import BatchHeader, read_header
from ...protocol.primitives import Buffer
from .compaction import PAUSE, DirtyPart, Survival, TransactionFilter, group_segments
from .files import File, StorageError, StorageFailed
from .log import Log
from .segment import CLEANED_ENDING, SWAP_ENDING, Batch, Segment, add_to_fingerprint

WRITE_BYTES = 256 * 1024
"""Compacted batches are collected until they have this size, and then written together."""

type CompactionSteps = Generator[Sequence[File | str]]
"""The steps of a compaction. Each yields the files to flush before the next one; PAUSE if there are
none."""


class _SegmentDeleted(Exception):
    """A segment was deleted before the compaction could read it."""


class Round:
    """One compaction of one log. Run `steps`; then the log is compacted up to `cleaned_offset`."""

    def __init__(self, log: Log, part: DirtyPart, survival: Survival) -> None:
        """Prepare a round; `survival.newest` must be empty, and start where the dirty part does."""
        self._log = log
        self._part = part
        self._survival = survival
        self.cleaned_offset = part.start_offset
        self.removed_bytes = 0
        self.on_purge: Callable[[int], None] = lambda offset: None
        """Called in the step in which the log loses tombstones or markers, all below the offset."""

    def steps(self) -> CompactionSteps:
        """Compact the log, one step at a time. Close the generator to abandon the compaction."""
        truncations = self._log.truncations
        self._log.is_being_rewritten = True
        try:
            with closing(self._steps()) as steps:
                for step in steps:
                    yield step
                    if self._log.truncations != truncations or self._log.damage:
                        return
        finally:
            self._log.is_being_rewritten = False

    def _steps(self) -> CompactionSteps:
        """Do the work of `steps`; end early if the log is truncated in the meantime."""
        with suppress(_SegmentDeleted):
            yield from finish_swaps(self._log)
            yield from self._read_keys()
            yield from self._clean_groups()

    def _read_keys(self) -> CompactionSteps:
        """Find the newest offset of each key in the part that is not compacted yet."""
        part, newest = self._part, self._survival.newest
        transactions = self._transactions(part.start_offset)
        for segment in self._log.segments[:-1]:
            if segment.base_offset >= part.end_offset:
                return
            if segment.next_offset <= part.start_offset:
                continue
            for batch, header, _ in self._batches(segment):
                if header.next_offset > part.start_offset:
                    is_aborted = transactions.is_obsolete(batch, header)
                    yield from newest.add_batch(batch, header, is_aborted)
                if newest.is_full:
                    return
                yield PAUSE
            newest.end_offset = segment.next_offset

    def _clean_groups(self) -> CompactionSteps:
        """Compact all segments below the offset up to which the keys were read."""
        end_offset = self._survival.newest.end_offset
        part = [each for each in self._log.segments[:-1] if each.base_offset < end_offset]
        transactions = self._transactions(0)
        for group in group_segments(part, self._log.options.segment_bytes):
            is_done = yield from self._clean(group, transactions)
            if not is_done:
                return
        self.cleaned_offset = end_offset

    def _transactions(self, start_offset: int) -> TransactionFilter:
        """Return a filter for the batches from `start_offset` on."""
        end_offset = self._part.end_offset
        return TransactionFilter(self._log.aborted.each_between(start_offset, end_offset))

    def _clean(
        self, group: Sequence[Segment], transactions: TransactionFilter
    ) -> Generator[Sequence[File | str], None, bool]:
        """Replace `group` by one compacted segment; return False if it is no longer in the log."""
        log = self._log
        size_bytes = sum(segment.size_bytes for segment in group)
        for ending in CLEANED_ENDING, SWAP_ENDING:
            log.remove_stale_index(group[0].base_offset, ending)
        cleaned = log.create_segment(group[0].base_offset, CLEANED_ENDING)
        try:
            purged_offset = yield from self._write(cleaned, group, transactions)
            cleaned.next_offset = group[-1].next_offset
            self.removed_bytes += size_bytes - cleaned.size_bytes
            aborted, transactions.remaining = bytes(transactions.remaining), bytearray()
            on_replace = partial(self.on_purge, purged_offset)
            paths = cleaned.save_aborted(aborted) if aborted else []
            yield [cleaned.file, *cleaned.save_indexes(), *paths]
            return (yield from swap(log, group, [cleaned], aborted, on_replace))
        finally:
            if cleaned.ending and not log.holds([cleaned]):
                log.flush_directory_next()  # After a power failure, a .swap file would be used.
                cleaned.delete()

    def _write(
        self, cleaned: Segment, group: Sequence[Segment], transactions: TransactionFilter
    ) -> Generator[Sequence[File | str], None, int]:
        """Write the compacted batches of `group` to the segment `cleaned`.

        Returns the end of the last batch whose tombstones or marker have expired; 0 if none.
        """
        staying: list[Batch] = []
        staying_bytes = purged_offset = fingerprint = 0
        for segment in group:
            for batch, header, ends_segment in self._batches(segment):
                is_last = ends_segment and segment is group[-1]
                is_obsolete = transactions.is_obsolete(batch, header)
                compacted = yield from self._survival.compact(batch, header, is_last, is_obsolete)
                if self._survival.is_expired(header) and _count(compacted) < header.record_count:
                    purged_offset = header.next_offset
                if compacted is not None:
                    staying.append((memoryview(compacted), read_header(compacted)))
                    staying_bytes += len(compacted)
                    fingerprint = add_to_fingerprint(fingerprint, staying[-1][1])
                if staying_bytes >= WRITE_BYTES:
                    cleaned.append(staying)
                    staying, staying_bytes = [], 0
                yield PAUSE
        if staying:
            cleaned.append(staying)
        cleaned.fingerprint = fingerprint
        return purged_offset

    def _batches(self, segment: Segment) -> Iterator[tuple[bytes, BatchHeader, bool]]:
        """Yield each batch with its header, and whether it is the last one of the segment."""
        if not self._log.holds([segment]):
            raise _SegmentDeleted
        # A separate File, since the segment may rest or be deleted between two steps.
        file = segment.open_file()
        fingerprint = 0
        for position, header in segment.verified(file, 0, segment.base_offset):
            fingerprint = add_to_fingerprint(fingerprint, header)
            ends_segment = position + header.size_bytes == file.size_bytes
            yield file.pread(header.size_bytes, position), header, ends_segment
        segment.compare_fingerprint(fingerprint)


def _count(batch: Buffer | None) -> int:
    """Return the number of records in a batch that may have been removed."""
    return 0 if batch is None else read_header(batch).record_count


def swap(
    log: Log,
    old: Sequence[Segment],
    new: Sequence[Segment],
    aborted: bytes,
    on_replace: Callable[[], None],
) -> Generator[Sequence[File | str], None, bool]:
    """Replace the segments `old` by `new`, whose files are flushed and named .cleaned.

    `aborted` has the transaction indexes of the new segments. `on_replace` is called just before
    reads begin to use them.

    The module describes the steps. Yields the files to flush after each of them. Returns False, and
    leaves `new` out of the log, if `old` is no longer in it.
    """
    if not log.holds(old):
        return False
    for segment in new:
        segment.rename(SWAP_ENDING)
    yield [log.directory]
    if not log.holds(old):
        return False
    with log.indivisible():
        on_replace()
        try:
            log.replace(old, new, aborted)
        except StorageError as error:
            message = f"{error}; the next start completes the compaction of {log.directory}"
            raise StorageFailed(message) from error
    for segment in new:
        yield from _finish_swap(log, segment)
    return True


def finish_swaps(log: Log) -> CompactionSteps:
    """Rename the files of compacted segments that are still named .swap (step 4).

    Another replacement at the same base offset would use, and remove, the same .swap files.
    """
    for segment in log.segments[:-1]:
        if segment.ending:
            yield from _finish_swap(log, segment)


def _finish_swap(log: Log, new: Segment) -> CompactionSteps:
    """Make the removal of the old segments durable, and rename the .swap files of `new`."""
    yield [log.directory]
    if log.holds([new]):
        new.rename("")
        yield [log.directory]
