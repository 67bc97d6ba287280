"""The name of a partition, as clients and assignors use it."""

from typing import NamedTuple


class TopicPartition(NamedTuple):
    """The name of a partition."""

    topic: str
    partition: int
