"""One node through librdkafka: throughput, latency, transactions and TLS.

In the suite `transactions`, records have 100 bytes, and the p50 and p99 are those of the commit.
minikafka usually responds when consumers can read the records. Kafka responds earlier, but the next
transaction may then have to wait.
"""

import time
from functools import partial
from typing import Final

from confluent_kafka import Producer

from ..cluster import Cluster
from ..librdkafka import (
    LARGE_BATCH_BYTES,
    SMALL_BATCH_BYTES,
    consume,
    latency,
    produce,
    settings_for,
)
from ..process import DEADLINE_S
from ..suite import Case, Effort, Rounds, Suite, percentiles
from ..targets import FSYNC, KAFKA, MINIKAFKA, TANSU, Setup

PRODUCE: Final = Case(
    "produce 1 KiB, batches of 1 MB", partial(produce, 1024, LARGE_BATCH_BYTES, 1)
)
CONSUME: Final = Case("consume 1 KiB", partial(consume, 1024, 1))


def _transactions(size: int, cluster: Cluster, effort: Effort) -> Rounds:
    """Commit one transaction after the other; the latency is that of the commit."""
    with cluster.topic() as topic:
        settings = settings_for(cluster) | {"transactional.id": topic, "linger.ms": 0}
        with Producer(settings) as producer:
            producer.init_transactions(DEADLINE_S)
            _commit_ms(producer, topic, size)
            while True:
                latencies_ms: list[float] = []
                with cluster.meter() as meter:
                    while meter.elapsed_s() < effort.seconds() or len(latencies_ms) < 2:
                        latencies_ms.append(_commit_ms(producer, topic, size))
                yield {
                    "transactions/s": len(latencies_ms) / meter.seconds,
                    **percentiles(latencies_ms, "ms"),
                    "broker CPU, µs per transaction": meter.cpu_us(len(latencies_ms)),
                }


def _commit_ms(producer: Producer, topic: str, size: int) -> float:
    value = bytes(100)
    producer.begin_transaction()
    for _ in range(size):
        producer.produce(topic, value)
    began_s = time.perf_counter()
    producer.commit_transaction(DEADLINE_S)
    return (time.perf_counter() - began_s) * 1000


THROUGHPUT: Final = Suite(
    "throughput",
    [MINIKAFKA, FSYNC, KAFKA, TANSU],
    [
        PRODUCE,
        Case("produce 1 KiB, batches of 16 KB", partial(produce, 1024, SMALL_BATCH_BYTES, 1)),
        Case("produce 100 B, 6 partitions", partial(produce, 100, LARGE_BATCH_BYTES, 6)),
        CONSUME,
    ],
    packages=["confluent-kafka"],
    compared_with="Kafka",
)
LATENCY: Final = Suite(
    "latency",
    [MINIKAFKA, FSYNC, KAFKA, TANSU],
    [
        Case("one record, acks=1", partial(latency, "1"), warm_up_s=6, is_goal=True),
        Case("one record, acks=all", partial(latency, "all")),
    ],
    packages=["confluent-kafka"],
    compared_with="Kafka",
)
TRANSACTIONS: Final = Suite(
    "transactions",
    [MINIKAFKA, KAFKA],
    [
        Case("1 record", partial(_transactions, 1), warm_up_s=25),
        Case("10,000 records", partial(_transactions, 10_000)),
    ],
    packages=["confluent-kafka"],
)
TLS: Final = Suite(
    "tls", [MINIKAFKA, KAFKA], [PRODUCE, CONSUME], Setup(has_tls=True), ["confluent-kafka"]
)
