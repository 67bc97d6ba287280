"""One run of `Queues`: real workers in the background loop, which hand each job to the test."""

# pyright: reportPrivateUsage=false

import asyncio
import atexit
import contextlib
import functools
import os
import threading
from collections.abc import Callable, Coroutine, Generator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import Context, copy_context
from queue import Empty
from typing import Any, Final, NamedTuple

from ..client.blocking.background_loop import background_loop
from ..client.record import ConsumerRecord
from ..hosting.clock import Clock
from ..hosting.real_time import monotonic_s
from ..hosting.system.threads import ThreadQueue
from ..tasks.job_record import job_in
from ..tasks.queue import Queue
from ..tasks.worker.queue_worker import QueueWorker
from ..worker.calls import finish, is_unfinished
from ..worker.forwarder import Forwarders
from ..worker.handler import Pause, Postpone, decision_of
from ..worker.runners import Threads
from .kafka import WAIT_S

STOP_TIMEOUT_S: Final = 0.1
"""When a run ends, no task runs, and one that waits for the test never will."""
MAX_PROBES: Final = 5
SHORT_PAUSE_S: Final = 1.0
"""After a `Pause` that asks for no more time than this, a run probes at once."""


class RunResult(NamedTuple):
    """How many calls have succeeded, have failed and will be retried, and have failed for good."""

    done: int
    retried: int
    failed: int


class Call(NamedTuple):
    """A job for which a worker waits."""

    queue: Queue
    record: ConsumerRecord
    context: Context
    ended: Future[None]

    def run(self) -> None:
        """Run the job in this thread."""
        with self._reporting():
            if is_unfinished(result := self.context.run(self.queue.handle, self.record)):
                run_in_kit_loop(finish(result, self._timeout_s()), self.context)

    async def arun(self) -> None:
        """Run the job in the running event loop, as a task with the worker's context."""

        async def run() -> None:
            with self._reporting():
                timeout_s = self._timeout_s()
                await finish(self.queue._ahandle(self.record), timeout_s)

        # If the test is cancelled, `gather` raises although the task has caught the error.
        await asyncio.gather(asyncio.create_task(run(), context=self.context))

    def _timeout_s(self) -> float | None:
        return self.queue.limits_of(job_in(self.record).task).timeout_s

    @contextlib.contextmanager
    def _reporting(self) -> Generator[None]:
        try:
            yield
        except BaseException as error:
            self.ended.set_exception(error)
            if not isinstance(error, Exception | SystemExit | asyncio.CancelledError):
                raise  # Ctrl-C, or `pytest.fail`
        else:
            self.ended.set_result(None)


class Run:
    """The workers of some queues, until no job is due."""

    def __init__(
        self,
        queues: Sequence[Queue],
        clock: Clock,
        has_more: Callable[[Queue], bool],
        timeout_s: float,
    ) -> None:
        """Delayed jobs follow `clock`. `has_more` tells if jobs are on their way to a queue."""
        self.is_over = False
        self._background = background_loop()
        self._has_more = has_more
        self._deadline_s = monotonic_s() + timeout_s
        self._calls = ThreadQueue[Call]()
        self._workers = [_KitWorker(each, clock, self._calls) for each in queues]
        self._running: list[asyncio.Task[None]] = []

    async def start(self) -> None:
        """In the background loop: start the workers."""
        for worker in self._workers:
            await worker.start()
            self._running.append(asyncio.create_task(worker.run()))

    async def close(self) -> None:
        """In the background loop: stop the workers."""
        await asyncio.gather(*(worker.close() for worker in self._workers))
        await asyncio.gather(*self._running, return_exceptions=True)

    def poll(self) -> Call | None:
        """Wait briefly for a job; set `is_over` if none will come. Raises TimeoutError."""
        call = None
        with contextlib.suppress(Empty):
            call = self._calls.get(timeout=WAIT_S)
        self.is_over = call is None and self._is_idle()
        if not self.is_over and monotonic_s() > self._deadline_s:
            raise TimeoutError(f"jobs are still due after timeout_s, with {self.result()}")
        return call

    def result(self) -> RunResult:
        """Return the counts so far."""
        counts = (each.statistics for each in self._workers)
        return RunResult(
            *map(sum, zip(*((e.done, e.retried, e.failed) for e in counts), strict=True))
        )

    def _is_idle(self) -> bool:
        """Look twice: a job may move from a delay topic, an outbox or another queue."""
        before = self._background.run(self._ends_if_finished())
        return (
            before is not None
            and not any(self._has_more(each.queue) for each in self._workers)
            and before == self._background.run(self._ends_if_finished())
        )

    async def _ends_if_finished(self) -> list[int] | None:
        """Return the end offsets of all partitions, or None if a job is unfinished."""
        for task in self._running:
            if task.done():
                task.result()
        if any(each.statistics.in_flight for each in self._workers):
            return None
        found = [
            progress
            for worker in self._workers
            for progress in (await worker._upkeep.progress(worker.queue.share)).values()
        ]
        return [each.end for each in found] if all(e.start == e.end for e in found) else None


class _KitWorker(QueueWorker):
    """Leaves the calls, the lifespan, the outbox and the ticks to the test."""

    def __init__(self, queue: Queue, clock: Clock, calls: ThreadQueue[Call]) -> None:
        self._delay_clock = clock
        super().__init__(
            queue,
            concurrency=Threads(1),
            handler=functools.partial(_hand_over, queue, calls),
            stop_timeout_s=STOP_TIMEOUT_S,
            commit_interval_ms=1,
            sends_ticks=False,
        )

    def _new_forwarders(self, clock: Clock) -> Forwarders:
        return super()._new_forwarders(self._delay_clock)

    async def _open_application(self, stack: contextlib.AsyncExitStack) -> None:
        return None


def _hand_over(queue: Queue, calls: ThreadQueue[Call], record: ConsumerRecord) -> None:
    """Let the test call a task. A pause that lasts would block the run, so it postpones the job."""
    after_s = None
    for _ in range(1 + MAX_PROBES):
        calls.put(call := Call(queue, record, copy_context(), Future()))
        if not isinstance(pause := decision_of(call.ended.exception()), Pause):
            return call.ended.result()
        if (after_s := pause.after_s) and after_s > SHORT_PAUSE_S:
            break
        record = ConsumerRecord._make(record)  # The task may have changed its parsed arguments.
    raise Postpone(after_s=after_s or SHORT_PAUSE_S)


def run_in_kit_loop[T](coroutine: Coroutine[Any, Any, T], context: Context | None = None) -> T:
    """Run a coroutine in a loop that outlives the test, as the clients in a module's globals do."""
    run = functools.partial(_runner_of(os.getpid(), threading.get_ident()).run, context=context)
    if not _is_in_loop():
        return run(coroutine)
    with ThreadPoolExecutor(1) as thread:  # An async test blocks its own loop.
        return thread.submit(run, coroutine).result()


def _is_in_loop() -> bool:
    with contextlib.suppress(RuntimeError):
        return asyncio.get_running_loop().is_running()
    return False


@functools.cache
def _runner_of(process_id: int, thread_id: int) -> asyncio.Runner:
    runner = asyncio.Runner(loop_factory=asyncio.new_event_loop)  # It sets no current loop.
    loop = runner.get_loop()
    atexit.register(lambda: os.getpid() == process_id and loop.close())  # not in a forked child
    return runner
