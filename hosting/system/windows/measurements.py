"""Measurements on Windows; `posix/measurements.py` describes the names."""

import sys

assert sys.platform == "win32"

import os
from collections.abc import Callable
from typing import Any

CAN_MEASURE_LATENCY: bool = False
"""Timers have steps of 15.6 ms, and so has the clock before Python 3.13."""


def load_average() -> float | None:
    """Return None: Windows keeps no load average."""
    return None


def watch_flushes(note: Callable[[int, int | None], None]) -> None:
    """Report each `os.fsync`, which is the only flush that Python offers here."""

    def fsync(fd: Any) -> None:
        plain_fsync(fd)
        status = os.fstat(fd if isinstance(fd, int) else fd.fileno())
        note(status.st_ino, status.st_size)

    plain_fsync, os.fsync = os.fsync, fsync
