"""A log that a start cannot load, because the batches that it must replay have holes.

Replay never skips a hole: the producers, the transactions or the metadata would be wrong. So such a
log serves no clients and takes no appends until `broker/repair` has filled it. Meanwhile it keeps
all its intact batches, knows its end, and gives batches to other damaged replicas.

A *tear* is an unconfirmed hole that looks like an incomplete write, or follows such a hole. Only
the other replicas can tell whether it is one: if none of them can fill it, the log ends there.
"""

from collections.abc import Callable
from contextlib import suppress

from ...protocol.batch import HEADER_BYTES, MAX_BATCH_OFFSETS, BatchHeader, read_header
from ...protocol.primitives import NO_EPOCH
from .files import CorruptLog, Files
from .holes import Hole
from .log import Log, LogOptions
from .recovery import (
    BeforeKeeping,
    Confirmed,
    Damage,
    complete_swaps,
    copy_to_cut,
    first_unconfirmed,
    list_segments,
    missing_start,
    truncate_at,
    truncate_unconfirmed,
)
from .scan import MAX_OFFSET, Expectations
from .segment import Segment
from .steps import LogSteps, Pace, run_through


class UnloadedLog:
    """The files of a log with holes. It ends at `min_end` or at its checkpoints, or later."""

    def __init__(self, files: Files, directory: str, confirmed: Confirmed, min_end: int) -> None:
        self.log: Log
        """The segments, after `open`."""
        # Log recovery accepts no gap between unconfirmed segments, so it must count as a hole.
        between = min(confirmed.gaps.between_segments, max(confirmed.offsets))
        self.confirmed = confirmed._replace(gaps=confirmed.gaps._replace(between_segments=between))
        self.torn_offset = MAX_OFFSET
        """The holes from this offset on are tears."""
        self.answered_s: float | None = None
        """Since when all other replicas have answered its repair, in the event loop's time."""
        self.had_checkpoint = True
        """False if the log start is only the name of the first segment."""
        self.is_compacted = False
        self.is_diverging = False
        """Whether the log must be cut, because the leader has other records."""
        self.is_stuck = False
        """Whether the log has been elected, and its repair keeps failing."""
        self.saved_epoch_at: Callable[[int], int] = lambda offset: NO_EPOCH
        """Looks up an offset in the saved leader epochs, which end at the recovery point."""
        self.corrected_epochs: dict[int, int] = {}
        """The true epochs of batches with a flipped bit in that field, by their last offsets."""
        self._files = files
        self._directory = directory
        self._min_end = max(min_end, confirmed.end_offset)

    def open(
        self, options: LogOptions, damage: CorruptLog, before_keeping: BeforeKeeping
    ) -> LogSteps[None]:
        """Find the end of the log. As in log recovery, an incomplete write is cut off."""
        segments = yield from self._list_segments(options.index_interval_bytes)
        last, first_index = segments[-1], first_unconfirmed(segments, self.confirmed)
        last.next_offset = max(last.base_offset, self._min_end)
        for index, segment in enumerate(segments[first_index:], first_index):
            max_end = max(last.next_offset, last.base_offset + MAX_BATCH_OFFSETS)
            yield from _find_holes(segment, max_end if segment is last else None)
            if (yield from self._cut_incomplete_write(segments, index, before_keeping)):
                break
            if segment is not last:
                segment.rest()
                yield segment.next_offset
        log = self.log = Log(self._files, self._directory, options, segments)
        start_offset = min(self.confirmed.log_start_offset, log.log_end_offset)
        log.log_start_offset = max(log.log_start_offset, start_offset)
        log.expected.gaps = self.confirmed.gaps.up_to(log.log_end_offset)
        for segment in segments[first_index:]:
            log.flush_next(segment.path("log"))
        log.report(damage)
        log.suspects = [each for each in log.suspects if not (each.holes or each.is_verified)]

    def _list_segments(self, interval_bytes: int) -> LogSteps[list[Segment]]:
        """Return the segments, with an empty one in the place of missing first ones."""
        files, directory, confirmed = self._files, self._directory, self.confirmed
        expected = Expectations(confirmed.gaps)
        expected.has_right_epoch = self._has_right_epoch
        files.make_directory(directory)
        yield from complete_swaps(files, directory, files.list_directory(directory))
        segments = list_segments(files, directory, expected, interval_bytes)
        if not segments or missing_start(segments, confirmed):
            Segment.create(files, directory, confirmed.log_start_offset, interval_bytes, expected)
            segments = list_segments(files, directory, expected, interval_bytes)
            yield from _find_holes(segments[0])
        fingerprints = dict(confirmed.fingerprints)
        for segment in segments[:-1]:
            segment.fingerprint = fingerprints.get(segment.base_offset)
        return segments

    def _cut_incomplete_write(
        self, segments: list[Segment], index: int, before_keeping: BeforeKeeping
    ) -> LogSteps[bool]:
        """End the log at the first unconfirmed hole of a segment that `before_keeping` allows."""
        segment = segments[index]
        for hole in segment.holes:
            if hole.start_offset >= self._min_end:
                damage = Damage(index, hole.start_offset, hole.error(segment.path("log")))
                with suppress(CorruptLog):
                    yield from truncate_unconfirmed(self._files, segments, damage, before_keeping)
                    segment.next_offset = hole.start_offset
                    yield from _find_holes(segment)
                    return True
        return False

    @property
    def has_damaged_end(self) -> bool:
        """Whether the last batch is lost, so that the files do not show where the log has ended."""
        last = self.log.segments[-1]
        return any(hole.end_offset == last.next_offset for hole in last.holes)

    @property
    def tears(self) -> list[Hole]:
        """The holes at which the log may still turn out to end."""
        return [each for each in self.log.holes if each.start_offset >= self.torn_offset]

    @property
    def compacted_offset(self) -> int:
        """Below this offset, compaction may have removed records."""
        row = self.confirmed._replace(gaps=self.log.expected.gaps)
        return row.compacted_offset(is_compacted=self.is_compacted)

    def epoch_at(self, offset: int) -> int:
        """Return the leader epoch of a record if anything but its batch shows it, or NO_EPOCH."""
        is_saved = self.confirmed.log_start_offset <= offset < self.confirmed.recovery_point
        saved = self.saved_epoch_at(offset) if is_saved else NO_EPOCH
        return self.corrected_epochs.get(offset, saved)

    def epoch_of_record(self, offset: int) -> int:
        """Return `epoch_at`, or else the epoch in the record's batch if that is intact."""
        epoch = self.epoch_at(offset)
        if epoch == NO_EPOCH and (header := self._header_at(offset)):
            return header.partition_leader_epoch
        return epoch

    def _header_at(self, offset: int) -> BatchHeader | None:
        log = self.log
        if log.log_start_offset <= offset < log.written_offset:
            with suppress(CorruptLog):
                if part := log.read(offset, 1, log.written_offset):
                    return read_header(part.read(0, HEADER_BYTES))
        return None

    @property
    def last_epoch(self) -> int:
        """The leader epoch of the last record, or NO_EPOCH."""
        return self.epoch_of_record(self.log.log_end_offset - 1)

    @property
    def ends_in_lower_epoch(self) -> bool:
        """Whether the last batch has a lower leader epoch than the one before it."""
        last = self._header_at(self.log.log_end_offset - 1)
        return last is not None and self.last_epoch < self.epoch_of_record(last.base_offset - 1)

    def _has_right_epoch(self, header: BatchHeader) -> bool:
        return self.epoch_at(header.last_offset) in (header.partition_leader_epoch, NO_EPOCH)

    def extend_to(self, end_offset: int) -> None:
        """Let the hole at the end of the log reach `end_offset`, if that is later."""
        log, last = self.log, self.log.segments[-1]
        if end_offset > log.log_end_offset:
            last.next_offset = log.written_offset = log.log_end_offset = end_offset
            run_through(_find_holes(last))

    def prepare_cut(self, offset: int) -> LogSteps[list[str]]:
        """Copy the rest of the segment with `offset` for `cut_at`; the log stays as it is."""
        segment = self.log.segment_of(offset)
        position = segment.position_of(offset)
        if segment.file.has_failed:
            return []  # What cannot be read cannot be kept.
        return (yield from copy_to_cut(self._files, segment, position))

    def cut_at(self, offset: int, copies: list[str]) -> list[str]:
        """Move the batches from `offset` on to .cut files, and return their paths.

        `copies` is the result of `prepare_cut`. Lower the checkpoints first, and open the log again
        afterwards.
        """
        segments, segment = list(self.log.segments), self.log.segment_of(offset)
        position = segment.position_of(offset)
        error = CorruptLog(segment.path("log"), position, "the log ends here")
        damage = Damage(segments.index(segment), offset, error)
        return truncate_at(self._files, segments, damage, copies=copies)


def _find_holes(segment: Segment, max_end: int | None = None) -> LogSteps[None]:
    pace = Pace()
    for size_bytes in segment.find_holes(max_end):
        if pace.ends_step(size_bytes):
            yield segment.base_offset
