"""Writes single records to the topics of a queue, and creates those that are missing."""

import asyncio

from ...client.administration.side_topics import SideTopic
from ...client.copies import Copier, CopyProducer, ensure_for
from ...client.errors import KafkaTimeout
from ...client.producer import CompressionName, Producer
from ...client.record import ProducerRecord
from ..cluster import QueueCluster


class TopicWriter:
    """A producer that connects at its first write."""

    def __init__(self, cluster: QueueCluster, timeout_s: float) -> None:
        """Prepare a producer that connects at its first write; `timeout_s` limits each write."""
        self._cluster = cluster
        self._timeout_ms = round(timeout_s * 1000)
        self._copier = Copier(self._new_producer)
        self._prepared: dict[str, Producer] = {}

    async def write(
        self, topic: SideTopic, value: bytes, key: bytes | None = None, partition: int | None = 0
    ) -> None:
        """Write a record and wait for its acknowledgement; raises KafkaError.

        The topic is created if it is missing.
        """
        limit = asyncio.timeout(self._timeout_ms / 1000)
        try:
            async with limit:
                producer = await self._copier.producer()
                if self._prepared.get(topic.name) is not producer:
                    await ensure_for(producer, topic)
                    self._prepared[topic.name] = producer
                await self._copier.write(
                    ProducerRecord(topic.name, value, key, partition=partition)
                )
        except TimeoutError:
            if not limit.expired():
                raise
            text = f"topic {topic.name!r} has not stored a record within {self._timeout_ms} ms"
            raise KafkaTimeout(text) from None

    async def close(self) -> None:
        """Close the connections at once."""
        await self._copier.close()

    def _new_producer(self, _: CompressionName) -> CopyProducer:
        timeout_ms = self._timeout_ms * 9 // 10  # The producer's own error names the cause.
        return CopyProducer(
            "none",
            **self._cluster.options,
            linger_ms=0,
            max_block_ms=timeout_ms,
            request_timeout_ms=timeout_ms,
            delivery_timeout_ms=timeout_ms,
            wall_clock=lambda: self._cluster.now_ms() / 1000,
        )
