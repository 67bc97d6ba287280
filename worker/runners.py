"""Runs a worker's handler in the way that the user chose.

    Inline, Tasks                     in the event loop             TaskRunner
    Threads, Pool, ThreadPerRecord    in threads                    ThreadRunner
    Processes                         in processes, each with       ThreadRunner, HandlerProcess
                                      a thread that waits for it

docs/worker.md says which one to choose.

A TaskRunner has one task for each concurrent record. It calls a handler that returns quickly
several times in a row, but yields to the event loop after TURN_S, so that heartbeats and fetches
continue. A handler can cancel its task, so the runner watches its tasks and replaces them. It also
replaces a task whose context variables a call has changed. A task for each call would be too slow.

    event loop ──work──> queue ──> a thread: call(record) ──finished──> event loop

A ThreadRunner decides in the event loop how many threads there are; a thread only takes records,
calls the handler and reports the result. Threads are daemons, so a handler that hangs does not keep
the program from exiting. If a handler turns out to be async, its thread waits while the event loop
runs it (calls).
"""

import asyncio
import contextlib
import os
import threading
from asyncio.tasks import sleep
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from queue import Empty
from typing import Final, Protocol

from ..client.lifecycle.waking import Signal
from ..client.record import ConsumerRecord
from ..hosting.callables import is_generator, may_be_async
from ..hosting.real_time import monotonic_s
from ..hosting.system.threads import ThreadQueue, ThreadsCannotRun, require_working_threads
from .calls import (
    HANDLER_THREADS,
    Ask,
    ThreadCall,
    end_if_forked,
    finish,
    is_changed,
    is_unfinished,
    worker_context,
)
from .handler import ATTEMPT, CannotStartHandler, Handler, NotStarted
from .in_flight import NOT_CALLED, Work
from .lifespan_state import LifespanState
from .starts import Starts


@dataclass(frozen=True, slots=True)
class Inline:
    """Processes one record at a time in the event loop, each partition in order.

    A handler that blocks also stops the consumer's heartbeats.
    """


@dataclass(frozen=True, slots=True)
class Tasks:
    """Processes up to `count` records at once in the event loop; the handler has to be async."""

    count: int


@dataclass(frozen=True, slots=True)
class Threads:
    """Processes up to `count` records at once, each in a thread."""

    count: int


@dataclass(frozen=True, slots=True)
class Pool:
    """Processes records in `min` to `max` threads; a thread ends after 10 s without work."""

    min: int = 5
    max: int = 10


@dataclass(frozen=True, slots=True)
class ThreadPerRecord:
    """Starts a new thread for each record, up to `max` at once, to show what threads cost."""

    max: int = 100


@dataclass(frozen=True, slots=True)
class Processes:
    """Processes records in `count` child processes. A child that exits is replaced.

    Each child is a new interpreter, because a fork would share open connections and locks. It
    imports the handler by name, so the handler must be a function at module level. A script has to
    call `run_forever` under `if __name__ == "__main__":`.

    Programs that a handler starts are killed together with its child process, unless they create
    their own process group. They cannot open /dev/tty.
    """

    count: int
    max_jobs_per_process: int | None = field(default=None, kw_only=True, repr=False)
    """A child is replaced after this many calls, which limits a memory leak."""


Concurrency = Inline | Threads | Pool | ThreadPerRecord | Processes | Tasks


def slots_of(concurrency: Concurrency) -> int:
    """Return how many records are processed at once; raises ValueError or TypeError."""
    match concurrency:
        case Inline():
            least, most = 1, 1
        case Pool(least, most):
            pass
        case Threads(most) | ThreadPerRecord(most) | Processes(most) | Tasks(most):
            least = 0
        case _:  # pyright: ignore[reportUnnecessaryComparison] - callers may not use a type checker
            raise TypeError(f"concurrency must be like Threads(10), not {concurrency!r}")
    if most < 1:
        raise ValueError(f"{concurrency} must allow at least 1 handler")
    if (limit := getattr(concurrency, "max_jobs_per_process", None)) is not None and (
        not isinstance(limit, int) or limit < 1
    ):
        raise ValueError(f"max_jobs_per_process must be an integer of 1 or more, not {limit!r}")
    if not 0 <= least <= most:
        raise ValueError(f"min in {concurrency} must be from 0 to max")
    return most


def has_pool(concurrency: Concurrency) -> bool:
    """Return whether lasting threads take the records from a queue, in which more may wait."""
    return isinstance(concurrency, Threads | Pool | Processes)


def require_fitting(concurrency: Concurrency, handler: Handler) -> None:
    """Raise TypeError if the handler cannot run with this `concurrency`."""
    if is_generator(handler):
        raise TypeError("the handler is a generator, which a call does not run: remove `yield`")
    if isinstance(concurrency, Tasks) and not may_be_async(handler):
        raise TypeError(
            "concurrency=Tasks(...) needs an async handler; use Threads for a synchronous one"
        )
    if isinstance(concurrency, Processes):
        from .handler_process import require_picklable

        require_picklable(handler)


def require_runnable() -> None:
    """Raise CannotStartHandler if threads cannot run beside the running event loop.

    Async handlers need them too, for example to enqueue a job.
    """
    try:
        require_working_threads(asyncio.get_running_loop())
    except ThreadsCannotRun as error:
        raise CannotStartHandler(str(error)) from None


type Finished = Callable[[Work, float, BaseException | None], None]
"""Called in the event loop with the work, its end by `monotonic_s`, and its exception."""


class Runner(Protocol):
    """Calls a handler for records."""

    async def wait_until_ready(self) -> None:
        """Wait until the threads and processes have started; raises CannotStartHandler."""
        ...

    def run(self, work: Work) -> None:
        """Queue a record. `finished` is called in the event loop when its handler has returned."""
        ...

    def take_back(self) -> list[Work]:
        """Return the queued records that were not started, in their order."""
        ...

    def lifespans(self) -> list[LifespanState]:
        """Return the state of the lifespan in each child process."""
        ...

    def lasting_error(self) -> CannotStartHandler | None:
        """Return why no new child process can start, if only a restart of the worker can help."""
        ...

    def interrupt(self) -> None:
        """Raise CancelledError if a handler is running in this thread; for a signal handler."""
        ...

    async def close(self) -> None:
        """Start no more records, and release all resources."""
        ...


def make_runner(
    concurrency: Concurrency,
    handler: Handler,
    timeout_s: float | None,
    finished: Finished,
    starts: Starts | None = None,
    *,
    needs_results: bool = False,
) -> Runner:
    """Return the runner for `concurrency`; call this in the running event loop.

    `finished` is called after each call of the handler. `starts`, if given, is asked just before
    each call whether it may start. A child process sends the handler's result back with
    `needs_results`, or if it consists of records. Raises CannotStartHandler.
    """
    call = partial(ThreadCall, handler, worker_context(), asyncio.get_running_loop(), timeout_s)
    match concurrency:
        case Inline():
            return TaskRunner(handler, 1, timeout_s, finished, starts)
        case Tasks(count):
            return TaskRunner(handler, count, timeout_s, finished, starts)
        case Threads(count):
            return ThreadRunner(call, count, count, finished, starts)
        case Pool(least, most):
            return ThreadRunner(call, least, most, finished, starts)
        case ThreadPerRecord(most):
            return ThreadRunner(call, 0, most, finished, starts, is_thread_per_record=True)
        case Processes(count, max_jobs_per_process=max_calls):
            # Imported only here, because importing multiprocessing takes long.
            from .handler_process import HandlerProcess

            def child() -> HandlerProcess:
                return HandlerProcess(
                    handler, timeout_s, needs_results=needs_results, max_calls=max_calls
                )

            return ThreadRunner(child, count, count, finished, starts)


TURN_S: Final = 0.01
CLOSE_TIMEOUT_MS: Final = 10_000
"""How long `close` waits for cancelled tasks and idle threads."""


class TaskRunner:
    """Runs a handler in tasks of the event loop."""

    def __init__(
        self,
        handler: Handler,
        count: int,
        timeout_s: float | None,
        finished: Finished,
        starts: Starts | None = None,
    ) -> None:
        """Prepare to run a handler in up to `count` asyncio tasks.

        Call this in the running event loop. `timeout_s` cannot stop a handler that blocks.
        """
        self._handler = handler
        self._timeout_s = timeout_s
        self._finished = finished
        self._starts = starts
        self._loop = asyncio.get_running_loop()
        self._queue: deque[Work] = deque()
        self._idle: list[asyncio.Future[None]] = []
        self._count = count
        self._context = worker_context()
        self._process_id = os.getpid()
        self._tasks: dict[asyncio.Task[None], Work | None] = {}
        """Each task, and the record whose handler it runs."""
        self._is_closed = False

    async def wait_until_ready(self) -> None:
        """Do nothing: tasks start when records need them."""

    def run(self, work: Work) -> None:
        """Queue a record for the next idle task."""
        self._queue.append(work)
        self._wake_task()

    def take_back(self) -> list[Work]:
        """Return the records that were not started."""
        works = list(self._queue)
        self._queue.clear()
        return works

    def lifespans(self) -> list[LifespanState]:
        """Return an empty list: there are no child processes."""
        return []

    def lasting_error(self) -> None:
        """Return None: there are no child processes."""

    def interrupt(self) -> None:
        """Raise CancelledError if a handler is running now; for use in a signal handler.

        This is the only way to end a handler that blocks the event loop.
        """
        task = asyncio.current_task(self._loop)
        if task is not None and self._tasks.get(task) is not None:
            raise asyncio.CancelledError

    async def close(self) -> None:
        """Cancel the tasks, also those that are processing a record, and wait for their end."""
        self._is_closed = True
        self._queue.clear()
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=CLOSE_TIMEOUT_MS / 1000)

    def _wake_task(self) -> None:
        """Wake an idle task, or start one if there are too few."""
        while self._idle:
            idle = self._idle.pop()
            if not idle.done():
                idle.set_result(None)
                return
        if len(self._tasks) < self._count:
            task = self._loop.create_task(self._serve(), context=self._context.copy())
            self._tasks[task] = None
            task.add_done_callback(self._task_ended)

    def _task_ended(self, task: asyncio.Task[None]) -> None:
        """Report the record of a task that was cancelled, and let another task continue."""
        work = self._tasks.pop(task)
        error = asyncio.CancelledError() if task.cancelled() else task.exception()
        if work is not None and not self._is_closed:
            self._finished(work, monotonic_s(), error)
        if self._queue:
            self._wake_task()

    async def _serve(self) -> None:
        """Process records in one task, until it is cancelled or a call changes its context."""
        task, starts = asyncio.current_task(), self._starts
        turn_ends_s = monotonic_s() + TURN_S
        # A handler may catch the cancellation, or leave one behind that is meant for itself.
        while task is not None and not task.cancelling():
            if not self._queue:
                idle = self._loop.create_future()
                self._idle.append(idle)
                await idle
                turn_ends_s = monotonic_s() + TURN_S
                continue
            work = self._queue.popleft()
            work.began_s = monotonic_s()
            self._tasks[task] = work
            if work.failures:
                ATTEMPT.set(work.failures + 1)
            error = None
            try:
                # Asking first saves the usual call the cost of a coroutine.
                if starts is not None and not starts.may_call(work, work.began_s):
                    await starts.wait_in_task(work)
                result = self._handler(work.record)
                if result is not None and is_unfinished(result):
                    result = await finish(result, work.timeout_s or self._timeout_s)
                work.result = result
            except BaseException as failure:
                end_if_forked(self._process_id, failure)
                is_cancelled = isinstance(failure, asyncio.CancelledError) and task.cancelling()
                if is_cancelled or isinstance(failure, GeneratorExit):
                    raise
                error = failure
            self._tasks[task] = None
            if self._is_closed:
                return
            ended_s = monotonic_s()
            self._finished(work, ended_s, error)
            if is_changed(self._context):
                return
            if ended_s > turn_ends_s:
                await sleep(0)
                turn_ends_s = monotonic_s() + TURN_S


IDLE_S: Final = 10.0
"""The interval at which a pool stops the threads that it did not need."""
DECISION_S: Final = 10.0
"""The longest time for which a thread waits for the event loop after a failed call."""


class Call(Protocol):
    """Calls the handler in one thread."""

    @property
    def start_error(self) -> CannotStartHandler | None:
        """The error if the child process could not be started when this object was created."""

    @property
    def lasting_error(self) -> CannotStartHandler | None:
        """The error if no child process can start again; the thread then takes no more records."""

    @property
    def lifespan(self) -> LifespanState | None:
        """The state of the lifespan in the child process; None if calls use no such process."""

    def __call__(
        self, record: ConsumerRecord, attempt: int, timeout_s: float | None, ask: Ask | None
    ) -> object:
        """Return the handler's result, or raise its error; `timeout_s` replaces the usual limit."""

    def prepare_next(self) -> None:
        """Do slow upkeep between two calls, such as replacing the child process."""

    def abandon(self) -> None:
        """From the event loop: stop a call that is running, if that is possible."""

    def close(self) -> None:
        """Release what the calls needed, such as a child process."""


class ThreadRunner:
    """Runs a handler in a pool of threads."""

    def __init__(
        self,
        make_call: Callable[[], Call],
        minimum: int,
        maximum: int,
        finished: Finished,
        starts: Starts | None = None,
        *,
        is_thread_per_record: bool = False,
    ) -> None:
        """Start the minimum number of threads; call this in the running event loop."""
        self._make_call = make_call
        self._minimum = minimum
        self._maximum = maximum
        self._finished = finished
        self._starts = starts
        self._is_thread_per_record = is_thread_per_record
        self._loop = asyncio.get_running_loop()
        self._queue = ThreadQueue[Work | None]()
        self._ended = Signal(self._loop)
        self._is_closed = False
        self._alive = 0
        self._wanted = 0
        """The number of threads, without those that were told to end."""
        self._busy = 0
        """The number of queued and running records."""
        self._peak = 0
        self._calls: dict[threading.Thread, Call] = {}
        self._starting = minimum
        self._ready = asyncio.Event()
        self._start_error: CannotStartHandler | None = None
        try:
            for _ in range(minimum):
                self._add_thread()
        except CannotStartHandler as error:  # A record that lacks a thread reports it too.
            self._thread_started(error)
        self._timer: asyncio.TimerHandle | None = None
        if minimum < maximum and not is_thread_per_record:
            self._timer = self._loop.call_later(IDLE_S, self._shrink)

    async def wait_until_ready(self) -> None:
        """Wait until the first threads can call the handler; raises CannotStartHandler."""
        if self._minimum:
            await self._ready.wait()
        if self._start_error is not None:
            raise self._start_error

    def run(self, work: Work) -> None:
        """Queue a record; start a thread if all are busy, up to the maximum."""
        self._busy += 1
        self._peak = max(self._peak, self._busy)
        if self._wanted < min(self._busy, self._maximum):
            try:
                self._add_thread()
            except CannotStartHandler as error:
                self._busy -= 1
                work.began_s = monotonic_s()
                self._loop.call_soon(self._report, work, work.began_s, error)
                return
        self._queue.put(work)

    def take_back(self) -> list[Work]:
        """Return the records that were not started."""
        queued: list[Work | None] = []
        with contextlib.suppress(Empty):
            while True:
                queued.append(self._queue.get_nowait())
        works = [work for work in queued if work is not None]
        for _ in range(len(queued) - len(works)):
            self._queue.put(None)  # each None ends a thread
        self._busy -= len(works)
        return works

    def lifespans(self) -> list[LifespanState]:
        """Return the state of the lifespan in each child process."""
        return [state for call in list(self._calls.values()) if (state := call.lifespan)]

    def lasting_error(self) -> CannotStartHandler | None:
        """Return why no new child process can start, if only a restart of the worker can help."""
        return next(filter(None, (call.lasting_error for call in list(self._calls.values()))), None)

    def interrupt(self) -> None:
        """Do nothing: signals interrupt only the main thread."""

    async def close(self) -> None:
        """End the idle threads; the others end after their record, whose result is ignored."""
        self._is_closed = True
        if self._timer is not None:
            self._timer.cancel()
        self.take_back()
        for _ in range(self._wanted):
            self._queue.put(None)
        self._wanted = 0
        for call in list(self._calls.values()):
            call.abandon()
        deadline_ms = int(self._loop.time() * 1000) + CLOSE_TIMEOUT_MS
        while self._alive > self._busy and await self._ended.wait(deadline_ms):
            pass

    def _add_thread(self) -> None:
        """Start a thread; raises CannotStartHandler if the system refuses it."""
        try:
            threading.Thread(target=self._serve, name="minikafka-worker", daemon=True).start()
        except RuntimeError as error:
            raise CannotStartHandler(
                f"cannot start a thread beside the {self._alive} that run handlers: {error}; "
                "lower the concurrency"
            ) from error
        self._wanted += 1
        self._alive += 1

    def _serve(self) -> None:
        """Process records in one thread, until the queue returns None."""
        thread, process_id = threading.current_thread(), os.getpid()
        HANDLER_THREADS.add(thread)
        try:
            with contextlib.closing(self._make_call()) as call:
                self._calls[thread] = call
                if self._starting > 0:
                    self._call_in_loop(self._thread_started, call.start_error)
                while (work := self._queue.get()) is not None:
                    error = None
                    work.began_s, work.thread_id = monotonic_s(), thread.ident
                    ask = self._starts and partial(self._starts.wait_in_thread, work)
                    try:
                        work.result = call(work.record, work.failures + 1, work.timeout_s, ask)
                    except NotStarted as refusal:
                        work.began_s, error = NOT_CALLED, refusal
                    except BaseException as failure:  # noqa: BLE001 - SystemExit too
                        end_if_forked(process_id, failure)
                        error = failure
                    self._call_in_loop(self._record_done, work, monotonic_s(), error)
                    if self._is_thread_per_record:
                        break
                    if error is not None:
                        self._wait_for_decision()
                    call.prepare_next()
        finally:
            self._calls.pop(thread, None)
            self._call_in_loop(self._thread_ended)

    def _wait_for_decision(self) -> None:
        """Wait until the event loop has handled a failure, which may pause or stop the worker."""
        if not self._is_closed:
            decided = threading.Event()
            self._call_in_loop(decided.set)
            decided.wait(DECISION_S)

    def _call_in_loop(self, function: Callable[..., None], *arguments: object) -> None:
        """Call a function in the event loop, unless that is closed."""
        try:
            self._loop.call_soon_threadsafe(function, *arguments)
        except RuntimeError:
            if not self._loop.is_closed():
                raise

    def _record_done(self, work: Work, ended_s: float, error: BaseException | None) -> None:
        self._busy -= 1
        if self._is_thread_per_record:
            self._wanted -= 1
        self._report(work, ended_s, error)

    def _report(self, work: Work, ended_s: float, error: BaseException | None) -> None:
        if not self._is_closed:
            self._finished(work, ended_s, error)

    def _thread_started(self, error: CannotStartHandler | None) -> None:
        self._starting -= 1
        self._start_error = self._start_error or error
        if error is not None or not self._starting:
            self._ready.set()

    def _thread_ended(self) -> None:
        self._alive -= 1
        self._ended.fire()

    def _shrink(self) -> None:
        """End the threads that were not needed since the last call."""
        for _ in range(self._wanted - max(self._peak, self._minimum)):
            self._queue.put(None)
            self._wanted -= 1
        self._peak = self._busy
        self._timer = self._loop.call_later(IDLE_S, self._shrink)
