"""The file `last-run`: which release ran last, and whether it can have lost readable records.

The node saves its flush mode and the machine's boot id (JSON) before it writes any records. After
an unclean shutdown, no acknowledged or readable record is lost in two cases:

- With `--flush fsync`, records were on disk before they became readable.
- The machine has not booted since then: what a killed process wrote is still in the page cache.

Otherwise consumers and followers may have read records that are gone. The partitions then begin a
new leader epoch, from which they can detect that (KIP-320).

The file is removed when it is no longer true. One case is log recovery that sets records aside,
unless the log has other replicas and an incomplete write explains the damage. The other case is a
disk failure. A failed disk may refuse writes, but a removal works without one. It lasts at least
until the next boot, after which the unwritten data is gone as well. Until then, a start finds that
data in the page cache and rewrites it (see `unflushed`).

The file also names the release that has derived the transaction indexes and producer snapshots from
the logs; other releases may rebuild them. A stored file may lack that name. Every release replaces
the whole file at its start, so the name does not survive a run of another release.
"""

import json
from typing import Any, NamedTuple

from .files import CorruptLog, Files

LAST_RUN = "last-run"
SAME_DERIVED_FILES = (
    *("0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0"),
    *("0.10.0", "0.11.0", "0.12.0", "0.13.0"),
)
"""The earlier releases after which nothing is rebuilt, so that an upgrade reads no whole log."""


class LastRun(NamedTuple):
    """The flush mode of the last run, and the machine's boot id then; empty if unknown."""

    flush: str
    boot_id: str
    release: str = ""
    """The release whose derived files all partitions have."""

    def is_lossless(self, boot_id: str) -> bool:
        """Whether a crash of that run has lost no readable records, given the current boot id."""
        return self.flush == "fsync" or (self.boot_id == boot_id != "")


_UNKNOWN_RUN = LastRun("os", "")
"""Replaces a missing or unreadable file `last-run`: such a run may have lost records."""


def load(files: Files, data_dir: str) -> LastRun:
    """Return what the last run has saved."""
    try:
        content: Any = json.loads(files.read_bytes(f"{data_dir}/{LAST_RUN}"))
    except FileNotFoundError, CorruptLog, ValueError, RecursionError:
        return _UNKNOWN_RUN
    match content:
        case {"flush": str(flush), "boot_id": str(boot_id), "release": str(release)}:
            return LastRun(flush, boot_id, release)
        case {"flush": str(flush), "boot_id": str(boot_id)}:
            return LastRun(flush, boot_id)
        case _:
            return _UNKNOWN_RUN


def save(files: Files, data_dir: str, run: LastRun) -> None:
    """Save the facts about this run. Call this before any records are written."""
    files.write_atomically(f"{data_dir}/{LAST_RUN}", json.dumps(run._asdict()).encode())


def exists(files: Files, data_dir: str) -> bool:
    """Return whether the file `last-run` exists. After a disk failure it does not."""
    return files.exists(f"{data_dir}/{LAST_RUN}")


def remove(files: Files, data_dir: str) -> None:
    """Remove the file `last-run`: the run then counts as one that may have lost records."""
    files.unlink(f"{data_dir}/{LAST_RUN}")
    files.fsync_directory(data_dir)
