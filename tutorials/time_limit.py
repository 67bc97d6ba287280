"""Calls a reader's function with a time limit.

The function runs in another thread, because no signal ends the wait for a lock on Windows. After
the limit, or when the reader interrupts the cell, that thread exits at its next line of Python.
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

POLL_S: Final = 0.05
"""Windows delivers an interrupt only between two waits."""


class TimeIsUp(Exception):
    """A function has not returned in time; `frames` are the calls that it was in."""

    def __init__(self, frames: traceback.StackSummary) -> None:
        super().__init__("it does not finish")
        self.frames = frames


def call_within(limit_s: float, function: Callable[[], object]) -> None:
    """Call a function; raises what it raises, or TimeIsUp."""
    outcome = Future[object]()

    def call() -> None:
        try:
            outcome.set_result(function())
        except BaseException as error:  # noqa: BLE001 (raised again in the caller's thread)
            outcome.set_exception(error)

    # The context tells Jupyter which cell shows what the function prints.
    thread = threading.Thread(target=contextvars.copy_context().run, args=[call], daemon=True)
    deadline_s = time.monotonic() + limit_s
    try:
        thread.start()
        while not wait([outcome], POLL_S).done:
            if time.monotonic() > deadline_s:
                frames = sys._current_frames()  # pyright: ignore[reportPrivateUsage]
                if frame := frames.get(thread.ident or 0):
                    raise TimeIsUp(traceback.extract_stack(frame))
    finally:
        if thread.ident and not outcome.done():
            # SystemExit passes through a reader's `except Exception`.
            ctypes.pythonapi.PyThreadState_SetAsyncExc(
                ctypes.c_ulong(thread.ident), ctypes.py_object(SystemExit)
            )
    outcome.result()
