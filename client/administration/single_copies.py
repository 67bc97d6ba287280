"""Finds the topics that have one replica although the cluster has several brokers.

A topic keeps its number of replicas when brokers join. After a single node has grown into a
cluster, the failure of one broker would therefore still stop its older topics, and its groups.
"""

from collections.abc import Iterable, Sequence

from .side_topics import USUAL_REPLICAS


def single_copy_warnings(
    partitions: Iterable[tuple[str, Sequence[int]]], broker_count: int
) -> list[str]:
    """Return a warning that names all such topics and the remedy, or an empty list.

    `partitions` has the topic and the replicas of each partition.
    """
    names = sorted({topic for topic, replicas in partitions if len(replicas) == 1})
    if not names or broker_count < 2:
        return []
    return [
        f"topics with only one replica: {len(names)} ({', '.join(names)}); to add replicas, run "
        f"`minikafka topic reassign --all --min-replicas {min(broker_count, USUAL_REPLICAS)}`"
    ]
