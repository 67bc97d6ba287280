"""Hooks for the dead letters of Django's tasks, which have no method for that."""

from collections.abc import Callable
from typing import Any, cast

from ..tasks.hooks import ANY_TASK, H, add_hook
from .backend import TASK_HOOKS, KafkaBackend, hooks_of
from .framework import base, task_backends


def on_dead(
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
        return lambda hook: add_hook(hooks_of(backend, queue_name), ANY_TASK, hook)
    if queue_name is not None or task is None or not isinstance(cast("object", task), base.Task):
        raise TypeError('use @on_dead(task) with a task of Django, or @on_dead(queue_name="...")')
    return lambda hook: add_hook(TASK_HOOKS, task.module_path, hook)
