"""The warnings and notes of `minikafka queue`."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

import click

from ...hosting.printable import printable
from ...hosting.shell_command import shell_command
from ...tasks.admin.admin import Kind, PurgePlan
from ...tasks.admin.job_states import WAITING_OR_FINISHED
from ...tasks.admin.search import FoundJob, JobQuery
from ...tasks.admin.state import QueueState
from ..terminal.table import counted, shown_time
from .queue_tables import has_ended

OUTBOX_NOTE: Final = (
    "note: this command cannot see jobs that wait in an outbox, the table in the database of a "
    "Django or SQLAlchemy application; a worker of the queue sends them to the cluster"
)
"""The cluster does not know whether a task queue has an outbox, so any of them may have one."""


def at_most(count: str, is_bound: bool) -> str:
    """Mark a count, such as "3 jobs", if it is only an upper bound."""
    return f"at most {count}" if is_bound else count


def search_notes(
    state: QueueState, query: JobQuery, jobs: Sequence[FoundJob], has_more: bool, has_receipts: bool
) -> Iterator[str]:
    """Yield what a reader should know about the result of a search."""
    if not jobs:
        if has_receipts:
            yield "found no job; it may have finished before keep_done was set, or too long ago"
        elif state.is_task_queue:
            yield "found no job; finished jobs are kept only if the queue has the option keep_done"
        else:
            yield "found no job; it may have finished"
    # People delete a task from their code when all its jobs have ended.
    seems_unused = bool(query.task) and all(has_ended(state, each) for each in jobs)
    if state.is_task_queue and (seems_unused or not jobs):
        yield OUTBOX_NOTE
    if has_more:
        yield f"note: these are the first {len(jobs)} jobs: narrow the search, or raise --limit"
    if state.group_type is not None and any(each.state == "waiting" for each in jobs):
        yield "note: a job that is listed as waiting may already be running, or have just finished"
    if any(each.state == WAITING_OR_FINISHED for each in jobs):
        yield (
            "note: the cluster has not told which jobs of a partition are finished; to ask that, a "
            "user needs the permission cluster-action"
        )
    if jobs and state.workers == 0:
        yield f"warning: queue {state.name} has no worker"
    yield from (f"warning: {each}" for each in pause_warnings(state))


def end_of_pause(state: QueueState, until_ms: int | None) -> str:
    """Return the words that say when a pause ends."""
    if until_ms is None:
        return f"until `{shell_command('minikafka queue resume', state.name)}`"
    return f"until {shown_time(until_ms)}"


def pause_warnings(state: QueueState) -> Iterator[str]:
    """Yield why the workers of a queue start no jobs."""
    if state.is_incomplete_copy:
        yield (
            f"queue {state.name} is an incomplete copy, and is paused until `minikafka topic copy` "
            "finishes: if that command has stopped, run it again"
        )
    elif state.is_paused:
        yield f"queue {state.name} is paused {end_of_pause(state, state.paused_until_ms)}"
    yield from outage_warnings(state)


def copy_warnings(state: QueueState) -> Iterator[str]:
    """Yield a warning if the queue is an incomplete copy."""
    if state.is_incomplete_copy:
        yield (
            f"the last `minikafka topic copy` of queue {state.name} is incomplete: some jobs may "
            "be missing, and others may have duplicates and run twice"
        )


def outage_warnings(state: QueueState) -> Iterator[str]:
    """Yield a warning for each reason for which a task has paused workers."""
    for reason, count in state.outages:
        workers = counted(count, "worker")
        yield f"a task has paused {workers} of queue {state.name} by raising Pause: {reason}"


def queue_warnings(state: QueueState) -> Iterator[str]:
    """Yield everything about a queue that needs attention."""
    yield from pause_warnings(state)
    if state.needs_worker:
        yield f"queue {state.name} has jobs to run, but no worker"
    for task, error, count in state.failing:
        jobs = counted(count, "failing job")
        yield f"queue {state.name} has {jobs} of task {task}: {error or 'the error is unknown'}"
    if state.new_dead:
        letters = at_most(counted(state.new_dead, "dead letter"), "dead" in state.upper_bounds)
        topics = " and ".join(state.dead_letter_topics)
        yield f"queue {state.name} has {letters} from the last 24 hours, in {topics}"
    if state.parked:
        jobs = at_most(counted(state.parked, "delayed job"), "parked" in state.upper_bounds)
        yield (
            f"queue {state.name} has {jobs} that the cluster refused to enqueue when due: see the "
            "workers' logs; `minikafka queue jobs` lists such a job as parked"
        )


def other_group_warnings(groups: Sequence[str]) -> Iterator[str]:
    """Yield a warning if these other groups lose records in a deletion."""
    if groups:
        yield f"other groups use these topics, and lose the records too: {', '.join(groups)}"


def purge_warnings(plan: PurgePlan) -> Iterator[str]:
    """Yield the side effects of a purge."""
    yield from other_group_warnings(plan.other_groups)
    if plan.endangers_letters:
        yield "dead letters that have no copy of their record cannot be resent after the purge"
    if plan.retries:
        yield f"the delayed jobs include {counted(plan.retries, 'failed job')} awaiting a retry"
    if plan.spares_fetched:
        yield "workers still run the jobs that they have already fetched, unless you restart them"


def taken_warnings(
    state: QueueState, taken: Mapping[Kind, int], may_be_fetched: bool
) -> Iterator[str]:
    """Yield which jobs a purge has missed, because they had left since its plan."""
    if count := taken.get("waiting"):
        yield f"workers took {counted(count, 'waiting job')} in the meantime"
    if count := taken.get("delayed"):
        yield f"workers moved {counted(count, 'delayed job')} on in the meantime: purge again"
    if count := taken.get("dead"):
        yield f"{counted(count, 'dead letter')} left the queue in the meantime, as by a resend"
    if may_be_fetched:
        yield "the count includes the jobs that workers had already fetched; those still run"
    if state.is_task_queue and (may_be_fetched or taken.get("waiting") or taken.get("delayed")):
        pause = shell_command("minikafka queue pause", state.name)
        yield f"to keep workers from starting jobs during a purge, first run `{pause}`"


def warn(sentences: Iterable[str]) -> None:
    """Print warnings to stderr."""
    for each in sentences:
        click.echo(printable(f"warning: {each}"), err=True)
