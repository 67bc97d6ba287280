"""The tools of chapter 14: commands, a steady load, and metrics.

run_command(cluster, "cluster-info")   run a command of `minikafka`, and return its output
with Load(cluster, "orders"):          write records during the block
metric(cluster, "kafka_consumergroup_lag")
recover(cluster)                       undo what an interrupted experiment has left
wait_until(lambda: broker.is_ready)
"""

import shlex
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection
from itertools import count
from pathlib import Path
from typing import Final, NamedTuple, Self

from ...sync import Producer
from ...testing.cluster import Cluster

PAUSE_S: Final = 0.02
"""Between two records of a load."""
TIMEOUT_S: Final = 60
POLL_S: Final = 0.1


class Write(NamedTuple):
    """An acknowledged record; `sent_s` is a reading of `time.monotonic`."""

    value: bytes
    sent_s: float
    waited_s: float


class Load:
    """A producer that writes numbered records with acks=all, one at a time, in each `with` block.

    The end of a block raises the KafkaError of a record that has failed.
    """

    def __init__(self, cluster: Cluster, topic: str) -> None:
        self.writes: list[Write] = []
        self._cluster = cluster
        self._topic = topic
        self._numbers = count()
        self._stop = threading.Event()
        self._thread = ThreadPoolExecutor(1)
        self._writing: Future[None]

    def __enter__(self) -> Self:
        self._stop.clear()
        self._writing = self._thread.submit(self._write)
        return self

    def __exit__(self, *error: object) -> None:
        self._stop.set()
        self._writing.result()

    def audit(self) -> dict[str, int]:
        """Read the topic, and count the acknowledged records, the lost and the duplicated ones."""
        stored = Counter(record.value for record in self._cluster.records(self._topic))
        return {
            "acknowledged": len(self.writes),
            "lost": sum(stored[each.value] == 0 for each in self.writes),
            "duplicated": sum(stored[each.value] > 1 for each in self.writes),
        }

    def _write(self) -> None:
        with Producer(bootstrap_servers=self._cluster.bootstrap_servers) as producer:
            while not self._stop.wait(PAUSE_S):
                number, sent_s = next(self._numbers), time.monotonic()
                value = b"order %d" % number
                producer.send_and_wait(self._topic, value, key=b"%d" % number)
                self.writes.append(Write(value, sent_s, time.monotonic() - sent_s))


def run_command(cluster: Cluster, command: str) -> str:
    """Run `minikafka COMMAND` for a cluster, and return its output; RuntimeError if it fails."""
    arguments = [*shlex.split(command), "--bootstrap", cluster.bootstrap_servers]
    done = subprocess.run(
        [sys.executable, "-m", "minikafka.cli.main", *arguments],
        capture_output=True,
        encoding="utf-8",
    )
    if done.returncode != 0:
        raise RuntimeError(f"`minikafka {command}` failed:\n{done.stdout}{done.stderr}")
    return done.stdout


def recover(cluster: Cluster) -> None:
    """Start the brokers that are down, and wait until all replicas are intact and in sync."""
    cluster.start()
    wait_until(lambda: all(_is_intact(each.data_dir) for each in cluster.brokers.values()))
    run_command(cluster, f"cluster-info --wait {TIMEOUT_S}")


def _is_intact(data_dir: Path) -> bool:
    """Return whether a broker's logs are free of the bit flip that the chapter makes."""
    try:
        return not any(b"Order" in each.read_bytes() for each in data_dir.glob("orders-0/*.log"))
    except FileNotFoundError, PermissionError:  # The broker is replacing the file.
        return False


def metric(cluster: Cluster, name: str) -> int:
    """Return the sum of a metric over all its labels and all running nodes, rounded."""
    lines: list[str] = []
    for broker in cluster.brokers.values():
        if broker.is_ready:
            with closing(HTTPConnection(broker.metrics_address, timeout=TIMEOUT_S)) as connection:
                connection.request("GET", "/metrics")
                lines += connection.getresponse().read().decode().splitlines()
    samples = (line for line in lines if line.startswith((name + " ", name + "{")))
    return round(sum(float(each.split()[-1]) for each in samples))


def wait_until(condition: Callable[[], object]) -> None:
    """Return when a condition holds; raises TimeoutError after TIMEOUT_S."""
    deadline_s = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline_s:
            raise TimeoutError(f"the condition does not hold after {TIMEOUT_S} s")
        time.sleep(POLL_S)
