"""The running coordinators of a node.

A coordinator is imported and created when this node first leads a partition of its internal topic,
or receives a request for it. So a node that needs none starts faster.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

from ...protocol.control import Windows
from ..coordinator.node_parts import NodeParts
from ..coordinator.registry import INTERNAL_TOPICS
from ..replica.partition import Partition

if TYPE_CHECKING:
    from ..coordinator.coordinator import Coordinator
    from ..share.leader import ShareLeader

_BROKER_PACKAGE = __name__.rsplit(".", 2)[0]


class Coordinators:
    """Creates the coordinators in the registry on demand, and passes changes of the node on."""

    def __init__(self, parts: NodeParts) -> None:
        self.parts = parts
        self.shares: ShareLeader | None = None
        """The share partitions that this node leads; None until a member asks for one."""
        self._running: dict[str, Coordinator[Any]] = {}

    def start(self, topic: str) -> Any:
        """Return the coordinator of an internal topic, and create it if necessary.

        The caller knows its class, which cannot be named here without importing it.
        """
        coordinator = self._running.get(topic)
        if coordinator is None:
            module, name = INTERNAL_TOPICS[topic].coordinator.split(":")
            create = getattr(import_module(module, _BROKER_PACKAGE), name)
            coordinator = self._running[topic] = create(self.parts)
        return coordinator

    def find(self, topic: str) -> Any:
        """Like `start`, but return None if this node has not needed the coordinator yet."""
        return self._running.get(topic)

    def role_changed(self, partition: Partition, partition_count: int) -> None:
        """Start or stop coordinating the keys of a partition, if its topic is internal."""
        if not partition.is_led_here:
            self.resign_partition(partition.topic, partition.index)
        elif partition.topic in INTERNAL_TOPICS:
            self.start(partition.topic).lead(partition, partition_count)

    def resign_partition(self, topic: str, index: int) -> None:
        """Stop coordinating the keys of a partition, if its topic is internal."""
        if topic in self._running:
            self._running[topic].resign_partition(index)

    def forget_deleted_topics(self) -> None:
        """Delete what the coordinators store about topics that no longer exist."""
        for topic, coordinator in list(self._running.items()):
            if topic in self.parts.image.topics:
                coordinator.forget_deleted_topics()
            else:  # Clients cannot delete an internal topic; the test kit's `reset` does.
                coordinator.resign()

    def describe_windows(self, group_id: str) -> Windows:
        """Return the windows of a share group on this node."""
        return Windows(()) if self.shares is None else self.shares.describe(group_id)

    async def stop(self) -> None:
        """Stop coordinating, answer the waiting requests, and drop those to other brokers."""
        if self.shares is not None:
            await self.shares.stop()
        for coordinator in list(self._running.values()):
            coordinator.resign()
        await self.parts.disconnect()
