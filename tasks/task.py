"""A task: a function that makes jobs for its queue."""

# pyright: reportPrivateUsage=false

import copy
import functools
import logging
import pkgutil
from collections.abc import Callable, Iterable, Mapping, MutableMapping, Sequence
from datetime import datetime, timedelta
from typing import (
    TYPE_CHECKING,
    Any,
    Final,
    NoReturn,
    Protocol,
    Self,
    SupportsIndex,
    cast,
)
from zoneinfo import ZoneInfo

from .argument_types import ArgumentTypes
from .definitions import Definitions
from .functions import Parameters, module_of, name_of, require_runnable
from .hooks import Hook, add_hook
from .job import Job
from .limits import Limits
from .outbox.session_outbox import SessionOutbox
from .schedule import Schedule
from .timing import timing_of

log = logging.getLogger("minikafka.tasks")


_FOR_CELERY: Final = {
    "delay": "call enqueue(...)",
    "apply_async": "call enqueue(...), or using(run_after=...).enqueue(...)",
    "retry": "raise any exception, or Retry(after_s=...)",
}


class _Owner(Protocol):
    """What a task needs of its `Queue`."""

    name: str
    _schedules: dict[str, Schedule]
    _converts_arguments: bool
    _definitions: Definitions
    _started_workers: int
    _on_dead_hooks: MutableMapping[str, Hook]
    outbox: SessionOutbox | None

    def enqueue_many(self, jobs: Iterable[Job]) -> None: ...

    async def aenqueue_many(self, jobs: Iterable[Job]) -> None: ...


class Task[**P, R]:
    """A function that the workers of a queue run. A plain call runs it at once, without a job.

    Programs may read its function `func`, its `queue`, its `limits`, and the `origin` of its jobs.
    """

    def __init__(
        self, queue: _Owner, function: Callable[P, R], name: str | None, limits: Limits
    ) -> None:
        """Use `Queue.task` instead."""
        require_runnable(function)
        functools.update_wrapper(self, function, updated=())
        self._name = name_of(function, name)
        self.queue: Any = queue
        self.func = function
        self.limits = limits
        self.origin = f"{queue.name}:{module_of(function)}"
        self._owner = queue
        self._parameters = Parameters(function)
        types = ArgumentTypes(self._name, function, self._parameters)
        self._types = types if queue._converts_arguments else None
        self._run_after: datetime | timedelta | None = None
        self._metadata: Mapping[str, object] = {}
        self._transaction: tuple[SessionOutbox, object] | None = None

    def __repr__(self) -> str:
        return f"<task {self.name!r} of {self.queue!r}>"

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R:
        """Call the function."""
        return self.func(*args, **kwargs)

    if not TYPE_CHECKING:  # A checker would accept any attribute.

        def __getattr__(self, name: str) -> NoReturn:
            advice = f": {_FOR_CELERY[name]}" if name in _FOR_CELERY else ""
            raise AttributeError(f"a task has no attribute {name!r}{advice}", name=name, obj=self)

    def __copy__(self) -> Self:
        task = object.__new__(type(self))
        vars(task).update(vars(self))
        return task

    def __getstate__(self) -> dict[str, Any]:
        """Leave out two attributes from `update_wrapper`, which cannot always be pickled."""
        copied = "__annotate__", "__type_params__"
        return {name: value for name, value in vars(self).items() if name not in copied}

    def __reduce_ex__(self, protocol: SupportsIndex) -> str | tuple[Any, ...]:
        """Pickle a task by its name in its module, as a function is."""
        if self._transaction is not None:
            raise TypeError(f"{self!r} cannot be pickled with its session")
        if (path := self._import_path()) is None:
            return super().__reduce_ex__(protocol)
        return _imported, (path, self._run_after, self._metadata)

    @property
    def name(self) -> str:
        """The name by which jobs refer to this task."""
        return self._name

    def _import_path(self) -> str | None:
        """Return MODULE:NAME if importing the function's name yields this task; otherwise None."""
        try:
            path = f"{self.func.__module__}:{self.func.__qualname__}"
            found = pkgutil.resolve_name(path)
        except AttributeError, ImportError, ValueError:
            return None
        # The copies from `using` share their parameters with the original.
        return path if getattr(found, "_parameters", None) is self._parameters else None

    def using(
        self,
        *,
        run_after: datetime | timedelta | None = None,
        metadata: Mapping[str, object] | None = None,
        session: object = None,
    ) -> Task[P, R]:
        """Return this task with other options for its jobs.

        `run_after` is a time with a zone, or a delay that counts from each `enqueue`. It may be up
        to 366 days ahead. `metadata` is JSON that the task finds in `current_job()`. `session` is a
        session or connection of SQLAlchemy: the job then runs if and only if its transaction
        commits.
        """
        task = copy.copy(self)
        if run_after is not None:
            task._run_after = run_after
        if session is not None:
            if (outbox := self._owner.outbox) is None:
                raise ValueError(
                    f"session= needs an outbox: use Queue({self._owner.name!r}, "
                    "outbox=Outbox(engine, metadata)), with Outbox from minikafka.tasks.sqlalchemy"
                )
            task._transaction = outbox, session
        task._metadata = {**self._metadata, **(metadata or {})}
        return task

    def job(self, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        """Return a job without sending it, for `Queue.enqueue_many` or an outbox.

        Raises TypeError for arguments that do not fit the function or would not arrive equal, and
        ValueError if they exceed 1 MB or `run_after` is invalid.
        """
        if self._transaction is not None:
            raise ValueError(
                "a job does not keep its session: call enqueue, or pass the session to "
                "outbox.add(session, jobs)"
            )
        return self._job(args, kwargs)

    def enqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        """Enqueue a call of this task with these arguments, and return its job once it is stored.

        The job is stored in the cluster, or in the database session given to `using`. Raises the
        errors of `job`, and those of `Queue.enqueue_many` or `Outbox.add`.
        """
        job = self._job(args, kwargs)
        if self._transaction is None:
            self._owner.enqueue_many([job])
        else:
            outbox, session = self._transaction
            outbox.add(session, [job])
        return job

    async def aenqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> Job:
        """Do the same as `enqueue`, in any event loop."""
        job = self._job(args, kwargs)
        if self._transaction is None:
            await self._owner.aenqueue_many([job])
        else:
            outbox, session = self._transaction
            await outbox.aadd(session, [job])
        return job

    def arguments_of(self, job: Job) -> tuple[Sequence[Any], Mapping[str, Any]]:
        """Return the `args` and `kwargs` of a job, converted to the annotated types.

        Use this in a hook or a test, where a `Job` has only JSON. Raises UnknownTask if the JSON
        does not fit the types.
        """
        if self._types is not None and self._types.may_convert:
            return self._types.from_json(job)
        return job.args, job.kwargs

    def _job(self, args: Sequence[object], kwargs: Mapping[str, object]) -> Job:
        self._parameters.check(self.name, args, kwargs)
        types, note = self._types, None
        if types is not None and types.may_convert:
            args, kwargs, note = types.to_json(args, kwargs)
        try:
            job = Job.create(
                self._name,
                args,
                kwargs,
                run_after=self._run_after,
                metadata=self._metadata,
                names=self._parameters.positional,
                origin=self.origin,
                typed=note,
            )
        except TypeError:
            if types is not None:
                types.explain_refusal(args, kwargs)
            raise
        job.queue = self._owner.name
        return job

    def on_dead[H: Hook](self, hook: H) -> H:
        """Register `hook(job, error)`, which may be async, for this task's dead letters.

        Workers call the hook at least once for each new letter, with the `Job` and the error as
        text. A task can have one hook.
        """
        return add_hook(self._owner._on_dead_hooks, self._owner._definitions, self.name, hook)

    def schedule(
        self,
        *,
        cron: str | None = None,
        every: timedelta | None = None,
        timezone: str | ZoneInfo | None = None,
        args: Sequence[object] = (),
        kwargs: Mapping[str, object] = {},
        name: str | None = None,
    ) -> None:
        """Let the queue's workers enqueue this task periodically; call this before they start.

        Give either `cron` or `every`. `cron` is an expression with five fields, which applies in
        `timezone`, by default UTC. `every` is an interval from a second to 366 days.

        Each time at which the schedule is due is called a tick, and gets one job. The task finds
        that time in `current_job().run_after`. If a task has several schedules, give each a `name`.
        """
        timing = timing_of(cron, every, timezone)
        if not isinstance(args, list | tuple):
            raise TypeError(f"args must be a list or a tuple, not {args!r:.100}")
        if not isinstance(cast("object", kwargs), Mapping):
            raise TypeError(f"kwargs must be a dict, not {kwargs!r:.100}")
        checked = cast("Task[..., R]", self).job(*args, **kwargs)
        if self._types is not None:
            self._types.forget()  # In a circular import, a module may still lack its classes.
        if checked.run_after is not None:
            raise TypeError("a schedule sets the time of its jobs: leave out run_after")
        model = copy.deepcopy(checked)  # The caller may change its arguments later.
        new = Schedule(self.name if name is None else name, timing, model)
        definitions, key = self._owner._definitions, ("schedule", new.name)
        is_free = self._owner._schedules.get(new.name, new).is_like(new)
        if not (is_free or definitions.is_repeated(key, self.func)):
            raise ValueError(
                f"{self.queue!r} already has a schedule {new.name!r}: give one of them another "
                "name, with schedule(name=...)"
            )
        if self._owner._started_workers and new.name not in self._owner._schedules:
            log.warning(
                "the schedule %r may tick late or never, because the worker of %r has already "
                "started: declare it in a module that the worker imports at its start",
                *(new.name, self.queue),
            )
        definitions.claim(key, self.func, None)
        self._owner._schedules[new.name] = new


def _imported(path: str, run_after: Any, metadata: Mapping[str, object]) -> object:
    """Unpickle a task. Stored pickles name this function."""
    task = pkgutil.resolve_name(path)
    is_plain = run_after is None and not metadata
    return task if is_plain else task.using(run_after=run_after, metadata=metadata)
