"""Exercises of chapter 14: operating a cluster. The answer is the state of the reader's cluster."""

from typing import Final

from ...sync import AdminClient
from ..checks.missing import expect

REPLICAS: Final = 3
LEAVING: Final = 4


def exercise_1(admin: AdminClient) -> None:
    """Check that `clicks` would survive the failure of a broker."""
    _expect_copies(admin, "clicks")


def exercise_2(admin: AdminClient) -> None:
    """Check that broker 4 has no replica, and that `orders` has not lost a copy for that."""
    for topic in admin.describe_topics(admin.list_topics(include_internal=True)):
        expect(
            all(LEAVING not in each.replicas for each in topic.partitions),
            f"Broker {LEAVING} still has a replica of {topic.name}.",
            "Reassign all topics, also the internal ones, to the brokers that stay.",
        )
    _expect_copies(admin, "orders")


def _expect_copies(admin: AdminClient, topic: str) -> None:
    for each in admin.describe_topics([topic])[0].partitions:
        expect(
            len(each.in_sync_replicas) >= REPLICAS,
            f"The in-sync replicas of {topic}-{each.index} are {list(each.in_sync_replicas)}.",
            f"Assign it to {REPLICAS} brokers, and wait until they have copied the log.",
        )
