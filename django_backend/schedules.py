"""Periodic jobs for Django's tasks, which have no method for that."""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Any, cast
from zoneinfo import ZoneInfo

from ..tasks.timing import timing_of
from .backend import KafkaBackend
from .framework import base


def schedule(
    task: "base.Task[..., Any]",
    *,
    cron: str | None = None,
    every: timedelta | None = None,
    timezone: str | ZoneInfo | None = None,
    args: Sequence[object] = (),
    kwargs: Mapping[str, object] = {},
    name: str | None = None,
) -> None:
    """Let the workers enqueue a job at each tick; options and errors are those of `Task.schedule`.

    If the task has another backend, as in the settings for tests, this only checks the timing.
    """
    if not isinstance(cast("object", task), base.Task):
        raise TypeError(f"expected a function with Django's decorator @task, not {task!r}")
    if isinstance(backend := task.get_backend(), KafkaBackend):
        own = backend.queue(task.queue_name).task_for(task)
        own.schedule(cron=cron, every=every, timezone=timezone, args=args, kwargs=kwargs, name=name)
    else:
        timing_of(cron, every, timezone)
