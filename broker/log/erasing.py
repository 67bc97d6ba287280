"""Erases the deleted records of a segment if their damage keeps a start from loading the log.

                                      log start
    before    | 0-9 | 10-19 damaged | 20-29 | 30-39 |
    after     | 0-19, empty         | 20-29 | 30-39 |

This needs no other replica. All bytes from the batch with the log start on are copied as they are,
and log recovery then judges them as usual. A running node gets the same result from a repair.
"""

import os
from contextlib import suppress

from .files import TEMPORARY_ENDING, CorruptLog, File, Files
from .holes import Hole, find_deleted_part, survey
from .recovery import Confirmed, list_segments
from .salvage import padding
from .scan import MAX_OFFSET, Expectations, scan
from .segment import INDEX_SUFFIXES, Segment
from .steps import STEP_BYTES, LogSteps, Pace


def find_damaged(
    files: Files, directory: str, confirmed: Confirmed
) -> LogSteps[tuple[Segment, Hole] | None]:
    """Return the segment with the log start and its deleted part, if that part is damaged."""
    if not confirmed.topic_id:  # Only a manifest, which has that id, proves the log start.
        return None
    start_offset, expected = confirmed.log_start_offset, Expectations(confirmed.gaps)
    segments = list_segments(files, directory, expected)
    segment = next((each for each in reversed(segments) if each.base_offset <= start_offset), None)
    if segment is None or segment.base_offset == start_offset:
        return None
    min_end = max_end = segment.next_offset
    if segment is segments[-1]:
        min_end, max_end = max(start_offset, confirmed.end_offset), MAX_OFFSET
    file = segment.file
    parts = survey(file, segment.base_offset, min_end, max_end, expected)
    deleted = yield from find_deleted_part(file, parts, segment.base_offset, start_offset)
    if deleted is None or (yield from _is_valid(file, deleted, expected)):
        return None
    return segment, deleted


def erase(files: Files, segment: Segment, deleted: Hole) -> LogSteps[None]:
    """Replace the deleted part by an empty batch. Forget the log's fingerprints first."""
    path = segment.path("log")
    try:
        copy = yield from _copy_without(files, segment.file, deleted)
        if not (yield from _is_valid(copy, deleted, segment.expected)):
            raise CorruptLog(path, deleted.end_position, "the batch at the log start is damaged")
        _replace(files, os.path.dirname(path), segment, copy)
    finally:
        files.unlink(path + TEMPORARY_ENDING)


def _is_valid(file: File, deleted: Hole, expected: Expectations) -> LogSteps[bool]:
    """Return whether log recovery would accept the deleted batches, and their place in the log."""
    pace = Pace()
    with suppress(CorruptLog):
        for position, header in scan(file, deleted.start_offset, -1, expected=expected):
            if header.next_offset >= deleted.end_offset:
                epoch = _epoch_at(file, position + header.size_bytes, deleted.end_offset)
                is_in_order = epoch is None or header.partition_leader_epoch <= epoch
                return is_in_order and header.next_offset == deleted.end_offset
            if pace.ends_step(header.size_bytes):
                yield header.base_offset
    return False


def _epoch_at(file: File, position: int, min_offset: int) -> int | None:
    """Return the leader epoch of the batch at `position`; None if there is no intact one."""
    with suppress(CorruptLog):
        for _, header in scan(file, min_offset, None, position):
            return header.partition_leader_epoch
    return None


def _copy_without(files: Files, file: File, deleted: Hole) -> LogSteps[File]:
    epoch = _epoch_at(file, deleted.end_position, deleted.end_offset) or 0
    empty, _ = padding(deleted.start_offset, deleted.end_offset, epoch)
    copy = files.write_temporary(file.path, empty)
    for position in range(deleted.end_position, file.size_bytes, STEP_BYTES):
        copy.append([file.pread(STEP_BYTES, position)])
        yield deleted.end_offset
    return copy


def _replace(files: Files, directory: str, segment: Segment, copy: File) -> None:
    for suffix in INDEX_SUFFIXES:
        if suffix != "txnindex":  # It has no positions, so it stays right.
            files.unlink(segment.path(suffix))
    files.flush_now([copy, directory])
    segment.file.close()
    files.rename(copy.path, segment.path("log"))
    files.fsync_directory(directory)
