"""Three nodes through librdkafka, with three replicas and acks=all: replication and failover."""

import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from typing import Final

from minikafka.sync import AdminClient

from .. import wire
from ..cluster import Cluster
from ..librdkafka import LARGE_BATCH_BYTES, SMALL_BATCH_BYTES, CheckedProducer, latency, produce
from ..suite import Case, Effort, Rounds, Suite
from ..targets import KAFKA, MINIKAFKA, Setup

TOPIC_PARTITIONS: Final = 1_000
FIRST_WRITE_S: Final = 290.0
"""On two cores, Kafka can need minutes for a new topic beside thousands of partitions."""
IDLE_S: Final = 5.0
"""The interval of a node's checkpoints, which take most of its CPU time while it is idle."""


def _beside_idle(topics: int, cluster: Cluster, effort: Effort) -> Rounds:
    """Add large topics with a record in each partition until there are so many; they stay."""
    with cluster.connect() as connection:
        existing = sum(
            len(each.partitions) == effort.count(TOPIC_PARTITIONS) and not each.is_internal
            for each in connection.metadata(None).topics
        )
    for _ in range(existing, topics):
        topic = cluster.create_topic(effort.count(TOPIC_PARTITIONS))
        with CheckedProducer(cluster, {}) as producer:  # It retries if a leader changes.
            producer.send_to_each(topic, effort.count(TOPIC_PARTITIONS), FIRST_WRITE_S)
        wire.wait_until(partial(_is_in_sync, cluster), "all replicas")
    with closing(latency("all", cluster, effort)) as latencies:
        for figures in latencies:
            time.sleep(effort.seconds(0.5))
            with cluster.meter() as idle:
                time.sleep(effort.seconds(IDLE_S))
            share = idle.cpu_s / idle.seconds / len(cluster.nodes)
            yield figures | {"then an idle node, % of a core": share * 100}


def _failover(partitions: int, is_controller: bool, cluster: Cluster, effort: Effort) -> Rounds:
    """Write a record to each partition again and again, while a node is killed."""
    partitions = max(6, effort.count(partitions))
    while True:
        # A restarted node leads nothing, so each round has a new topic.
        with cluster.topic(partitions) as topic:
            with CheckedProducer(cluster, {}) as producer, ThreadPoolExecutor(1) as thread:
                producer.send_to_each(topic, partitions)
                controller = _controller(cluster)
                victim = controller if is_controller else controller % len(cluster.nodes) + 1
                stopping = thread.submit(cluster.stop, victim, signal.SIGKILL)
                longest_s, is_last = 0.0, False
                while not is_last:
                    is_last, began_s = stopping.done(), time.perf_counter()
                    producer.send_to_each(topic, partitions)
                    longest_s = max(longest_s, time.perf_counter() - began_s)
                stopping.result()
            cluster.start()
            wire.wait_until(partial(_is_in_sync, cluster), "the restarted node")
        yield {"longest time until all acknowledge, ms": longest_s * 1000}


def _controller(cluster: Cluster) -> int:
    with AdminClient(bootstrap_servers=cluster.bootstrap) as admin:
        leader_id = admin.describe_quorum().leader_id
    if leader_id is None:
        raise wire.BrokerError("the cluster has no controller")
    return leader_id


def _is_in_sync(cluster: Cluster) -> bool:
    with cluster.connect() as connection:
        response = connection.metadata(None)
    partitions = [each for topic in response.topics for each in topic.partitions]
    return bool(partitions) and all(len(p.isr_nodes) == len(p.replica_nodes) for p in partitions)


def _goal(name: str, measure: partial[Rounds], warm_up_s: float | None) -> Case:
    return Case(name, measure, warm_up_s, is_goal=True)


CLUSTER: Final = Suite(
    "cluster",
    [MINIKAFKA, KAFKA],
    [
        _goal("one record", partial(latency, "all"), 30),
        _goal("1 KiB, batches of 16 KB", partial(produce, 1024, SMALL_BATCH_BYTES, 1), 30),
        _goal("1 KiB, batches of 1 MB", partial(produce, 1024, LARGE_BATCH_BYTES, 1), 10),
        _goal("one record beside 1,000 idle partitions", partial(_beside_idle, 1), 0),
        Case(
            "one record beside 10,000 idle partitions",
            partial(_beside_idle, 10),
            warm_up_s=0,
            is_goal=True,
            is_final=True,
            without=[KAFKA],  # On two cores, it times out while it fills so many partitions.
        ),
    ],
    Setup(nodes=3),
    ["confluent-kafka"],
)
FAILOVER: Final = Suite(
    "failover",
    [MINIKAFKA, KAFKA],
    [
        Case("6 partitions, the controller", partial(_failover, 6, True), warm_up_s=None),
        _goal("1,000 partitions, another node", partial(_failover, 1_000, False), None),
    ],
    Setup(nodes=3),
    ["confluent-kafka"],
)
