"""`minikafka.tasks` beside Celery, Dramatiq and Taskiq on Redis; all brokers use fsync."""

import shutil
import subprocess
import time
import uuid
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import partial
from statistics import median
from typing import Any, Final

from minikafka.protocol.records import BatchBuilder
from minikafka.tasks import Queue

from ..cluster import Cluster
from ..jobs import queues
from ..jobs.queues import FALLBACK, LIST_LENGTH, THREADS, Place
from ..process import Child, Meter, call, child, memory_bytes
from ..suite import Case, Effort, Rounds, Suite, percentiles
from ..targets import FSYNC, Node, Setup, Target, installed
from ..watcher import read_page

JOBS_PER_SECOND: Final = 200
QUIET_JOBS_PER_SECOND: Final = 100
LONG_JOBS_PER_SECOND: Final = 2
LONG_JOB_S: Final = 0.2
LONG_JOBS: Final = 40
"""They take 20 s, which includes two of the worker's periodic deletions."""
UNCOUNTED_JOBS: Final = 25
"""Requests count after these jobs, when the worker's first deletion has opened its connections."""
COUNTED_JOBS: Final = 120
SENDING_THREADS: Final = 8
CALLERS: Final = 200
BACKLOG: Final = 1_000_000
BATCH_LENGTH: Final = 1_000
REQUESTS_METRIC: Final = "kafka_network_requestmetrics_requests_total{"

ONE_BY_ONE: Final = partial(queues.enqueue_quickly, threads=1)
IN_THREADS: Final = partial(queues.enqueue_quickly, threads=SENDING_THREADS)
IN_LISTS: Final = partial(ONE_BY_ONE, in_lists=True)
CONCURRENT: Final = partial(queues.aenqueue_quickly, callers=CALLERS)


def _redis(target: Target, setup: Setup, node: Node, nodes: Sequence[Node]) -> list[str]:
    options = ["--bind", node.address.host, "--port", str(node.address.port), "--save", ""]
    return ["redis-server", *options, "--appendonly", "yes", "--appendfsync", "always"]


def _version(library: str) -> str | None:
    if shutil.which("redis-server") is None or installed(library) is None:
        return None
    output = subprocess.check_output(["redis-server", "--version"], text=True)
    return f"{installed(library)} on Redis {output.partition('v=')[2].split()[0]}"


@contextmanager
def _new_queue(cluster: Cluster) -> Generator[Place]:
    queue = Place(cluster.target.library, cluster.bootstrap, f"bench-{uuid.uuid4().hex[:12]}")
    yield queue
    if cluster.target.is_kafka_compatible:
        with cluster.connect() as connection:
            connection.delete_topic(Queue(queue.name).names.topic)


def _ask(running: Child, message: object) -> Any:
    running.pipe.send(message)
    return running.receive()


def _enqueue(sender: Callable[..., None], cluster: Cluster, effort: Effort) -> Rounds:
    """Enqueue jobs without a worker."""
    with _new_queue(cluster) as queue, child(cluster.target.python, sender, queue) as producer:
        while True:
            with Meter([producer.pid, *cluster.pids]) as meter:
                count = _ask(producer, effort.seconds())
            yield {"jobs/s": count / meter.seconds, "CPU, µs per job": meter.cpu_us(count)}


def _work(is_async: bool, cluster: Cluster, effort: Effort) -> Rounds:
    """Enqueue jobs in the fastest way, then let a worker run them."""
    python = cluster.target.python
    fastest = CONCURRENT if cluster.target is TASKIQ else partial(IN_THREADS, in_lists=True)
    while True:
        with _new_queue(cluster) as queue:
            with child(python, fastest, queue) as producer:
                count = _ask(producer, effort.seconds(2))
            queue = queue._replace(is_async=is_async)
            with child(python, queues.work, queue, count, effort.seconds()) as worker:
                worker.receive()
                with Meter([worker.pid, *cluster.pids]) as meter:
                    starts_s = [start_s for _, start_s in worker.receive()]
        yield {
            "jobs/s": (len(starts_s) - 1) / (max(starts_s) - min(starts_s)),
            "CPU, µs per job": meter.cpu_us(len(starts_s)),
        }


def _latency(cluster: Cluster, effort: Effort) -> Rounds:
    """Enqueue jobs at a fixed rate for a worker that is idle; only one round."""
    python, count = cluster.target.python, effort.count(3 * JOBS_PER_SECOND)
    with (
        _new_queue(cluster) as queue,
        child(python, queues.work, queue, 1 + count, None) as worker,
        child(python, queues.enqueue_evenly, queue, count, JOBS_PER_SECOND) as producer,
    ):
        producer.pipe.send(worker.receive())
        times_s = worker.receive()[1:]
    yield percentiles([(start_s - sent_s) * 1000 for sent_s, start_s in times_s], "ms")


def _quiet(cluster: Cluster, effort: Effort) -> Rounds:
    """Enqueue jobs one by one for 3 s, for a worker that has run one already."""
    python, count = cluster.target.python, effort.count(3 * QUIET_JOBS_PER_SECOND)
    while True:
        with (
            _new_queue(cluster) as queue,
            child(python, queues.work, queue, 1 + count, None) as worker,
            child(python, queues.enqueue_evenly, queue, count, QUIET_JOBS_PER_SECOND) as producer,
        ):
            worker.receive()
            with Meter([producer.pid, worker.pid, *cluster.pids]) as meter:
                producer.pipe.send(None)
                times_s = worker.receive()[1:]
        yield {
            "CPU of all three, µs per job": meter.cpu_us(count),
            "p50 to the start, ms": median(start - sent for sent, start in times_s) * 1000,
        }


@contextmanager
def _long_jobs(cluster: Cluster, count: int) -> Generator[tuple[Child, Child]]:
    """Yield a caller, which enqueues the jobs when it gets a message, and an idle worker."""
    python = cluster.target.python
    with (
        _new_queue(cluster) as queue,
        child(python, queues.work, queue, 1 + count, None, LONG_JOB_S) as worker,
        child(python, queues.enqueue_evenly, queue, count, LONG_JOBS_PER_SECOND) as producer,
    ):
        worker.receive()
        time.sleep(2 / LONG_JOBS_PER_SECOND)  # The worker's start and its first job do not count.
        yield producer, worker


def _ordinary_jobs(cluster: Cluster, effort: Effort) -> Rounds:
    """Run jobs that sleep; only one round."""
    count = effort.count(LONG_JOBS)
    with (
        _long_jobs(cluster, count) as (producer, worker),
        Meter([producer.pid, worker.pid, *cluster.pids]) as meter,
    ):
        producer.pipe.send(None)
        worker.receive()
        time.sleep(1 / LONG_JOBS_PER_SECOND)  # The last job has only started.
    figures = {"CPU of all three, µs per job": meter.cpu_us(count)}
    if cluster.target.is_kafka_compatible:
        figures["requests per job"] = _requests_per_long_job(cluster.target, effort)
    yield figures


def _requests_per_long_job(target: Target, effort: Effort) -> float:
    """Count all requests of caller and worker, on another node because metrics cost CPU time."""
    uncounted, counted = effort.count(UNCOUNTED_JOBS), effort.count(COUNTED_JOBS)
    with closing(Cluster(target, Setup(has_metrics=True))) as cluster:
        cluster.start()
        with _long_jobs(cluster, uncounted + counted) as (producer, _):
            producer.pipe.send(None)
            time.sleep((uncounted - 0.25) / LONG_JOBS_PER_SECOND)  # until just before a job
            before = _request_count(cluster.nodes[1])
            time.sleep(counted / LONG_JOBS_PER_SECOND)
            return (_request_count(cluster.nodes[1]) - before) / counted


def _request_count(node: Node) -> float:
    lines = read_page(node, "metrics").decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(REQUESTS_METRIC))


def _idle(cluster: Cluster, effort: Effort) -> Rounds:
    """Watch a worker for 10 s, beginning 5 s after its only job; only one round."""
    python = cluster.target.python
    with (
        _new_queue(cluster) as queue,
        child(python, queues.work, queue, 2, None) as worker,
        child(python, queues.enqueue_evenly, queue, 0, 1),
    ):
        worker.receive()
        time.sleep(effort.seconds(5))
        with Meter([worker.pid, *cluster.pids]) as meter:
            time.sleep(effort.seconds(10))
    yield {"CPU, % of a core": 100 * meter.cpu_s / meter.seconds}


def _backlog(cluster: Cluster, effort: Effort) -> Rounds:
    """Fill a queue with copies of one job, and let a worker run for 10 s; only one round."""
    python = cluster.target.python
    with _new_queue(cluster) as queue:
        envelope, builder = call(python, queues.enqueue_one, queue), BatchBuilder()
        for _ in range(BATCH_LENGTH):
            builder.append(int(time.time() * 1000), None, envelope)
        topic = Queue(queue.name)._topic
        times = effort.count(BACKLOG // BATCH_LENGTH // topic.partition_count)
        cluster.fill(topic.name, bytes(builder.build()), times)
        with child(python, queues.work_silently, queue) as worker:
            worker.receive()
            time.sleep(effort.seconds(10))
            peak_bytes = memory_bytes(worker.pid, is_peak=True)
    yield {"peak memory of the worker, MB": peak_bytes / 1e6}


CONSUMER_GROUP: Final = replace(FSYNC, name=FALLBACK, library=FALLBACK)
ON_REDIS: Final = tuple(
    Target(name, _redis, partial(_version, name), library=name, is_kafka_compatible=False)
    for name in ("Celery", "Dramatiq", "Taskiq")
)
CELERY, DRAMATIQ, TASKIQ = ON_REDIS


def _sending(name: str, sender: Callable[..., None], *unable: Target) -> Case:
    return Case(name, partial(_enqueue, sender), without=[CONSUMER_GROUP, *unable])


SUITE: Final = Suite(
    "queues",
    [replace(FSYNC, name="minikafka"), CONSUMER_GROUP, *ON_REDIS],
    [
        Case(
            f"one worker, `def` tasks in {THREADS} threads", partial(_work, False), warm_up_s=None
        ),
        Case(
            "one worker, `async def` tasks",
            partial(_work, True),
            warm_up_s=None,
            without=[CONSUMER_GROUP, CELERY],
        ),
        _sending("one `enqueue` after the other", ONE_BY_ONE),
        _sending(f"`enqueue` in {SENDING_THREADS} threads", IN_THREADS, TASKIQ),
        _sending(f"{CALLERS} concurrent `aenqueue`", CONCURRENT, CELERY, DRAMATIQ),
        _sending(f"`enqueue_many`, lists of {LIST_LENGTH}", IN_LISTS, *ON_REDIS),
        Case(
            f"from enqueue to start, {JOBS_PER_SECOND} jobs/s (one round)", _latency, warm_up_s=None
        ),
        Case(f"{BACKLOG:,} jobs wait (one round)", _backlog, warm_up_s=None, without=ON_REDIS),
    ],
    touches_memory=False,
    compared_with="Dramatiq",
)
QUIET: Final = Suite(
    "quiet-queues",
    [replace(FSYNC, name="minikafka"), *ON_REDIS],
    [
        Case("an idle worker and its broker (one round)", _idle, warm_up_s=None),
        Case(f"{QUIET_JOBS_PER_SECOND} jobs/s, one by one", _quiet, warm_up_s=None),
        Case(
            f"{LONG_JOBS_PER_SECOND} jobs/s of {LONG_JOB_S * 1000:.0f} ms each (one round)",
            _ordinary_jobs,
            warm_up_s=None,
        ),
    ],
    touches_memory=False,
    compared_with="Dramatiq",
)
