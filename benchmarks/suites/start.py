"""The time from the start of a node's process to its first acknowledged record, and its memory."""

import signal
import subprocess
import time
from contextlib import ExitStack, closing, suppress
from functools import partial
from statistics import median
from typing import Final

from minikafka.protocol.api.create_topics import CreateTopicsResponse

from .. import wire
from ..cluster import START_S, Cluster
from ..suite import Case, Effort, Figures, Rounds, Suite
from ..targets import KAFKA, MINIKAFKA, TANSU, Setup, Target, installed

UVLOOP: Final = Target("import uvloop", None, partial(installed, "uvloop"))
RETRY_S: Final = 0.001
MANY: Final = 1_000


def _first_record(cluster: Cluster, topic: str, *, creates: bool) -> Figures:
    """Start the node, and try every ms to write a record."""
    request = wire.produce_request(topic, wire.make_batch(100))
    cluster.launch()
    deadline_s = time.monotonic() + START_S
    while True:
        with suppress(OSError, wire.BrokerError), cluster.connect() as connection:
            if creates:
                connection.ask(wire.create_request(topic, 1, 1), CreateTopicsResponse)
            connection.produce(request)
            return {
                "to the first record, ms": (time.perf_counter() - cluster.launched_s) * 1000,
                "broker CPU, ms": cluster.cpu_seconds() * 1000,
                "memory, MB": cluster.memory_bytes() / 1e6,
            }
        cluster.check_running(deadline_s)
        # Hundreds of failing requests would slow down the start of a JVM.
        time.sleep(max(RETRY_S, (time.perf_counter() - cluster.launched_s) / 200))


def _start_once(target: Target) -> Figures:
    if target is not UVLOOP:
        with closing(Cluster(target, Setup())) as fresh:
            return _first_record(fresh, "first", creates=True)
    began_s = time.perf_counter()
    command = [target.python.executable, "-c", "import uvloop"]
    subprocess.run(command, env=target.python.environment, check=True)
    return {"to the first record, ms": (time.perf_counter() - began_s) * 1000}


def _new_node(cluster: Cluster, effort: Effort) -> Rounds:
    """A round has as many starts as fit into a second."""
    while True:
        starts, deadline_s = list[Figures](), time.monotonic() + effort.seconds()
        while not starts or time.monotonic() < deadline_s:
            starts.append(_start_once(cluster.target))
        yield {name: median(each[name] for each in starts) for name in starts[0]}


def _restart(cluster: Cluster, effort: Effort) -> Rounds:
    with closing(Cluster(cluster.target, Setup())) as own:
        own.start()
        topic = own.create_topic(effort.count(MANY))
        own.fill(topic, wire.make_batch(100))
        while True:
            own.stop(1, signal.SIGTERM)
            yield _first_record(own, topic, creates=False)


def _memory(cluster: Cluster, effort: Effort) -> Rounds:
    count = effort.count(MANY)
    while True:
        with closing(Cluster(cluster.target, Setup())) as fresh, ExitStack() as connections:
            fresh.start()
            fresh.fill(fresh.create_topic(), wire.make_batch(100))
            idle = fresh.memory_bytes()
            for _ in range(count):
                connections.enter_context(fresh.connect())
            connected = fresh.memory_bytes()
            fresh.fill(fresh.create_topic(count), wire.make_batch(100))
            figures = {
                "KiB per connection": (connected - idle) / count / 1024,
                "KiB per partition": (fresh.memory_bytes() - connected) / count / 1024,
            }
        yield figures


START: Final = Suite(
    "start",
    [MINIKAFKA, KAFKA, TANSU, UVLOOP],
    [
        Case("new node", _new_node, warm_up_s=None, is_goal=True),
        Case("restart with 1,000 partitions", _restart, warm_up_s=None, without=[TANSU, UVLOOP]),
        # The memory of a JVM shows when it has collected garbage, not what it needs.
        Case("memory", _memory, warm_up_s=None, without=[KAFKA, UVLOOP]),
    ],
)
