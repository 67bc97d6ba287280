"""Limits the time for which the exit of a worker's process waits for what handlers have left.

`asyncio.run` waits for the loop's executor, and the interpreter for all executors, for threads that
are not daemons, and for the children of multiprocessing. No thread can be cancelled, so one that
hangs would keep the process alive. At the limit, a signal interrupts the wait as Ctrl-C does:
`atexit` still runs, and the exit status stays. The time counts only once the program exits.
"""

import asyncio
import atexit
import logging
import signal
import sys
import threading
from typing import Final

from ..client.lifecycle.threads import start_thread
from ..hosting.system.signals import CAN_SEND_SIGNALS, SIGURG, signal_thread

MIN_WAIT_S: Final = 5.0
REPEAT_S: Final = 0.1
"""Python misses a signal that comes just before it blocks."""

log = logging.getLogger("minikafka.client.lifecycle.exit_limit")


def limit_exit(limit_s: float) -> None:
    """Let the exit wait for this time, and at least MIN_WAIT_S; call it in the main thread's loop.

    A program that continues notices nothing, except that the loop has a new default executor.
    """
    from concurrent.futures import ThreadPoolExecutor  # This import fails after the main thread.

    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor())
    if not CAN_SEND_SIGNALS:
        return
    handler = signal.getsignal(SIGURG)  # Hardly any program uses this signal.
    if isinstance(handler, _ExitLimit):
        handler.limit_s = limit_s
    elif handler is signal.SIG_DFL:
        signal.signal(SIGURG, _ExitLimit(limit_s))


class _ExitLimit:
    """Watches the exit from a thread, and handles the signal that this thread sends."""

    def __init__(self, limit_s: float) -> None:
        from concurrent.futures import ThreadPoolExecutor

        self.limit_s = limit_s
        self._is_over = False
        self._is_past_threads = threading.Event()
        atexit.register(self._is_past_threads.set)  # It runs before those of the program.
        # The exit begins with the end of idle executors. It has no other public sign.
        self._executor = ThreadPoolExecutor(1)
        self._idle_thread = self._executor.submit(threading.current_thread).result()
        start_thread(self._watch, "minikafka exit")

    def __call__(self, *_: object) -> None:
        if self._is_over and not self._is_past_threads.is_set():
            raise TimeoutError("the program exits, although some of its threads still run")

    def _watch(self) -> None:
        self._idle_thread.join()
        threading.Event().wait(max(self.limit_s, MIN_WAIT_S))
        if "multiprocessing" in sys.modules:
            from multiprocessing import active_children

            for child in active_children():
                log.warning("the program exits, and kills its child process %s", child.pid)
                child.kill()
        self._is_over = True
        while not self._is_past_threads.wait(REPEAT_S):
            signal_thread(threading.main_thread().ident or 0, SIGURG)
