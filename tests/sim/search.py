"""Simulates clusters with random failures."""

from argparse import Namespace
from pathlib import Path

from .overtaking import OvertakingWorld, draw_overtaking_setup
from .runner import Outcome, new_parser, search
from .setup import RARE_FAULTS, draw_lease_setup, draw_setup
from .world import World

SEEDS_FILE = Path(__file__).parent / "seeds.txt"


def run_one(seed: int, options: Namespace) -> Outcome:
    """Run one seed. Its details are its parameters and its last events."""
    if options.overtaking:
        setup = draw_overtaking_setup(seed)
    elif options.leases:
        setup = draw_lease_setup(seed, options.nodes)
    else:
        setup = draw_setup(seed, options.nodes, options.counters, options.fault)
    result = (OvertakingWorld if options.overtaking else World)(setup).run()
    summary = (
        f"{result.operations} operations ({result.acknowledged} sends acknowledged), "
        f"{result.faults.total()} faults, {result.leader_changes} leaders, "
        f"{result.leases['extended']} leases extended, {result.turns} turns, "
        f"{result.virtual_s:.0f} s, trace {result.trace_hash}"
    )
    counts = {"operations": result.operations, "leaders": result.leader_changes}
    kinds = {
        "fault": result.faults,
        "operator": result.operated,
        "group": result.groups,
        "lease": result.leases,
    }
    for kind, counted in kinds.items():
        counts |= {f"{kind} {name}": count for name, count in counted.items()}
    details = [str(setup), *result.recent]
    return Outcome(result.violations, summary, details, counts, doubts=result.doubts)


def stored_seeds() -> list[int]:
    """Return the seeds that once found a violation."""
    lines = [line.partition("#")[0].strip() for line in SEEDS_FILE.read_text().splitlines()]
    return [int(line) for line in lines if line]


def main() -> int:
    """Run the seeds, and return the exit status."""
    parser = new_parser(__doc__, first=1000)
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
    parser.add_argument(
        "--overtaking",
        action="store_true",
        help="short runs, in which leaders change while batches are in flight",
    )
    parser.add_argument("--stored", action="store_true", help="run the seeds in seeds.txt first")
    options = parser.parse_args()
    target = "sim ARGS=--overtaking" if options.overtaking else "sim"
    return search(target, run_one, options, stored_seeds() if options.stored else ())
