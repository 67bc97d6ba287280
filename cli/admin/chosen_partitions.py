"""Checks the partitions that a user names against those of the cluster."""

from collections.abc import Collection
from typing import NamedTuple

from ...client.admin import AdminClient
from ...client.network.metadata import TopicInfo
from ...protocol.topic_partition import TopicPartition
from ..failure import Failure


class ChosenTopic(NamedTuple):
    """A topic, and some of its partitions; None stands for all."""

    name: str
    partitions: tuple[int, ...] | None


async def choose_partitions(
    admin: AdminClient, chosen: Collection[ChosenTopic]
) -> list[TopicPartition]:
    """Return the chosen partitions in order; raises an error for one that does not exist."""
    described = await admin.describe_topics(sorted({each.name for each in chosen}))
    topics = {each.name: each for each in described}
    return sorted({each for one in chosen for each in _partitions_of(one, topics[one.name])})


def _partitions_of(chosen: ChosenTopic, topic: TopicInfo) -> list[TopicPartition]:
    """Return the chosen partitions; raises Failure for one that does not exist."""
    count = len(topic.partitions)
    indexes = range(count) if chosen.partitions is None else chosen.partitions
    for index in indexes:
        if index >= count:
            raise Failure(
                f"topic {topic.name!r} has no partition {index}; its last partition is {count - 1}"
            )
    return [TopicPartition(topic.name, index) for index in indexes]
