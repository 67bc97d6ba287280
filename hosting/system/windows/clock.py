"""The monotonic clock of Windows: that of `time.perf_counter`, which a test may have replaced."""

import sys

assert sys.platform == "win32"

import ctypes
from typing import Final

# PyDLL keeps the global lock, so no call waits for a busy thread. It suits only 64-bit Windows.
_kernel32: Final = (ctypes.PyDLL if sys.maxsize > 1 << 32 else ctypes.WinDLL)("kernel32")
_ticks_per_s: Final = ctypes.c_int64()
_kernel32.QueryPerformanceFrequency(ctypes.byref(_ticks_per_s))


def monotonic_s() -> float:
    """Return the seconds since an arbitrary start."""
    ticks = ctypes.c_int64()
    _kernel32.QueryPerformanceCounter(ctypes.byref(ticks))
    return ticks.value / _ticks_per_s.value
