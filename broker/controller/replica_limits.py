"""Refuses new replicas for a broker that could not keep their files open. PURE.

Each replica holds one file descriptor, and a node without free ones refuses all connections.
Brokers report their limits in heartbeats; until its first one, a broker has no limit.
Internal topics are always created, because groups and transactions would not work without them.
"""

from collections import Counter
from collections.abc import Sequence

from ...protocol.errors import ErrorCode
from ..coordinator.registry import INTERNAL_TOPICS
from ..metadata.image import Image
from ..metadata.records import PartitionChanged, PartitionCreated, TopicCreated
from ..raft.records import MetadataRecord
from .command import CommandResult


class ReplicaLimits:
    """The maximum number of replicas of each broker, as far as this controller knows."""

    def __init__(self) -> None:
        self.by_broker: dict[int, int | None] = {}

    def check(self, image: Image, result: CommandResult) -> CommandResult:
        """Return the result of a command, or POLICY_VIOLATION if its replicas are too many."""
        for broker_id, added in sorted(_count_added(image, result.records).items()):
            limit = self.by_broker.get(broker_id)
            if limit is None or image.partition_count + added <= limit:
                continue  # Saves the look at each partition.
            if (count := _count_replicas(image, broker_id) + added) > limit:
                message = (
                    f"broker {broker_id} would have {count} replicas, but its limit of open files "
                    f"allows only {limit}: raise that limit (ulimit -n) and restart the broker, or "
                    "use fewer partitions"
                )
                return CommandResult([], ErrorCode.POLICY_VIOLATION, message)
        return result


def _count_added(image: Image, records: Sequence[MetadataRecord]) -> Counter[int]:
    """Return the number of replicas that the records add to each broker."""
    added = Counter[int]()
    for record in records:
        if isinstance(record, TopicCreated) and record.name in INTERNAL_TOPICS:
            return Counter()
        if isinstance(record, PartitionCreated):
            added.update(record.replicas)
        elif isinstance(record, PartitionChanged) and record.replicas is not None:
            before = image.topics[image.topic_names[record.topic_id]].partitions[record.index]
            added.update(set(record.replicas) - set(before.replicas))
    return added


def _count_replicas(image: Image, broker_id: int) -> int:
    partitions = (each for topic in image.topics.values() for each in topic.partitions.values())
    return sum(broker_id in each.replicas for each in partitions)
