"""Hooks for dead letters, and the jobs that call them; worker/hook_sender sends these jobs.

A *hook* is a function of the user that is called when a job has become a dead letter.

The job of a hook has the arguments and the metadata of the dead job, so a search finds both. Its
task is `TASK.on_dead`, or `*.on_dead` for the hook of a whole queue. The member MARK of its
metadata has the error and the rest of the dead job.
"""

import hashlib
from collections.abc import Callable, Container, MutableMapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

from .cluster import now_s
from .definitions import Definitions
from .functions import Parameters, require_runnable
from .job import InvalidJob, Job, changed

if TYPE_CHECKING:
    from ..worker import DeadLetter

type Hook = Callable[[Job, str], object]

ANY_TASK: Final = "*"
MARK: Final = "minikafka-dead"


def hook_name(task: str) -> str:
    """Return the task name of the jobs that call the `on_dead` hook of a task, or of ANY_TASK."""
    return f"{task}.on_dead"


def require_hook(function: Any) -> None:
    """Raise TypeError unless a worker can call this with a job and an error."""
    usage = "a hook must be a function with the parameters (job, error)"
    if not callable(function):
        raise TypeError(f"{usage}, not {function!r:.100}")
    try:
        require_runnable(function)
        Parameters(function).check(getattr(function, "__name__", "hook"), (None, None), {})
    except TypeError as error:
        raise TypeError(f"{usage}: {error}") from None


def add_hook[H: Hook](
    hooks: MutableMapping[str, Hook], definitions: Definitions, task: str, function: H
) -> H:
    """Register `function` to be called for the dead letters of `task`, and return it.

    Raises TypeError if it does not take (job, error), and ValueError if the task has another hook.
    """
    require_hook(function)
    earlier = hooks.get(hook_name(task))
    if not definitions.claim(("hook", task), function, earlier):
        owner = "the queue" if task == ANY_TASK else f"task {task!r}"
        raise ValueError(f"{owner} already has the hook {earlier!r}: let one hook do both things")
    hooks[hook_name(task)] = function
    return function


def hook_jobs(letter: DeadLetter, hooks: Container[str]) -> list[Job]:
    """Return the jobs that call the `on_dead` hooks for a dead letter.

    `hooks` has the names of the registered hooks. All letters of one record give the same job ids.
    """
    try:
        dead = Job.parse(letter.value)
    except InvalidJob:
        return []
    if MARK not in dead.metadata or not dead.task.endswith(hook_name("")):
        rest = changed(dead, args=[], kwargs={}, metadata={}, typed=None).envelope.decode()
        metadata = {**dead.metadata, MARK: {"error": letter.error, "job": rest}}
        names = [hook_name(dead.task), hook_name(ANY_TASK)]
    elif letter.error.startswith("UnknownTask:") and f"{dead.task!r:.200}" in letter.error:
        # A stored letter may be a hook's job that a worker without that hook has given up.
        names, metadata = [dead.task], dead.metadata
    else:  # A hook has no hook.
        return []
    now = datetime.fromtimestamp(now_s(), UTC)

    def job_of(hook: str) -> Job:
        source = ascii((hook, dead.id, letter.original_partition, letter.original_offset))
        job_id = hashlib.blake2b(source.encode(), digest_size=16).hexdigest()
        return changed(
            dead, id=job_id, task=hook, metadata=metadata, enqueued_at=now, run_after=None
        )

    return [job_of(name) for name in names if name in hooks]


def hook_arguments(job: Job) -> tuple[Job, str]:
    """Return the failed job and its error, from a job that calls an `on_dead` hook.

    Raises InvalidJob if it lacks them.
    """
    metadata = dict(job.metadata)
    match metadata.pop(MARK, None):
        case {"error": str(error), "job": str(rest)}:
            dead = Job.parse(rest.encode())
            arguments = {"args": job.args, "kwargs": job.kwargs, "typed": job.typed}
            return changed(dead, **arguments, metadata=metadata, envelope=job.envelope), error
        case _:
            raise InvalidJob(f"the job of a hook needs the metadata {MARK!r}")
