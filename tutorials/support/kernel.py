"""Prepares a notebook's kernel, so that a reader can interrupt a cell and run it again.

It also reports an unsolved exercise without a traceback, and translates the labels of figures.

Jupyter's stop button sends SIGINT. That raises KeyboardInterrupt in the cell, or CancelledError if
the cell uses `await`.
"""

import builtins
import signal
import sys
import threading
import traceback
from asyncio import CancelledError
from functools import partial
from itertools import pairwise
from types import FrameType
from typing import Final

from ..checks.loops import EndlessLoop
from .directories import course_directory
from .language import translated_svg
from .workshop import Unsolved, current_language, say

INTERRUPTED: Final = "The cell was interrupted, so it has no result. You can run it again."


def set_up_kernel() -> None:
    """Remove the directories of dead kernels, and let a stopped cell say why in one line."""
    if get_ipython := getattr(builtins, "get_ipython", None):  # A chapter also runs as a script.
        shell = get_ipython()
        shell.set_custom_exc(
            (KeyboardInterrupt, CancelledError, EndlessLoop, Unsolved), _report_stop
        )
        formatter = shell.display_formatter.mimebundle_formatter
        formatter.for_type_by_name("matplotlib.figure", "Figure", _translated_figure)
        shell.events.register("pre_run_cell", _take_over_sigint)  # The kernel resets the handler.
        _take_over_sigint()
        sys.unraisablehook = _repeat_ignored_interrupt
    course_directory()


def _translated_figure(figure: object) -> dict[str, str]:
    """Add SVG to a figure's PNG: Matplotlib has no Korean font, but the reader's browser has one.

    Jupyter shows the PNG only in a stored notebook that it does not trust yet.
    """
    from .pictures import as_svg, fitting_the_page

    return {"image/svg+xml": translated_svg(fitting_the_page(as_svg(figure)), current_language())}


def _report_stop(
    _shell: object, _kind: type, error: BaseException, *_: object, **__: object
) -> None:
    if pyplot := sys.modules.get("matplotlib.pyplot"):
        pyplot.close("all")  # Jupyter would show the unfinished figures.
    if isinstance(error, EndlessLoop):
        traceback.clear_frames(error.__traceback__)  # Frees what the loop has collected.
        say(error.summary())
    elif isinstance(error, Unsolved):
        say(str(error))
    else:
        say(INTERRUPTED)


def _take_over_sigint(*_: object) -> None:
    """Replace Python's handler, but not the kernel's own one for a cell with `await`."""
    is_main = threading.current_thread() is threading.main_thread()
    if is_main and signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, _interrupt)


def _interrupt(_number: int, frame: FrameType | None) -> None:
    """Raise KeyboardInterrupt in the cell as soon as that is safe; a second one is not delayed."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    stack = [each for each, _ in traceback.walk_stack(frame)]
    names = [each.f_code.co_name for each in stack]
    if ("<module>", "run_code") in pairwise(names):  # IPython runs a statement of the cell.
        awaited = next(filter(_has_to_finish, reversed(stack)), None)
        if awaited is None:
            raise KeyboardInterrupt
        sys.setprofile(partial(_interrupt_after, awaited))
    elif "run_ast_nodes" in names:  # IPython is between two statements.
        sys.setprofile(_interrupt_next_call)
    # Otherwise the cell has finished, and IPython is showing its figures.


def _has_to_finish(call: FrameType) -> bool:
    """Return whether a call is an import or belongs to Matplotlib.

    After half an import, a package such as NumPy cannot be imported again in this process.
    Matplotlib's C++ code turns KeyboardInterrupt into other errors.
    """
    module = call.f_globals.get("__name__", "")
    return call.f_code.co_name == "_find_and_load" or module.startswith("matplotlib.")


def _interrupt_after(awaited: FrameType, frame: FrameType, event: str, _: object) -> None:
    if frame is awaited and event == "return":
        raise KeyboardInterrupt  # Python then removes this profile function.


def _interrupt_next_call(frame: FrameType, event: str, _: object) -> None:
    if event in ("call", "c_call"):
        sys.setprofile(None)
        _interrupt(signal.SIGINT, frame)


def _repeat_ignored_interrupt(ignored: sys.UnraisableHookArgs) -> None:
    """Try again if SIGINT has hit a finalizer, whose exceptions Python ignores."""
    if ignored.exc_type is KeyboardInterrupt:
        sys.setprofile(_interrupt_next_call)
    else:
        sys.__unraisablehook__(ignored)
