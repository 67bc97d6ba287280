"""The blocking clients, for programs without asyncio; see client/blocking/sync.py."""

from .client.blocking.sync import (
    AdminClient,
    Broker,
    BrokerTopic,
    Cluster,
    Consumer,
    DeadLetterTopic,
    Partition,
    Producer,
    Replica,
    ShareConsumer,
    Topic,
)

__all__ = [
    "AdminClient",
    "Broker",
    "BrokerTopic",
    "Cluster",
    "Consumer",
    "DeadLetterTopic",
    "Partition",
    "Producer",
    "Replica",
    "ShareConsumer",
    "Topic",
]
