"""Detects when gevent's monkey patch keeps the threads of a worker from ever calling a handler.

The patch turns threads into greenlets, which take turns in one thread of the operating system. They
work only if the event loop and their queue of records also wait in gevent. Neither does if it was
loaded before the patch, and uvloop never does.
"""

import asyncio
import sys
from typing import Final

from .handler import CannotStartHandler

_NATIVE_SELECTORS: Final = "EpollSelector", "KqueueSelector"


def require_working_threads(queue_class: type, loop: asyncio.AbstractEventLoop) -> None:
    """Raise CannotStartHandler if threads cannot get records from `loop` through such a queue."""
    # Debuggers replace the start of threads too, so only gevent's own answer is certain.
    if (monkey := sys.modules.get("gevent.monkey")) is None:
        return
    is_queue_green = queue_class.__module__.startswith("gevent")
    if monkey.is_module_patched("threading"):
        can_work = is_queue_green and not _blocks_greenlets(loop)
    else:
        can_work = not is_queue_green
    if not can_work:
        raise CannotStartHandler(
            "gevent's monkey patch keeps this worker's threads from running: apply it only where "
            "your web server starts, in a module that the worker does not import"
        )


def _blocks_greenlets(loop: asyncio.AbstractEventLoop) -> bool:
    selector: object = getattr(loop, "_selector", None)
    is_uvloop = type(loop).__module__.startswith("uvloop")
    return is_uvloop or type(selector).__name__ in _NATIVE_SELECTORS
