"""Verifies the segments of an open log, in short steps between which the log can change.

    batches    the checks of `scan`, and that each segment ends where the next one begins.
               A compacted segment must also have its `Segment.fingerprint`
    indexes    built again from the batches, and replaced if they differ; so are the `blocks`
    gaps       a log of unknown origin may have any. Afterwards it may have those that it has

Each segment is opened again by its name, so a file that was deleted, replaced or shortened under
the running node is noticed. A segment that leaves the log or is truncated meanwhile is skipped.
"""

import logging
from collections.abc import Callable, Generator

from .files import CorruptLog
from .log import Log
from .scan import NO_GAPS, Gaps
from .segment import Segment, add_to_fingerprint

STEP_BYTES = 256 << 10
"""The work of one step, and the size of a read."""
MIN_BATCH_BYTES = 4 << 10
MIN_SEGMENT_BYTES = 64 << 10
"""Smaller batches and segments count as this much work, because they take as long."""

log = logging.getLogger("minikafka.verifier")


def _ignore_repair() -> None:
    """Do nothing after wrong indexes were replaced: the default of `Verification.on_repair`."""


class Verification:
    """One verification of one log. Its generators yield the work of each step, in bytes.

    They report all damage to the log, and raise CorruptLog at their end if there was any.
    """

    def __init__(self, verified: Log, on_repair: Callable[[], None] = _ignore_repair) -> None:
        self._log = verified
        self._on_repair = on_repair
        self._truncations = verified.truncations
        self._found = NO_GAPS

    def of_log(self, *, is_compacted: bool = False) -> Generator[int]:
        """Verify all segments. The gaps within those of a compacted log stay allowed."""
        verified, is_complete = self._log, True
        allowed = verified.expected.gaps
        first_damage = None
        for segment in list(verified.segments):
            try:
                is_complete &= yield from self.of_segment(segment)
            except CorruptLog as damage:
                first_damage = first_damage or damage.with_traceback(None)
        if first_damage is not None:
            raise first_damage
        if is_complete and not verified.is_being_rewritten and verified.expected.gaps == allowed:
            kept = Gaps(allowed.within_segments if is_compacted else 0, 0)
            verified.expected.gaps = self._found.including(kept)

    def of_segment(self, segment: Segment) -> Generator[int, None, bool]:
        """Verify one segment; return False if it has changed in a way that prevents that."""
        if segment.next_offset <= self._log.log_start_offset:
            return True  # Nothing reads it, and the next one may be deleted already.
        try:
            return self._is_current(segment) and (yield from self._verify(segment))
        except CorruptLog as damage:
            self._log.report(damage)
            raise

    def _verify(self, segment: Segment) -> Generator[int, None, bool]:
        indexes, end_position, offset = segment.new_indexes(), 0, segment.base_offset
        work_bytes, fingerprint, blocks = MIN_SEGMENT_BYTES, 0, segment.new_blocks()
        while True:  # The active segment may grow between two steps.
            file = segment.open_file()
            for position, header in segment.verified(
                file, end_position, offset, STEP_BYTES, blocks
            ):
                if header.base_offset > offset:
                    self._found = self._found.including(Gaps(header.base_offset, 0))
                fingerprint = add_to_fingerprint(fingerprint, header)
                indexes.note(position, header.size_bytes, header)
                end_position, offset = position + header.size_bytes, header.next_offset
                work_bytes += max(header.size_bytes, MIN_BATCH_BYTES)
                if work_bytes >= STEP_BYTES:
                    yield work_bytes
                    work_bytes = 0
                    if not self._is_current(segment):
                        return False
            if end_position == segment.size_bytes:
                break
        if offset < segment.next_offset:
            self._found = self._found.including(Gaps(0, segment.next_offset))
        is_closed = segment is not self._log.segments[-1]
        segment.compare_fingerprint(fingerprint)
        if is_closed and segment.base_offset < self._found.within_segments:
            segment.fingerprint = fingerprint
        if segment.holes:  # A disk can fail to read a sector, and succeed later.
            raise CorruptLog(segment.path("log"), 0, "the file has changed")
        if not segment.replace_indexes(indexes, blocks, is_closed=is_closed):
            log.warning("rebuilt the indexes of %s, which did not match it", segment.path("log"))
            self._on_repair()
        yield work_bytes
        return True

    def _is_current(self, segment: Segment) -> bool:
        return self._log.truncations == self._truncations and self._log.holds([segment])
