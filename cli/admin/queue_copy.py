"""What `minikafka topic copy` says about a task queue; tasks/admin/copying does the work."""

import time
from collections import Counter
from collections.abc import AsyncGenerator, Generator, Mapping
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from typing import Final

import click

from ...client.errors import KafkaError
from ...protocol.topic_partition import TopicPartition
from ...tasks.admin.copying import NewOffsets, QueueDestination
from ...tasks.admin.stored import StoredQueue
from .. import command
from ..command import Bootstrap
from ..failure import Failure
from ..terminal.progress_reporter import ProgressReporter
from ..terminal.table import Layout, counted

STATES: Final = ("waiting", "delayed", "retrying", "parked", "dead", "cancelled", "finished")
COLUMNS: Final = ("", *STATES, "paused", "schedules", "hooks")
WIDTH: Final = 120
TIMEOUT_MS: Final = 30_000
"""Longer than a transaction of a killed worker, which hides the jobs behind it."""


@asynccontextmanager
async def checked_queue(
    topic: str, bootstrap: Bootstrap, destination: Bootstrap
) -> AsyncGenerator[QueueDestination]:
    """Connect to a queue on both sides; raises Failure if it cannot be copied."""
    source = StoredQueue(topic, **bootstrap.options, request_timeout_ms=TIMEOUT_MS)
    target = QueueDestination(source, **destination.options, request_timeout_ms=TIMEOUT_MS)
    async with await command.connect(source), await command.connect(target):
        with _failing("nothing was copied: {}"):
            await target.check()
        yield target


async def copy_queue(
    target: QueueDestination, reporter: ProgressReporter
) -> Mapping[TopicPartition, NewOffsets]:
    """Copy a checked queue, and show the counts of both sides; raises Failure."""
    source, name = target.source, target.name
    if source.worker_count:
        _warn(
            f"queue {name} still has {counted(source.worker_count, 'worker')} at the source, so "
            "the copy may lack or repeat jobs: stop all workers, and run this command again"
        )
    with _failing(f"the copy of queue {name} is incomplete: {{}}; run the command again"):
        result = await target.copy(partial(reporter.progress, f"records of {name}"))
        rows = [
            [each.upper() for each in COLUMNS],
            ["source", *await _figures(source, result.source)],
            ["destination", *await _figures(target, result.destination)],
        ]
    layout = Layout(rows, WIDTH)
    for line in (f"copied queue {name}:", *(line for row in rows for line in layout.lines(row))):
        reporter.say(line)
    if result.has_source_changed and not source.worker_count:
        _warn(
            f"queue {name} has changed at the source during the copy: stop the programs that use "
            "it, and run this command again"
        )
    # Retention may delete receipts at any moment.
    if any(result.source[each] != result.destination[each] for each in STATES[:-1]):
        raise Failure(f"the counts differ: another program uses queue {name} at the destination")
    return result.offsets


async def _figures(side: StoredQueue, counts: Counter[str]) -> list[str]:
    state = await side.describe_queue(side.owned.jobs, int(time.time() * 1000))
    for topic in set(state.dead_letter_topics).difference(side.owned):
        _warn(f"brokers write dead letters of queue {side.name} to {topic}: copy that topic too")
    hooks = () if side.checkpoint is None else side.checkpoint.hooks
    figures = "yes" if state.is_paused else "no", len(state.schedules), len(hooks)
    return [*(f"{counts[each]:,}" for each in STATES), *map(str, figures)]


@contextmanager
def _failing(message: str) -> Generator[None]:
    try:
        yield
    except (KafkaError, ValueError) as error:
        raise Failure(message.format(error)) from error


def _warn(text: str) -> None:
    click.echo(f"warning: {text}", err=True)
