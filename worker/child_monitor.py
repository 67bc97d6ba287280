"""A second pipe to a handler's process, which also works while that is idle or its handler hangs.

    ChildMonitor, in the worker                 report_to_parent, in the child
                   ◀── state of the lifespan ──   at each change
      at a timeout ───────────────────────────▶
                   ◀─── stack of the handler ──   from a thread of its own

That thread cannot run while C code holds the GIL, as a regular expression does. A signal could show
the stack even then, but the application may use any signal for its own purposes.
"""

import contextlib
import threading
from multiprocessing.connection import Connection
from queue import Empty
from typing import Final

from ..hosting.system.threads import ThreadQueue
from .lifespan_state import LifespanState, LifespanWatch
from .stacks import stack_in_child

RESPONSE_S: Final = 1.0
NO_STACK: Final = (
    "The handler's process did not respond, so its stack is unknown. It may be in C code that "
    "holds the GIL, such as a regular expression."
)


class ChildMonitor:
    """Reads the reports of one child in a thread, which ends with the child."""

    def __init__(self, connection: Connection) -> None:
        """Start the thread."""
        self.lifespan = LifespanState()
        self._last_problem = ""
        self._connection = connection
        self._stacks = ThreadQueue[str]()
        self._reader = threading.Thread(target=self._read, name="minikafka-monitor", daemon=True)
        self._reader.start()

    def last_problem(self) -> str:
        """After the child's exit, return why its lifespan was closed; empty if it was not."""
        self._reader.join(RESPONSE_S)
        return self._last_problem

    def last_stack(self) -> str:
        """Return the stack of the child's handler, or why there is none; empty after its exit."""
        with contextlib.suppress(OSError, Empty):
            self._connection.send(None)
            return self._stacks.get(timeout=RESPONSE_S)
        return NO_STACK if self._reader.is_alive() else ""

    def _read(self) -> None:
        with contextlib.suppress(EOFError, OSError):
            while self._connection.poll(None):
                if isinstance(report := self._connection.recv(), LifespanState):
                    self.lifespan, self._last_problem = report, report.problem
                else:
                    self._stacks.put(report)
        # A dead child must not keep the worker paused, because only the next job replaces it.
        self.lifespan = self.lifespan._replace(problem="")


def report_to_parent(connection: Connection) -> LifespanWatch:
    """In the child: answer a request for the stack, and return a watch that informs the parent."""
    lock = threading.Lock()

    def send(report: LifespanState | str) -> None:
        with lock, contextlib.suppress(OSError):
            connection.send(report)

    def answer() -> None:
        with contextlib.suppress(EOFError, OSError):
            connection.poll(None)  # Unlike `recv`, this lets other greenlets run under gevent.
            send(stack_in_child())

    threading.Thread(target=answer, name="minikafka-monitor", daemon=True).start()
    return LifespanWatch(send)
