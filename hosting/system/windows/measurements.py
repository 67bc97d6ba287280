"""Measurements on Windows; `posix/measurements.py` describes the names."""

import sys

assert sys.platform == "win32"

import ctypes
import os
from collections.abc import Callable
from ctypes.wintypes import DWORD, HANDLE
from typing import Any

CAN_MEASURE_LATENCY: bool = False
"""Timers have steps of 15.6 ms."""


class _MemoryCounters(ctypes.Structure):
    """PROCESS_MEMORY_COUNTERS, of which only the working set is used."""

    _fields_ = (
        ("size", DWORD),
        ("page_faults", DWORD),
        ("peak_working_set", ctypes.c_size_t),
        ("working_set", ctypes.c_size_t),
        ("pools_and_page_file", ctypes.c_size_t * 6),
    )


def resident_bytes() -> int:
    """Return the size of this process's working set."""
    counters, this_process = _MemoryCounters(), HANDLE(-1)
    ctypes.windll.kernel32.K32GetProcessMemoryInfo(
        this_process, ctypes.byref(counters), ctypes.sizeof(counters)
    )
    return counters.working_set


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
