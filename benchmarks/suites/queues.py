"""minikafka as a work queue, beside Celery and Dramatiq on Redis; all brokers use fsync."""

import shutil
import subprocess
import uuid
from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from functools import partial
from typing import Final

from ..cluster import Cluster
from ..jobs import queues
from ..jobs.queues import Queue
from ..process import call, child
from ..suite import Case, Effort, Rounds, Suite, percentiles
from ..targets import FSYNC, Node, Setup, Target, installed

JOBS_PER_SECOND: Final = 200


def _redis(target: Target, setup: Setup, node: Node, nodes: Sequence[Node]) -> list[str]:
    options = ["--bind", node.address.host, "--port", str(node.address.port), "--save", ""]
    return ["redis-server", *options, "--appendonly", "yes", "--appendfsync", "always"]


def _version(library: str) -> str | None:
    if shutil.which("redis-server") is None or installed(library) is None:
        return None
    output = subprocess.check_output(["redis-server", "--version"], text=True)
    return f"{installed(library)} on Redis {output.partition('v=')[2].split()[0]}"


def _new_name(cluster: Cluster) -> AbstractContextManager[str]:
    is_topic = cluster.target.is_kafka_compatible
    return cluster.topic() if is_topic else nullcontext(f"bench-{uuid.uuid4().hex[:12]}")


def _rates(cluster: Cluster, effort: Effort) -> Rounds:
    """Enqueue jobs without a worker, then let a worker handle them."""
    python, seconds = cluster.target.python, effort.seconds(0.5)
    while True:
        with _new_name(cluster) as name:
            queue = Queue(cluster.target.library, cluster.bootstrap, name)
            rates, count = call(python, queues.enqueue_quickly, queue, seconds)
            with child(python, queues.work, queue, count, seconds) as worker:
                worker.receive()
                starts_s = [start_s for _, start_s in worker.receive()]
        rate = (len(starts_s) - 1) / (max(starts_s) - min(starts_s))
        yield rates | {"worker with an empty handler": rate}


def _latency(cluster: Cluster, effort: Effort) -> Rounds:
    """Enqueue jobs at a fixed rate for a worker that is idle."""
    python, count = cluster.target.python, effort.count(2 * JOBS_PER_SECOND)
    while True:
        with _new_name(cluster) as name:
            queue = Queue(cluster.target.library, cluster.bootstrap, name)
            with (
                child(python, queues.work, queue, 1 + count, None) as worker,
                child(python, queues.enqueue_evenly, queue, count, JOBS_PER_SECOND) as producer,
            ):
                producer.pipe.send(worker.receive())
                times_s = worker.receive()[1:]
        yield percentiles([(start_s - sent_s) * 1000 for sent_s, start_s in times_s], "ms")


SUITE: Final = Suite(
    "queues",
    [
        replace(FSYNC, name="minikafka"),
        *(
            Target(name, _redis, partial(_version, name), library=name, is_kafka_compatible=False)
            for name in ("Celery", "Dramatiq")
        ),
    ],
    [
        Case("jobs per second", _rates, warm_up_s=None),
        Case("from enqueue to start, 200 jobs/s", _latency, warm_up_s=None),
    ],
)
