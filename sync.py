"""The blocking clients, for programs without asyncio; see client/sync.py."""

from .client.sync import AdminClient, Cluster, Consumer, DeadLetterTopic, Producer, ShareConsumer

__all__ = ["AdminClient", "Cluster", "Consumer", "DeadLetterTopic", "Producer", "ShareConsumer"]
