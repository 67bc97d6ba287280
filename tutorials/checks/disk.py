"""Imitates a power failure: each file loses what was written after its last flush to the disk.

The reader's process notes the size of a file at each flush, as a line `INODE SIZE` in a journal.
This is enough for logs, which change only at their end.
"""

import os
import sys
from pathlib import Path
from typing import Final

from ...hosting.system.measurements import watch_flushes

FLUSH_HINT: Final = (
    "A record is on the disk only after the file's flush and then os.fsync. Wait for both before "
    "you return its offset."
)
EVERYTHING: Final = sys.maxsize


def note_flushes(journal: str) -> None:
    """Note each flush of this process in a journal."""
    notes = open(journal, "ab", buffering=0)  # noqa: SIM115 (until the process exits)

    def note(inode: int, size: int | None) -> None:
        notes.write(b"%d %d\n" % (inode, EVERYTHING if size is None else size))

    watch_flushes(note)


def cut_power(directory: Path, journal: str) -> None:
    """Cut each file below a directory to its flushed size. Its writer must not be writing."""
    flushed: dict[int, int] = {}
    notes = Path(journal)
    for line in notes.read_bytes().splitlines() if notes.exists() else ():
        inode, size = map(int, line.split())
        flushed[inode] = size if flushed.get(inode) != EVERYTHING else EVERYTHING
    for path in directory.rglob("*"):
        if path.is_file() and path != notes:
            status = path.stat()
            os.truncate(path, min(status.st_size, flushed.get(status.st_ino, 0)))
