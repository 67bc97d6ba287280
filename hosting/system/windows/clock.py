"""The monotonic clock of Windows: that of `time.perf_counter`, which a test may have replaced."""

import sys

assert sys.platform == "win32"

import ctypes
from collections.abc import Callable
from functools import partial
from typing import Final

# PyDLL keeps the global lock, so no call waits for a busy thread. It suits only 64-bit Windows.
_kernel32: Final = (ctypes.PyDLL if sys.maxsize > 1 << 32 else ctypes.WinDLL)("kernel32")
_ticks_per_s: Final = ctypes.c_int64()
_kernel32.QueryPerformanceFrequency(ctypes.byref(_ticks_per_s))


def _read_s(ticks_per_s: int) -> float:
    ticks = ctypes.c_int64()
    _kernel32.QueryPerformanceCounter(ctypes.byref(ticks))
    return ticks.value / ticks_per_s


monotonic_s: Final[Callable[[], float]] = partial(_read_s, _ticks_per_s.value)
"""Returns the seconds since an arbitrary start. Simulations change this object in place."""
