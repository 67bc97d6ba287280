"""`minikafka lab burst`: a burst of requests on a task queue, while a worker is killed."""

import asyncio
import os
from dataclasses import asdict
from pathlib import Path

import click

from ...testing.broker import Broker
from ...tutorials.labs.burst import MAX_CALL_MS, Burst, Plan, Report
from ..command import reporting_interruption
from ..failure import DONE, FAILED
from ..terminal.progress_reporter import ProgressReporter, progress_reporter
from .results import describe_machine, results_option, run_lab, scratch_directory, write_json


@click.command()
@click.option(
    "--rate",
    metavar="N",
    type=click.IntRange(1, 50_000),
    default=5000,
    show_default=True,
    help="Jobs per second.",
)
@click.option(
    "--seconds",
    metavar="S",
    type=click.IntRange(1, 600),
    default=60,
    show_default=True,
    help="Duration of the burst.",
)
@results_option
@reporting_interruption()
def burst(rate: int, seconds: int, results: Path) -> int:
    """Send a burst through a task queue, and kill a worker.

    The command starts a broker and two workers, with their defaults and temporary data. The exit
    status is 1 if a job could not be enqueued, or was enqueued and did not run.

    \b
    Examples:
      minikafka lab burst
      minikafka lab burst --rate 1000 --seconds 10
    """
    machine, plan = describe_machine(), Plan(rate, seconds)
    with progress_reporter() as reporter, scratch_directory() as directory:
        reporter.say(f"{plan.count:,} jobs, {rate:,} per second, for two workers.")
        report = run_lab(_run(plan, directory, reporter))
    click.echo(
        f"\nHalf of the calls to enqueue returned within {report.call_p50_ms:,.0f} ms, and 99% "
        f"within {report.call_p99_ms:,.0f} ms; {report.refused:,} failed.\n"
        f"The last job ran {report.drain_s:.1f} s after the end of the burst.\n"
        f"{report.enqueued:,} jobs were enqueued: {report.ran:,} ran, {report.repeated:,} were "
        f"repeated, {report.lost:,} were lost."
    )
    if report.call_p99_ms > MAX_CALL_MS:
        click.echo(
            f"More than 1% of the calls took over {MAX_CALL_MS} ms. The longest garbage collection "
            f"in the sender took {report.longest_collection_ms:,.0f} ms, and the longest flush of "
            f"a file beside the broker's data {report.longest_flush_ms:,.0f} ms."
        )
    load = {"rate": rate, "seconds": seconds}
    write_json(results / "burst", {"machine": machine, "plan": load, "account": asdict(report)})
    return FAILED if report.lost or report.refused else DONE


async def _run(plan: Plan, directory: Path, reporter: ProgressReporter) -> Report:
    node = Broker(data_dir=directory / "node-1", environment=os.environ)
    try:
        await asyncio.to_thread(node.start)
        run = Burst(plan, node.bootstrap_servers, directory, reporter.say, reporter.progress)
        return await run.measure()
    finally:
        await asyncio.to_thread(node.stop)
