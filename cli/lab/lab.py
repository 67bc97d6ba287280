"""`minikafka lab`: experiments with queues and workers, run and measured on this machine.

    load-levelling   a burst of requests, with and without a queue               lab.py
    burst            the same load on a task queue; a worker is killed           burst.py
    workers          one thread, a thread per record, a thread pool, processes   workers.py
    outputs          printing with threads, to a fast output and two slow ones   workers.py
    cluster          three nodes; one is killed, and a fourth one joins          cluster.py

tutorials/labs has the experiments. The commands start the nodes, show the progress, and write the
results as a table, a JSON file and pictures. After Ctrl-C, a lab draws no conclusion;
load-levelling, workers and outputs keep their measurements so far.
"""

import asyncio
import os
import shutil
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any, Final

import click

from ...testing.broker import Broker
from ...tutorials.labs import lessons, pictures
from ...tutorials.labs.accounts import Mode, Report
from ...tutorials.labs.load_levelling import Plan, Run
from ..command import reporting_interruption
from ..failure import DONE, FAILED, INTERRUPTED
from ..terminal import table
from ..terminal.progress_reporter import ProgressReporter, progress_reporter
from .burst import burst
from .cluster import cluster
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
from .workers import outputs, workers

MODES: Final[tuple[Mode, ...]] = ("direct", "queued")


@click.group()
def lab() -> None:
    """Run an experiment, and write its results and pictures.

    \b
    Examples:
      minikafka lab burst
      minikafka lab load-levelling --scale 0.1
      minikafka lab workers --scale 0.1
      minikafka lab outputs
      minikafka lab cluster
    """


@lab.command("load-levelling")
@click.option(
    "--rate",
    metavar="N",
    type=click.FloatRange(1, 100_000),
    default=5000.0,
    show_default=True,
    help="Requests per second.",
)
@click.option(
    "--seconds",
    metavar="S",
    type=click.FloatRange(0.1, 3600),
    default=60.0,
    show_default=True,
    help="Duration of the burst.",
)
@scale_option
@click.option(
    "--timeout",
    metavar="S",
    type=click.FloatRange(0.01, 60),
    default=2.0,
    show_default=True,
    help="Time in seconds after which a client gives up a request.",
)
@click.option(
    "--work-ms",
    metavar="MS",
    type=click.FloatRange(1, 60_000),
    default=20.0,
    show_default=True,
    help="Processing time of a request.",
)
@click.option(
    "--slots",
    metavar="N",
    type=click.IntRange(min=0),
    default=0,
    help="Requests processed at the same time; default: too few for --rate, so that some wait.",
)
@click.option(
    "--backlog",
    metavar="N",
    type=click.IntRange(min=0),
    default=20_000,
    show_default=True,
    help="Maximum number of waiting requests in the direct run (see --only); others are refused.",
)
@click.option(
    "--workers",
    metavar="N",
    type=click.IntRange(1, 64),
    default=2,
    show_default=True,
    help="Number of worker processes in the queued run (see --only).",
)
@click.option(
    "--only",
    type=click.Choice(MODES),
    help="Run only the service without a queue (direct), or only the one with a queue (queued).",
)
@click.option(
    "--jmeter",
    metavar="PROGRAM",
    help="Send the requests with Apache JMeter, which this program starts.",
)
@results_option
@pictures_option
@reporting_interruption()
def load_levelling(
    scale: float, only: Mode | None, results: Path, draws: bool, timeout: float, **options: Any
) -> int:
    """Compare a service with and without a queue under a burst.

    By default the burst is 5,000 requests per second for 60 s, twice the capacity of the service.
    The exit status is 1 if a request that the queue accepted was not processed.

    \b
    Examples:
      minikafka lab load-levelling
      minikafka lab load-levelling --rate 500 --seconds 10
      minikafka lab load-levelling --only direct --backlog 1000
      minikafka lab load-levelling --rate 200 --seconds 10 --jmeter jmeter
    """
    jmeter: str | None = options["jmeter"]
    if jmeter is not None and shutil.which(jmeter) is None:
        raise click.UsageError(f"{jmeter!r} is not a program: give --jmeter the path of bin/jmeter")
    require_precise_timers()
    require_matplotlib(draws)
    machine = describe_machine()
    options["seconds"] *= scale
    plan = Plan(timeout_s=timeout, **options)
    reports, is_interrupted = _measure_all(plan, (only,) if only else MODES)
    lesson = lessons.INTERRUPTED if is_interrupted else lessons.load_levelling(reports)
    _write_results(plan, reports, lesson, machine, results / "load-levelling", draws)
    if is_interrupted:
        return INTERRUPTED
    return FAILED if any(each.account.broken_promises for each in reports) else DONE


def _measure_all(plan: Plan, modes: Sequence[Mode]) -> tuple[list[Report], bool]:
    """Measure each service; return the reports, and whether Ctrl-C interrupted a run."""
    reports: list[Report] = []
    with progress_reporter() as reporter:
        for mode in modes:
            try:
                reports.append(_measure(plan, mode, reporter))
            except KeyboardInterrupt:  # This run has no results yet.
                if not reports:
                    raise
                return reports, True
            if reports[-1].is_interrupted:
                return reports, True
    return reports, False


def _write_results(
    plan: Plan,
    reports: Sequence[Report],
    lesson: str,
    machine: dict[str, Any],
    stem: Path,
    draws: bool,
) -> None:
    print_outcomes(reports)
    click.echo("\n" + "\n".join([lesson, *(f"{each.mode}: {each.pace}" for each in reports)]))
    runs = [asdict(each) for each in reports]
    write_json(stem, {"machine": machine, "lesson": lesson, "plan": asdict(plan), "runs": runs})
    if draws:
        print_written(pictures.draw_load_levelling(plan, reports, lesson, stem))


def _measure(plan: Plan, mode: Mode, reporter: ProgressReporter) -> Report:
    count, slots = plan.count, plan.slot_count
    reporter.say(
        f"{mode}: {count:,} requests, {plan.rate:,.0f} per second, to a service that can process "
        f"{plan.capacity:,.0f} ({slots} at the same time, {plan.work_ms:g} ms each)."
    )
    with scratch_directory() as directory:
        return run_lab(_measure_in(plan, mode, directory, reporter))


async def _measure_in(
    plan: Plan, mode: Mode, directory: Path, reporter: ProgressReporter
) -> Report:
    """Run one service, with a node if it needs one."""
    if mode == "direct":
        return await Run(plan, mode, "", directory, reporter.progress).measure(allow_partial=True)
    node = Broker(data_dir=directory / "node-1", environment=os.environ)
    try:
        await asyncio.to_thread(node.start)
        run = Run(plan, mode, node.bootstrap_servers, directory, reporter.progress)
        return await run.measure(allow_partial=True)
    finally:
        await asyncio.to_thread(node.stop)


def print_outcomes(reports: Sequence[Report]) -> None:
    """Print a table with the number of requests for each outcome."""
    columns = ["requests", *(each.mode for each in reports)]
    accounts = [asdict(each.account) for each in reports]
    rows: list[list[str]] = [
        [name.replace("_", " "), *(_number(account[name]) for account in accounts)]
        for name in accounts[0]
    ]
    rows.append(["median latency (ms)", *(_number(each.latency_p50_ms) for each in reports)])
    rows.append(
        ["99th percentile latency (ms)", *(_number(each.latency_p99_ms) for each in reports)]
    )
    rows.append(["most unfinished requests", *(f"{max(each.curves.depth):,}" for each in reports)])
    drains_s = ("-" if each.is_interrupted else f"{each.drain_s:.1f}" for each in reports)
    rows.append(["time to finish after the burst (s)", *drains_s])
    click.echo()
    table.show("table", columns, rows)


def _number(value: float | None) -> str:
    return "-" if value is None else f"{value:,.0f}"


lab.add_command(burst)
lab.add_command(workers)
lab.add_command(outputs)
lab.add_command(cluster)
