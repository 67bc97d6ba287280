"""Limits the waits for a database, by leaving each connection to a thread of its own.

After a failover, an old connection may neither respond nor fail. Most drivers then wait for hours,
and cannot be interrupted. So a relay lets another thread call the driver. If a call is overdue, the
relay gets TimeoutError, and its next call uses a new thread with a new connection. The old thread
closes its connection and ends if the driver ever returns.

An overdue transaction may still commit later. That is safe, because each change of the relay names
the hold or the lease that it expects, and only rows that were sent are deleted.
"""

import contextlib
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextvars import copy_context
from typing import Any, Final

from ...hosting.real_time import monotonic_s
from ...hosting.system.threads import ThreadQueue

RESPONSE_S: Final = 20.0
"""The limit for connecting and for each statement. A long transaction may take more in all."""


class ConnectionThread(threading.Thread):
    """Makes the database calls of one other thread, so that the caller can time out.

    After a timeout, the caller abandons this thread and its connection.
    """

    def __init__(self, close: Callable[[], None], follows_timeout: bool = False) -> None:
        """Create a thread for database calls, so that their caller can time out.

        The thread calls `close` when it ends; `follows_timeout` if it replaces one that hung.
        """
        super().__init__(name="minikafka connection", daemon=True)
        self.follows_timeout = follows_timeout
        self.is_abandoned = False
        self._close = close
        self._calls = ThreadQueue[tuple[Callable[[], Any], Future[Any]] | None]()
        self._caller_context = copy_context()
        self._deadline_s = 0.0

    def call[T](self, function: Callable[[], T]) -> T:
        """Run a function in this thread, and return its result or raise its error.

        Raises TimeoutError if the database does not respond for RESPONSE_S.
        """
        result = Future[T]()
        self.note_progress()
        self._calls.put((function, result))
        while not wait([result], self._deadline_s - monotonic_s()).done:
            if monotonic_s() >= self._deadline_s:
                self.abandon()
                raise TimeoutError(
                    f"the database has not responded for {RESPONSE_S:g} s, so the next try uses a "
                    "new connection"
                )
        return result.result()

    def note_progress(self) -> None:
        """Restart the time limit of the running call, because another statement begins."""
        self._deadline_s = monotonic_s() + RESPONSE_S

    def abandon(self) -> None:
        """Let the thread end after its present call."""
        self.is_abandoned = True
        self._calls.put(None)

    def run(self) -> None:
        """Make the queued database calls, one after the other, in this thread."""
        for function, result in iter(self._calls.get, None):
            try:
                result.set_result(self._caller_context.run(function))
            except BaseException as error:  # noqa: BLE001 - the caller raises it
                result.set_exception(error)
        with contextlib.suppress(Exception):
            self._caller_context.run(self._close)


def current_connection_thread() -> ConnectionThread | None:
    """Return the current thread if it is a `ConnectionThread`; otherwise None."""
    thread = threading.current_thread()
    return thread if isinstance(thread, ConnectionThread) else None
