"""Exercises of chapter 14: operating a cluster. The answer is the state of the reader's cluster."""

from typing import Final

from ...client.administration.configs import ConfigResource
from ...sync import AdminClient
from ..checks.missing import expect

REPLICAS: Final = 3
LEAVING: Final = 4


def exercise_1(admin: AdminClient) -> None:
    """Check that `clicks` would survive the failure of a broker."""
    _expect_copies(admin, "clicks")
    topic = ConfigResource.topic("clicks")
    minimum = admin.describe_configs([topic])[topic]["min.insync.replicas"].value
    expect(
        minimum != "1",
        f"{topic.name} has min.insync.replicas={minimum}.",
        "How many disks must have an acknowledged order?",
    )


def exercise_2(admin: AdminClient) -> None:
    """Check that broker 4 has no replica, and that orders and offsets have not lost a copy."""
    for topic in admin.describe_topics(admin.list_topics(include_internal=True)):
        expect(
            all(LEAVING not in each.replicas for each in topic.partitions),
            f"Broker {LEAVING} still has a replica of {topic.name}.",
            "Reassign all topics, also the internal ones, to the brokers that stay.",
        )
    for name in ("orders", "__consumer_offsets"):
        _expect_copies(admin, name)


def _expect_copies(admin: AdminClient, topic: str) -> None:
    for each in admin.describe_topics([topic])[0].partitions:
        expect(
            len(each.in_sync_replicas) >= REPLICAS,
            f"The in-sync replicas of {topic}-{each.index} are {list(each.in_sync_replicas)}.",
            f"Assign it to {REPLICAS} brokers, and wait until they have copied the log.",
        )
