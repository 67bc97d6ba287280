"""Imitates a power failure: each file loses what was written after its last flush to the disk.

The reader's process notes the size of a file at each flush, as a line `INODE SIZE` in a journal.
This is enough for logs, which change only at their end. child.py runs this file by its path, so it
imports nothing of minikafka.
"""

import fcntl
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

FLUSH_HINT: Final = (
    "A record is on the disk only after the file's flush and then os.fsync. Wait for both before "
    "you return its offset."
)
EVERYTHING: Final = sys.maxsize


def note_flushes(journal: str) -> None:
    """Note each flush of this process: fsync, fdatasync, sync, F_FULLFSYNC, O_SYNC and O_DSYNC."""
    notes = os.open(journal, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    directory = Path.cwd()

    def note(status: os.stat_result, size: int | None = None) -> None:
        os.write(notes, b"%d %d\n" % (status.st_ino, status.st_size if size is None else size))

    def noting(flush: Callable[..., Any], *command: int) -> Callable[..., Any]:
        def call(file: Any, *arguments: Any) -> Any:
            result = flush(file, *arguments)
            if arguments[:1] == command:
                note(os.fstat(file if isinstance(file, int) else file.fileno()))
            return result

        return call

    def open_file(path: Any, flags: int, *arguments: Any, **options: Any) -> int:
        descriptor = plain_open(path, flags, *arguments, **options)
        if flags & os.O_DSYNC or flags & os.O_SYNC:
            note(os.fstat(descriptor), EVERYTHING)
        return descriptor

    def sync() -> None:
        for path in directory.rglob("*"):
            note(path.stat())

    plain_open, os.open, os.sync = os.open, open_file, sync
    for name in ("fsync", "fdatasync"):
        if hasattr(os, name):
            setattr(os, name, noting(getattr(os, name)))
    if full_fsync := getattr(fcntl, "F_FULLFSYNC", None):  # macOS
        fcntl.fcntl = noting(fcntl.fcntl, full_fsync)


def cut_power(directory: Path, journal: str) -> None:
    """Cut each file below a directory to its flushed size. Its writer must not be writing."""
    flushed: dict[int, int] = {}
    notes = Path(journal)
    for line in notes.read_text().splitlines() if notes.exists() else ():
        inode, size = map(int, line.split())
        flushed[inode] = size if flushed.get(inode) != EVERYTHING else EVERYTHING
    for path in directory.rglob("*"):
        if path.is_file() and path != notes:
            status = path.stat()
            os.truncate(path, min(status.st_size, flushed.get(status.st_ino, 0)))
