"""The threads of the blocking clients, also where gevent has made each thread a greenlet.

All greenlets share one thread of the operating system, and one runs until it waits. uvloop would
wait in C and stop them all, so GreenLoop waits in gevent's selector. asyncio keeps its running loop
and task for each thread of the operating system: this loop hides itself while it waits. Otherwise
all other greenlets would seem to run in it, and could use neither `asyncio.run` nor Django's ORM.
While it runs, it hides their loop and task, because asyncio starts no task inside another.
"""

# pyright: reportPrivateUsage=false

import _thread
import asyncio
import contextvars
import os
import selectors
import socket
import threading
from asyncio import _enter_task, _get_running_loop, _leave_task, _set_running_loop
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from typing import Any

from ...hosting.system.sockets import SelectorLoop, new_loop
from ...hosting.system.threads import are_threads_green, has_gevent_threads


def new_thread(function: Callable[[], object], name: str) -> threading.Thread:
    """Create a daemon thread without the caller's context variables, such as a request's tenant.

    A free-threaded build would pass them on.
    """
    return threading.Thread(target=function, name=name, daemon=True, context=contextvars.Context())


def start_thread(function: Callable[[], object], name: str) -> None:
    """Start a daemon thread. A greenlet starts without a wait, in which others would run."""
    if are_threads_green():
        _thread.start_new_thread(function, ())
    else:
        new_thread(function, name).start()


async def in_thread[Result](function: Callable[[], Result]) -> Result:
    """Like `asyncio.to_thread`, which refuses to work once the main thread has ended."""
    outcome: Future[Result] = Future()
    outcome.set_running_or_notify_cancel()
    context = contextvars.copy_context()

    def call() -> None:
        try:
            outcome.set_result(context.run(function))
        except BaseException as error:  # noqa: BLE001 - the waiting task raises it
            outcome.set_exception(error)

    start_thread(call, "minikafka call")
    return await asyncio.wrap_future(outcome)


class PlainLoop(SelectorLoop):
    """An event loop that also works after the main thread has ended."""

    async def getaddrinfo(self, host: Any, port: Any, **options: Any) -> Any:
        """Resolve a name without asyncio's pool of threads, which waits for each to start."""
        return await in_thread(partial(socket.getaddrinfo, host, port, **options))


class GreenLoop(PlainLoop):
    """An event loop that lets other greenlets run while it waits."""

    def __init__(self) -> None:
        """Use the selector that gevent has installed."""
        selector = selectors.DefaultSelector()
        self._select = selector.select
        selector.select = self._select_hidden
        self._process_id = os.getpid()
        self._other_loop: asyncio.AbstractEventLoop | None = None
        self._other_task: asyncio.Task[Any] | None = None
        super().__init__(selector)

    def run_forever(self) -> None:
        """Run; pass on what a signal handler raises here, as gevent does for any greenlet."""
        self._hide_others()
        try:
            super().run_forever()
        except (KeyboardInterrupt, SystemExit) as error:
            if threading.current_thread() is threading.main_thread():
                raise
            start_thread(partial(_raise, error), "minikafka signal")
        finally:
            self._show_others()

    def _select_hidden(self, timeout: float | None = None) -> Any:
        self._show_others()
        try:
            ready = self._select(timeout)
            if os.getpid() != self._process_id:
                # Greenlets survive a fork. This one must not use the sockets of the parent.
                threading.Event().wait()
            return ready
        finally:
            self._hide_others()
            _set_running_loop(self)

    def _hide_others(self) -> None:
        loop = self._other_loop = _get_running_loop()
        task = self._other_task = asyncio.current_task(loop) if loop else None
        if loop and task:
            _leave_task(loop, task)
        _set_running_loop(None)

    def _show_others(self) -> None:
        _set_running_loop(self._other_loop)
        if self._other_loop and self._other_task:
            _enter_task(self._other_loop, self._other_task)


def new_main_loop() -> asyncio.AbstractEventLoop:
    """Create the event loop of a command, after it has imported the application."""
    return GreenLoop() if has_gevent_threads() else new_loop()


def _raise(error: BaseException) -> None:
    raise error
