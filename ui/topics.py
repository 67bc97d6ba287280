"""Topics with their partitions, sizes and segments, as values for JSON."""

import asyncio
from collections import Counter
from collections.abc import Iterable
from functools import partial
from typing import Final

from ..client.admin import ConfigResource, LogDirInfo
from ..client.administration.permissions import if_allowed
from ..client.cluster import Partition, PartitionOffsets, Topic
from ..client.delay.steps import delay_topic_of
from ..protocol.topic_partition import TopicPartition
from .configs import describe_configs
from .health import find_under_replicated
from .reading import (
    PART_TIMEOUT_S,
    ClusterReader,
    Fields,
    id_of,
    is_hidden,
    or_nothing,
    partitions_in,
)

MAX_SEGMENTS: Final = 100
"""The most segments shown of a partition: the newest ones."""
MAX_PARTITIONS_WITH_SEGMENTS: Final = 100


class TopicReader:
    """Describes the topics of one cluster."""

    def __init__(self, reader: ClusterReader) -> None:
        self._reader = reader
        self._last_offsets: dict[TopicPartition, PartitionOffsets] = {}
        """The last known offsets of all partitions that were shown."""
        self._topic_ids: dict[str, bytes] = {}
        """The ids of the topics to which these offsets belong."""

    async def list_topics(self) -> list[Fields]:
        """Return all topics, in order of name."""
        cluster = await self._reader.fresh()
        topics = list(cluster.topics.values())
        partitions = partitions_in(topics)
        offsets, sizes, under_replicated = await asyncio.gather(
            self._reader.shared("offsets", partial(self._find_offsets, partitions)),
            self._reader.shared("sizes", self._find_sizes),
            find_under_replicated(self._reader, partitions),
        )
        counts = Counter(each.topic for each in under_replicated)
        return [_topic_row(each, offsets, sizes, counts[each.name]) for each in topics]

    async def describe_topic(self, name: str) -> Fields:
        """Return one topic; raises UNKNOWN_TOPIC_OR_PARTITION."""
        topic = await self._reader.find_topic(name)
        partitions = topic.partitions
        with_segments = await self._reader.detect_minikafka()
        with_segments = with_segments and len(partitions) <= MAX_PARTITIONS_WITH_SEGMENTS
        offsets, sizes, configs, segments = await asyncio.gather(
            self._find_offsets(partitions),
            self._reader.shared("sizes", self._find_sizes),
            describe_configs(self._reader, ConfigResource.topic(name)),
            asyncio.gather(*(_segments_of(each) for each in partitions if with_segments)),
        )
        cluster, _ = await self._reader.connect()
        delay_topic = delay_topic_of(name)
        rows = [_partition_row(each, offsets, sizes) for each in partitions]
        for row, found in zip(rows, segments, strict=False):
            if found is not None:
                row["segments"] = found
        return {
            "name": name,
            "topic_id": id_of(topic),
            "is_internal": topic.is_internal,
            "delay_topic": delay_topic if delay_topic in cluster.topics else None,
            "partitions": rows,
            "configs": configs,
        }

    async def _find_offsets(
        self, partitions: Iterable[Partition]
    ) -> dict[TopicPartition, PartitionOffsets]:
        """Read the offsets of these partitions, and return all known ones.

        If a leader does not answer, its partitions keep their last offsets.
        """
        cluster = await self._reader.fresh()
        ids = {name: topic.id for name, topic in cluster.topics.items()}
        if ids != self._topic_ids:  # A topic that was created again has another id.
            same = {name for name, _ in ids.items() & self._topic_ids.items()}
            self._last_offsets = {n: each for n, each in self._last_offsets.items() if n[0] in same}
            self._topic_ids = ids
        found = await self._reader.offsets_of(partitions)
        self._last_offsets |= found
        return self._last_offsets

    async def _find_sizes(self) -> dict[TopicPartition, int]:
        """Return the size of each partition in bytes: that of its largest replica."""
        cluster, admin = await self._reader.connect()

        async def log_dirs(node_id: int) -> dict[int, tuple[LogDirInfo, ...]]:
            return await if_allowed(admin.describe_log_dirs([node_id])) or {}  # It is not silent.

        answers = await asyncio.gather(
            *(self._reader.ask(each.id, log_dirs(each.id)) for each in cluster.brokers)
        )
        sizes: dict[TopicPartition, int] = {}
        for answer in answers:
            for log_dir in (each for found in (answer or {}).values() for each in found):
                for name, replica in log_dir.replicas.items():
                    if not replica.is_future:
                        sizes[name] = max(sizes.get(name, 0), replica.size_bytes)
        return sizes


async def _segments_of(partition: Partition) -> list[Fields] | None:
    """Return the newest segments of a partition; None if its leader does not answer."""
    found = await or_nothing(partition.segments(), PART_TIMEOUT_S)
    if found is None:
        return None
    return [
        {
            "base_offset": each.base_offset,
            "next_offset": each.next_offset,
            "size_bytes": each.size_bytes,
            "max_timestamp": None if each.max_timestamp_ms < 0 else each.max_timestamp_ms,
            "name": each.name,
        }
        for each in found[-MAX_SEGMENTS:]
    ]


def _topic_row(
    topic: Topic,
    offsets: dict[TopicPartition, PartitionOffsets],
    sizes: dict[TopicPartition, int],
    under_replicated: int,
) -> Fields:
    partitions = topic.partitions
    names = [TopicPartition(topic.name, each.index) for each in partitions]
    return {
        "name": topic.name,
        "partitions": len(partitions),
        "replication_factor": max((len(each.replicas) for each in partitions), default=0),
        "records": _total(
            offsets[each].high_watermark - offsets[each].start if each in offsets else None
            for each in names
        ),
        "size_bytes": _total(sizes.get(each) for each in names),
        "is_internal": is_hidden(topic),
        "under_replicated": under_replicated,
    }


def _total(values: Iterable[int | None]) -> int | None:
    """Return the sum; None if a value is unknown."""
    total = 0
    for value in values:
        if value is None:
            return None
        total += value
    return total


def _partition_row(
    partition: Partition,
    offsets: dict[TopicPartition, PartitionOffsets],
    sizes: dict[TopicPartition, int],
) -> Fields:
    name = TopicPartition(partition.topic, partition.index)
    found = offsets.get(name)
    return {
        "index": partition.index,
        "leader": partition.leader,
        "leader_epoch": partition.leader_epoch,
        "replicas": partition.replicas,
        "isr": partition.in_sync_replicas,
        "start_offset": None if found is None else found.start,
        "end_offset": None if found is None else found.high_watermark,
        "size_bytes": sizes.get(name),
    }
