"""A queue and its tasks: what an application declares and calls."""

import copy
import functools
import inspect
import os
from collections.abc import Callable, Iterable, Mapping
from contextvars import ContextVar
from datetime import datetime, timedelta
from typing import (
    TYPE_CHECKING,
    Any,
    Final,
    Generic,
    NoReturn,
    ParamSpec,
    TypeVar,
    Unpack,
    cast,
    overload,
)

from ..client.options.config import parse_servers, suggest_keywords
from ..client.options.security_options import SecurityOptions
from ..client.queues.names import QueueNames
from ..client.record import ConsumerRecord
from ..client.work.calls import finish, is_unfinished
from ..client.work.delayed_retries import Limits
from ..client.work.handler import is_generator
from .cluster import Overrides, QueueCluster, find_cluster
from .job import Job
from .job_record import job_in
from .sending import Sender, queue_topic, sender_of

P = ParamSpec("P")
R = TypeVar("R")

DEFAULT_LIMITS: Final = Limits(max_attempts=28, retry_backoff_s=2.0, retry_backoff_max_s=7200.0)
"""With the random part of the backoff, the attempts last about a day."""
MAX_SECONDS: Final = 14 * 24 * 3600
"""The limit of a backoff and of a time limit."""

_CURRENT: Final = ContextVar[Job]("job")
_POSITIONAL: Final = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
_FOR_CELERY: Final = {
    "delay": "call enqueue(...)",
    "apply_async": "call enqueue(...), or using(run_after=...).enqueue(...)",
    "retry": "raise any exception, or Retry(after_s=...)",
}


class UnknownTask(LookupError):
    """A worker does not have the task of a job, perhaps not yet; the job is retried."""


def current_job() -> Job:
    """In a task, return its job; raises LookupError if no worker has called the task."""
    try:
        return _CURRENT.get()
    except LookupError:
        raise LookupError("there is no current job: only a task in a worker has one") from None


class Queue:
    """A named queue of jobs, and the tasks that its workers run.

    mail = Queue("mail")

    @mail.task
    def welcome(user_id: int) -> None: ...

    welcome.enqueue(7)
    """

    @suggest_keywords
    def __init__(
        self,
        name: str,
        *,
        share: bool = True,
        partitions: int = 8,
        max_attempts: int = DEFAULT_LIMITS.max_attempts,
        retry_backoff_s: float = DEFAULT_LIMITS.retry_backoff_s,
        retry_backoff_max_s: float = DEFAULT_LIMITS.retry_backoff_max_s,
        timeout_s: float | None = None,
        enqueue_timeout_s: float = 5.0,
        bootstrap_servers: str | list[str] | None = None,
        **security: Unpack[SecurityOptions],
    ) -> None:
        """Check the options; raises ValueError or TypeError. The first job opens connections.

        The workers form a share group, or a consumer group if `share` is False. `partitions`
        applies when the topic is created. The next four options are the defaults for `task`.
        Address and credentials default to MINIKAFKA_BOOTSTRAP and MINIKAFKA_CLIENT_CONFIG.
        """
        _require_count("partitions", partitions)
        _require_seconds("enqueue_timeout_s", enqueue_timeout_s)
        if bootstrap_servers is not None:
            parse_servers(bootstrap_servers)
        self.name = name
        self.names = QueueNames(name)
        self.share = share
        self.limits = _checked(
            Limits(max_attempts, retry_backoff_s, retry_backoff_max_s, timeout_s)
        )
        self.tasks: dict[str, Task[..., Any]] = {}
        self.topic = queue_topic(self.names.topic, partitions)
        self.bootstrap_servers = bootstrap_servers
        self._security = security
        self._enqueue_timeout_s = enqueue_timeout_s
        self._own_cluster: QueueCluster | None = None

    def __repr__(self) -> str:
        return f"Queue({self.name!r})"

    @overload
    def task(self, function: Callable[P, R], /) -> "Task[P, R]": ...

    @overload
    def task(
        self,
        /,
        *,
        name: str | None = None,
        max_attempts: int | None = None,
        retry_backoff_s: float | None = None,
        retry_backoff_max_s: float | None = None,
        timeout_s: float | None = None,
    ) -> "Callable[[Callable[P, R]], Task[P, R]]": ...

    def task(
        self, function: Callable[..., Any] | None = None, /, *, name: str | None = None, **own: Any
    ) -> Any:
        """Register a function, which may be async, under its own name or under `name`.

        `max_attempts` includes the first. The wait before a retry starts at `retry_backoff_s`, and
        doubles up to `retry_backoff_max_s`. `timeout_s` cancels an async task, and ends a task in
        a process; in a thread, it only logs a warning. Raises ValueError if the name is taken.
        """
        if unknown := own.keys() - Limits._fields:
            options = ", ".join(("name", *Limits._fields))
            raise TypeError(f"a task has no option {min(unknown)}; it has {options}")
        given = {option: value for option, value in own.items() if value is not None}
        limits = _checked(self.limits._replace(**given))

        def register(function: Callable[P, R]) -> Task[P, R]:
            task = Task(self, function, name, limits)
            earlier = self.tasks.get(task.name)
            if earlier is not None and _origin(earlier.func) != _origin(function):
                raise ValueError(
                    f"{self!r} already has a task {task.name!r}, from {earlier.func.__module__}: "
                    "give one of them another name, with task(name=...)"
                )
            self.tasks[task.name] = task
            return task

        return register if function is None else register(function)

    def enqueue_many(self, jobs: Iterable[Job]) -> None:
        """Send jobs from `Task.job` or `Job.parse`, and return when all are stored.

        Raises KafkaError, after about `enqueue_timeout_s` if the cluster is down. Any of the jobs
        may then be stored nevertheless.
        """
        if listed := self._listed(jobs):
            sender = self._sender()
            sender.background.run(sender.send(listed))

    async def aenqueue_many(self, jobs: Iterable[Job]) -> None:
        """Do the same as `enqueue_many`, in any event loop."""
        if listed := self._listed(jobs):
            await self._sender().send_from_any_loop(listed)

    def call(self, job: Job) -> object:
        """Run a job in a worker, and return the task's result or awaitable; raises UnknownTask.

        A subclass overrides this to find tasks elsewhere, or to do something around each.
        """
        if (task := self.tasks.get(job.task)) is None:
            raise UnknownTask(f"{self!r} has no task {job.task!r:.200} in this worker")
        return task.func(*job.args, **job.kwargs)

    def limits_of(self, task: str) -> Limits:
        """Return the attempts, backoff and time limit of a task, also of an unknown one."""
        return self.tasks[task].limits if task in self.tasks else self.limits

    def handle(self, record: ConsumerRecord) -> object:
        """Run the job in a record: the handler of this queue's workers."""
        job = job_in(record)
        _CURRENT.set(job)  # Each call of a handler has its own context.
        return self.call(job)

    async def ahandle(self, record: ConsumerRecord) -> object:
        """Do the same in an asyncio task, which the worker keeps if its context is unchanged."""
        job = job_in(record)
        token = _CURRENT.set(job)
        try:
            result = self.call(job)
            return await finish(result) if is_unfinished(result) else result
        finally:
            _CURRENT.reset(token)

    @property
    def cluster(self) -> QueueCluster:
        """The cluster of this queue; raises ValueError for an invalid client config."""
        if Overrides.for_all is not None:
            return Overrides.for_all
        if self._own_cluster is None:
            self._own_cluster = find_cluster(self.bootstrap_servers, self._security)
        return self._own_cluster

    def _sender(self) -> Sender:
        return sender_of(self.cluster, self.topic, self._enqueue_timeout_s, self.share)

    def _listed(self, jobs: Iterable[object]) -> list[Job]:
        listed: list[Job] = []
        for job in jobs:
            if not isinstance(job, Job):
                raise TypeError(f"expected a job, as from `task.job(...)`, not {job!r:.100}")
            if job.queue not in (None, self.name):
                raise ValueError(f"task {job.task!r} belongs to queue {job.queue!r}, not {self!r}")
            listed.append(job)
        return listed


class Task(Generic[P, R]):
    """A function that the workers of a queue run. A plain call runs it at once, without a job."""

    def __init__(
        self, queue: Queue, function: Callable[P, R], name: str | None, limits: Limits
    ) -> None:
        """Use `Queue.task` instead."""
        if not callable(function):
            raise TypeError(f"a task must be a function; for a name, use task(name={function!r})")
        if is_generator(cast("Any", function)):
            raise TypeError("a task cannot be a generator, which no call runs: remove `yield`")
        functools.update_wrapper(self, function, updated=())
        self.name = _name_of(function, name)
        self.queue = queue
        self.func = function
        self.limits = limits
        self._signature = _signature_of(function)
        parameters = self._signature.parameters.values()
        self._names = [each.name for each in parameters if each.kind in _POSITIONAL]
        self._run_after: datetime | timedelta | None = None
        self._metadata: Mapping[str, object] = {}

    def __repr__(self) -> str:
        return f"<task {self.name!r} of {self.queue!r}>"

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R:
        """Call the function."""
        return self.func(*args, **kwargs)

    if not TYPE_CHECKING:  # A checker would accept any attribute.

        def __getattr__(self, name: str) -> NoReturn:
            advice = f": {_FOR_CELERY[name]}" if name in _FOR_CELERY else ""
            raise AttributeError(f"a task has no attribute {name!r}{advice}", name=name, obj=self)

    def using(
        self,
        *,
        run_after: datetime | timedelta | None = None,
        metadata: Mapping[str, object] | None = None,
    ) -> "Task[P, R]":
        """Return this task with other options for its jobs.

        `run_after` is a time with a zone, or a delay from each `enqueue`, within 366 days.
        `metadata` is JSON that the task finds in `current_job()`.
        """
        task = copy.copy(self)
        if run_after is not None:
            task._run_after = run_after
        task._metadata = {**self._metadata, **(metadata or {})}
        return task

    def job(self, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        """Return a job that is not sent, for `Queue.enqueue_many` or an outbox.

        Raises TypeError for arguments that do not fit the function or are not JSON, and ValueError
        if they exceed 1 MB or `run_after` is invalid.
        """
        try:
            self._signature.bind(*args, **kwargs)
        except TypeError as error:
            raise TypeError(
                f"{self.name}({', '.join(self._signature.parameters)}): {error}"
            ) from None
        job = Job.create(
            self.name,
            args,
            kwargs,
            run_after=self._run_after,
            metadata=self._metadata,
            names=self._names,
        )
        job.queue = self.queue.name
        return job

    def enqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        """Send a job, and return it when it is stored; raises as `job` and `enqueue_many` do."""
        job = self.job(*args, **kwargs)
        self.queue.enqueue_many([job])
        return job

    async def aenqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        """Do the same as `enqueue`, in any event loop."""
        job = self.job(*args, **kwargs)
        await self.queue.aenqueue_many([job])
        return job


def _name_of(function: object, given: object) -> str:
    name = getattr(function, "__name__", None) if given is None else given
    if not isinstance(name, str) or name in ("", "<lambda>"):
        raise ValueError(f"{function!r} needs a name as a task: use task(name=...)")
    return name


def _signature_of(function: Callable[..., object]) -> inspect.Signature:
    """Return the parameters that a job has to fit.

    A decorator that takes any arguments mostly passes them on. If it supplies some itself, it has
    to declare the others.
    """
    outer = inspect.signature(function, follow_wrapped=False)
    is_open = all(
        each.kind in (each.VAR_POSITIONAL, each.VAR_KEYWORD) for each in outer.parameters.values()
    )
    return inspect.signature(function) if is_open else outer


def _origin(function: Any) -> object:
    """Return what stays the same if a module is imported again, as a main script can be."""
    code = getattr(inspect.unwrap(function), "__code__", None)
    return id(function) if code is None else (os.path.abspath(code.co_filename), code.co_qualname)


def _checked(limits: Limits) -> Limits:
    _require_count("max_attempts", limits.max_attempts)
    _require_seconds("retry_backoff_s", limits.retry_backoff_s, may_be_zero=True)
    _require_seconds("retry_backoff_max_s", limits.retry_backoff_max_s, may_be_zero=True)
    if limits.timeout_s is not None:
        _require_seconds("timeout_s", limits.timeout_s)
    return limits


def _require_count(name: str, value: object) -> None:
    if not isinstance(value, int) or value < 1:
        raise ValueError(f"{name} must be an integer of 1 or more, not {value!r}")


def _require_seconds(name: str, value: object, may_be_zero: bool = False) -> None:
    if (
        not isinstance(value, int | float)
        or not 0 <= value <= MAX_SECONDS
        or not (value or may_be_zero)
    ):
        least = "0" if may_be_zero else "above 0"
        raise ValueError(f"{name} must be seconds, from {least} to {MAX_SECONDS}, not {value!r}")
