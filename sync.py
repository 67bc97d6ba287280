"""The blocking clients, for programs without asyncio; see client/blocking/sync.py."""

from .client.blocking.sync import (
    AdminClient,
    Cluster,
    Consumer,
    DeadLetterTopic,
    Producer,
    ShareConsumer,
)

__all__ = ["AdminClient", "Cluster", "Consumer", "DeadLetterTopic", "Producer", "ShareConsumer"]
