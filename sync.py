"""The blocking clients, for programs without asyncio; see client/blocking/sync.py."""

from typing import TYPE_CHECKING, Any

from .client.blocking.sync import load as _load

if TYPE_CHECKING:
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

if not TYPE_CHECKING:  # Type checkers would accept any name.

    def __getattr__(name: str) -> Any:
        """Load a class on its first use (PEP 562)."""
        value = globals()[name] = _load(name)
        return value


def __dir__() -> list[str]:
    """Return the public names, for completion in interactive shells."""
    return __all__.copy()
