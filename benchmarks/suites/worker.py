"""The cost of `Worker` with each kind of concurrency, and the lateness of delayed jobs.

The records have 100 bytes and 1,000 keys. The CPU time does not include that of child processes.
"""

import asyncio
import time
from functools import partial
from typing import Final

from minikafka import Inline, Pool, Processes, Producer, Tasks, ThreadPerRecord, Threads
from minikafka.protocol.records import BatchBuilder
from minikafka.worker.runners import Concurrency

from ..cluster import Cluster
from ..jobs import worker
from ..process import call, child, memory_bytes
from ..suite import Case, Effort, Rounds, Suite
from ..targets import MINIKAFKA

KINDS: Final = (
    *(Inline(), Tasks(10), Tasks(100), Threads(1), Threads(10)),
    *(Pool(min=5, max=10), ThreadPerRecord(max=10), Processes(2)),
)
KEYS: Final = 1_000
DAY_S: Final = 24 * 3600


def _handlers(concurrency: Concurrency, cluster: Cluster, effort: Effort) -> Rounds:
    """The topic has far more records than any worker handles in the time."""
    builder = BatchBuilder()
    for key in range(KEYS):
        builder.append(int(time.time() * 1000), b"%d" % key, bytes(100))
    with cluster.topic() as topic:
        cluster.fill(topic, bytes(builder.build()), effort.count(1_000))
        arguments = cluster.bootstrap, topic, concurrency, effort.seconds()
        while True:
            yield call(cluster.target.python, worker.measure, *arguments)


def _delayed(cluster: Cluster, effort: Effort) -> Rounds:
    async def send(count: int, delay_s: float, every_s: float = 0.0) -> None:
        async with Producer(bootstrap_servers=cluster.bootstrap) as producer:
            for _ in range(count):
                await producer.send_later(topic, b"%f" % (time.time() + delay_s), delay_s=delay_s)
                if every_s:
                    await asyncio.sleep(every_s)

    with (
        cluster.topic(4) as topic,
        child(cluster.target.python, worker.report_lateness, cluster.bootstrap, topic) as running,
    ):
        asyncio.run(send(effort.count(100_000), DAY_S))
        while True:
            asyncio.run(send(effort.count(15), 3.0, every_s=0.11))
            yield {
                "greatest lateness, ms": max(running.receive() for _ in range(effort.count(15)))
                * 1e3,
                "memory of the worker, MB": memory_bytes(running.pid, is_peak=True) / 1e6,
            }


SUITE: Final = Suite(
    "worker",
    [MINIKAFKA],
    [
        *(Case(f"`{kind}`", partial(_handlers, kind), warm_up_s=None) for kind in KINDS),
        Case("jobs due in 3 s, behind 100,000 due tomorrow", _delayed),
    ],
)
