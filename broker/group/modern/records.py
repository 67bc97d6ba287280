"""The records that consumer groups and share groups have in common, in Kafka's format. PURE.

A group is stored in many small records, so that a change writes only what has changed:

    key                   value                                         consumer   share
    group                 group epoch, hash of the subscribed topics    3          11
    group, member         client and subscription                       5          10
    group                 epoch of the target assignment                6          12
    group, member         the member's target assignment                7          13
    group, member         member epoch and current assignment           8          14

The numbers are the record types, with which the keys start. All values have version 0.
"""

from collections.abc import Iterable
from typing import Any, NamedTuple

from ....protocol.codec import array, field, message, struct
from ....protocol.consumer_protocol import encode_versioned
from ....protocol.primitives import INT32, INT64, UUID

NO_KEY = -1

type PartitionId = tuple[bytes, int]
"""A topic id and the index of a partition."""


class RecordTypes(NamedTuple):
    """The record types of one kind of group, in the order of the table above."""

    group: int
    member: int
    target_epoch: int
    target: int
    current: int


@struct
class TopicPartitions:
    """Partitions of one topic; only a consumer's current assignment has their epochs (KIP-1251)."""

    topic_id: bytes = field(UUID)
    partitions: list[int] = field(array(INT32))
    assignment_epochs: list[int] | None = field(array(INT32), nullable="0+", default=None, tag=0)


@message(key=NO_KEY, versions="0", flexible="0+")
class TargetAssignmentMetadataValue:
    """The epoch of a target assignment, and when it was computed, in ms since 1970."""

    assignment_epoch: int = field(INT32)
    assignment_timestamp: int = field(INT64, default=0, tag=0)


@message(key=NO_KEY, versions="0", flexible="0+")
class TargetAssignmentMemberValue:
    """The partitions that a member will have."""

    topic_partitions: list[TopicPartitions] = field(array(TopicPartitions))


def encode_value(value: Any) -> bytes:
    """Encode the value of a record."""
    return encode_versioned(value, 0)


def by_topic(partitions: Iterable[PartitionId]) -> dict[bytes, list[int]]:
    """Return the indexes of partitions by topic id, sorted."""
    topics: dict[bytes, list[int]] = {}
    for topic_id, index in sorted(partitions):
        topics.setdefault(topic_id, []).append(index)
    return topics


def stored_partitions(partitions: Iterable[PartitionId]) -> list[TopicPartitions]:
    """Return partitions as records contain them."""
    topics = by_topic(partitions).items()
    return [TopicPartitions(topic_id=topic_id, partitions=indexes) for topic_id, indexes in topics]


def partition_ids(topics: Iterable[Any]) -> frozenset[PartitionId]:
    """Return the partitions in structures that have the fields `topic_id` and `partitions`."""
    return frozenset((each.topic_id, index) for each in topics for index in each.partitions)
