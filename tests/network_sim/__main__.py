"""Searches for seeds with which a tolerated fault causes too long a pause, or repeats single seeds.

It ends with the longest delays of all seeds. The exit status is 1 if a seed finds a violation.
"""

import argparse
import gc
import logging
import sys
from collections import defaultdict

from ..queue_sim.__main__ import MAX_SHOWN, restart_with_fixed_hashes, show_logs
from .faults import random_story
from .world import NetworkWorld


def main() -> int:
    """Run the seeds, and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.network_sim", description=__doc__)
    parser.add_argument("seed", type=int, nargs="*", help="seeds to run with their logs")
    parser.add_argument("--seeds", type=int, default=0, help="number of seeds to search")
    parser.add_argument("--first", type=int, default=1, help="first seed of the search")
    options = parser.parse_args()
    show_logs(logging.INFO if options.seed else logging.CRITICAL)
    longest_s, failed = defaultdict(lambda: defaultdict(float)), []
    for seed in (*options.seed, *range(options.first, options.first + options.seeds)):
        world = NetworkWorld(seed)
        if violations := world.play(random_story):
            failed.append(seed)
            print(*(f"seed {seed}: {e}" for e in violations[:MAX_SHOWN]), sep="\n", flush=True)
        for (fault, kind), pause_s in world.pauses_s.items():
            longest_s[fault][kind] = max(longest_s[fault][kind], pause_s)
        gc.collect()
    for fault, kinds in sorted(longest_s.items()):
        print(f"{fault}: " + ", ".join(f"{kind} {kinds[kind]:.1f} s" for kind in sorted(kinds)))
    print(f"seeds with violations: {failed or 'none'}")
    return 1 if failed else 0


if __name__ == "__main__":
    restart_with_fixed_hashes("tests.network_sim")
    sys.exit(main())
