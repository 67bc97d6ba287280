"""Spare file descriptors, for changes of several files that must not stop halfway.

A truncation, for example, removes segments, flushes their directory and reads a snapshot. It can
neither wait in the middle, because it blocks the event loop, nor undo its first steps. So it first
opens some descriptors that it does not need. If that fails, nothing has changed yet. If a later
step finds no free descriptor, it closes a spare one and tries again.
"""

import errno
import os
import threading
from collections.abc import Callable
from functools import partial

from .system_calls import SystemCalls

SPARE_DESCRIPTORS = 8
"""More than a change has open at a time: the five files of a checkpoint, or a few segments."""
NO_DESCRIPTOR = frozenset({errno.EMFILE, errno.ENFILE})
"""The errors for the limit of the process, and for that of the system."""


class Spares(threading.local):
    """The spare descriptors of the current thread, so that a flush thread cannot use them up."""

    def __init__(self) -> None:
        self.are_held = False
        self._closers: list[Callable[[], None]] = []

    def hold(self, calls: SystemCalls, directory: str) -> None:
        """Open a directory until there are SPARE_DESCRIPTORS; raises OSError."""
        self.are_held = True
        while len(self._closers) < SPARE_DESCRIPTORS:
            self._closers.append(partial(calls.close, calls.open(directory or ".", os.O_RDONLY)))

    def release(self) -> None:
        """Close the spare descriptors."""
        self.are_held = False
        while self._closers:
            self._closers.pop()()

    def use[Result](self, opening: Callable[[], Result]) -> Result:
        """Call `opening`, and again with one more free descriptor while it lacks one."""
        while True:
            try:
                return opening()
            except OSError as error:
                if error.errno not in NO_DESCRIPTOR or not self._closers:
                    raise
            self._closers.pop()()


spares = Spares()
