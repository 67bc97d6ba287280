"""`minikafka lab workers` and `lab outputs`: compare threads, a thread pool and processes."""

import asyncio
import os
from collections.abc import Callable, Sequence
from dataclasses import asdict
from operator import attrgetter
from pathlib import Path
from typing import Final

import click

from ...testing.broker import Broker
from ...tutorials.labs import lessons, pictures
from ...tutorials.labs.cell import Cell, Series, series_of
from ...tutorials.labs.work import Kind
from ...tutorials.labs.workers import KINDS, SWEEP_KINDS, Trial, matrix, measure_all, sweep
from ...tutorials.labs.workers import outputs as output_trials
from ..command import reporting_interruption
from ..failure import DONE, FAILED, INTERRUPTED
from ..terminal import table
from ..terminal.progress_reporter import ProgressReporter, progress_reporter
from .results import (
    describe_machine,
    pictures_option,
    print_written,
    require_matplotlib,
    require_precise_timers,
    results_option,
    run_lab,
    scale_option,
    scratch_directory,
    write_json,
)

COLUMNS: Final = (
    "load",
    "work",
    "way",
    "size",
    "finished",
    "mean_ms",
    "min_mean_ms",
    "max_mean_ms",
    "p50_ms",
    "p99_ms",
    "waited_ms",
    "worked_ms",
    "per_second",
)


repeat_option: Final = click.option(
    "--repeat",
    metavar="N",
    type=click.IntRange(min=1),
    default=1,
    show_default=True,
    help="Measure everything this many times, and report medians and ranges.",
)


@click.command()
@scale_option
@repeat_option
@click.option("--work", type=click.Choice(KINDS), help="Measure only this kind of work.")
@click.option(
    "--matrix/--no-matrix",
    "wants_matrix",
    default=True,
    help="Measure each kind of worker with each kind of work.",
)
@click.option(
    "--sweep/--no-sweep",
    "wants_sweep",
    default=True,
    help="Measure pools of 1 to 64 threads.",
)
@results_option
@pictures_option
@reporting_interruption()
def workers(
    scale: float,
    repeat: int,
    work: Kind | None,
    wants_matrix: bool,
    wants_sweep: bool,
    results: Path,
    draws: bool,
) -> int:
    """Compare workers with threads, a thread pool and processes.

    Without --scale this takes about an hour. The first part measures four kinds of workers with
    three kinds of work, at 5,000 records per second for 10 s and at 100 per second for 50 s. The
    second part measures pools of 1 to 64 threads.

    Ctrl-C keeps the results so far. The exit status is 1 if a record was not processed.

    \b
    Examples:
      minikafka lab workers --scale 0.04 --repeat 3
      minikafka lab workers --work waiting --no-sweep
    """
    require_precise_timers()
    require_matplotlib(draws)
    statuses: list[int] = []
    if wants_matrix:
        trials = matrix(scale, (work,) if work else KINDS) * repeat
        statuses.append(
            _measure("workers", trials, lessons.workers, draws and pictures.draw_workers, results)
        )
    if wants_sweep and INTERRUPTED not in statuses:
        trials = sweep(scale, (work,) if work else SWEEP_KINDS) * repeat
        statuses.append(
            _measure("workers-sweep", trials, lessons.sweep, draws and pictures.draw_sweep, results)
        )
    return max(statuses, default=DONE)


@click.command()
@click.option(
    "--records",
    metavar="N",
    type=click.IntRange(1, 50_000),
    default=20,
    show_default=True,
    help="Number of records in the burst.",
)
@repeat_option
@results_option
@pictures_option
@reporting_interruption()
def outputs(records: int, repeat: int, results: Path, draws: bool) -> int:
    """Compare threads that print to fast and slow outputs.

    Each record prints 1,001 lines: to the null device (printing), to a slow output that takes one
    line at a time (console), or to a slow one that takes lines from all threads at once (network).

    Ctrl-C keeps the results so far. The exit status is 1 if a record was not processed.

    \b
    Examples:
      minikafka lab outputs
      minikafka lab outputs --records 100 --repeat 3
    """
    require_precise_timers()
    require_matplotlib(draws)
    trials = output_trials(records) * repeat
    return _measure("outputs", trials, lessons.workers, draws and pictures.draw_workers, results)


def _measure(
    name: str,
    trials: Sequence[Trial],
    lesson_of: Callable[[Sequence[Series]], str],
    draw: Callable[[Sequence[Series], str, Path], list[Path]] | bool,
    results: Path,
) -> int:
    """Measure all trials, print and write the results, and return the exit status."""
    machine = describe_machine()
    cells: list[Cell] = []
    is_interrupted = False
    with progress_reporter() as reporter, scratch_directory() as directory:
        reporter.say(f"{name}: {len(trials)} measurements.")
        try:
            run_lab(_measure_trials(cells, trials, directory, reporter))
        except KeyboardInterrupt:
            if not cells:
                raise
            is_interrupted = True
    click.echo()
    series = series_of(cells)
    table.show("table", COLUMNS, map(_row, series))
    lesson = lessons.INTERRUPTED if is_interrupted else lesson_of(series)
    click.echo(f"\n{lesson}")
    written = [asdict(cell) for cell in cells]
    write_json(results / name, {"machine": machine, "lesson": lesson, "cells": written})
    if callable(draw):
        print_written(draw(series, lesson, results / name))
    if is_interrupted:
        return INTERRUPTED
    return DONE if all(cell.finished == cell.sent for cell in cells) else FAILED


async def _measure_trials(
    cells: list[Cell], trials: Sequence[Trial], directory: Path, reporter: ProgressReporter
) -> None:
    """Start a node, run one trial after the other on it, and append the results to `cells`."""
    node = Broker(data_dir=directory / "node-1", environment=os.environ)
    try:
        await asyncio.to_thread(node.start)
        async for cell in measure_all(trials, node.bootstrap_servers, directory):
            cells.append(cell)
            reporter.say(
                f"  {len(cells)}/{len(trials)}  {trials[len(cells) - 1]}: {cell.latency_ms:,.0f} ms"
            )
    finally:
        await asyncio.to_thread(node.stop)


def _row(series: Series) -> tuple[object, ...]:
    """Return the medians of the runs, and the range of their mean latency."""
    names = ("latency_p50_ms", "latency_p99_ms", "wait_ms", "work_ms")
    durations = (*series.latency_ms, *(series.spread(attrgetter(name)).median for name in names))
    return (
        series.load,
        series.kind,
        series.way,
        series.size or None,
        f"{min(run.finished for run in series.runs):,}",
        *(f"{each:,.1f}" for each in durations),
        f"{series.finished_per_s.median:,.0f}",
    )
