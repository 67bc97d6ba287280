"""minikafka's two clients beside other Python clients, each with a minikafka node of its own."""

from functools import partial
from typing import Final

from .. import wire
from ..cluster import Cluster
from ..jobs import clients
from ..jobs.clients import LINGER_MS, PARTITIONS, Job, Work
from ..process import call
from ..suite import Case, Effort, Rounds, Suite
from ..targets import CLIENTS

BATCH_BYTES: Final = 60_000
OWN_LOOPS: Final = {
    "`until_end`, 100 B": clients.read_until_end,
    "`batches`, 100 B": clients.read_batches,
}
"""The cases that the other libraries have no methods for."""


def _fresh_topic(
    work: Work,
    records: int,
    size: int,
    cluster: Cluster,
    effort: Effort,
    linger_ms: int = LINGER_MS,
) -> Rounds:
    library, records = cluster.target.library, effort.count(records)
    while True:
        with cluster.topic(PARTITIONS) as topic:
            job = Job(library, cluster.bootstrap, topic, records, size, linger_ms)
            figures = call(cluster.target.python, clients.run, work, job)
        yield figures


def _full_topic(
    work: Work, records: int, size: int, partitions: int, cluster: Cluster, effort: Effort
) -> Rounds:
    """Each partition has 2 MB, or all of them 1.2 times the records, whichever is more."""
    records, in_batch = effort.count(records), BATCH_BYTES // size
    batches = max(
        effort.count(2_000_000 // BATCH_BYTES), int(1.2 * records / partitions / in_batch)
    )
    with cluster.topic(partitions) as topic:
        cluster.fill(topic, wire.make_batch(size, in_batch), batches)
        job = Job(cluster.target.library, cluster.bootstrap, topic, records, size)
        while True:
            yield call(cluster.target.python, clients.run, work, job)


SUITE: Final = Suite(
    "clients",
    CLIENTS,
    [
        Case(name, measure, warm_up_s=None, without=CLIENTS[2:] if name in OWN_LOOPS else ())
        for name, measure in {
            "`send`, 100 B": partial(_fresh_topic, clients.send, 50_000, 100),
            "send one record and wait": partial(
                _fresh_topic, clients.send_and_wait, 2_000, 100, linger_ms=0
            ),
            "`async for`, 100 B": partial(_full_topic, clients.read_singly, 100_000, 100, 6),
            **{
                name: partial(_full_topic, work, 100_000, 100, 6)
                for name, work in OWN_LOOPS.items()
            },
            "`getmany`, 100 B": partial(_full_topic, clients.read_lists, 100_000, 100, 6),
            "slow consumer, 100 partitions": partial(
                _full_topic, clients.read_slowly, 100, 1024, 100
            ),
            "classic group of three": partial(_fresh_topic, clients.rebalance, 0, 0),
        }.items()
    ],
    compared_with="aiokafka",
)
