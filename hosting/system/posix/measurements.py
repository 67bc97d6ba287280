"""Measurements on Linux and macOS."""

import sys

assert sys.platform != "win32"

import fcntl
import os
import resource
from collections.abc import Callable
from pathlib import Path
from typing import Any

CAN_MEASURE_LATENCY: bool = True
"""Whether timers and `time.monotonic` are precise to about a millisecond."""


def load_average() -> float | None:
    """Return the mean number of runnable processes in the last minute; None if it is unknown."""
    return os.getloadavg()[0]


def resident_bytes() -> int:
    """Return the physical memory that this process uses; without /proc, the most it has used."""
    try:
        return int(Path("/proc/self/statm").read_bytes().split()[1]) * resource.getpagesize()
    except OSError:
        unit_bytes = 1 if sys.platform == "darwin" else 1024
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit_bytes


def watch_flushes(note: Callable[[int, int | None], None]) -> None:
    """From now on, call `note(inode, size_bytes)` when this process has flushed a file.

    This covers fsync, fdatasync, F_FULLFSYNC, and sync for the files below the working directory.
    The size is None for a file with O_SYNC or O_DSYNC, which is flushed at each write.
    """
    directory = Path.cwd()

    def noting(flush: Callable[..., Any], *command: int) -> Callable[..., Any]:
        def call(file: Any, *arguments: Any) -> Any:
            result = flush(file, *arguments)
            if arguments[:1] == command:
                status = os.fstat(file if isinstance(file, int) else file.fileno())
                note(status.st_ino, status.st_size)
            return result

        return call

    def open_file(path: Any, flags: int, *arguments: Any, **options: Any) -> int:
        descriptor = plain_open(path, flags, *arguments, **options)
        if flags & os.O_DSYNC or flags & os.O_SYNC:
            note(os.fstat(descriptor).st_ino, None)
        return descriptor

    def sync() -> None:
        for status in map(os.stat, directory.rglob("*")):
            note(status.st_ino, status.st_size)

    plain_open, os.open, os.sync = os.open, open_file, sync
    for name in ("fsync", "fdatasync"):
        if hasattr(os, name):
            setattr(os, name, noting(getattr(os, name)))
    if full_fsync := getattr(fcntl, "F_FULLFSYNC", None):  # macOS
        fcntl.fcntl = noting(fcntl.fcntl, full_fsync)
