"""The tables of `minikafka queue`."""

from collections.abc import Sequence
from typing import Final

import click

from ...client.delay.steps import delay_topic_of
from ...hosting.printable import shortened
from ...tasks.admin.search import FoundJob
from ...tasks.admin.state import JobSummary, QueueState
from ...tasks.formats.ticks import ScheduleState
from ..terminal.table import show, shown_time

COLUMNS: Final = (
    "queue",
    "kind",
    "waiting",
    "oldest",
    "workers",
    "delayed",
    "next_due",
    "dead",
    "retrying",
)
SCHEDULE_COLUMNS: Final = ("name", "task", "timing", "last_tick", "next_tick")
JOB_COLUMNS: Final = ("state", "id", "task", "arguments", "attempt", "due", "ended", "last_error")
UNITS: Final = (("d", 86_400), ("h", 3600), ("min", 60))


def queue_row(state: QueueState, now_ms: int) -> tuple[object, ...]:
    """Return the cells of COLUMNS."""
    age_ms, due_ms = state.oldest_age_ms, state.next_due_ms
    due = None
    if due_ms is not None:
        span = _duration(abs(due_ms - now_ms))
        due = f"in {span}" if due_ms > now_ms else f"{span} ago"
    retrying = f"{state.retrying or 0}+" if state.may_have_more_retries else state.retrying
    kind = "tasks" if state.is_task_queue else "group"
    oldest = None if age_ms is None else _duration(age_ms)
    return (
        state.name,
        kind,
        _count(state, "waiting"),
        oldest,
        state.workers,
        _count(state, "delayed"),
        due,
        _count(state, "dead"),
        retrying,
    )


def _count(state: QueueState, name: str) -> object:
    count = getattr(state, name)
    return f"at most {count}" if count and name in state.upper_bounds else count


def _duration(span_ms: int) -> str:
    """Return a duration in the largest unit of which it has at least two."""
    unit, seconds = next((each for each in UNITS if span_ms >= 2000 * each[1]), ("s", 1))
    return f"{round(span_ms / 1000 / seconds)} {unit}"


def show_jobs(title: str, time_column: str, jobs: Sequence[JobSummary | FoundJob]) -> None:
    """Print a short list of jobs under a title; nothing without jobs."""
    if not jobs:
        return
    click.echo(f"\n{title}:")
    if any(each.task is not None for each in jobs):
        rows = [
            (
                shown_time(e.time_ms),
                e.task,
                shortened(e.arguments),
                e.attempt,
                shortened(e.error) or None,
            )
            for e in jobs
        ]
        show("table", (time_column, "task", "arguments", "attempt", "last_error"), rows)
    else:
        places = [
            (shown_time(e.time_ms), e.topic, e.partition, shortened(e.arguments)) for e in jobs
        ]
        show("table", (time_column, "topic", "partition", "value"), places)


def schedule_row(state: ScheduleState, now_ms: int) -> tuple[object, ...]:
    """Return the cells of SCHEDULE_COLUMNS."""
    last = None if state.last_tick_ms is None else shown_time(state.last_tick_ms)
    note = " (overdue: no worker has enqueued its job)" if state.is_overdue(now_ms) else ""
    upcoming = None if state.is_switched_off else shown_time(state.next_tick_ms) + note
    return state.name, state.task, state.timing, last, upcoming


def show_found(state: QueueState, jobs: Sequence[FoundJob]) -> None:
    """Print a table of jobs; it has the columns DUE and ENDED only if some job has such a time."""
    rows = [
        dict[str, object](zip(JOB_COLUMNS, _job_row(state, each), strict=True)) for each in jobs
    ]
    unused = {name for name in ("due", "ended") if not any(row[name] for row in rows)}
    columns = [name for name in JOB_COLUMNS if name not in unused]
    show("table", columns, ([row[name] for name in columns] for row in rows))


def has_ended(state: QueueState, job: FoundJob) -> bool:
    """Return whether a job has ended; a cancelled one may still be delayed, or be dead."""
    return job.topic not in (*state.topics, *map(delay_topic_of, state.topics))


def _job_row(state: QueueState, job: FoundJob) -> tuple[object, ...]:
    texts = job.job_id, job.task, job.arguments, job.error
    *call, error = (shortened(each) if each else None for each in texts)
    when = shown_time(job.time_ms)
    due, ended = (None, when) if has_ended(state, job) else (when, None)
    return job.state, *call, job.attempt, due, ended, error
