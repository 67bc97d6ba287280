"""A search through a long queue, and how late the ticks of a schedule are.

The search is `minikafka queue jobs mail --search 17`, with the start of its process. The jobs have
two arguments, and were written in batches of 2 KiB. The ticks are those of a schedule that runs
every second in two workers.
"""

import asyncio
import contextlib
import io
import os
import time
from datetime import timedelta
from functools import partial
from multiprocessing.connection import Connection, wait
from statistics import median
from typing import Final

from minikafka import Producer, testing
from minikafka.cli import main
from minikafka.tasks import Queue, QueueWorker, current_job

from ..cluster import Cluster
from ..process import DEADLINE_S, Python, call, child, memory_bytes
from ..suite import Case, Effort, Figures, Rounds, Suite
from ..targets import Target, installed

JOBS: Final = 1_000_000
PARTITIONS: Final = 8
BATCH_BYTES: Final = 2048
"""A few jobs, as from a busy web server."""
TICKS: Final = 5


def _confirm(order_id: int, to: str) -> None:
    """No worker runs this."""


async def _fill(broker: testing.Broker, count: int) -> None:
    mail = Queue("mail", partitions=PARTITIONS)
    confirm, topic = mail.task(_confirm), mail.names.topic
    broker.create_topic(topic, PARTITIONS)
    async with Producer(**broker.client_options, batch_size_bytes=BATCH_BYTES) as producer:
        for number in range(count):
            job = confirm.job(number, to="alice@example.org")
            await producer.send(topic, job.envelope, partition=number % PARTITIONS)


def _search(_: Connection, servers: str) -> Figures:
    with (
        contextlib.redirect_stdout(io.StringIO()) as out,
        contextlib.redirect_stderr(io.StringIO()),
    ):
        main.run(["queue", "jobs", "mail", "--search", "17", "-o", "json", "-b", servers])
    assert len(out.getvalue().splitlines()) == 1
    peak_bytes = memory_bytes(os.getpid(), is_peak=True)
    return {"CPU, s": time.process_time(), "peak memory, MB": peak_bytes / 1e6}


def _searches(unused: Cluster, effort: Effort) -> Rounds:
    with testing.Broker() as broker:
        asyncio.run(_fill(broker, effort.count(JOBS)))
        while True:
            began_s = time.perf_counter()
            figures = call(Python(), _search, broker.bootstrap_servers)
            yield {"duration, s": time.perf_counter() - began_s, **figures}


def _work(pipe: Connection, servers: str, name: str) -> None:
    """Send the time from each tick to the start of its job, in ms."""
    queue = Queue(name, bootstrap_servers=servers)

    @queue.task
    async def tick() -> None:
        planned = current_job().run_after
        assert planned is not None
        pipe.send((time.time() - planned.timestamp()) * 1000)

    tick.schedule(every=timedelta(seconds=1))
    QueueWorker(queue).run_forever()


def _next_ms(*pipes: Connection) -> float:
    ready = wait(pipes, DEADLINE_S)
    return next(each for each in pipes if each in ready).recv()


def _ticks(unused: Cluster, effort: Effort) -> Rounds:
    with testing.Broker() as broker:
        while True:
            start = partial(child, Python(), _work, broker.bootstrap_servers, os.urandom(8).hex())
            with contextlib.ExitStack() as stack:
                with start() as sender:
                    sender.receive()
                    other = stack.enter_context(start())
                    late = [_next_ms(sender.pipe, other.pipe) for _ in range(effort.count(TICKS))]
                    time.sleep(0.5)  # The end of the block kills the sender between two ticks.
                while other.pipe.poll():
                    other.receive()
                after_kill_ms = other.receive()
            yield {
                "median, ms": median(late),
                "most, ms": max(late),
                "after kill -9 of the sender, ms": after_kill_ms,
            }


SUITE: Final = Suite(
    "following",
    [Target("minikafka", None, partial(installed, "minikafka"))],
    [
        Case(f"search through {JOBS:,} jobs", _searches, warm_up_s=None),
        Case("from a tick to the start of its job", _ticks, warm_up_s=None),
    ],
)
