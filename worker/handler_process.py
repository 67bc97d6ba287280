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
thread then tries again with a backoff, and takes no record until it has a child. It also takes
none while its child enters a lifespan again (lifespan_state). A deleted working directory never
returns, so the worker stops for that, and its supervisor starts it in the new one.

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
import sys
import threading
from multiprocessing.connection import Connection, Pipe, wait
from multiprocessing.context import SpawnProcess
from multiprocessing.process import BaseProcess
from multiprocessing.util import Finalize
from typing import Any, Final, cast

from ..client.lifecycle.signals import OwnHandler
from ..client.network.retry_log import KnownBrokers, inherit_brokers, known_brokers
from ..client.record import ConsumerRecord
from ..hosting.failure_report import FailureReport, describe, drop_frames, report_of
from ..hosting.real_time import monotonic_s
from ..hosting.system.processes import (
    CAN_FORK,
    kill_group_of,
    lead_group,
    make_pipe_blocking,
    register_at_fork,
)
from ..hosting.system.signals import STOP_SIGNALS
from ..hosting.system.threads import are_threads_green
from .calls import HANDLER_THREADS, Ask, HandlerCall
from .child_monitor import ChildMonitor, report_to_parent
from .handler import (
    CannotStartHandler,
    Decision,
    Handler,
    HandlerDied,
    HandlerFailed,
    HandlerTimeout,
    NotStarted,
    decision_of,
    is_output,
)
from .lifespan_state import WATCH, LifespanState, LifespanWatch, attach_state, next_wait_s

log = logging.getLogger("minikafka.client.worker")

START_TIMEOUT_S: Final = 60.0
START_ATTEMPTS: Final = 3
CHECK_LIFESPAN_S: Final = 0.05
END_TIMEOUT_S: Final = 5.0
CRASH_TIMEOUT_S: Final = 1.0
"""How long to wait for a child to exit after it has closed the pipe.

The wait is limited, because processes that the child has started can hide its exit.
"""

PROCESS_NAME: Final = "minikafka-handler"

_CONTEXT: Final = multiprocessing.get_context("spawn")
_LOCK: Final = threading.Lock()
"""Held while a child is started or reaped, which is not safe in several threads at once."""

type Failure = tuple[FailureReport, Decision | None, LifespanState]
"""An exception as text, the Retry or the like that it stands for, and the lifespan at that time."""
type CallResult = tuple[object, Failure | None] | None
"""The handler's result, if the worker needs it, and its failure; None if the lifespan is closed."""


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


def _new_pipe() -> tuple[Any, Any]:  # On Windows, the ends have another class.
    """Return the two ends of a pipe whose reads wait, also with the sockets of gevent."""
    ends = Pipe()
    for end in ends:
        make_pipe_blocking(end.fileno())
    return ends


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
        self._monitor: ChildMonitor | None = None
        self._failed_start: LifespanState | None = None
        self._is_ready = False
        self._is_busy = False
        self._has_ever_started = False
        self._backoff_s = 0.0
        """The wait before the next start of a child; 0 unless the last start has failed."""
        self._abandoned = threading.Event()
        self.start_error: CannotStartHandler | None = None
        self.lasting_error: CannotStartHandler | None = None
        """Why no child can ever start again, if that is so."""
        try:
            self._send(None)
        except CannotStartHandler as error:  # The first call tries again.
            self.start_error = error

    @property
    def lifespan(self) -> LifespanState:
        """The state of the child's lifespan; it counts as closed while no new child can start."""
        return self._failed_start or (self._monitor.lifespan if self._monitor else LifespanState())

    def __call__(
        self,
        record: ConsumerRecord,
        attempt: int = 1,
        timeout_s: float | None = None,
        ask: Ask | None = None,
    ) -> object:
        """Process a record in the child and return the result; raises the exceptions in `handler`.

        Without `needs_results`, a result other than records is replaced by None. After NotStarted,
        call `prepare_next`.
        """
        if self._child and self.lifespan.problem:  # The child may be too busy with it to refuse.
            raise NotStarted
        timeout_s = timeout_s or self._timeout_s
        connection = self._send(pickle.dumps((known_brokers(), record, attempt)), ask)
        self._is_busy = True
        try:
            if self._abandoned.is_set():  # while the record was being sent
                self._kill()
            # `poll` is slow. But unlike `recv`, it lets other greenlets run under gevent.
            if (timeout_s is not None or are_threads_green()) and not connection.poll(timeout_s):
                raise attach_state(self._time_out(timeout_s), self.lifespan)
            response = cast("CallResult", connection.recv())
        except EOFError, OSError:
            status = self._end(grace_s=CRASH_TIMEOUT_S)
            raise HandlerDied(f"the handler's process exited with {status}") from None
        finally:
            self._is_busy = False
        if response is None:
            raise NotStarted
        self._call_count += 1
        result, failure = response
        if failure is not None:
            report, decision, lifespan = failure
            error = HandlerFailed(report.error)
            error.add_note(report.traceback)
            error.traceback, error.decision = report.traceback, decision
            raise attach_state(error, lifespan)
        return result

    def _time_out(self, timeout_s: float | None) -> HandlerTimeout:
        """Kill the child, and return an error that tells where its handler was."""
        error = HandlerTimeout(f"timed out after {timeout_s} s")
        if self._monitor and (stack := self._monitor.last_stack()):
            error.add_note(stack)
        self._end(grace_s=0)
        return error

    def prepare_next(self) -> None:
        """Replace a child that has made `max_calls` calls, or that could not start.

        This blocks until a child is ready and its lifespan is open, or until `abandon` is called.
        """
        if self._call_count == self._max_calls or self._backoff_s:
            self._replace_child()
        while self.lasting_error or (self._child and self.lifespan.problem):
            if self._abandoned.wait(CHECK_LIFESPAN_S):
                break

    def _replace_child(self) -> None:
        self._end()
        with contextlib.suppress(CannotStartHandler):  # The next call raises it again.
            while not (self._child or self.lasting_error or self._abandoned.wait(self._backoff_s)):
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
                if _is_working_directory_deleted():
                    raise self._give_up() from None
                if self._has_ever_started and not self._is_ready:
                    self._back_off(status)
                    raise NotStarted from None
        raise CannotStartHandler(
            f"the handler process exited {START_ATTEMPTS} times before it got a record, the last "
            f"time with {status}; see its output on stderr"
        )

    def _give_up(self) -> Exception:
        """Note that the working directory is gone, and return the error for the current call."""
        error = CannotStartHandler(
            "no handler process can start, because the working directory was deleted or replaced"
        )
        if not self._has_ever_started:
            return error
        log.error("%s; the worker stops after its running handlers, and needs a restart", error)
        self.lasting_error = error
        return NotStarted()

    def _back_off(self, status: str) -> None:
        self._backoff_s = next_wait_s(self._backoff_s)
        cause = self._monitor.last_problem() if self._monitor else ""
        self._failed_start = LifespanState(
            f"a new handler process did not start: {cause or status}",
            self._failed_start.failing_since_s if self._failed_start else monotonic_s(),
        )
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
        self._backoff_s, self._failed_start = 0.0, None

    def _start(self) -> tuple[SpawnProcess, Connection]:
        self._is_ready, self._call_count = False, 0
        ours, theirs = _new_pipe()
        our_reports, their_reports = _new_pipe()
        process = _CONTEXT.Process(
            target=_serve,
            args=(theirs, their_reports, self._handler, self._needs_results, known_brokers()),
            name=PROCESS_NAME,
            daemon=False,  # A daemon may not start processes with multiprocessing.
        )
        try:
            self._monitor = ChildMonitor(our_reports)
            with _LOCK:
                process.start()
        except OSError:
            raise
        except Exception as error:  # This process is a daemon, or pickling the handler has failed.
            raise CannotStartHandler(f"cannot start the handler process: {error}") from error
        finally:
            theirs.close()
            their_reports.close()
        self._kill = Finalize(None, _kill_group, (process,), exitpriority=0)
        child = process, ours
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
        _drop_live_gauges(process)
        return f"signal {-code}" if code is not None and code < 0 else f"exit status {code}"


def _is_working_directory_deleted() -> bool:
    try:
        os.getcwd()
    except OSError as error:
        return isinstance(error, FileNotFoundError)
    return False


def _drop_live_gauges(process: BaseProcess) -> None:
    """Tell prometheus_client that a child has exited, if the worker exports its metrics."""
    library = sys.modules.get("prometheus_client.multiprocess")
    if library is not None and os.environ.get("PROMETHEUS_MULTIPROC_DIR"):
        with contextlib.suppress(OSError):
            library.mark_process_dead(process.pid)


def _ignore(signal_number: int) -> None:
    """Do nothing, as a signal handler."""


def _serve(
    connection: Connection,
    reports: Connection,
    handler: Handler,
    needs_results: bool,
    brokers: KnownBrokers,
) -> None:
    """In the child: call the handler for each record from the pipe, until the pipe closes."""
    # The parent handles Ctrl-C, and the SIGTERM that systemd sends to all processes of a service:
    # it finishes the records in work. Programs that the handler starts would inherit SIG_IGN, and
    # then the handler could not terminate them.
    for number in STOP_SIGNALS:
        signal.signal(number, OwnHandler(_ignore))
    _lead_group(connection, reports)
    inherit_brokers(brokers)
    HANDLER_THREADS.add(threading.current_thread())
    WATCH.set(watch := report_to_parent(reports))
    try:
        call = HandlerCall(handler)
    except BaseException as error:
        watch.update(LifespanState(describe(error), monotonic_s()))
        raise
    with connection, contextlib.closing(call):
        connection.send(None)
        while True:
            call.run_loop_until_readable(connection)
            try:
                arguments = connection.recv_bytes()
            except EOFError:
                break
            connection.send_bytes(_outcome(call, watch, arguments, needs_results))


def _outcome(
    call: HandlerCall, watch: LifespanWatch, arguments: bytes, needs_results: bool
) -> bytes:
    """In the child: call the handler with pickled arguments, and return the pickled CallResult."""
    if watch.state.problem:
        return pickle.dumps(None)
    try:
        brokers, record, attempt = pickle.loads(arguments)  # noqa: S301 - from the parent
        inherit_brokers(brokers)
        result = call(record, attempt)
        return pickle.dumps((result if needs_results or is_output(result) else None, None))
    except SystemExit:
        raise
    except BaseException as error:  # noqa: BLE001 - any exception is a failure of the record
        failure = report_of(error), decision_of(error), watch.take_state(error)
        drop_frames(error)
        return pickle.dumps((None, failure))


def _lead_group(*connections: Connection) -> None:
    """In the child: start a process group that ends with the parent."""

    def end_with_parent() -> None:
        if (parent := multiprocessing.parent_process()) is not None:
            parent.join()
            kill_group_of(os.getpid())

    lead_group()
    threading.Thread(target=end_with_parent, daemon=True).start()
    # If the handler's processes kept the pipe open, the parent would not notice a crash.
    if CAN_FORK:  # Otherwise none inherits it.
        for connection in connections:
            os.set_inheritable(connection.fileno(), False)
            register_at_fork(after_in_child=connection.close)
