"""The resources of this process: the wall clock, the garbage collector, and unused memory.

The node passes its `WallClock` to all parts, so that tests and simulations can advance the time. It
is for record timestamps, retention and transactions; order and other timeouts use the event loop's
clock.
"""

import gc
import sys
import time
from collections import deque
from typing import NamedTuple

from ...hosting.system.processes import trim_heap

MIN_JUMP_MS = 1000
"""Smaller changes of the system's clock are corrections, and do not matter for idle data."""
MAX_JUMPS = 1000
"""Number of jumps that are remembered."""
NEVER_MS = -(1 << 65)
"""A time before all timestamps, also after adding an age to it."""
MAX_SURVIVORS = 12_000
"""Number of old objects that each full garbage collection may visit again, in about 6 ms."""
YOUNG_OBJECTS = 3_500
"""Number of new objects that start a garbage collection. Each waiting request has dozens, so with
Python's 2,000 a hundred consumers would start a collection for every record. A larger number makes
full collections longer."""
OLDEST_GENERATION = 2
IS_FREE_THREADED = "free-threading" in sys.version  # `sysconfig` would delay the start.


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

    def is_trusted(self) -> bool:
        """Return whether data may be deleted by this clock; only a cluster can know better."""
        return True

    def awaits_comparison(self) -> bool:
        """Return whether the node has just started, and will soon know if its clock is right."""
        return False


class _Period(NamedTuple):
    """The time between two jumps of a clock, in milliseconds of `WallClock.steady_s`."""

    start_ms: int
    end_ms: int
    offset_ms: int
    """`WallClock.now_ms` minus the steady time."""


class ExpirationClock:
    """Decides which data is old enough to be deleted, although the clock may jump.

    After a jump of a week, all records and groups would seem to be a week old. So data has a
    certain age only if its timestamp is before every time that the clock has shown within that age.
    This also protects what was stamped while the clock was behind.

    A jump is noticed as a difference between two calls. So all parts of a node share one object.
    """

    def __init__(self, wall: WallClock) -> None:
        self.wall = wall
        self._start_ms, self._watched_ms = NEVER_MS, round(wall.steady_s() * 1000)
        self._offset_ms = wall.now_ms() - self._watched_ms
        self._earlier: deque[_Period] = deque(maxlen=MAX_JUMPS)

    def watch(self) -> None:
        """Notice a jump. Call this often: a jump that is undone between two calls is missed."""
        steady_ms = round(self.wall.steady_s() * 1000)
        offset_ms = self.wall.now_ms() - steady_ms
        if abs(offset_ms - self._offset_ms) > MIN_JUMP_MS:
            self._earlier.append(_Period(self._start_ms, steady_ms, self._offset_ms))
            self._start_ms = self._watched_ms - 1  # Before everything that the new time stamps.
        self._watched_ms, self._offset_ms = steady_ms, offset_ms

    def before_ms(self, idle_ms: int) -> int:
        """Return a time in ms since 1970: data that was last used before it has expired.

        `idle_ms` is the time for which unused data is kept. A jump that is older does not count:
        all data from before it has expired. Nothing expires while the clock is not trusted.
        """
        self.watch()
        if not self.wall.is_trusted():
            return NEVER_MS
        since_ms = self._watched_ms - idle_ms
        earliest_ms = since_ms + self._offset_ms
        for start_ms, end_ms, offset_ms in reversed(self._earlier):
            if end_ms <= since_ms:
                break
            earliest_ms = min(earliest_ms, max(start_ms, since_ms) + offset_ms)
        return earliest_ms

    def now_ms(self, age_ms: int) -> int:
        """Return the time for a rule that deletes at this age: the present, without the jumps."""
        return self.before_ms(age_ms) + age_ms


def shorten_collections() -> None:
    """Make garbage collections rare and short. Call this only in a node's own process.

    A full collection visits every object, which takes a second with 60,000 groups. So whenever many
    objects have survived one, they are *frozen*: later collections skip them. They are still freed
    with their last reference, but not as part of a cycle, so numerous objects must not form any.

    A free-threaded build has no generations, and also visits frozen objects. So it keeps its own
    rule, by which a larger process collects less often.
    """
    if IS_FREE_THREADED:
        return
    # Every third collection may be a full one, so that few new objects pile up before it.
    gc.set_threshold(YOUNG_OBJECTS, 0, 0)
    gc.callbacks.append(_freeze_survivors)


def _freeze_survivors(phase: str, collection: dict[str, int]) -> None:
    is_after_full = phase == "stop" and collection["generation"] == OLDEST_GENERATION
    if is_after_full and len(gc.get_objects()) > MAX_SURVIVORS:
        gc.freeze()


def release_memory(collect_garbage: bool = False) -> None:
    """Return freed memory to the operating system, where the C library is glibc.

    glibc keeps freed memory between blocks that are still in use: 20 MiB after ten thousand
    connections. Returning it takes 0.2 ms, or some milliseconds if there is much.

    `collect_garbage` first runs a full collection. Python keeps a few free objects of common
    types, and each can hold on to an arena of a megabyte; a collection frees them. It takes tens of
    milliseconds, so it is worthwhile only after many connections have closed. It is left out in a
    process that is not the node's own.
    """
    if collect_garbage and _freeze_survivors in gc.callbacks:
        gc.collect()
    trim_heap()
