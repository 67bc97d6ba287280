"""The monotonic clock of Linux and macOS."""

import sys

assert sys.platform != "win32"

import time
from collections.abc import Callable
from functools import partial
from typing import Final

monotonic_s: Final[Callable[[], float]] = partial(time.clock_gettime, time.CLOCK_MONOTONIC)
"""Returns the seconds since an arbitrary start."""
