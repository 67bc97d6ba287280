"""Decides what works after gevent's monkey patch, which can put greenlets in the place of threads.

    the patch replaces     what follows
    no threads             everything works, because `ThreadQueue` is never gevent's queue then
    threads                they are greenlets, which run only while the others wait in gevent. So
                           the patch must also cover `queue`, and the selector of each event loop

`require_working_threads` refuses the rest. The loops that minikafka creates for itself wait in
gevent if the patch allows it: see `client/lifecycle/threads.py`. Django's worker needs real
threads, because greenlets see each other's event loop, in which the ORM refuses to work.
"""

import _queue
import _thread
import asyncio
import queue
import sys
from types import BuiltinFunctionType
from typing import Final

_NATIVE_SELECTORS: Final = "EpollSelector", "KqueueSelector"


class ThreadsCannotRun(RuntimeError):
    """gevent's monkey patch has a form in which a wait for another thread would never end."""


ThreadsCannotRun.__module__ = "minikafka.errors"  # where programs import it


class ThreadQueue[Item]:
    """A `queue.SimpleQueue` for the present kind of threads. That of gevent loses real ones."""

    def __init__(self) -> None:
        items = (queue if are_threads_green() else _queue).SimpleQueue[Item]()
        self.put, self.get, self.get_nowait = items.put, items.get, items.get_nowait
        self.qsize = items.qsize


def are_threads_green() -> bool:
    """Return whether a library has replaced Python's threads."""
    return not isinstance(_thread.start_new_thread, BuiltinFunctionType)


def has_gevent_threads() -> bool:
    """Like `are_threads_green`, but certain: debuggers replace the start of threads too."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and monkey.is_module_patched("threading")


def require_real_threads() -> None:
    """Raise ThreadsCannotRun if the threads of Django's worker would be greenlets."""
    if has_gevent_threads():
        raise ThreadsCannotRun(
            "gevent's monkey patch keeps Django's ORM from working in this worker's threads: apply "
            "it only where your web server starts, in a module that the worker does not import"
        )


def require_working_threads(loop: asyncio.AbstractEventLoop) -> None:
    """Raise ThreadsCannotRun if threads would stand still while `loop` or a queue waits."""
    if not has_gevent_threads():
        return
    selector: object = getattr(loop, "_selector", None)
    if queue.SimpleQueue is _queue.SimpleQueue:
        reason = "it leaves out `queue`"
    elif type(loop).__module__.startswith("uvloop"):
        reason = "uvloop lets no greenlet run"
    elif type(selector).__name__ in _NATIVE_SELECTORS:
        reason = "it leaves out `select`, or came after the event loop was created"
    else:
        return
    raise ThreadsCannotRun(
        f"gevent's monkey patch keeps minikafka's threads from running, because {reason}: call "
        "patch_all() first, without arguments, and use asyncio's own event loop; or apply no patch"
    )
