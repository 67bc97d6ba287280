"""Searches for seeds with which a slow cluster stops or breaks a promise, or repeats single seeds.

It ends with the largest share of its bound that each operation has used. The exit status is 1 if a
seed finds a violation.
"""

import argparse
import gc
import logging
import sys
import time
from concurrent.futures import ProcessPoolExecutor

from ..queue_sim.__main__ import MAX_SHOWN, restart_with_fixed_hashes, show_logs
from .plan import draw
from .world import LivenessWorld


def run_seed(seed: int) -> tuple[list[str], dict[str, float]]:
    """Run a seed and print its result; return its violations and `LivenessWorld.shares`."""
    began_s, world = time.process_time(), LivenessWorld(seed, draw(seed))
    violations = world.run()
    gc.collect()
    cost = f"{world.loop.now_s:.0f} s in {time.process_time() - began_s:.1f} s of CPU"
    lines = [f"seed {seed} ({world.plan}): {cost}; {_listed(world.shares, 2)}"]
    print(*lines, *(f"  VIOLATION {e}" for e in violations[:MAX_SHOWN]), sep="\n", flush=True)
    return violations, world.shares


def _listed(shares: dict[str, float], count: int | None = None) -> str:
    names = sorted(shares, key=shares.__getitem__, reverse=True)
    return ", ".join(f"{name} {shares[name]:.0%}" for name in names[:count])


def main() -> int:
    """Run the seeds, and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.liveness_sim", description=__doc__)
    parser.add_argument("seed", type=int, nargs="*", help="seeds to run with their logs")
    parser.add_argument("--seeds", type=int, default=0, help="number of seeds to search")
    parser.add_argument("--first", type=int, default=1, help="first seed of the search")
    parser.add_argument("--jobs", type=int, default=1, help="number of processes")
    options = parser.parse_args()
    seeds = [*options.seed, *range(options.first, options.first + options.seeds)]
    level = logging.INFO if options.seed else logging.CRITICAL
    largest, failed = dict[str, float](), []
    with ProcessPoolExecutor(options.jobs, initializer=show_logs, initargs=(level,)) as pool:
        for seed, (violations, shares) in zip(seeds, pool.map(run_seed, seeds), strict=True):
            failed += [seed] * bool(violations)
            largest |= {name: max(each, largest.get(name, 0)) for name, each in shares.items()}
    print(f"largest share of each bound: {_listed(largest)}")
    print(f"seeds with violations: {failed or 'none'}")
    return 1 if failed else 0


if __name__ == "__main__":
    restart_with_fixed_hashes("tests.liveness_sim")
    sys.exit(main())
