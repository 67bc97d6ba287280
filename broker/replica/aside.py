"""Saves records in files beside the log when a follower has to remove them from the log.

    00000000000000004711.cut           records from offset 4711 on that the leader has lost. They
                                       stay, like the .cut files of log recovery
    00000000000000000000.stale7.cut    a log that the follower began to copy again in leader epoch
                                       7. It stays until the new copy is in sync

No node serves these files; `minikafka log dump` reads them. They are on disk before the log is
truncated.

Whole segments are renamed, which takes neither time nor space. Only the end of the segment that
stays in the log is copied, in steps. If the copy does not fit, the log is unchanged, and the
follower tries again with its next fetch.
"""

import re
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from functools import partial

from ..log.files import (
    TEMPORARY_ENDING,
    CorruptLog,
    DiskFull,
    File,
    Files,
    StorageError,
    StorageFailed,
)
from ..log.log import Log
from ..log.recovery import free_path
from ..log.segment import Segment
from . import following
from .partition import Partition
from .rare_cases import EndCopy

CUT_ENDING = ".cut"
COPY_BYTES = 4 << 20
"""The number of bytes that are copied and flushed in one step, when records are saved to a file
before a truncation."""
_STALE_NAME = re.compile(r"\d{20}\.stale(\d+)((\.\d+)?\.cut)+", re.ASCII)


def prepare_truncation(files: Files, partition: Partition, offset: int) -> bool:
    """Copy one more piece of the records that a truncation to `offset` will remove.

    They go to a temporary file, which `truncate_to` keeps. Only the segment that contains `offset`
    needs such a copy. Returns True when the copy is complete; until then, call this again.
    """
    log, segment = partition.log, partition.log.segment_of(offset)
    start = segment.position_of(offset) if offset > log.log_start_offset else segment.size_bytes
    origin = segment, start, log.truncations
    copy, partition.truncation.end_copy = partition.truncation.end_copy, None
    is_needed = start < segment.size_bytes and not segment.file.has_failed
    if copy is not None and not (is_needed and copy.origin == origin):
        files.unlink(copy.file.path)
        copy = None
    if not is_needed:
        return True
    file = copy.file if copy else _begin_copy(files, log, segment, offset)
    try:
        if piece := segment.file.pread(COPY_BYTES, start + file.size_bytes):
            file.append([piece])
            files.flush_now([file])
    except StorageError, CorruptLog:
        files.unlink(file.path)
        raise
    partition.truncation.end_copy = EndCopy(origin, file)
    return len(piece) < COPY_BYTES


def truncate_to(files: Files, partition: Partition, offset: int) -> list[str]:
    """Truncate a follower's log, and return the paths of the files with the removed records.

    Raises StorageError if the log is unchanged, and StorageFailed if the node must stop.
    """
    log = partition.log
    if offset <= log.log_start_offset:
        return restart_at(files, partition, offset)
    staying = [each for each in log.segments if each.base_offset <= offset]
    with log.indivisible():
        copies = _copy_end(files, partition, offset)
        try:
            partition.storage.before_truncation(partition, offset)
        except StorageError:
            for path in copies:  # Otherwise each attempt would leave a copy.
                files.unlink(path)
            raise
        with _renamed(files, log, log.segments[len(staying) :], CUT_ENDING) as renamed:
            following.truncate_to(partition, offset)
            log.finish_truncation()  # Otherwise a crash could lead to a second copy.
    return copies + renamed


def restart_at(
    files: Files, partition: Partition, offset: int, ending: str = CUT_ENDING
) -> list[str]:
    """Empty a follower's log so that it continues at `offset`, but keep its records in files.

    The segments are renamed to end with `ending`, and their paths are returned. Raises StorageError
    if the log is unchanged, and StorageFailed if the node must stop.
    """
    partition.storage.before_truncation(partition, 0)
    log = partition.log
    with log.indivisible(), _renamed(files, log, log.segments, ending) as renamed:
        following.restart_at(partition, offset)
    return renamed


def copy_again(files: Files, partition: Partition) -> None:
    """Empty a follower's log, so that it fetches the whole partition from the leader again.

    The old segments stay as .stale files until `remove_stale_copy` deletes them. The log restarts
    at offset 0, which removes all producer snapshots. The next fetch finds the leader's log start.
    """
    partition.truncation.may_have_stale_copy = True
    restart_at(files, partition, 0, f".stale{partition.leader_epoch}{CUT_ENDING}")


def remove_stale_copy(files: Files, partition: Partition) -> None:
    """Delete the old segments that a follower kept when it began to copy its partition again.

    Call this when the replica is in sync. Files from before `Elections.lossy_epoch` stay: the
    leader that was elected then may lack their records.
    """
    directory = partition.log.directory
    for match in map(_STALE_NAME.fullmatch, files.list_directory(directory)):
        if match and int(match[1]) >= partition.elections.lossy_epoch:
            files.in_background(partial(files.unlink, f"{directory}/{match[0]}"))
    partition.truncation.may_have_stale_copy = False


def _begin_copy(files: Files, log: Log, segment: Segment, offset: int) -> File:
    start = segment.position_of(offset)
    first_offset = offset if segment.holes else next(segment.headers(offset))[1].base_offset
    size_bytes, path = segment.size_bytes - start, _path(log, first_offset, CUT_ENDING)
    if size_bytes > files.volume_space(log.directory)[1]:
        # An attempt would take the remaining space from all other partitions, again and again.
        raise DiskFull(f"no space to keep {size_bytes} bytes in {path}")
    return files.write_temporary(path, b"")


def _copy_end(files: Files, partition: Partition, offset: int) -> list[str]:
    """Finish saving the part of a segment that a truncation to `offset` will remove.

    Returns a list with the path of the .cut file, or an empty list if there was nothing to save.
    """
    while not prepare_truncation(files, partition, offset):
        pass
    copy, partition.truncation.end_copy = partition.truncation.end_copy, None
    if copy is None:
        return []
    try:
        kept = free_path(files, copy.file.path.removesuffix(TEMPORARY_ENDING))
        files.rename(copy.file.path, kept)
    finally:
        files.unlink(copy.file.path)
    files.fsync_directory(partition.log.directory)
    return [kept]


@contextmanager
def _renamed(
    files: Files, log: Log, segments: Sequence[Segment], ending: str
) -> Generator[list[str]]:
    """Rename the .log files of the last segments, to keep their records, and yield the new paths.

    The `with` block must then remove these segments from the log. A storage error after the first
    rename becomes StorageFailed, because the log no longer matches its files.
    """
    paths: list[str] = []
    try:
        for segment in reversed(segments):
            if segment.size_bytes:
                path = free_path(files, _path(log, segment.base_offset, ending))
                files.rename(segment.path("log"), path)
                paths.insert(0, path)
        files.flush_now([*paths, log.directory])
        yield paths
    except StorageError as error:
        if not paths:
            raise
        message = f"{error}; the removed records of {log.directory} are in {', '.join(paths)}"
        raise StorageFailed(message) from error


def _path(log: Log, base_offset: int, ending: str) -> str:
    return f"{log.directory}/{base_offset:020d}{ending}"
