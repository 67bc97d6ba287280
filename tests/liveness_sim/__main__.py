"""Checks that a cluster keeps working while it is slow or has a fault."""

from argparse import Namespace

from ..sim.runner import Outcome, new_parser, search
from .plan import draw
from .world import LivenessWorld


def run_seed(seed: int, _: Namespace) -> Outcome:
    """Run one seed, and note how near its operations have come to their bounds."""
    world = LivenessWorld(seed, draw(seed))
    violations = world.run()
    maxima = {f"% of the bound on slow nodes: {k}": 100 * v for k, v in world.shares.items()}
    for (fault, kind), pause_s in world.pauses_s.items():
        name = f"s of pause, {fault}: {kind if kind in ('write', 'job') else 'others'}"
        maxima[name] = max(pause_s, maxima.get(name, 0))
    return Outcome(violations, f"{world.plan}; {world.loop.now_s:.0f} s", maxima=maxima)


if __name__ == "__main__":
    raise SystemExit(search("sim-liveness", run_seed, new_parser(__doc__).parse_args()))
