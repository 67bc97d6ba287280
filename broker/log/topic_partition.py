"""The name of a partition and of its log, in all parts of the broker."""

type TopicPartition = tuple[str, int]
"""A topic's name, and a partition's index. Produce and fetch build one for each partition, so it
is a plain tuple. It is equal to the named tuple of clients in `protocol/topic_partition.py`."""
