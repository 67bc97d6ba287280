"""The system's monotonic clock, which neither freezegun nor time-machine changes."""

import sys

if sys.platform == "win32":
    from .windows.clock import monotonic_s
else:
    from .posix.clock import monotonic_s

__all__ = ["monotonic_s"]
