"""Compacts a queue's channel, the partition with operators' instructions, which never expires.

    read the channel ──> find the cancelled jobs ──> write what still applies ──> delete the rest

A crash in between, or two workers that rewrite at once, only leave copies that change nothing; for
these rules see tasks/formats/instructions.
"""

import math
from collections.abc import Container, Iterable
from random import Random
from typing import Final

from ...client.administration.permissions import DENIED
from ...client.delay.steps import CHANNEL, STEP_COUNT
from ...client.network.network import Network
from ...client.network.requests import EARLIEST, list_offsets
from ...client.reading import Reader, Scan
from ...hosting.real_time import monotonic_s
from ...protocol.envelope import id_in
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ...worker import see_topic
from ..channel import TIMEOUT_MS, QueueChannel, send_instructions
from ..cluster import QueueCluster
from ..formats.names import owned_by

MAX_AGE_MS: Final = 24 * 3600 * 1000
MAX_SPARE_RECORDS: Final = 10_000
SPREAD_S: Final = 300.0
"""The longest random wait before a rewrite, so that usually only one worker does it."""
REST_S: Final = 3600.0
"""The least time between two rewrites by one worker: one that cannot delete adds records."""


class ChannelRewrite:
    """Compacts the partition with a queue's instructions when it is old or large."""

    def __init__(self, topic: str, cluster: QueueCluster, random: Random) -> None:
        """Prepare to compact the instructions of the queue with this job topic."""
        self._topic = topic
        self._cluster = cluster
        self._random = random
        self._due_s: float | None = None
        self._last_run_s = -math.inf

    def is_due(self, channel: QueueChannel) -> bool:
        """Return whether a queue's log of instructions is due for compaction."""
        count, now_s = len(channel.offsets), monotonic_s()
        is_old = count > 0 and channel.oldest_ms < self._cluster.now_ms() - MAX_AGE_MS
        if not (is_old or count > 2 * len(channel.instructions.cancelled) + MAX_SPARE_RECORDS):
            self._due_s = None
        elif self._due_s is None:
            self._due_s = now_s + self._random.uniform(0, SPREAD_S)
        return self._due_s is not None and now_s >= max(self._due_s, self._last_run_s + REST_S)

    async def run(self, network: Network) -> None:
        """Compact the log of a queue's instructions.

        Appends a copy of those still in force, and then deletes the older records. Raises
        KafkaError.
        """
        self._last_run_s = monotonic_s()
        channel = QueueChannel(self._topic)
        seen = await see_topic(network, channel.name.topic)
        await channel.read(network)
        known, places = channel.instructions, [TopicPartition(seen.name, n) for n in range(CHANNEL)]
        firsts = await list_offsets(network, dict.fromkeys(places, EARLIEST), TIMEOUT_MS)
        starts = [firsts[step].offset for step in places[:STEP_COUNT]]
        stored = await self._find(network, known.cancelled, places) if known.cancelled else ()
        copies = known.rewritten(stored, starts, self._cluster.now_ms())
        await send_instructions(self._cluster.options, self._topic, copies)
        await seen.delete_below({channel.name: channel.offsets.stop})

    async def _find(
        self, network: Network, ids: Container[str], delayed: list[TopicPartition]
    ) -> set[str]:
        """Return the `ids` whose jobs are still stored: waiting, delayed or as dead letters."""
        jobs = (await see_topic(network, self._topic)).epochs
        found = await self._scan(ids, [*delayed, *jobs])
        try:
            letters = (await see_topic(network, owned_by(self._topic).letters)).epochs
            return found | await self._scan(ids, letters)
        except KafkaError as error:
            # The stored ACLs of a worker may not let it read the dead letters.
            if error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION and error.code not in DENIED:
                raise
            return found

    async def _scan(self, ids: Container[str], places: Iterable[TopicPartition]) -> set[str]:
        async with Reader(**self._cluster.options, expects_deletions=True) as reader:
            scan = Scan(reader, dict.fromkeys(places, 0), TIMEOUT_MS)
            return {
                job_id
                async for records in scan.new_records()
                for record in records
                if (job_id := id_in(record.value)) and job_id in ids
            }
