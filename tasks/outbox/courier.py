"""The courier: a thread that sends a process's own outbox rows right after their commit.

It is only a shortcut. Workers poll the table, and send whatever it drops.
"""

import atexit
import contextlib
import os
import sys
from functools import partial
from queue import Empty
from typing import Any, Final

from ...client.blocking.background_loop import background_loop
from ...client.lifecycle.process_end import at_end_of_child
from ...client.lifecycle.threads import new_thread
from ...hosting.system.threads import ThreadQueue
from .relay import BATCH_ROWS, Relay
from .store import Entry

MAX_WAITING: Final = 10_000
IDLE_S: Final = 30.0
"""After this time without a row, the thread closes its connection to the database."""
STOP_TIMEOUT_S: Final = 3.0


class Courier:
    """A background thread that sends a process's new outbox rows when their transaction ends.

    So the jobs need not wait until a worker polls the table.
    """

    def __init__(self, relay: Relay) -> None:
        """Prepare to send newly committed outbox rows in a thread, which `start` starts."""
        self._relay = relay
        self._inboxes: dict[int, ThreadQueue[Entry | None]] = {}
        """The rows to send, by process id, since a fork copies no thread. None ends the thread."""

    def start(self) -> None:
        """Start this process's sending thread, unless it runs already or uWSGI could suspend it."""
        if _could_freeze():
            return
        inbox, process_id = ThreadQueue[Entry | None](), os.getpid()
        if self._inboxes.setdefault(process_id, inbox) is not inbox:
            return
        thread = new_thread(partial(self._deliver, inbox), "minikafka courier")

        def stop() -> None:
            """At exit, let the thread finish: rows that are sent but not deleted would repeat."""
            if os.getpid() == process_id:
                inbox.put(None)
                thread.join(STOP_TIMEOUT_S)

        with contextlib.suppress(RuntimeError):  # The system has no thread left, or Python exits.
            thread.start()
            background_loop()  # Its clients close at exit, after the handlers that come later.
            atexit.register(stop)
            at_end_of_child(stop)

    def put(self, entry: Entry) -> None:
        """Ask the thread to send an outbox row; if too many wait, leave the row to the workers.

        This never blocks, so an event loop or the garbage collector may call it.
        """
        inbox = self._inboxes.get(os.getpid())
        if inbox is not None and inbox.qsize() < MAX_WAITING:
            inbox.put(entry)

    def _deliver(self, inbox: ThreadQueue[Entry | None]) -> None:
        taken: list[Entry | None] = []
        with self._relay.database.with_time_limit():
            while None not in taken:
                try:
                    taken = [inbox.get(timeout=IDLE_S)]
                except Empty:
                    self._relay.close()
                    taken = [inbox.get()]
                taken += [inbox.get() for _ in range(min(inbox.qsize(), BATCH_ROWS - 1))]
                self._relay.hand_over([each for each in taken if each is not None])
            self._relay.close()


def _could_freeze() -> bool:
    """Return whether uWSGI could stop a thread in a transaction, whose locks would then stay.

    Without its option `enable-threads`, other threads run only during a request. And it forks its
    workers without Python's hooks, so each would inherit the locks of a thread in the master.
    """
    uwsgi: Any = sys.modules.get("uwsgi")
    return hasattr(uwsgi, "has_threads") and not (uwsgi.has_threads and uwsgi.worker_id())
