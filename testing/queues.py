"""Tests of applications that use `minikafka.tasks`.

    with Broker() as broker, Queues(broker) as queues:
        sign_up("alice")
        assert [job.task for job in queues.enqueued(mail)] == ["welcome"]
        queues.run(mail)

`run` uses real workers, in the background loop. Only the tasks run in the thread of the test, so
that they see its database transaction, and a debugger can stop in them.
"""

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import copy_context
from functools import partial
from queue import Empty, SimpleQueue
from typing import Final, NamedTuple, Self

from ..client.blocking.background_loop import background_loop
from ..client.blocking.sync import AdminClient
from ..client.delay import steps
from ..client.options.security import connector_of
from ..client.options.security_options import security_options_of
from ..client.record import ConsumerRecord
from ..client.work.calls import finish, is_unfinished
from ..client.work.clock import REAL_CLOCK
from ..client.work.dead_letters.letter import DeadLetter, parse_letter
from ..client.work.real_time import monotonic_s
from ..client.work.runners import Threads
from ..tasks.cluster import Overrides, QueueCluster, now_s
from ..tasks.job import InvalidJob, Job
from ..tasks.queue import Queue, current_job
from ..tasks.scheduler import Scheduler
from ..tasks.sending import close_senders
from ..tasks.working import QueueWorker
from .kafka import WAIT_S, Kafka
from .state import ControlledKafka

STOP_TIMEOUT_S: Final = 0.1
"""When a run ends, no task runs, and one that waits for the thread of the test never will."""


class RunResult(NamedTuple):
    """How many calls have succeeded, have failed and will be retried, and have failed for good."""

    done: int
    retried: int
    failed: int


class Queues:
    """In a `with` block, all queues of this process use one test broker, and follow its clock."""

    def __init__(self, kafka: Kafka) -> None:
        """`kafka` is a running `Broker` or `Cluster`."""
        self._kafka = kafka
        clock = kafka.clock if isinstance(kafka, ControlledKafka) else REAL_CLOCK
        connector = connector_of(security_options_of(kafka.client_config))
        self._cluster = QueueCluster(kafka.bootstrap_servers, connector, clock)
        self._began_ms, self._began_ahead_s = self._cluster.now_ms(), clock.ahead_s
        self._outer: QueueCluster | None = None

    def __enter__(self) -> Self:
        """Redirect all queues, also those with an address of their own."""
        self._outer, Overrides.for_all = Overrides.for_all, self._cluster
        return self

    def __exit__(self, *error: object) -> None:
        """Close the connections of the queues, and let them use their own clusters again."""
        Overrides.for_all = self._outer
        close_senders(self._cluster)

    def enqueued(self, queue: Queue) -> list[Job]:
        """Return the jobs that `run` has not finished, oldest first, with delayed ones."""
        jobs: dict[str, Job] = {}
        for record in self._records(queue.names.topic) + self._records(queue.names.delay_topic):
            with contextlib.suppress(InvalidJob):
                job = Job.parse(record.value)
                jobs[job.id] = job
        return sorted(
            jobs.values(), key=lambda job: job.enqueued_at.timestamp() if job.enqueued_at else 0
        )

    def dead_letters(self, queue: Queue) -> list[DeadLetter]:
        """Return the jobs that have failed for good, with `error` and `traceback`."""
        return [*filter(None, map(parse_letter, self._records(queue.names.dead_letter_topic)))]

    def run(self, queue: Queue, *others: Queue, timeout_s: float = 60.0) -> RunResult:
        """Run the jobs of these queues, one at a time, until none is due; also the new ones.

        A task's exception is logged, and not raised. Delayed jobs, retries and ticks wait until the
        clock is advanced. Raises TimeoutError if jobs are still due after `timeout_s`.
        """
        if Overrides.for_all is not self._cluster:
            raise RuntimeError("use Queues in a `with` block")
        for each in queue, *others:
            if not isinstance(each, Queue):  # pyright: ignore[reportUnnecessaryIsInstance]
                raise TypeError(f"expected a Queue, as from `backend.queue(name)`, not {each!r}")
            if each.schedules:
                background_loop().run(self._send_ticks(each))
        run = _Run([queue, *others], self._has_due_delayed_job)
        try:
            run.until_idle(monotonic_s() + timeout_s)
        finally:
            run.close()
        return run.result()

    async def _send_ticks(self, queue: Queue) -> None:
        """Only an advance of the clock counts, so that no tick falls into a test by chance."""
        now_ms = self._began_ms + round((self._cluster.clock.ahead_s - self._began_ahead_s) * 1000)
        scheduler = Scheduler(queue, lambda: now_ms, self._began_ms)
        try:
            if scheduler.next_tick_ms <= now_ms:
                await scheduler.send_due(now_ms)
        finally:
            await scheduler.close()

    def _has_due_delayed_job(self, queue: Queue) -> bool:
        now_ms = now_s() * 1000
        return any(
            (job := steps.job_of(record, queue.names.topic)) is not None and job.due_ms <= now_ms
            for record in self._records(queue.names.delay_topic)
            if record.partition < steps.PARKED
        )

    def _records(self, topic: str) -> list[ConsumerRecord]:
        with AdminClient(**self._cluster.options) as admin:
            exists = topic in admin.list_topics()
        return self._kafka.records(topic, isolation_level="read_committed") if exists else []


class _Run:
    """Workers that hand each call to the thread of the test."""

    def __init__(
        self, queues: Sequence[Queue], has_due_delayed_job: Callable[[Queue], bool]
    ) -> None:
        self._background = background_loop()
        self._has_due_delayed_job = has_due_delayed_job
        self._calls: SimpleQueue[tuple[Callable[[], object], Future[object]]] = SimpleQueue()
        self._workers = [
            QueueWorker(
                each,
                concurrency=Threads(1),
                handler=partial(self._hand_over, each),
                stop_timeout_s=STOP_TIMEOUT_S,
                commit_interval_ms=1,
                sends_ticks=False,
            )
            for each in dict.fromkeys(queues)
        ]
        self._running: list[asyncio.Task[None]] = []

    def until_idle(self, deadline_s: float) -> None:
        self._background.run(self._start())
        while True:
            with contextlib.suppress(Empty):
                self._call(*self._calls.get(timeout=WAIT_S))
            if self._calls.empty() and self._is_idle():
                return
            if monotonic_s() > deadline_s:
                raise TimeoutError(f"jobs are still due after timeout_s, with {self.result()}")

    def close(self) -> None:
        self._background.run(self._close())

    def result(self) -> RunResult:
        counts = (each.statistics for each in self._workers)
        return RunResult(
            *map(sum, zip(*((e.done, e.retried, e.failed) for e in counts), strict=True))
        )

    def _hand_over(self, queue: Queue, record: ConsumerRecord) -> object:
        """In the worker's thread: wait for the thread of the test."""
        context, ended = copy_context(), Future[object]()
        self._calls.put((lambda: context.run(_run_job, queue, record), ended))
        return ended.result()

    def _call(self, call: Callable[[], object], ended: Future[object]) -> None:
        try:
            ended.set_result(call())
        except BaseException as error:
            ended.set_exception(error)
            if not isinstance(error, Exception | SystemExit | asyncio.CancelledError):
                raise  # Ctrl-C, or `pytest.fail`

    def _is_idle(self) -> bool:
        """Look twice: a job may move from a delay topic or another queue in between."""
        before = self._background.run(self._ends_if_finished())
        return (
            before is not None
            and not any(self._has_due_delayed_job(each.queue) for each in self._workers)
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
            for progress in (await worker.upkeep.progress(worker.queue.share)).values()
        ]
        return [each.end for each in found] if all(e.start == e.end for e in found) else None

    async def _start(self) -> None:
        for worker in self._workers:
            await worker.start()
            self._running.append(asyncio.create_task(worker.run()))

    async def _close(self) -> None:
        await asyncio.gather(*(worker.close() for worker in self._workers))
        await asyncio.gather(*self._running, return_exceptions=True)


def _run_job(queue: Queue, record: ConsumerRecord) -> object:
    result = queue.handle(record)
    if not is_unfinished(result):
        return result
    finishing = finish(result, queue.limits_of(current_job().task).timeout_s)
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return asyncio.run(finishing)
    with ThreadPoolExecutor(1) as thread:  # An async test blocks its own loop.
        return thread.submit(copy_context().run, asyncio.run, finishing).result()
