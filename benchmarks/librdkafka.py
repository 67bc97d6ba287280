"""Measurements with confluent-kafka, the Python package of librdkafka.

Topics have a replica on each node. Producers use neither idempotence nor compression. To keep the
part of Python small, records are produced in lists, and consumed records are only counted.
"""

import time
from itertools import cycle
from typing import Any, Final

from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition

from . import wire
from .cluster import Cluster
from .process import DEADLINE_S, Meter
from .suite import Effort, Figures, Rounds, percentiles

LARGE_BATCH_BYTES: Final = 1_000_000  # librdkafka's default
SMALL_BATCH_BYTES: Final = 16_384  # that of the Java client
CHUNK_RECORDS: Final = 1_000
QUEUED_BYTES: Final = 8_000_000
MAX_BYTES: Final = 256_000_000
"""Far below the kernel's limit for dirty pages, also with three replicas."""
MAX_RECORDS: Final = 500_000


def settings_for(cluster: Cluster) -> dict[str, Any]:
    """Return the settings with which a client connects, over TLS if the cluster has that."""
    if not cluster.setup.has_tls:
        return {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
    node = cluster.nodes[1]
    return {
        "bootstrap.servers": str(node.tls),
        "security.protocol": "SSL",
        "ssl.ca.location": str(node.security.authority),
        "log_level": 0,
    }


class CheckedProducer:
    """A producer whose `flush` raises an error unless all records are acknowledged."""

    def __init__(self, cluster: Cluster, settings: dict[str, Any]) -> None:
        self._errors: list[object] = []
        failures = {"delivery.report.only.error": True, "on_delivery": self._note_failure}
        self.client = Producer(settings_for(cluster) | failures | settings)

    def __enter__(self) -> CheckedProducer:
        return self

    def __exit__(self, *error: object) -> None:
        self.client.purge()
        self.client.close()

    def _note_failure(self, error: object, message: Message) -> None:
        self._errors.append(error)

    def flush(self, timeout_s: float = DEADLINE_S) -> None:
        """Wait for all acknowledgements; raises TimeoutError or KafkaException."""
        if left := self.client.flush(timeout_s):
            raise TimeoutError(f"{left} records were not acknowledged")
        if self._errors:
            raise KafkaException(self._errors[0])

    def send_to_each(self, topic: str, partitions: int, timeout_s: float = DEADLINE_S) -> None:
        """Write a record to each partition, and wait for the acknowledgements."""
        for partition in range(partitions):
            self.client.produce(topic, bytes(100), partition=partition)
        self.flush(timeout_s)


def produce(
    record_bytes: int, batch_bytes: int, partitions: int, cluster: Cluster, effort: Effort
) -> Rounds:
    """Write to a new topic as fast as possible, with acks=all."""
    settings = {"batch.size": batch_bytes, "batch.num.messages": 1_000_000, "linger.ms": 5}
    value = b"\xa5" * record_bytes
    while True:
        with cluster.topic(partitions) as topic, CheckedProducer(cluster, settings) as producer:
            producer.send_to_each(topic, partitions)
            client, indexes, sent_bytes = producer.client, cycle(range(partitions)), 0
            with cluster.meter() as meter:
                while sent_bytes < MAX_BYTES and meter.elapsed_s() < effort.seconds(0.7):
                    chunk = [{"value": value} for _ in range(CHUNK_RECORDS)]
                    sent_bytes += client.produce_batch(topic, chunk, next(indexes)) * record_bytes
                    client.poll(0)
                    while len(client) * record_bytes > QUEUED_BYTES:
                        client.poll(0.001)
                producer.flush()
        yield throughput(meter, sent_bytes)


def consume(record_bytes: int, partitions: int, cluster: Cluster, effort: Effort) -> Rounds:
    """Read batches of 1,000 records from the page cache."""
    batches = effort.count(
        min(MAX_BYTES // record_bytes, MAX_RECORDS) // CHUNK_RECORDS // partitions
    )
    records = batches * partitions * CHUNK_RECORDS
    settings = settings_for(cluster) | {
        "group.id": "benchmarks",
        "enable.auto.commit": False,
        # With the defaults, a full queue stops the consumer for a second.
        "queued.min.messages": 2_000_000,
        "queued.max.messages.kbytes": 2_000_000,
        "fetch.queue.backoff.ms": 1,
    }
    with cluster.topic(partitions) as topic:
        cluster.fill(topic, wire.make_batch(record_bytes, CHUNK_RECORDS), batches + 1)
        while True:
            with Consumer(settings) as consumer:
                consumer.list_topics(topic, DEADLINE_S)
                with cluster.meter() as meter:
                    consumer.assign([TopicPartition(topic, each, 0) for each in range(partitions)])
                    for _ in range(records // CHUNK_RECORDS):
                        messages = consumer.consume(CHUNK_RECORDS, DEADLINE_S)
                        if len(messages) < CHUNK_RECORDS or any(map(Message.error, messages)):
                            raise KafkaException(f"records of {topic} are missing")
            yield throughput(meter, records * record_bytes)


def latency(acks: str, cluster: Cluster, effort: Effort) -> Rounds:
    """Write one record of 100 bytes at a time."""
    settings = {"acks": acks, "linger.ms": 0}
    with cluster.topic() as topic:
        while True:
            with Producer(settings_for(cluster) | settings) as producer:
                _acknowledgement_us(producer, topic)
                latencies_us: list[float] = []
                with cluster.meter() as meter:
                    while meter.elapsed_s() < effort.seconds() or len(latencies_us) < 2:
                        latencies_us.append(_acknowledgement_us(producer, topic))
            cpu_us = meter.cpu_us(len(latencies_us))
            yield percentiles(latencies_us, "µs") | {"broker CPU, µs per record": cpu_us}


def _acknowledgement_us(producer: Producer, topic: str) -> float:
    reports: list[tuple[object, float]] = []

    def on_delivery(error: object, message: Message) -> None:
        reports.append((error, time.perf_counter()))

    began_s = time.perf_counter()
    producer.produce(topic, bytes(100), partition=0, on_delivery=on_delivery)
    while not reports:  # At the latest, the record times out.
        producer.poll(1.0)
    ((error, ended_s),) = reports
    if error is not None:
        raise KafkaException(error)
    return (ended_s - began_s) * 1e6


def throughput(meter: Meter, size_bytes: int) -> Figures:
    """Return the figures of a transfer."""
    megabytes = size_bytes / 1e6
    return {"MB/s": megabytes / meter.seconds, "broker CPU, µs per MB": meter.cpu_us(megabytes)}
