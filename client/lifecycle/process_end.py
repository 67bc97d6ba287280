"""The ways in which a process ends without `atexit`.

    a forked child of multiprocessing   calls os._exit after its function and its threads
    SIGTERM without a handler           ends the process at once; this is how a Pool ends its
                                        workers, and how uvicorn ends after a graceful shutdown

Nothing can run after SIGKILL or the program's own os._exit.
"""

import asyncio
import contextlib
import logging
import signal
import sys
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, Final

from ...hosting.system.processes import register_at_fork
from ...hosting.system.threads import are_threads_green
from .lifetime import END_S
from .signals import OwnHandler, end_by
from .threads import start_thread

LOOP_WAIT_S: Final = END_S + 1
"""How long SIGTERM waits for an event loop."""

type Deliver = Callable[[], Coroutine[Any, Any, None]]
type End = Callable[[bool], bool]
"""Gets whether the caller is a signal handler; returns False if that must not wait any longer."""

log = logging.getLogger(__name__)


def at_end_of_child(end: Callable[[], object]) -> None:
    """Call `end` last, if this process is a forked child of multiprocessing, or becomes one."""
    if "multiprocessing.util" not in sys.modules:
        return
    from multiprocessing import get_start_method, parent_process, util

    def finalize() -> None:
        if parent_process() is None or get_start_method(allow_none=True) == "spawn":
            return
        if _other_threads():  # Python waits for them later, and then also for this new one.
            threading.Thread(target=_after_other_threads, args=(end,), daemon=False).start()
        else:
            end()

    def register(_: object) -> None:
        util.Finalize(None, finalize, exitpriority=-sys.maxsize)

    register(None)
    # The child of a fork server imports the main module, and then drops all finalizers.
    util.register_after_fork(end, register)


def _other_threads() -> list[threading.Thread]:
    """Return the threads that keep the process alive, except the main one and the caller."""
    ours = (threading.main_thread(), threading.current_thread())
    return [each for each in threading.enumerate() if not each.daemon and each not in ours]


def _after_other_threads(end: Callable[[], object]) -> None:
    while threads := [each for each in _other_threads() if each.is_alive()]:
        threads[0].join()
    end()


class SigtermHandler:
    """Lets producers deliver before SIGTERM ends the process, unless the program handles it.

    Python runs a handler only between instructions, so a call into C delays the end of the process.
    Therefore this one is set only while it has users, and a forked child does not inherit it.
    """

    def __init__(self) -> None:
        """Create one for each process; it has no effect before it has a user."""
        self._blocking: dict[object, End] = {}
        self._in_loop: dict[object, tuple[asyncio.AbstractEventLoop, Deliver]] = {}
        self._deliveries: dict[object, Future[None]] = {}
        """The users of the main thread's loop for which a signal waits."""
        self._handler = OwnHandler(self._on_signal)
        register_at_fork(after_in_child=self._forget)

    def add(self, user: object, end: End) -> None:
        """Call `end` after the signal; only the main thread can set the handler for that."""
        self._blocking[user] = end
        self._set()

    def add_in_loop(self, user: object, deliver: Deliver) -> None:
        """Run `deliver` in the caller's loop after the signal, if this is the main thread.

        The process ends when all such users are discarded, or after LOOP_WAIT_S.
        """
        if threading.current_thread() is threading.main_thread():
            self._in_loop[user] = asyncio.get_running_loop(), deliver
            self._set()
            if self._deliveries:  # The signal has already come.
                self._deliver(user)

    def discard(self, user: object) -> None:
        """Remove the handler after its last user, if this is the main thread."""
        self._blocking.pop(user, None)
        self._in_loop.pop(user, None)
        if self._deliveries.pop(user, None) and not self._deliveries:
            self._terminate()
        if self._is_set and not self._blocking and not self._in_loop:
            _set_handler(signal.SIG_DFL)

    def _on_signal(self, _number: int) -> None:
        if not self._is_set:
            return  # The program's later handler has called the previous one.
        _set_handler(signal.SIG_DFL)  # The next signal ends the process at once.
        for user in list(self._in_loop):
            self._deliver(user)
        if self._deliveries:  # The loop needs this thread, but the program may keep it.
            start_thread(self._terminate_without_loop, "minikafka end")
        elif are_threads_green():  # This may be gevent's scheduler, which cannot wait.
            start_thread(self._terminate, "minikafka end")
        else:
            self._terminate(is_in_handler=True)

    def _deliver(self, user: object) -> None:
        loop, deliver = self._in_loop[user]
        if loop.is_running():
            self._deliveries[user] = asyncio.run_coroutine_threadsafe(deliver(), loop)
        else:  # The program is between two calls of `run_until_complete`.
            with contextlib.closing(deliver()) as delivering, contextlib.suppress(RuntimeError):
                loop.run_until_complete(delivering)  # unless it is closed, or another loop runs

    def _terminate_without_loop(self) -> None:
        threading.Event().wait(LOOP_WAIT_S)
        if self._deliveries:
            log.error("SIGTERM while the event loop is blocked: its producers may lose records")
            self._terminate()

    def _terminate(self, is_in_handler: bool = False) -> None:
        """End the process, or leave that to a thread if the interrupted code has to continue."""
        with contextlib.ExitStack() as finish:
            finish.callback(end_by, signal.SIGTERM)
            if not all(end(is_in_handler) for end in set(self._blocking.values())):
                start_thread(self._terminate, "minikafka end")
                finish.pop_all()

    def _set(self) -> None:
        if signal.getsignal(signal.SIGTERM) is signal.SIG_DFL and not self._deliveries:
            _set_handler(self._handler)

    @property
    def _is_set(self) -> bool:
        return signal.getsignal(signal.SIGTERM) is self._handler

    def _forget(self) -> None:
        self._blocking.clear()
        self._in_loop.clear()
        self._deliveries.clear()


def _set_handler(handler: OwnHandler | signal.Handlers) -> None:
    with contextlib.suppress(ValueError):  # Only the main thread may.
        signal.signal(signal.SIGTERM, handler)


sigterm: Final = SigtermHandler()
