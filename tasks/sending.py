"""Writes the jobs of a queue, with one producer for each process.

The producer runs in the background loop, so threads and event loops of any number and lifetime
share it. Jobs that are sent together go to one partition, where they need one write to the disk;
the next ones go to the next partition, so that all partitions get their part.
"""

import math
import os
from collections.abc import Sequence
from random import randrange
from typing import Final

from ..client.administration.side_topics import SideTopic, room_for
from ..client.blocking.background_loop import background_loop
from ..client.copies import Copier, CopyProducer, ensure_for
from ..client.delay.topic import SEGMENT_BYTES
from ..client.produce.delivery import Delivery
from ..client.producer import CompressionName, Producer
from .cluster import QueueCluster, now_s
from .job import MAX_ENVELOPE_BYTES, Job

MAX_UNCONFIRMED: Final = 4000
"""How many jobs of one call are sent before it waits for them."""
MAX_PARTITIONS: Final = 1 << 16


def queue_topic(name: str, partition_count: int) -> SideTopic:
    """Return the topic of a queue, which has the only copy of its jobs, as a side topic has."""
    tuning = {
        "segment.bytes": str(SEGMENT_BYTES),
        # With this limit, brokers open each compressed batch, and refuse one that they cannot read.
        "max.decompressed.message.bytes": str(room_for(MAX_ENVELOPE_BYTES)),
    }
    return SideTopic(name, (), partition_count, tuning=tuning)


class Sender:
    """Sends jobs to one topic; its coroutines run in `background`."""

    def __init__(self, cluster: QueueCluster, topic: SideTopic, timeout_s: float) -> None:
        """Connect at the first `send`; `timeout_s` limits each wait for the cluster."""
        self.background = background_loop()
        self._cluster = cluster
        self._topic = topic
        self._timeout_ms = math.ceil(timeout_s * 1000)
        self._copier = Copier(self._new_producer)
        self._prepared: Producer | None = None
        self._turn = randrange(MAX_PARTITIONS)

    async def send(self, jobs: Sequence[Job]) -> None:
        """Return when the cluster has all jobs; raises KafkaError."""
        producer = await self._copier.producer()
        if producer is not self._prepared:
            await ensure_for(producer, self._topic)
            self._prepared = producer
        for start in range(0, len(jobs), MAX_UNCONFIRMED):
            await self._send_together(producer, jobs[start : start + MAX_UNCONFIRMED])

    async def close(self) -> None:
        """Close the connections."""
        await self._copier.close()

    async def _send_together(self, producer: Producer, jobs: Sequence[Job]) -> None:
        topic = self._topic.name
        per_partition = math.ceil(len(jobs) / self._topic.partition_count)
        deliveries: list[Delivery] = []
        for job in jobs:
            if deliveries and len(deliveries) % per_partition == 0:
                self._turn += 1
            if job.run_after is None:
                deliveries.append(await producer.send(topic, job.envelope))
            else:
                deliveries.append(await producer.send_later(topic, job.envelope, at=job.run_after))
        turn = self._turn
        try:
            for delivery in deliveries:
                await delivery
        finally:
            self._turn = max(self._turn, turn + 1)

    def _partition(self, _: bytes | None, every: Sequence[int], available: Sequence[int]) -> int:
        choices = available or every
        return choices[self._turn % len(choices)]

    def _new_producer(self, _: CompressionName) -> CopyProducer:
        return CopyProducer(
            "none",
            **self._cluster.options,
            linger_ms=0,
            partitioner=self._partition,
            max_block_ms=self._timeout_ms,
            request_timeout_ms=self._timeout_ms,
            delivery_timeout_ms=self._timeout_ms,
            wall_clock=now_s,
        )


_senders: Final[dict[tuple[int, QueueCluster, str], Sender]] = {}
"""By process, cluster and topic. A child keeps those of its parent, but does not use them."""


def sender_of(cluster: QueueCluster, topic: SideTopic, timeout_s: float) -> Sender:
    """Return this process's sender for a topic."""
    key = os.getpid(), cluster, topic.name
    return _senders.get(key) or _senders.setdefault(key, Sender(cluster, topic, timeout_s))


def close_senders(cluster: QueueCluster) -> None:
    """Close this process's connections to a cluster."""
    for key in [each for each in _senders.copy() if each[:2] == (os.getpid(), cluster)]:
        sender = _senders.pop(key)
        sender.background.run(sender.close())
