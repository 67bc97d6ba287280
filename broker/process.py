"""The resources of this process: file descriptors, the wall clock, and unused memory.

Sockets and files share the limit of file descriptors. If clients could use all of them, the broker
could not open segments any more, and producers would get errors. So a quarter is reserved for
files. A new descriptor gets the lowest free number, which therefore tells how many are in use.

The node passes its `WallClock` to all parts, so that tests and simulations can advance the time. It
is for record timestamps, retention and transactions; order and other timeouts use the event loop's
clock.
"""

import contextlib
import gc
import resource
import time
from collections import deque

SHARE_FOR_SOCKETS = 0.75
_UNLIMITED = 1 << 20
MIN_JUMP_MS = 1000
"""Smaller changes of the system's clock are corrections, and do not matter for idle data."""
MAX_JUMPS = 1000
"""Number of jumps that are remembered."""
MACOS_DESCRIPTORS = 10_240
"""macOS refuses "unlimited" as the soft limit, but accepts this number (OPEN_MAX)."""


def raise_descriptor_limit() -> None:
    """Raise the soft limit of file descriptors, which exists for programs that use select()."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    for limit in (hard, max(soft, MACOS_DESCRIPTORS)):
        with contextlib.suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
            return


def first_refused_descriptor() -> int:
    """Return the lowest file descriptor that is reserved for files: sockets must be below it."""
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    limit = _UNLIMITED if soft == resource.RLIM_INFINITY else soft
    return int(limit * SHARE_FOR_SOCKETS)


stopwatch_s = time.perf_counter
"""Returns seconds, to measure durations: the event loop's clock only advances in steps of 1 ms."""
thread_cpu_s = time.thread_time
"""Returns the seconds of processor time that the current thread has used."""


class WallClock:
    """The system's clock; tests and simulations replace it."""

    def now_ms(self) -> int:
        """Return the time in milliseconds since 1970."""
        return time.time_ns() // 1_000_000

    def steady_s(self) -> float:
        """Return seconds to measure durations, which do not jump when the system's clock is set."""
        return time.monotonic()


class ExpirationClock:
    """Decides which idle data has expired, although the system's clock may jump ahead.

    After a jump of a week, all groups would seem to have been unused for a week. Ask regularly: a
    jump is noticed as a difference between two calls. So all parts of a node share one object.
    """

    def __init__(self, clock: WallClock) -> None:
        self._clock = clock
        self._offset_ms = self._measure_offset()
        self._jumps: deque[tuple[float, float]] = deque(maxlen=MAX_JUMPS)
        """When the clock jumped ahead, by `WallClock.steady_s`, and how far in ms."""

    def before_ms(self, idle_ms: int) -> int:
        """Return a time in ms since 1970: data that was last used before it has expired.

        `idle_ms` is the time for which unused data is kept. A jump that is older does not count:
        all data from before it has expired.
        """
        now_s, offset_ms = self._clock.steady_s(), self._measure_offset()
        if offset_ms - self._offset_ms > MIN_JUMP_MS:
            self._jumps.append((now_s, offset_ms - self._offset_ms))
        self._offset_ms = offset_ms
        jumps_ms = sum(ms for at_s, ms in self._jumps if (now_s - at_s) * 1000 < idle_ms)
        return self._clock.now_ms() - idle_ms - int(jumps_ms)

    def _measure_offset(self) -> float:
        return self._clock.now_ms() - self._clock.steady_s() * 1000


def release_memory(collect_garbage: bool = False) -> None:
    """Return freed memory to the operating system, where the C library is glibc.

    glibc keeps freed memory between blocks that are still in use: 20 MiB after ten thousand
    connections. Returning it takes 0.2 ms, or some milliseconds if there is much.

    `collect_garbage` first runs a full collection. Python keeps a few free objects of common
    types, and each can hold on to an arena of a megabyte; a collection frees them. It takes tens of
    milliseconds, so it is worthwhile only after many connections have closed.
    """
    if collect_garbage:
        gc.collect()
    import ctypes  # Imported on use, for a fast start.

    trim = getattr(ctypes.CDLL(None), "malloc_trim", None)
    if trim is not None:
        trim(0)
