"""A clock for time limits and durations, which also runs in tests that freeze the time.

freezegun replaces `time.monotonic` and `time.perf_counter`, so a limit that is measured with them
never passes. Neither it nor time-machine changes the system's monotonic clock.
"""

import threading

from .system.clock import monotonic_s as monotonic_s


def block_for(duration_s: float) -> None:
    """Block this thread like `time.sleep`, which a test may have replaced."""
    threading.Event().wait(duration_s)
