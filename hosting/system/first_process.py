"""Does the job of `init` if a worker is the first process of a container."""

import os
import sys


def leave_first_process() -> None:
    """If this is process 1, return only in a child; see `posix/first_process.py`."""
    if sys.platform != "win32" and os.getpid() == 1:
        from .posix.first_process import fork_and_serve_as_init

        fork_and_serve_as_init()
