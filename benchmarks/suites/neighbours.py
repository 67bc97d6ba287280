"""The rate of busy clients, and how much they delay a quiet topic on the same broker.

The quiet topic gets 100 records a second from librdkafka. The time until a record's acknowledgement
counts from the moment when it was due, so a stall counts for every record that it delays.
"""

import os
import time
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

from confluent_kafka import KafkaException, Message, Producer

from .. import wire
from ..cluster import Cluster
from ..jobs.neighbours import ORDER, fan_in, fan_out, load, replay
from ..librdkafka import settings_for
from ..process import DEADLINE_S, Python, child
from ..suite import Case, Effort, Figures, Rounds, Suite, percentiles
from ..targets import KAFKA, MINIKAFKA

QUIET_EVERY_S: Final = 0.01
ROUND_S: Final = 3
MAX_WARM_UP_S: Final = 20
REPLAY_PARTITIONS: Final = 48
REPLAY_BATCHES: Final = 40
BATCH_RECORDS: Final = 50
RECORD_BYTES: Final = 10_000


class QuietProducer:
    """Writes single records, and notes their delays."""

    def __init__(self, producer: Producer, topic: str) -> None:
        self._producer, self._topic = producer, topic
        self._delays_ms: list[float] = []
        self._send(time.monotonic())  # It connects.
        self._flush()

    def measure(self, is_over: Callable[[], bool]) -> list[float]:
        """Write records until `is_over`, and return the delays of at least two, in ms."""
        self._delays_ms, due_s = [], time.monotonic()
        while len(self._delays_ms) < 2 or not is_over():
            self._send(due_s)
            due_s += QUIET_EVERY_S
            while (left_s := due_s - time.monotonic()) > 0.001 and len(self._producer):
                self._producer.poll(left_s)
            time.sleep(max(left_s, 0))
            self._producer.poll(0)
        self._flush()
        return self._delays_ms

    def _send(self, due_s: float) -> None:
        def on_delivery(error: object, message: Message) -> None:
            if error is not None:
                raise KafkaException(error)
            self._delays_ms.append((time.monotonic() - due_s) * 1000)

        self._producer.produce(self._topic, ORDER, on_delivery=on_delivery)

    def _flush(self) -> None:
        if left := self._producer.flush(DEADLINE_S):
            raise TimeoutError(f"{left} records were not acknowledged")


def _beside(cluster: Cluster, job: Callable[..., None], *arguments: object) -> Figures:
    """Run a busy client in its own process, and write to a quiet topic meanwhile."""
    settings = settings_for(cluster)
    with cluster.topic() as topic, Producer(settings | {"linger.ms": 0}) as producer:
        quiet = QuietProducer(producer, topic)
        with child(Python(), job, settings, *arguments) as busy:
            busy.receive()
            with cluster.meter() as meter:
                delays_ms = quiet.measure(busy.pipe.poll)
            rate = busy.receive()
            return {
                "records/s": rate,
                "broker CPU, µs per record": meter.cpu_us(rate * meter.seconds),
                "quiet topic, p99, ms": percentiles(delays_ms, "ms")["p99, ms"],
            }


def _bulk_load(configs: Mapping[str, str], cluster: Cluster, effort: Effort) -> Rounds:
    while True:
        with cluster.topic(3, configs) as topic:
            figures = _beside(cluster, load, topic, effort.seconds(ROUND_S))
        yield figures


def _crowd(
    job: Callable[..., None], clients: int, partitions: int, cluster: Cluster, effort: Effort
) -> Rounds:
    while True:
        with cluster.topic(partitions) as topic:
            figures = _beside(cluster, job, topic, effort.seconds(ROUND_S), effort.count(clients))
        yield figures


def _cold_replay(cluster: Cluster, effort: Effort) -> Rounds:
    partitions, batches = effort.count(REPLAY_PARTITIONS), effort.count(REPLAY_BATCHES)
    batch = wire.make_batch(RECORD_BYTES, BATCH_RECORDS)
    with cluster.topic(partitions) as topic:
        with cluster.connect() as connection:
            for index in [*range(partitions)] * batches:
                connection.produce(wire.produce_request(topic, batch, [index]))
        while True:
            _drop_from_page_cache(cluster, topic)
            yield _beside(cluster, replay, topic, partitions, partitions * batches * BATCH_RECORDS)


def _drop_from_page_cache(cluster: Cluster, topic: str) -> None:
    segments = list(cluster.nodes[1].data_dir.rglob(f"{topic}-*/*.log"))
    if not segments:
        raise FileNotFoundError(f"the segments of {topic}")
    for path in segments:
        with path.open("rb") as file:
            os.fdatasync(file)  # The kernel keeps pages that are not on the disk yet.
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


_case = partial(Case, max_warm_up_s=MAX_WARM_UP_S)

SUITE: Final = Suite(
    "neighbours",
    [MINIKAFKA, KAFKA],
    [
        _case("bulk load, compacted topic", partial(_bulk_load, {"cleanup.policy": "compact"})),
        _case("bulk load, topic with gzip", partial(_bulk_load, {"compression.type": "gzip"})),
        _case("100 consumers of one partition", partial(_crowd, fan_out, 100, 1)),
        _case("200 producers", partial(_crowd, fan_in, 200, 6)),
        _case("replay from disk, 48 partitions", _cold_replay),
    ],
    packages=["confluent-kafka"],
)
