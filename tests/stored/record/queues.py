"""Writes the archive `queues`: the nodes `source` and `destination` of `minikafka topic copy`.

The source has the queue of `queue_app`, with a job in each state and a large one. The queue was
copied twice. The second copy failed at the large job, so the destination has an incomplete copy.
The topic "orders" was copied with --final, and has an unread and a delayed record.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from minikafka.testing import Broker

from ...support.commands import MINIKAFKA
from ...support.waiting import DEADLINE_S, block_until
from ..archives import NO_EXPIRY, pack

QUEUE_TOPIC = "minikafka-queue.chores"


class Site:
    """A node, and the programs that use it. They have the same version as the node."""

    def __init__(self, node: Broker) -> None:
        self.node = node
        inherited = {k: v for k, v in os.environ.items() if not k.startswith("MINIKAFKA_")}
        own = {**node.environment, "MINIKAFKA_BOOTSTRAP": node.bootstrap_servers}
        self._options = {"cwd": node.data_dir.parent, "env": inherited | own, "text": True}

    def run(self, command: str, status: int = 0) -> str:
        """Run a command of minikafka, which must exit with this status; return its output."""
        return self._run([*MINIKAFKA, *command.split()], status)

    def call(self, function: str) -> None:
        """Call a function of `queue_app`."""
        self._run([sys.executable, "-c", f"import queue_app; queue_app.{function}()"], 0)

    def rows(self, command: str) -> list[Any]:
        return [json.loads(line) for line in self.run(f"{command} -o json").splitlines()]

    def job_states(self) -> list[str]:
        return sorted(each["state"] for each in self.rows("queue jobs chores --task work"))

    def copy(self, arguments: str, to: Site, status: int = 0) -> None:
        self.run(f"topic copy {arguments} --to {to.node.bootstrap_servers}", status)

    @contextmanager
    def worker(self, arguments: str) -> Iterator[None]:
        command = [*MINIKAFKA, "worker", *arguments.split()]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL, **self._options) as process:
            try:
                yield
            finally:
                process.terminate()

    def _run(self, command: list[str], status: int) -> str:
        done = subprocess.run(command, capture_output=True, timeout=DEADLINE_S, **self._options)
        assert done.returncode == status, done
        return done.stdout


@contextmanager
def both_sites(directory: Path, environment: Mapping[str, str]) -> Iterator[tuple[Site, Site]]:
    """Run the source and the destination, whose data is in this directory."""
    # Failed jobs store their tracebacks, which should not name the maintainer's checkout.
    shutil.copy(Path(__file__).with_name("queue_app.py"), directory)
    source, destination = (
        Broker(*NO_EXPIRY, data_dir=directory / name, environment=environment)
        for name in ("source", "destination")
    )
    with source, destination:
        yield Site(source), Site(destination)
        assert (source.stop(), destination.stop()) == (0, 0)


def record_queues(release: Mapping[str, str], recording: Path) -> None:
    """Write the archive with nodes and programs in this environment."""
    print("Writing queues", flush=True)
    with tempfile.TemporaryDirectory() as directory:
        with both_sites(Path(directory), release) as sites:
            _fill(*sites)
        pack(Path(directory), recording / "queues.tar.gz")


def _fill(source: Site, destination: Site) -> None:
    source.call("enqueue_for_the_worker")
    with source.worker("queue_app:queue"):
        block_until(lambda: source.job_states() == ["dead", "done", "retrying"], source.job_states)
    source.call("enqueue_after_the_worker")
    source.copy(QUEUE_TOPIC, destination)
    source.call("enqueue_large")
    destination.run(f"topic alter {QUEUE_TOPIC} -c max.message.bytes=5000")
    source.copy(QUEUE_TOPIC, destination, status=1)
    destination.run(f"topic alter {QUEUE_TOPIC} -c max.message.bytes=2000000")
    source.call("send_orders")
    source.copy("orders --final", destination)
