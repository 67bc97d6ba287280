"""Simulates a task queue with random failures.

To follow one job: python -m tests.queue_sim 17 | grep -E 'FAULT|job 42 '
"""

from argparse import Namespace

from ..sim.runner import Outcome, listed, new_parser, search
from .history import Kind
from .seeds import draw_setup, random_story
from .world import QueueWorld


def run_seed(seed: int, _: Namespace) -> Outcome:
    """Run one seed, and count its jobs and faults."""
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
    summary = f"{listed(counts)}; {world.loop.now_s:.0f} s, trace {world.loop.trace.hash}"
    return Outcome(violations, summary, [str(world.setup)], counts)


if __name__ == "__main__":
    raise SystemExit(search("sim-queue", run_seed, new_parser(__doc__).parse_args()))
