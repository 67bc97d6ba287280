"""A clock for time limits and durations, which also runs in tests that freeze the time.

freezegun replaces `time.monotonic` and `time.perf_counter`, so a limit that is measured with them
never passes. Neither it nor time-machine changes the system's monotonic clock.
"""

import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from typing import Final

monotonic_s: Final[Callable[[], float]] = (
    time.perf_counter
    if sys.platform == "win32"
    else partial(time.clock_gettime, time.CLOCK_MONOTONIC)
)
"""Returns the seconds since an arbitrary start."""


def block_for(duration_s: float) -> None:
    """Block this thread like `time.sleep`, which a test may have replaced."""
    threading.Event().wait(duration_s)
