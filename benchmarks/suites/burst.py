"""The burst of `minikafka lab burst` with one worker, and the highest rate at which it passes.

A burst passes if 99% of the calls return within MAX_CALL_MS, and all jobs have run soon after its
end: within 5 s for each minute of the burst. Each case has only one round.
"""

import math
import os
import signal
import tempfile
from dataclasses import replace
from pathlib import Path
from typing import Final

from minikafka.tutorials.labs.burst import MAX_CALL_MS, Plan

from ..cluster import Cluster
from ..jobs import burst
from ..process import child
from ..runner import say
from ..suite import Case, Effort, Rounds, Suite
from ..targets import FSYNC, KAFKA, Setup

RATE: Final = 5_000
FULL_S: Final = 60
TRIAL_S: Final = 8
STOP_S: Final = 10
MAX_DRAIN_SHARE: Final = 5 / 60
MIN_RATE: Final = 1_000
MAX_RATE: Final = 25_000
TRIALS: Final = 5
"""Each halves the range of rates on a logarithmic scale, so the result is at most 10% too low."""


def _measure(cluster: Cluster, plan: Plan) -> dict[str, float]:
    """Run the lab of the target's minikafka, and return its report."""
    with (
        tempfile.TemporaryDirectory(prefix="benchmarks-") as directory,
        child(
            cluster.target.python, burst.send, plan, cluster.bootstrap, Path(directory)
        ) as sender,
    ):
        try:
            return sender.receive()
        except KeyboardInterrupt, TimeoutError:
            os.kill(sender.pid, signal.SIGTERM)  # If it were killed, its workers would stay.
            sender.pipe.poll(STOP_S)
            raise


def _original_load(cluster: Cluster, effort: Effort) -> Rounds:
    plan = Plan(RATE, effort.seconds(FULL_S), workers=1, kills=False)
    with cluster.meter() as broker:
        report = _measure(cluster, plan)
    if report["lost"] or report["refused"]:
        raise RuntimeError(f"not all jobs have run: {report}")
    if report["call_p99_ms"] > MAX_CALL_MS:
        say(f"  {cluster.target.name} has missed the limit of {MAX_CALL_MS} ms: {report}")
    yield {
        "p50, ms per call": report["call_p50_ms"],
        "p99, ms per call": report["call_p99_ms"],
        "time to drain, s": round(report["drain_s"], 1),
        "CPU of all three, µs per job": (report["cpu_s"] + broker.cpu_s) * 1e6 / plan.count,
    }


def _passes(cluster: Cluster, rate: float, seconds: float) -> bool:
    late_s = seconds * MAX_DRAIN_SHARE
    plan = Plan(rate, seconds, workers=1, kills=False, max_late_s=late_s)
    report = _measure(cluster, plan)
    ran, p99_ms = report["ran"], report["call_p99_ms"]
    say(
        f"  {cluster.target.name}, {rate:,.0f} jobs/s: {ran / plan.count:.0%} ran in time, "
        f"p99 {p99_ms:.0f} ms"
    )
    is_complete = report["enqueued"] == ran == plan.count
    return is_complete and p99_ms <= MAX_CALL_MS and report["drain_s"] <= late_s


def _highest_rate(cluster: Cluster, effort: Effort) -> Rounds:
    """Search by bisection; the result is 0 if no rate has passed."""
    if cluster.target.is_jvm and effort.warms_up:
        _passes(cluster, RATE, 2 * TRIAL_S)
    passed, failed = 0.0, MAX_RATE
    for _ in range(effort.count(TRIALS)):
        rate = round(math.sqrt((passed or MIN_RATE) * failed), -2)
        if _passes(cluster, rate, effort.seconds(TRIAL_S)):
            passed = rate
        else:
            failed = rate
    yield {"jobs/s": passed}


MINIKAFKA: Final = replace(FSYNC, name="minikafka")
DURABLE_KAFKA: Final = replace(KAFKA, options={"log.flush.interval.messages": "1"})
HIGHEST_RATE: Final = Case(
    f"the highest rate that passes for {TRIAL_S} s", _highest_rate, warm_up_s=None
)
ONE_NODE: Final = Suite(
    "burst",
    [MINIKAFKA, DURABLE_KAFKA],
    [
        Case(
            f"{RATE:,} jobs/s for {FULL_S} s",
            _original_load,
            warm_up_s=None,
            without=[DURABLE_KAFKA],
        ),
        HIGHEST_RATE,
    ],
    touches_memory=False,
)
THREE_NODES: Final = Suite(
    "burst-cluster", [MINIKAFKA], [HIGHEST_RATE], Setup(nodes=3), touches_memory=False
)
