"""The command line of every simulation: searches for seeds with a violation, or repeats seeds.

A seed that is named on the command line prints the logs of all its processes. The exit status is 1
if a seed finds a violation.
"""

import asyncio
import gc
import logging
import multiprocessing
import os
import subprocess
import sys
import time
import traceback
from argparse import ArgumentParser, Namespace
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from minikafka.broker.runtime import invariants

from ..support.checkout import ROOT
from .process import PROCESS

MAX_SHOWN = 10
"""Later violations of a seed mostly follow from the first ones."""
MIN_MEANINGFUL = 0.8
"""A search fails if a smaller share of its seeds has had a meaningful run."""


class Outcome(NamedTuple):
    """The result of one seed."""

    violations: Sequence[str] = ()
    summary: str = "passed"
    details: Sequence[str] = ()
    """Lines that are printed only for a seed that has failed, or was named."""
    counts: Mapping[str, int] = {}
    """The search adds these up."""
    maxima: Mapping[str, float] = {}
    """The search keeps the largest of each."""
    doubts: Sequence[str] = ()
    """Why the run was not meaningful."""


type RunSeed = Callable[[int, Namespace], Outcome]


def new_parser(description: str, first: int = 1) -> ArgumentParser:
    """Return the common options, to which a simulation may add its own."""
    parser = ArgumentParser(description=description, epilog=__doc__)
    parser.add_argument("seed", type=int, nargs="*", help="seeds to run with their logs")
    parser.add_argument("--seeds", type=int, default=0, help="number of seeds to search")
    parser.add_argument("--first", type=int, default=first, help="first seed of the search")
    parser.add_argument("--seconds", type=float, help="maximum duration of the search")
    parser.add_argument("--stop", action="store_true", help="stop at the first violation")
    parser.add_argument("--jobs", type=int, default=1, help="number of processes")
    return parser


def search(target: str, run_seed: RunSeed, options: Namespace, stored: Iterable[int] = ()) -> int:
    """Run the seeds, and return the exit status. `make TARGET` starts this simulation."""
    _restart_with_fixed_hashes()
    seeds = [*options.seed, *stored, *range(options.first, options.first + options.seeds)]
    outcomes: list[tuple[int, Outcome]] = []
    began_s = time.monotonic()
    for seed, outcome, cpu_s in _run_all(partial(_run, run_seed, options), seeds, options.jobs):
        outcomes.append((seed, outcome))
        print(f"seed {seed}: {outcome.summary} [{cpu_s:.1f} s of CPU]")
        if outcome.violations or seed in options.seed:
            _print_indented(outcome.details)
        _print_indented(f"not meaningful: {each}" for each in outcome.doubts)
        _print_indented(f"VIOLATION {each}" for each in outcome.violations[:MAX_SHOWN])
        if outcome.violations:
            _print_indented([f"commit {_commit()}; repeat with: make {target} SEED={seed}"])
        sys.stdout.flush()
        is_late = options.seconds and time.monotonic() - began_s > options.seconds
        if is_late or (options.stop and outcome.violations):
            break
    return _summarize(outcomes)


def checking(simulation: Callable, seed: int, _: Namespace) -> Outcome:
    """Run a simulation whose method `check` raises an exception for a violation."""
    simulation(seed).check()
    return Outcome()


def listed(counts: Mapping[str, int]) -> str:
    """Return counts with their names."""
    return ", ".join(f"{count} {name}" for name, count in counts.items())


def _restart_with_fixed_hashes() -> None:
    """Replace this process unless PYTHONHASHSEED is 0, because the order of sets depends on it."""
    if os.environ.get("PYTHONHASHSEED") != "0":
        command = [sys.executable, *sys.orig_argv[1:]]
        os.execve(sys.executable, command, os.environ | {"PYTHONHASHSEED": "0"})


def _run_all(run: Callable, seeds: list[int], jobs: int) -> Iterator[tuple[int, Outcome, float]]:
    if jobs == 1:
        yield from map(run, seeds)
    else:
        # Only a forked process finds the functions of a module `__main__`.
        with multiprocessing.get_context("fork").Pool(jobs) as pool:
            yield from pool.imap(run, seeds)


def _run(run_seed: RunSeed, options: Namespace, seed: int) -> tuple[int, Outcome, float]:
    # Some simulations check the warnings of their nodes, so those stay enabled.
    level, handler = logging.WARNING, logging.NullHandler()
    if seed in options.seed:
        level, handler = logging.INFO, _SimulatedLog(sys.stdout)
    logging.basicConfig(level=level, handlers=[handler], format="%(message)s", force=True)
    began_s = time.process_time()
    try:
        outcome = run_seed(seed, options)
    except Exception:  # noqa: BLE001 - the search continues with the next seed
        outcome = Outcome([traceback.format_exc(-3)], "failed")
    if invariants.violations:
        broken = [f"{name}: {details}" for name, details in invariants.violations.items()]
        outcome = outcome._replace(violations=[*broken, *outcome.violations])
        invariants.violations.clear()
    gc.collect()
    return seed, outcome, time.process_time() - began_s


class _SimulatedLog(logging.StreamHandler):
    """Begins each line with the simulated time and process."""

    def filter(self, record: logging.LogRecord) -> bool:
        # The disposal of killed tasks belongs to no process.
        return PROCESS.get() is not None and asyncio._get_running_loop() is not None

    def format(self, record: logging.LogRecord) -> str:
        return f"{asyncio.get_running_loop().time():9.4f} {PROCESS.get()}: {super().format(record)}"


def _print_indented(lines: Iterable[str]) -> None:
    for line in lines:
        print(f"  {line}")


def _commit() -> str:
    command = ["git", "-C", str(ROOT), "describe", "--always", "--dirty"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()


def _summarize(outcomes: list[tuple[int, Outcome]]) -> int:
    """Print the totals of all seeds, and return the exit status."""
    counts, maxima = Counter[str](), dict[str, float]()
    for _, outcome in outcomes:
        counts.update(outcome.counts)
        maxima |= {name: max(each, maxima.get(name, 0)) for name, each in outcome.maxima.items()}
    if counts:
        print(f"totals: {listed(dict(sorted(counts.items())))}")
    if maxima:
        print("maxima:")
        _print_indented(f"{each:5.1f} {name}" for name, each in sorted(maxima.items()))
    failed = [seed for seed, each in outcomes if each.violations]
    doubtful = [seed for seed, each in outcomes if each.doubts]
    if doubtful:
        print(f"{len(doubtful)} seeds have had no meaningful run: {doubtful}")
    print(f"{len(outcomes)} seeds; with violations: {failed or 'none'}")
    return int(bool(failed) or len(outcomes) - len(doubtful) < MIN_MEANINGFUL * len(outcomes))
