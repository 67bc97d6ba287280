"""The queue behind a queue name of Django: makes jobs of Django's tasks, and runs them."""

import inspect
import sys
import traceback
from collections.abc import Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from contextvars import ContextVar
from datetime import datetime
from functools import cache, partial
from typing import Any, Final, cast

from asgiref.sync import async_to_sync, sync_to_async
from django.db import DEFAULT_DB_ALIAS
from django.utils import timezone
from django.utils.module_loading import import_string

from ..client.options.config import parse_servers
from ..client.options.durations import in_seconds
from ..client.record import ConsumerRecord
from ..hosting.failure_report import drop_outer_frames
from ..hosting.real_time import monotonic_s
from ..tasks.blocked_loop import runs_alone
from ..tasks.calling import UnknownTask, call_task
from ..tasks.cluster import Overrides
from ..tasks.formats import instructions
from ..tasks.formats.attempts import unknown_count_of, was_postponed
from ..tasks.hooks import hook_arguments
from ..tasks.interrupted_jobs import outcome_of
from ..tasks.job import Job
from ..tasks.kit_brokers import are_kit_brokers, is_django_test, pass_on_django_test
from ..tasks.known_queues import DECLARED
from ..tasks.lifespan import Lifespan, in_lifespan
from ..tasks.limits import Limits
from ..tasks.outbox.relay import Relay, never_held_us
from ..tasks.outbox.store import Entry
from ..tasks.queue import Queue
from ..tasks.task import Task
from ..tasks.worker.tries import tries_after
from ..worker.calls import finish, is_unfinished
from ..worker.handler import (
    Pause,
    Postpone,
    Retry,
    current_attempt,
    decision_of,
)
from ..worker.lifespan_state import WATCH, attach_state
from ..worker.service import default_client_id
from ..worker.stacks import Latest
from .database import DjangoDatabase
from .event_loop import shared_loop
from .failure_log import reporting_failure
from .framework import BaseTaskBackend, base, signals
from .job_state import like_a_request
from .task_modules import warn_if_not_imported

Status = base.TaskResultStatus

_UNKNOWN_COUNT: Final = ContextVar("unknown_count", default=0)
"""How often the running job has not fitted the task of a worker before."""
_WAS_POSTPONED: Final = ContextVar("was_postponed", default=False)
"""Whether the running job was postponed after an earlier call in this attempt."""


class DjangoQueue(Queue):
    """A queue whose tasks are declared with Django's `@task`, and named by their paths."""

    _converts_arguments = False

    def __init__(
        self,
        name: str,
        backend: BaseTaskBackend,
        database: str = DEFAULT_DB_ALIAS,
        *,
        imports: Sequence[str] = (),
        independent_databases: Sequence[str] = (),
        lifespan: Lifespan | str | None = None,
        send_in_tests: bool = False,
        **options: Any,
    ) -> None:
        """The options are those of `KafkaBackend`; raises ValueError or TypeError."""
        lifespan = _by_path(lifespan) if isinstance(lifespan, str) else lifespan
        super().__init__(name, lifespan=lifespan, outbox=None, **options)
        del DECLARED[id(self)]  # The current settings decide which queue a name stands for.
        self.database = DjangoDatabase(backend.alias, database, independent_databases)
        if isinstance(imports, str):
            raise TypeError(f"imports must be a list of modules, such as {[imports]}")
        self.imports = list(imports)
        self._backend = backend
        self._send_in_tests = send_in_tests
        pass_on_django_test()
        self._relay = self._own_relay = Relay(
            name, self.database, self._relay_sender, self.may_send
        )

    def task_for(self, task: "base.Task[..., Any]") -> Task[..., Any]:
        """Return the task that makes the jobs for one of Django; raises ValueError."""
        path, due = task.module_path, task.run_after
        if _declared(path) is None:
            raise ValueError(f"workers cannot find the task {path}: use @task as its decorator")
        if due is not None and timezone.is_naive(due):  # with USE_TZ = False
            due = timezone.make_aware(due, timezone.get_default_timezone())
        function = partial(task.func, None) if task.takes_context else task.func
        return Task(self, function, path, self.limits).using(run_after=due)

    def submit(
        self, task: "base.Task[..., Any]", args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> "base.TaskResult[Any]":
        """Put a job into the outbox; raises as `minikafka.tasks.Task.job` does."""
        job = self.task_for(task).job(*args, **kwargs)
        warn_if_not_imported(task.func.__module__, self.imports)
        row = {"queue": self.name, "envelope": job.envelope, "held_until_us": never_held_us()}
        entry = Entry(self.database.add(row), len(job.envelope))
        self.database.after_commit(lambda: self._own_relay.hand_over([entry]))
        result = self._result(task, job, attempts=0)
        signals.task_enqueued.send(type(self._backend), task_result=result)
        return result

    def cancel(self, job_id: str) -> None:
        """Cancel a job as `Queue.cancel` does, unless a test may not reach the cluster."""
        if self._may_cancel(job_id):
            super().cancel(job_id)

    async def acancel(self, job_id: str) -> None:
        """Cancel a job as `cancel` does, in any event loop."""
        if self._may_cancel(job_id):
            await super().acancel(job_id)

    def call(self, job: Job) -> None:
        """Run a job, with the connections and other state that Django gives to a request."""
        if (hook := self._on_dead_hooks.get(job.task)) is not None:
            with like_a_request():
                if is_unfinished(result := hook(*hook_arguments(job))):
                    _finish_async(result, self.limits.timeout_s)
            return
        if (task := _declared(job.task)) is None:
            raise UnknownTask(
                f"this worker has not imported a task {job.task!r:.200}: if it exists, add its "
                'module to the list "imports" in the OPTIONS of the setting TASKS'
            )
        run_after = _like(timezone.now(), job.run_after)
        task = task.using(backend=self._backend.alias, queue_name=self.name, run_after=run_after)
        with like_a_request():
            self._attempt(task, job)

    def handle(self, record: ConsumerRecord) -> object:
        """Run the job in a record: the handler of this queue's workers."""
        _UNKNOWN_COUNT.set(unknown_count_of(record))  # Each call of a handler has its own context.
        _WAS_POSTPONED.set(was_postponed(record, current_attempt()))
        return super().handle(record)

    async def _ahandle(self, record: ConsumerRecord) -> object:
        """Run a job with its async code in the running loop, and its queries in a thread."""
        return await sync_to_async(self.handle)(record)

    def _living(self) -> AbstractAsyncContextManager[None]:
        """Return the lifespan, in the event loop that Django's tasks share."""
        return in_lifespan(self.lifespan, shared_loop())

    def limits_of(self, task: str) -> Limits:
        """Return the limits of the queue, changed by those in the task's decorator."""
        return super().limits_of(task)._replace(**own_limits(_declared(task)))

    def may_send(self) -> bool:
        """Keep the jobs of tests from real workers, as Django does with their mails."""
        if self._send_in_tests or Overrides.for_all is not None or not is_django_test():
            return True
        return are_kit_brokers(parse_servers(self._cluster.servers))

    def _may_cancel(self, job_id: str) -> bool:
        instructions.cancel(job_id, 0)  # An invalid id raises its error in tests too.
        return self.may_send()

    def _is_final(self, error: BaseException, job: Job) -> bool:
        """Return whether the worker gives the job up after this exception."""
        decision = decision_of(error)
        if isinstance(decision, Pause | Postpone):  # These can be repeated without limit.
            return False
        limits = self.limits_of(job.task)
        tries = tries_after(current_attempt(), _UNKNOWN_COUNT.get(), limits, decision)
        return tries.are_over(decision)

    def _attempt(self, task: "base.Task[..., Any]", job: Job) -> None:
        result, began_s = self._result(task, job, current_attempt()), monotonic_s()
        signals.task_started.send_robust(type(self._backend), task_result=result)
        context = [base.TaskContext(task_result=result)] if task.takes_context else []
        try:
            value = call_task(job.task, task.func, [*context, *job.args], job.kwargs)
            if is_unfinished(value):
                value = _finish_async(value, self.limits_of(job.task).timeout_s)
        except BaseException as error:
            outcome = _outcome_of(error, began_s)
            is_final = self._is_final(outcome, job)
            with reporting_failure(is_final=is_final):
                if not is_final and isinstance(decision_of(outcome), Retry | Pause | Postpone):
                    self._finish(result, status=Status.READY, finished_at=None)
                else:
                    self._finish(result, status=Status.FAILED, errors=[_task_error(error)])
            raise
        self._finish(result, status=Status.SUCCESSFUL, _return_value=value)

    def _finish(self, result: "base.TaskResult[Any]", **fields: object) -> None:
        for name, value in {"finished_at": timezone.now(), **fields}.items():
            object.__setattr__(result, name, value)  # Django's own backends do the same.
        signals.task_finished.send_robust(type(self._backend), task_result=result)

    def _result(
        self, task: "base.Task[..., Any]", job: Job, attempts: int
    ) -> "base.TaskResult[Any]":
        now = timezone.now()
        started_at = now if attempts else None
        return base.TaskResult(
            task=task,
            id=job.id,
            status=Status.RUNNING if attempts else Status.READY,
            enqueued_at=_like(now, job.enqueued_at),
            started_at=started_at,
            last_attempted_at=started_at,
            finished_at=None,
            args=job.args,
            kwargs=job.kwargs,
            backend=self._backend.alias,
            errors=[],
            worker_ids=[default_client_id()] * attempts,  # Django counts them.
        )


def own_limits(task: object) -> dict[str, Any]:
    """Return the limits that a task's decorator has set."""
    values = {name: getattr(task, name, None) for name in Limits._fields}
    return {name: in_seconds(value) for name, value in values.items() if value is not None}


def _finish_async(result: object, timeout_s: float | None) -> object:
    """Await the result of a task, so that its queries use the connections of this thread."""
    if timeout_s is not None and runs_alone():
        # The parent keeps the time. A cancellation here would unwind the stack that it asks for.
        Latest.coroutine, timeout_s = result, None
    return async_to_sync(finish)(result, timeout_s)


def _outcome_of(error: BaseException, began_s: float) -> BaseException:
    """Return the error by which the worker will decide what follows a failed call."""
    if (watch := WATCH.get()) is None:
        return error
    # The lifespan may end while the signal is sent. The worker must not excuse the failure then,
    # because Django would report the end of the job twice.
    state = watch.state
    return outcome_of(attach_state(error, state), state, began_s, is_repeat=_WAS_POSTPONED.get())


def _task_error(error: BaseException) -> base.TaskError:
    """Describe the exception of a task for the receivers of `task_finished`."""
    if isinstance(error, UnknownTask) and isinstance(error.__context__, TypeError):
        error = error.__context__  # The function has refused the job's arguments.
    drop_outer_frames(error)
    path = f"{type(error).__module__}.{type(error).__qualname__}"
    text = "".join(traceback.format_exception(error))
    return base.TaskError(exception_class_path=path, traceback=text)


def _declared(path: str) -> "base.Task[..., Any] | None":
    """Return the task with this path. It may come from a record, so this imports nothing."""
    module, _, name = path.rpartition(".")
    found: Any = inspect.getattr_static(sys.modules.get(module), name, None)
    is_task = issubclass(type(cast("object", found)), base.Task)  # `isinstance` wakes lazy objects.
    return found if is_task else None


@cache
def _by_path(path: str) -> Lifespan:
    """Import a lifespan only when it is needed, because its module may define tasks."""
    return lambda: import_string(path)()


def _like(now: datetime, time: datetime | None) -> datetime | None:
    """Return a time without its zone if the project uses none."""
    is_naive = timezone.is_naive(now)
    return timezone.make_naive(time, timezone.get_default_timezone()) if time and is_naive else time
