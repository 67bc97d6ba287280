"""The processes that use the queue, each on a host of its own: senders and workers."""

import asyncio
import math
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from datetime import timedelta
from functools import partial

from minikafka.client.errors import KafkaError
from minikafka.protocol.api import ApiKey
from minikafka.tasks import (
    Postpone,
    Queue,
    QueueWorker,
    Reject,
    Retry,
    current_attempt,
    current_job,
)
from minikafka.tasks.sending import Sender
from minikafka.worker.handler import HandlerDied
from minikafka.worker.lifespan_state import LifespanState, attach_state
from minikafka.worker.runners import Processes, Tasks

from ..sim.transport import Transport
from .calls import check_start
from .endings import hook
from .history import (
    AFTER_THE_RUN_S,
    BACKOFF_S,
    MAX_ATTEMPTS,
    TICK_EVERY_S,
    TIMEOUT_S,
    JobHistory,
    Kind,
)
from .stage import NEIGHBOUR, QUEUE, Stage, log

ENQUEUE_TIMEOUT_S = 5.0


class Program:
    """One process, from its start to its end, with its own `Queue` object."""

    def __init__(self, stage: Stage, role: str) -> None:
        number = len(stage.programs) + 1
        self.stage = stage
        self.host = f"127.0.{3 + number // 256}.{number % 256}"
        self.process = stage.loop.new_process(self.host, f"{role}-{number}")
        self.queue = Queue(
            QUEUE,
            share=stage.setup.share,
            partitions=stage.setup.partitions,
            max_attempts=MAX_ATTEMPTS,
            retry_backoff_s=BACKOFF_S,
            retry_backoff_max_s=BACKOFF_S,
            keep_done=timedelta(days=1) if stage.setup.keeps_done else None,
            bootstrap_servers=stage.bootstrap,
        )
        self.neighbour = Queue(
            NEIGHBOUR, partitions=1, max_attempts=1, bootstrap_servers=stage.bootstrap
        )
        self.running: list[JobHistory] = []
        self.on_request: Callable[[ApiKey], object] = lambda api: None
        """Called for each request that the program sends."""
        self.loses_writes = False
        """If set, a connection hangs from its next Produce request on; the others still work."""
        self.lost_requests: set[ApiKey] = set()
        """The same for these kinds of requests."""
        self.hanging: set[Transport] = set()
        stage.programs[self.host] = self

    def __str__(self) -> str:
        return self.process.name

    def lets_through(self, transport: Transport, request: bytes) -> bool:
        """Return whether a request leaves the host."""
        api = ApiKey(int.from_bytes(request[4:6]))
        self.on_request(api)
        if api in self.lost_requests or (self.loses_writes and api is ApiKey.PRODUCE):
            self.hanging.add(transport)
        return transport not in self.hanging

    def kill(self, *, is_power_loss: bool = False) -> None:
        """End the process at once; after a power loss, its connections seem to stay open."""
        log.info("%s %s", self, "vanishes" if is_power_loss else "ends")
        if is_power_loss:
            self.stage.loop.network.lose_power(self.host)
        self.stage.loop.kill(self.process, is_power_loss=is_power_loss)


def _task_of(job: JobHistory) -> str:
    return "new" if job.is_new_task else "limited" if job.kind is Kind.HANGING else "work"


async def _crash() -> None:
    raise ConnectionError("a task of the lifespan fails")


class SenderProgram(Program):
    """An application that enqueues jobs."""

    def __init__(self, stage: Stage, *, is_neighbour: bool = False) -> None:
        super().__init__(stage, "sender")
        if is_neighbour:
            self.queue = self.neighbour
        for name in "work", "new", "limited":
            self.queue.task(name=name)(lambda number: None)
        self._sender = Sender(
            self.queue._cluster, self.queue._topic, ENQUEUE_TIMEOUT_S, is_share=self.queue.share
        )

    def send(self, *jobs: JobHistory) -> asyncio.Task[None]:
        """Begin one call that enqueues these jobs."""
        return self.process.create_task(self._send(jobs))

    async def _send(self, jobs: tuple[JobHistory, ...]) -> None:
        calls = [
            self.queue.tasks[_task_of(each)]
            .using(run_after=timedelta(seconds=each.delay_s) or None)
            .job(each.number)
            for each in jobs
        ]
        for job, call in zip(jobs, calls, strict=True):
            job.job_id = call.id
        began_s = self.stage.loop.now_s
        try:
            await self._sender.send(calls)
        except KafkaError as error:
            log.info("cannot enqueue: %r", error)
            if self.stage.calm_from_s < began_s and not self.loses_writes:
                self.stage.violation(f"refused: {jobs[0]} on a healthy cluster: {error!r}")
            return
        for job in jobs:
            log.info("%s is acknowledged", job)
            job.is_acknowledged = True
            if not job.starts_s:
                job.due_s = max(job.planned_s, self.stage.loop.now_s)


class WorkerProgram(Program):
    """A worker, which starts at once."""

    def __init__(self, stage: Stage, *, is_old: bool = False, cannot_start: bool = False) -> None:
        super().__init__(stage, "worker")
        self.can_call, self._cannot_start = False, cannot_start
        self.lacks_lifespan = False
        self._lifespan_ends = 0
        self.queue.lifespan = self.neighbour.lifespan = self._lifespan
        self.neighbour.task(name="work")(self._work)
        if not is_old:
            self.queue.task(name="new")(self._work)
        self.queue.task(name="limited", timeout_s=TIMEOUT_S)(self._work)
        task = self.queue.task(name="work")(self._work)
        if stage.setup.has_hook:
            for each in self.queue.tasks.values():
                each.on_dead(partial(hook, stage))
        if stage.setup.has_schedule:
            task.schedule(every=timedelta(seconds=TICK_EVERY_S))
        self.is_stopping = False
        self.has_vanished = False
        self.started_s = math.inf
        self.killed_s = -math.inf
        self.is_slow = False
        """Whether each turn of its event loop takes long."""
        self.starting_children = 0
        self.responsive_from_s = 0.0
        self.thawed_s = -math.inf
        slots = (Processes if stage.setup.has_children else Tasks)(stage.setup.slots)
        self._worker = QueueWorker(self.queue, concurrency=slots)
        self._workers, self.statistics = [self._worker], self._worker.statistics
        if stage.setup.has_neighbour:
            self._workers.append(QueueWorker(self.neighbour, concurrency=slots))
        self.life = self.process.create_task(self._live())

    @property
    def is_working(self) -> bool:
        """Whether the worker has started, and nothing keeps it from taking jobs."""
        is_hindered = self.process.is_dead or self.process.is_paused or self.loses_writes
        return self.started_s < math.inf and not (is_hindered or self.is_slow or self.is_stopping)

    @property
    def pause_causes(self) -> dict[str, str]:
        """What pauses the worker of the first queue."""
        return self._worker.pause_causes

    def stop(self) -> None:
        """Stop the worker, as SIGTERM does."""
        log.info("%s stops", self)
        self.is_stopping = True
        for worker in self._workers:
            self.process.call(worker.stop)

    def kill(self, *, is_power_loss: bool = False) -> None:
        if self.process.is_dead:
            return
        super().kill(is_power_loss=is_power_loss)
        self.stage.may_repeat = True
        self.killed_s, self.has_vanished = self.stage.loop.now_s, is_power_loss
        for job in self.running:
            job.due_s = self.killed_s
        self.running = []

    @asynccontextmanager
    async def _lifespan(self) -> AsyncGenerator[None]:
        if self._cannot_start:
            raise ConnectionError("the database is down")
        self.can_call, self.lacks_lifespan = True, False
        async with asyncio.TaskGroup() as self._background:
            yield

    async def _end_lifespan(self, job: JobHistory) -> None:
        """Fail together with the lifespan; that of a child process has no other job."""
        if self.stage.setup.has_children:
            job.interruptions += 1
            state = LifespanState(ended_s=self.stage.loop.now_s)
            raise attach_state(ConnectionError("the lifespan of the child ends"), state)
        if self.lacks_lifespan:
            await _crash()
        self.lacks_lifespan = True
        self._lifespan_ends += 1
        for each in self.running:
            each.interruptions += 1
        await self._background.create_task(_crash())

    async def _live(self) -> None:
        stage, began_s = self.stage, self.stage.loop.now_s
        try:
            for worker in self._workers:
                await worker.start()
            log.info("has started")
            self.started_s = stage.loop.now_s
            await asyncio.gather(*(each.run() for each in self._workers))
            for worker in self._workers:
                await worker.close()
        except Exception as error:  # noqa: BLE001 - any error ends the process
            log.exception("has failed")
            may_fail = self.started_s == math.inf and stage.calm_from_s > began_s
            if not (self._cannot_start or (may_fail and isinstance(error, KafkaError))):
                stage.violation(f"exited: {self} with {error!r}")
        super().kill()

    async def _work(self, number: int | None = None) -> None:
        job, attempt, loop = (
            self.stage.history_of(current_job()),
            current_attempt(),
            self.stage.loop,
        )
        log.info("%s starts attempt %d", job, attempt)
        check_start(self.stage, job, attempt)
        job.starts_s.append(loop.now_s)
        if loop.now_s >= self.responsive_from_s:
            job.responsive_starts_s.append(loop.now_s)
        job.due_s = None
        self.running.append(job)
        job.interruptions += self.lacks_lifespan  # It may not have reported its end yet.
        try:
            await self._call(job, attempt)
        except Postpone:
            raise
        except Exception, asyncio.CancelledError:
            job.failures[attempt] += not self.process.is_dead
            raise
        finally:
            if not self.process.is_dead:
                self.running.remove(job)
                if job.holder == self.host:
                    job.holder = None

    async def _call(self, job: JobHistory, attempt: int) -> None:
        loop, lifespan_ends = self.stage.loop, self._lifespan_ends
        if job.duration_s:
            await asyncio.sleep(job.duration_s)
        if job.kind is Kind.KILLER and not self.stage.setup.has_children:
            self.kill()
            await loop.create_future()
        if job.kind is Kind.HANGING:
            await loop.create_future()
        if job.kind is Kind.DISRUPTIVE:
            await self._end_lifespan(job)
        if lifespan_ends != self._lifespan_ends and job.kind is not Kind.REJECTED:
            raise ConnectionError("the resources of this job were closed")
        if job.kind is Kind.KILLER:
            raise HandlerDied("the handler's process has exited")
        if job.kind is Kind.POSTPONED and loop.now_s < self.stage.lock_until_s:
            raise Postpone(after_s=self.stage.postpone_s)
        if job.kind is Kind.REJECTED:
            raise Reject("this job is invalid")
        if job.kind is Kind.BROKEN and not self.stage.is_fixed:
            job.sleeps = True
            job.long_backoffs += 1
            raise Retry(after_s=AFTER_THE_RUN_S)
        if job.kind in (Kind.FLAKY, Kind.HOPELESS) and attempt < MAX_ATTEMPTS:
            job.due_s = loop.now_s + BACKOFF_S
            raise ConnectionError("this attempt fails")
        if job.kind is Kind.HOPELESS:
            raise ConnectionError("the last attempt fails")
        log.info("%s is done", job)
        job.successes += 1
