"""Which broker leads a partition, and which one coordinates a key."""

from functools import lru_cache

from ..metadata.image import Image, PartitionImage
from ..raft.messages import NO_NODE


def leader_of(image: Image, topic: str, index: int) -> int | None:
    """Return the leader of a partition; NO_NODE if it has none, None if it does not exist."""
    found = image.topics.get(topic)
    partition = None if found is None else found.partitions.get(index)
    return None if partition is None else partition.leader


def coordinator_of(image: Image, topic: str, key: str) -> int:
    """Return the broker that coordinates a key in an internal topic; NO_NODE if there is none."""
    partition = find_partition_of(image, topic, key)
    return NO_NODE if partition is None else partition.leader


def find_partition_of(image: Image, topic: str, key: str) -> PartitionImage | None:
    """Return the partition of a key in an internal topic; None if the topic does not exist."""
    found = image.topics.get(topic)
    return None if found is None else found.partitions[partition_of(key, len(found.partitions))]


@lru_cache(maxsize=256)
def partition_of(key: str, partition_count: int) -> int:
    """Return the partition that stores the state of a group or transactional id.

    This is Java's String.hashCode modulo the count. Each request of a group or transaction needs
    the result, so it is cached.
    """
    units = key.encode("utf-16-be", "surrogatepass")
    value = 0
    for high, low in zip(units[::2], units[1::2], strict=True):
        value = (value * 31 + (high << 8) + low) & 0xFFFFFFFF
    return (value & 0x7FFFFFFF) % partition_count
