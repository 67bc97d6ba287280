"""Searches for seeds that find a violation, or runs single seeds.

    python -m tests.sim --seeds 400
    python -m tests.sim 17

For each seed with a violation, the command prints the last events before it, and the exit status is
1. PYTHONHASHSEED is set to 0, so that a seed has the same result in every process.
"""

import argparse
import logging
import subprocess
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from .setup import RARE_FAULTS, Setup, draw_lease_setup, draw_setup
from .world import Result, run_seed

MIN_SHARE = 0.8
"""The minimum share of seeds with a meaningful run; below it, the search fails."""
SEEDS_FILE = Path(__file__).parent / "seeds.txt"


def run_one(setup: Setup) -> tuple[Result, float]:
    """Run one seed; return the result, and the CPU time in seconds."""
    logging.disable(logging.CRITICAL)
    started = time.process_time()
    result = run_seed(setup)
    return result, time.process_time() - started


def report(result: Result, seconds: float, *, is_long: bool) -> None:
    """Print a summary of one seed, with its last events if it found a violation."""
    setup = result.setup
    print(
        f"seed {setup.seed}: {len(result.violations)} violations, {result.operations} operations "
        f"({result.acknowledged} sends acknowledged), {result.faults.total()} faults, "
        f"{result.leader_changes} leaders, {result.leases['extended']} leases extended, "
        f"{result.turns} turns, {result.virtual_s:.0f} s in "
        f"{seconds:.1f} s of CPU, trace {result.trace_hash}",
        flush=True,
    )
    for doubt in result.doubts:
        print(f"  not meaningful: {doubt}")
    if result.violations or is_long:
        print(f"  {setup}")
        for line in result.recent:
            print(f"    {line}")
        for violation in result.violations[:20]:
            print(f"  VIOLATION {violation}")
        if result.violations:
            print(f"  commit {commit()}; repeat with: make sim SEED={setup.seed}", flush=True)


def commit() -> str:
    """Return the current commit."""
    asked = ["git", "-C", str(SEEDS_FILE.parent), "describe", "--always", "--dirty"]
    return subprocess.run(asked, capture_output=True, text=True, check=False).stdout.strip()


def stored_seeds() -> list[int]:
    """Return the seeds that once found a violation."""
    lines = [line.partition("#")[0].strip() for line in SEEDS_FILE.read_text().splitlines()]
    return [int(line) for line in lines if line]


def main() -> int:
    """Run the seeds, print the results, and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.sim", description=__doc__)
    parser.add_argument(
        "seed", type=int, nargs="*", help="seeds to run and to print with their last events"
    )
    parser.add_argument("--seeds", type=int, default=0, help="number of seeds to search")
    parser.add_argument("--first", type=int, default=1000, help="first seed of the search")
    parser.add_argument("--seconds", type=float, default=0, help="maximum duration of the search")
    parser.add_argument(
        "--nodes", type=int, help="number of nodes, instead of the one drawn from the seed"
    )
    parser.add_argument(
        "--counters",
        type=int,
        help="number of clients with transactions; the only other client is a producer",
    )
    parser.add_argument(
        "--fault",
        action="append",
        default=[],
        choices=RARE_FAULTS,
        help="enable this rare fault wherever it is possible, instead of those drawn from the seed",
    )
    parser.add_argument(
        "--leases", action="store_true", help="short runs, in each of which leases run out"
    )
    parser.add_argument("--stop", action="store_true", help="stop at the first violation")
    parser.add_argument("--jobs", type=int, default=1, help="number of processes")
    parser.add_argument("--stored", action="store_true", help="run the seeds in seeds.txt first")
    options = parser.parse_args()
    seeds = list(options.seed) + (stored_seeds() if options.stored else [])
    seeds += range(options.first, options.first + options.seeds)
    if options.leases:
        setups = [draw_lease_setup(each, options.nodes) for each in seeds]
    else:
        setups = [draw_setup(e, options.nodes, options.counters, options.fault) for e in seeds]
    started = time.perf_counter()
    results: list[Result] = []
    with ProcessPoolExecutor(options.jobs) as pool:
        waiting = [pool.submit(run_one, each) for each in setups]
        for each in waiting:
            is_late = options.seconds and time.perf_counter() - started > options.seconds
            if is_late or (options.stop and results and results[-1].violations):
                each.cancel()
                continue
            result, seconds = each.result()
            report(result, seconds, is_long=bool(options.seed))
            results.append(result)
    print_summary(results, time.perf_counter() - started)
    counted = [result for result in results if not result.doubts]
    if len(counted) < MIN_SHARE * len(results):
        print(f"only {len(counted)} of {len(results)} seeds had a meaningful run")
        return 1
    return 1 if any(result.violations for result in results) else 0


def print_summary(results: list[Result], seconds: float) -> None:
    """Print the totals of all seeds."""
    faults = sum((result.faults for result in results), Counter[str]())
    operated = sum((result.operated for result in results), Counter[str]())
    groups = sum((result.groups for result in results), Counter[str]())
    found = [result.setup.seed for result in results if result.violations]
    doubtful = [result.setup.seed for result in results if result.doubts]
    operations = sum(result.operations for result in results)
    leaders = sum(result.leader_changes for result in results)
    leases = sum((result.leases for result in results), Counter[str]())
    totals = {"faults": faults, "operator": operated, "groups": groups, "leases": leases}
    for what, counts in totals.items():
        print(f"{what}: {', '.join(f'{name} {count}' for name, count in sorted(counts.items()))}")
    print(
        f"{len(results)} seeds, {operations} operations, {leaders} leaders, {seconds:.0f} s; "
        f"not meaningful: {doubtful or 'none'}; with violations: {found or 'none'}"
    )
