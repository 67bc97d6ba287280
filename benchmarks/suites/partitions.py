"""Records at a fixed rate, spread over many partitions, from producer to consumer.

Both clients are librdkafka, which sends a produce request for each partition, and names all
partitions in each fetch. The producer is idempotent, so it has at most five requests in flight. A
record's delay counts from the moment when it was due, so that a producer that falls behind does
not hide a slow broker.
"""

import time
from functools import partial
from random import Random
from typing import Final

from ..cluster import Cluster
from ..jobs.partitions import DUE, consume
from ..librdkafka import CheckedProducer, settings_for
from ..process import Python, child
from ..suite import Case, Effort, Rounds, Suite, percentiles
from ..targets import FSYNC, KAFKA, MINIKAFKA

RECORD_BYTES: Final = 1024
ROUND_S: Final = 3


def _steady_flow(partitions: int, rate: int, cluster: Cluster, effort: Effort) -> Rounds:
    """Each round has a new consumer, because a waiting one would disturb the other targets."""
    partitions, records = effort.count(partitions), effort.count(rate * ROUND_S)
    indexes = Random(0).choices(range(partitions), k=records)
    offsets, settings = [0] * partitions, settings_for(cluster)
    with (
        cluster.topic(partitions) as topic,
        CheckedProducer(cluster, {"enable.idempotence": True}) as producer,
    ):
        while True:
            producer.send_to_each(topic, partitions)
            with child(Python(), consume, settings, topic, offsets, records) as consumer:
                consumer.receive()
                with cluster.meter() as meter:
                    _send(producer, topic, indexes, rate)
                    delays_ms = consumer.receive()
            for index in (*range(partitions), *indexes):
                offsets[index] += 1
            yield percentiles(delays_ms, "ms") | {"broker CPU, cores": meter.cpu_s / meter.seconds}


def _send(producer: CheckedProducer, topic: str, indexes: list[int], rate: int) -> None:
    """Write a record to each of these partitions in turn, `rate` in a second."""
    began_s = time.monotonic()
    for number, index in enumerate(indexes):
        due_s = began_s + number / rate
        while time.monotonic() < due_s:
            time.sleep(0.001)
        producer.client.produce(topic, DUE.pack(due_s).ljust(RECORD_BYTES), partition=index)
    producer.flush()


SUITE: Final = Suite(
    "partitions",
    [MINIKAFKA, FSYNC, KAFKA],
    [
        Case(f"{count} partitions, {rate:,} records/s", partial(_steady_flow, count, rate))
        for count, rate in ((100, 5_000), (500, 1_000), (100, 100))
    ],
    packages=["confluent-kafka"],
    touches_memory=False,
    compared_with="Kafka",
)
