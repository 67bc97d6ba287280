"""Searches for seeds with which the queue breaks a promise, or repeats single seeds.

    python -m tests.queue_sim --seeds 200
    python -m tests.queue_sim 17 | grep -E 'FAULT|job 42 '

A single seed prints the logs of all processes. The exit status is 1 if a seed finds a violation.
"""

import argparse
import gc
import logging
import os
import sys
import time
from collections import Counter

from ..sim.machine import EPOCH_MS
from ..sim.process import PROCESS
from .history import Kind
from .seeds import draw_setup, random_story
from .world import QueueWorld

MAX_SHOWN = 5


class SimulatedLog(logging.Formatter):
    """Begins each line with the simulated time and process."""

    def format(self, record: logging.LogRecord) -> str:
        return f"{time.time() - EPOCH_MS / 1000:9.4f} {PROCESS.get()}: {super().format(record)}"


def show_logs(level: int) -> None:
    """Print the logs of all simulated processes."""
    handler = logging.StreamHandler(sys.stdout)
    handler.setFormatter(SimulatedLog())
    handler.addFilter(lambda _: PROCESS.get() is not None)  # Not the disposal of killed tasks.
    logging.basicConfig(level=level, handlers=[handler])


def restart_with_fixed_hashes(module: str) -> None:
    """Replace this process unless PYTHONHASHSEED is 0, because the order of sets depends on it."""
    if os.environ.get("PYTHONHASHSEED") != "0":
        command = [sys.executable, "-m", module, *sys.argv[1:]]
        os.execve(sys.executable, command, os.environ | {"PYTHONHASHSEED": "0"})


def run_seed(seed: int, totals: Counter[str]) -> bool:
    """Run one seed, print its result, and return whether it has passed."""
    world = QueueWorld(draw_setup(seed))
    violations = world.play(random_story)
    counts = {
        "acknowledged": sum(job.is_acknowledged for job in world.jobs),
        "done": sum(job.successes > 0 for job in world.jobs),
        "repeated": sum(job.successes > 1 for job in world.jobs),
        "dead": sum(job.is_dead_letter for job in world.jobs),
        "owed ticks": sum(job.kind is Kind.TICK and job.is_acknowledged for job in world.jobs),
        **world.faults,
    }
    totals.update(counts)
    print(f"seed {seed}: {listed(counts)}; {world.loop.now_s:.0f} s, trace {world.loop.trace.hash}")
    if violations:
        print(f"  {len(violations)} violations in {world.setup}")
        print(*(f"  VIOLATION {each}" for each in violations[:MAX_SHOWN]), sep="\n")
        print(f"  repeat with: make sim-queue SEED={seed}")
    sys.stdout.flush()
    return not violations


def listed(counts: dict[str, int]) -> str:
    """Return counts with their names."""
    return ", ".join(f"{count} {name}" for name, count in counts.items())


def main() -> int:
    """Run the seeds, and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.queue_sim", description=__doc__)
    parser.add_argument("seed", type=int, nargs="*", help="seeds to run with their logs")
    parser.add_argument("--seeds", type=int, default=0, help="number of seeds to search")
    parser.add_argument("--first", type=int, default=1, help="first seed of the search")
    parser.add_argument("--stop", action="store_true", help="stop at the first violation")
    options = parser.parse_args()
    show_logs(logging.INFO if options.seed else logging.CRITICAL)
    totals, failed = Counter[str](), []
    for seed in (*options.seed, *range(options.first, options.first + options.seeds)):
        totals["seeds"] += 1
        if not run_seed(seed, totals):
            failed.append(seed)
            if options.stop:
                break
        gc.collect()
    print(f"{listed(totals)}; {time.process_time():.0f} s of CPU")
    print(f"seeds with violations: {failed or 'none'}")
    return 1 if failed else 0


if __name__ == "__main__":
    restart_with_fixed_hashes("tests.queue_sim")
    sys.exit(main())
