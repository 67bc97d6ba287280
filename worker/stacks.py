"""Tells where a running handler is, as the lines of a traceback: without values of variables."""

import sys
import threading
import traceback
from collections.abc import Iterator
from itertools import dropwhile
from types import FrameType
from typing import Any, ClassVar, Final

from ..hosting.failure_report import MAX_FRAMES, is_machinery

_CALLER: Final = f"{__package__}.calls"
"""The module that calls handlers in threads and child processes."""


class Latest:
    """The coroutine of the latest call. In a child process, no other call runs beside it."""

    coroutine: ClassVar[object] = None


def stack_in_thread(thread_id: int | None) -> str:
    """Return the stack of the handler that a thread runs; empty if it runs none."""
    return _format(_below_caller(_stacks().get(thread_id, [])))


def stack_in_child() -> str:
    """In another thread of a child process, return the stack of its handler, async or not."""
    stacks, awaiting = _stacks(), list(_awaiting(Latest.coroutine))
    for frames in stacks.values():
        if awaiting and awaiting[0] in frames:  # The coroutine blocks its event loop.
            return _format(frames[frames.index(awaiting[0]) :])
    # A coroutine may wait for the main thread, where Django runs its queries.
    return _format(awaiting + _below_caller(stacks[threading.main_thread().ident]))


def _stacks() -> dict[int | None, list[FrameType]]:
    """Return the frames of each thread, the outermost first."""
    current = sys._current_frames()  # pyright: ignore[reportPrivateUsage]
    return {
        thread_id: [frame for frame, _ in traceback.walk_stack(innermost)][::-1]
        for thread_id, innermost in current.items()
    }


def _awaiting(coroutine: Any) -> Iterator[FrameType]:
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        yield frame
        coroutine = coroutine.cr_await


def _below_caller(frames: list[FrameType]) -> list[FrameType]:
    """Return a thread's frames from the handler on; none if it only waits for a coroutine."""

    def is_ours(frame: FrameType) -> bool:
        return is_machinery(frame) or _module_of(frame) in ("threading", "selectors", "queue")

    called = dropwhile(lambda frame: _module_of(frame) != _CALLER, frames)
    return list(dropwhile(is_ours, called))


def _module_of(frame: FrameType) -> object:
    return frame.f_globals.get("__name__")


def _format(frames: list[FrameType]) -> str:
    if not frames:
        return ""
    places = ((frame, frame.f_lineno or 0) for frame in frames[-MAX_FRAMES:])
    lines = traceback.StackSummary.extract(places).format()
    return "Stack of the handler (most recent call last):\n" + "".join(lines).rstrip()
