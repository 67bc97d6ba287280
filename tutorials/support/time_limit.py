"""Calls a reader's function with limits on its time and its memory.

The function runs in another thread, because no signal ends the wait for a lock on Windows. After
a limit, or when the reader interrupts the cell, that thread exits at its next line of Python.
"""

import contextvars
import ctypes
import sys
import threading
import time
import traceback
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Final

from ...hosting.system.measurements import resident_bytes
from ..checks import loops

POLL_S: Final = 0.05
"""Windows delivers an interrupt only between two waits."""


class TimeIsUp(Exception):
    """A function has not returned in time; `frames` are the calls that it was in."""

    def __init__(self, frames: traceback.StackSummary) -> None:
        super().__init__("it does not finish")
        self.frames = frames


class MemoryIsFull(TimeIsUp):
    """A function was stopped early, because it has taken more than `loops.MAX_GROWTH_BYTES`."""


def call_within(limit_s: float, function: Callable[[], object]) -> None:
    """Call a function; raises what it raises, TimeIsUp or MemoryIsFull."""
    outcome = Future[object]()

    def call() -> None:
        try:
            outcome.set_result(function())
        except BaseException as error:  # noqa: BLE001 (raised again in the caller's thread)
            traceback.clear_frames(error.__traceback__)  # Frees what the function has collected.
            outcome.set_exception(error)

    # The context tells Jupyter which cell shows what the function prints.
    thread = threading.Thread(target=contextvars.copy_context().run, args=[call], daemon=True)
    deadline_s = time.monotonic() + limit_s
    max_bytes = resident_bytes() + loops.MAX_GROWTH_BYTES
    try:
        thread.start()
        while not wait([outcome], POLL_S).done:
            is_full = resident_bytes() > max_bytes
            if is_full or time.monotonic() > deadline_s:
                frames = sys._current_frames()  # pyright: ignore[reportPrivateUsage]
                if frame := frames.get(thread.ident or 0):
                    raise (MemoryIsFull if is_full else TimeIsUp)(traceback.extract_stack(frame))
    finally:
        if thread.ident and not outcome.done():
            # SystemExit passes through a reader's `except Exception`.
            ctypes.pythonapi.PyThreadState_SetAsyncExc(
                ctypes.c_ulong(thread.ident), ctypes.py_object(SystemExit)
            )
    outcome.result()
