"""Hooks for the dead letters of Django's tasks, which have no method for that."""

from collections import defaultdict
from collections.abc import Callable
from typing import Any, Final, cast

from ..tasks.definitions import Definitions
from ..tasks.hooks import ANY_TASK, Hook, add_hook
from .backend import TASK_HOOKS, KafkaBackend, hooks_of
from .framework import base, task_backends

_DEFINITIONS: Final = defaultdict[tuple[str, str] | None, Definitions](Definitions)
"""By backend and queue, and under None for the hooks of tasks."""


def on_dead[H: Hook](
    task: "base.Task[..., Any] | None" = None,
    *,
    queue_name: str | None = None,
    backend: str = "default",
) -> Callable[[H], H]:
    """Return a decorator like `Task.on_dead`, for a task or for the queue `queue_name`.

    The hook of a task applies in every queue. With another backend, as in the settings for tests,
    no hook is called.
    """
    if queue_name is not None and task is None:
        found = task_backends[backend]
        if isinstance(found, KafkaBackend):
            found.queue(queue_name)  # This checks the name.
        hooks, definitions = hooks_of(backend, queue_name), _DEFINITIONS[backend, queue_name]
        return lambda hook: add_hook(hooks, definitions, ANY_TASK, hook)
    if queue_name is not None or task is None or not isinstance(cast("object", task), base.Task):
        raise TypeError('use @on_dead(task) with a task of Django, or @on_dead(queue_name="...")')
    return lambda hook: add_hook(TASK_HOOKS, _DEFINITIONS[None], task.module_path, hook)
