"""Runs `minikafka topic copy`, and shows what it does."""

from functools import partial
from typing import Final

import click

from .. import command
from ..command import Bootstrap
from ..copying.missing import report
from ..copying.plan import make_plan
from ..copying.queues import STATES, Contents, copy_queues
from ..copying.run import CopyFailed, Run, Side, capped_ms
from ..copying.topics import copy_topics
from ..failure import Failure
from ..terminal.progress_reporter import progress_reporter
from ..terminal.table import Layout, counted

COLUMNS: Final = ("", *STATES, "paused", "schedules", "hooks")
WIDTH: Final = 120


def run_copy(
    source: Bootstrap,
    destination: Bootstrap,
    names: list[str],
    is_final: bool,
    timeout_s: int | None,
    allows_skipped: bool,
) -> None:
    """Copy these topics, with the options of the command; raises Failure."""
    request_ms = capped_ms(command.REQUEST_TIMEOUT_MS, timeout_s)
    here, there = (Side(e.servers, e.connector, request_ms) for e in (source, destination))
    with progress_reporter() as reporter:
        output = reporter.say, _warn, reporter.progress
        run = Run(here, there, *output, is_final, timeout_s, allows_skipped)
        command.run_until_terminated(_connect_and_copy(run, names))


async def _connect_and_copy(run: Run, names: list[str]) -> None:
    async with await command.connect(run.source), await command.connect(run.destination):
        try:
            await _copy(run, names)
        except CopyFailed as error:
            raise Failure(str(error)) from error


async def _copy(run: Run, names: list[str]) -> None:
    plan = await make_plan(run, names)
    if count := await copy_queues(run, plan.queues, partial(_show_queue, run)):
        run.say(f"copied the offsets of {counted(count, 'other group')}")
    if plan.topics:
        records, partitions, groups = await copy_topics(run, plan.topics)
        run.say(
            f"copied {counted(records, 'record')} in {counted(partitions, 'partition')}, "
            f"and the offsets of {counted(groups, 'group')}"
        )
    await report(run, plan.topics)


def _show_queue(run: Run, source: Contents, destination: Contents) -> None:
    rows = [
        [each.upper() for each in COLUMNS],
        ["source", *_figures(source)],
        ["destination", *_figures(destination)],
    ]
    layout = Layout(rows, WIDTH)
    run.say(f"copied queue {source.state.name}:")
    for row in rows:
        run.say("\n".join(layout.lines(row)))


def _figures(contents: Contents) -> list[str]:
    jobs, state, hook_count = contents
    figures = "yes" if state.is_paused else "no", len(state.schedules), hook_count
    return [*(f"{jobs[each]:,}" for each in STATES), *map(str, figures)]


def _warn(text: str) -> None:
    click.echo(f"warning: {text}", err=True)
