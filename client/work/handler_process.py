"""Runs a handler in another process, which can be killed, and may crash, without harm.

    thread of the worker                    child
      start ────────────────────────────▶     unpickles the handler
                ◀──────────── ready ──────
      record ───────────────────────────▶     handler(record)
                ◀── result or failure ──

If a child exits before it responds, the attempt has failed, and a new child is started for the
next. A child that exceeds the timeout is killed. When the parent exits, for any reason, the child
ends too.

If the first child cannot start, the program is probably wrong, and the worker stops. If a later one
cannot, the cause is probably an outage, for example of a database that the child connects to. The
thread then tries again with a backoff, and takes no record until it has a child.

Each child leads a process group, which has the processes that the handler starts. When a child is
killed or crashes, the whole group is killed, so that no part of an attempt runs beside the next.
The group has its own session: a terminal would stop a background group that uses it.

Children are spawned, not forked: a fork would copy the parent's connections, and locks held by
threads that do not exist in the child. So another Python process must be able to import the
handler, and to import the main script without starting its work (`if __name__ == "__main__"`).
"""

import contextlib
import logging
import multiprocessing
import os
import pickle
import signal
import threading
from multiprocessing.connection import Connection, Pipe, wait
from multiprocessing.context import SpawnProcess
from multiprocessing.process import BaseProcess
from multiprocessing.util import Finalize
from typing import Any, Final, cast

from ...hosting.system.processes import CAN_FORK, kill_group_of, lead_group, register_at_fork
from ...hosting.system.signals import STOP_SIGNALS
from ..lifecycle.signals import OwnHandler
from ..record import ConsumerRecord
from .calls import HANDLER_THREADS, Ask, HandlerCall
from .failure_report import FailureReport, drop_frames, report_of
from .handler import (
    CannotStartHandler,
    Decision,
    Handler,
    HandlerDied,
    HandlerFailed,
    HandlerTimeout,
    NotStarted,
    decision_of,
)

log = logging.getLogger("minikafka.client.worker")

START_TIMEOUT_S: Final = 60.0
START_ATTEMPTS: Final = 3
START_BACKOFF_S: Final = 0.5
START_BACKOFF_MAX_S: Final = 15.0
END_TIMEOUT_S: Final = 5.0
CRASH_TIMEOUT_S: Final = 1.0
"""How long to wait for a child to exit after it has closed the pipe.

The wait is limited, because processes that the child has started can hide its exit.
"""

PROCESS_NAME: Final = "minikafka-handler"

_CONTEXT: Final = multiprocessing.get_context("spawn")
_LOCK: Final = threading.Lock()
"""Held while a child is started or reaped, which is not safe in several threads at once."""

Failure = tuple[FailureReport, Decision | None]
"""An exception of the handler as text, and the Retry, Reject or the like that it stands for."""
CallResult = tuple[object, Failure | None]
"""The handler's result, if the worker needs it, and its failure."""


def require_picklable(handler: Handler) -> None:
    """Raise TypeError for a handler that another process cannot import.

    Raises RuntimeError in a child whose main script starts a worker when it is imported: the child
    would join the group as another member, while its parent waits for it.
    """
    if multiprocessing.current_process().name == PROCESS_NAME:
        raise RuntimeError(
            "a handler process imported the main script, which started the worker again: "
            "start the worker only under `if __name__ == '__main__':`"
        )
    try:
        pickle.dumps(handler)
    except (pickle.PicklingError, AttributeError, TypeError) as error:
        raise TypeError(
            f"another process cannot import this handler: {error}; with "
            "concurrency=Processes(...), use a module-level function, not a lambda or a nested "
            "function"
        ) from error


def _kill_group(process: BaseProcess) -> None:
    """Kill a child, and the processes that its handler has started."""
    process.kill()  # It may not have its own group yet.
    if process.pid is not None:
        kill_group_of(process.pid)


class HandlerProcess:
    """Calls a handler in a child process, which is replaced when it exits; for one thread."""

    def __init__(
        self,
        handler: Handler,
        timeout_s: float | None,
        *,
        needs_results: bool = False,
        max_calls: int | None = None,
    ) -> None:
        """Start the child, so that the start does not count against the first record's timeout."""
        self._handler = handler
        self._timeout_s = timeout_s
        self._needs_results = needs_results
        self._max_calls = max_calls
        self._call_count = 0
        self._child: tuple[SpawnProcess, Connection] | None = None
        self._kill: Finalize
        """Kills the child's group, once. At exit, multiprocessing calls it before it waits."""
        self._is_ready = False
        self._is_busy = False
        self._has_ever_started = False
        self._backoff_s = 0.0
        """The wait before the next start of a child; 0 unless the last start has failed."""
        self._abandoned = threading.Event()
        self.start_error: CannotStartHandler | None = None
        try:
            self._send(None)
        except CannotStartHandler as error:  # The first call tries again.
            self.start_error = error

    def __call__(
        self,
        record: ConsumerRecord,
        attempt: int = 1,
        timeout_s: float | None = None,
        ask: Ask | None = None,
    ) -> object:
        """Process a record in the child and return the result; raises the exceptions in `handler`.

        The result is None unless `needs_results` is set. After NotStarted, call `prepare_next`.
        """
        timeout_s = timeout_s or self._timeout_s
        connection = self._send(pickle.dumps((record, attempt)), ask)
        self._is_busy = True
        self._call_count += 1
        try:
            if self._abandoned.is_set():  # while the record was being sent
                self._kill()
            if not connection.poll(timeout_s):
                self._end(grace_s=0)
                raise HandlerTimeout(f"timed out after {timeout_s} s")
            result, failure = cast("CallResult", connection.recv())
        except (EOFError, OSError):
            status = self._end(grace_s=CRASH_TIMEOUT_S)
            raise HandlerDied(f"the handler's process exited with {status}") from None
        finally:
            self._is_busy = False
        if failure is not None:
            report, decision = failure
            error = HandlerFailed(report.error)
            error.add_note(report.traceback)
            error.traceback, error.decision = report.traceback, decision
            raise error
        return result

    def prepare_next(self) -> None:
        """Replace a child that has made `max_calls` calls, or that could not start.

        This blocks until the new child is ready, or until `abandon` is called.
        """
        if self._call_count != self._max_calls and not self._backoff_s:
            return
        self._end()
        with contextlib.suppress(CannotStartHandler):  # The next call raises it again.
            while self._child is None and not self._abandoned.wait(self._backoff_s):
                with contextlib.suppress(NotStarted):
                    self._send(None)

    def abandon(self) -> None:
        """From another thread: kill the child if it processes a record, and start no new one."""
        self._abandoned.set()
        if self._is_busy:
            self._kill()

    def close(self) -> None:
        """Stop the child, which is idle."""
        self._end()

    def _send(self, data: bytes | None, ask: Ask | None = None) -> Connection:
        """Send `data` to the child, and return its pipe; first start a new child if there is none.

        `ask` is called just before sending. With None as `data`, this only waits until the child is
        ready. Raises CannotStartHandler if the first child exits START_ATTEMPTS times, and
        NotStarted if a later one does not start.
        """
        status = ""
        for _ in range(START_ATTEMPTS):
            try:
                _, connection = self._child or self._start()
                if not self._is_ready:
                    self._wait_until_ready(connection)
                if ask is not None:  # Only now, because a new child may take long to start.
                    ask()
                if data is not None:
                    connection.send_bytes(data)
                return connection
            except (EOFError, OSError) as error:
                status = self._end() or str(error)
                if self._has_ever_started and not self._is_ready:
                    self._back_off(status)
                    raise NotStarted from None
        raise CannotStartHandler(
            f"the handler process exited {START_ATTEMPTS} times before it got a record, the last "
            f"time with {status}; see its output on stderr"
        )

    def _back_off(self, status: str) -> None:
        self._backoff_s = min(2 * self._backoff_s or START_BACKOFF_S, START_BACKOFF_MAX_S)
        log.warning(
            "a new handler process did not start (%s), trying again in %.1f s; see its output on "
            "stderr",
            *(status, self._backoff_s),
        )

    def _wait_until_ready(self, connection: Connection) -> None:
        if not connection.poll(START_TIMEOUT_S):
            raise EOFError
        connection.recv()
        if self._backoff_s:
            log.info("a new handler process has started")
        self._is_ready = self._has_ever_started = True
        self._backoff_s = 0.0

    def _start(self) -> tuple[SpawnProcess, Connection]:
        self._is_ready, self._call_count = False, 0
        ours, theirs = Pipe()
        process = _CONTEXT.Process(
            target=_serve,
            args=(theirs, self._handler, self._needs_results),
            name=PROCESS_NAME,
            daemon=False,  # A daemon may not start processes with multiprocessing.
        )
        try:
            with _LOCK:
                process.start()
        except OSError:
            raise
        except Exception as error:  # This process is a daemon, or pickling the handler has failed.
            raise CannotStartHandler(f"cannot start the handler process: {error}") from error
        finally:
            theirs.close()
        self._kill = Finalize(None, _kill_group, (process,), exitpriority=0)
        child = process, cast("Any", ours)  # On Windows, it has another class.
        self._child = child
        return child

    def _end(self, grace_s: float = END_TIMEOUT_S) -> str:
        """Close the pipe, and kill the child unless it exits within `grace_s`.

        Returns its exit status as text.
        """
        if self._child is None:
            return ""
        (process, connection), self._child = self._child, None
        connection.close()
        has_exited = wait([process.sentinel], grace_s)
        if self._is_busy or not has_exited:
            self._kill()
        self._kill.cancel()
        with _LOCK:
            process.join(END_TIMEOUT_S)
            code = process.exitcode
        return f"signal {-code}" if code is not None and code < 0 else f"exit status {code}"


def _ignore(signal_number: int) -> None:
    """Do nothing, as a signal handler."""


def _serve(connection: Connection, handler: Handler, needs_results: bool) -> None:
    """In the child: call the handler for each record from the pipe, until the pipe closes."""
    # The parent handles Ctrl-C, and the SIGTERM that systemd sends to all processes of a service:
    # it finishes the records in work. Programs that the handler starts would inherit SIG_IGN, and
    # then the handler could not terminate them.
    for number in STOP_SIGNALS:
        signal.signal(number, OwnHandler(_ignore))
    _lead_group(connection)
    HANDLER_THREADS.add(threading.current_thread())
    with connection, contextlib.closing(HandlerCall(handler)) as call:
        connection.send(None)
        while True:
            try:
                arguments = connection.recv_bytes()
            except EOFError:
                break
            connection.send_bytes(_outcome(call, arguments, needs_results))


def _outcome(call: HandlerCall, arguments: bytes, needs_results: bool) -> bytes:
    """In the child: call the handler with pickled arguments, and return the pickled CallResult."""
    try:
        result = call(*pickle.loads(arguments))  # noqa: S301 - from the parent
        return pickle.dumps((result if needs_results else None, None))
    except SystemExit:
        raise
    except BaseException as error:  # noqa: BLE001 - any exception is a failure of the record
        failure = report_of(error), decision_of(error)
        drop_frames(error)
        return pickle.dumps((None, failure))


def _lead_group(connection: Connection) -> None:
    """In the child: start a process group that ends with the parent."""

    def end_with_parent() -> None:
        if (parent := multiprocessing.parent_process()) is not None:
            parent.join()
            kill_group_of(os.getpid())

    lead_group()
    threading.Thread(target=end_with_parent, daemon=True).start()
    # If the handler's processes kept the pipe open, the parent would not notice a crash.
    if CAN_FORK:  # Otherwise none inherits it.
        os.set_inheritable(connection.fileno(), False)
        register_at_fork(after_in_child=connection.close)
