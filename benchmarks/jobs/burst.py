"""The sender of `minikafka lab burst`, which starts its own workers."""

from dataclasses import asdict
from multiprocessing.connection import Connection
from pathlib import Path
from time import process_time

from minikafka.cli.command import run_until_terminated
from minikafka.tutorials.labs.burst import Burst, Plan


def send(pipe: Connection, plan: Plan, bootstrap: str, directory: Path) -> dict[str, float]:
    """Return the lab's report, with the CPU time of sender and workers as `cpu_s`.

    SIGTERM ends the workers too.
    """
    import resource  # Windows lacks it, and imports this file for tests.

    before_s = process_time()
    report = run_until_terminated(Burst(plan, bootstrap, directory).measure())
    workers = resource.getrusage(resource.RUSAGE_CHILDREN)
    cpu_s = process_time() - before_s + workers.ru_utime + workers.ru_stime
    return asdict(report) | {"cpu_s": cpu_s}
