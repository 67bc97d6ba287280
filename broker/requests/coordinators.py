"""The running coordinators of a node, and its share leader.

A coordinator is imported and created when this node first leads a partition of its internal topic,
or receives a request for it. So a node that needs none starts faster.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from ...protocol.control import Windows
from ..coordinator.node_parts import NodeParts
from ..coordinator.registry import OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC
from ..metadata.live_config import LiveConfig
from ..replica.partition import Partition
from ..runtime.steps import finish

if TYPE_CHECKING:
    from ..coordinator.coordinator import Coordinator
    from ..group.coordinator import GroupCoordinator
    from ..share.coordinator import ShareCoordinator
    from ..share.leader import ShareLeader
    from ..transaction.coordinator import TransactionCoordinator

T_co = TypeVar("T_co", covariant=True)


class OnUse(Generic[T_co]):  # noqa: UP046 - its variance cannot be inferred
    """A part of the node that its first use creates."""

    def __init__(self, create: Callable[[], T_co]) -> None:
        self._create = create
        self.running: T_co | None = None
        """The part; None if the node has not needed it yet."""

    def start(self) -> T_co:
        """Return the part, and create it if necessary."""
        if self.running is None:
            self.running = self._create()
        return self.running


class Coordinators:
    """Creates the coordinators on demand, and passes changes of the node on."""

    def __init__(self, parts: NodeParts, live: LiveConfig) -> None:
        self.parts = parts
        self._live = live
        self.groups = OnUse(self._new_groups)
        self.transactions = OnUse(self._new_transactions)
        self.share_states = OnUse(self._new_share_states)
        self.by_topic: dict[str, OnUse[Coordinator[Any]]] = {
            OFFSETS_TOPIC: self.groups,
            TRANSACTIONS_TOPIC: self.transactions,
            SHARE_STATE_TOPIC: self.share_states,
        }
        self.shares = OnUse(self._new_shares)
        """The share partitions that this node leads, and the share sessions."""

    def _new_groups(self) -> GroupCoordinator:
        from ..group.coordinator import GroupCoordinator

        return GroupCoordinator(self.parts)

    def _new_transactions(self) -> TransactionCoordinator:
        from ..transaction.coordinator import TransactionCoordinator

        return TransactionCoordinator(self.parts)

    def _new_share_states(self) -> ShareCoordinator:
        from ..share.coordinator import ShareCoordinator

        return ShareCoordinator(self.parts)

    def _new_shares(self) -> ShareLeader:
        from ..share.leader import ShareLeader

        return ShareLeader(self.parts, self._live)

    def role_changed(self, partition: Partition, partition_count: int) -> None:
        """Start or stop coordinating the keys of a partition, if its topic is internal."""
        if not partition.is_led_here:
            self.resign_partition(partition.topic, partition.index)
        elif partition.topic in self.by_topic:
            self.by_topic[partition.topic].start().lead(partition, partition_count)

    def resign_partition(self, topic: str, index: int) -> None:
        """Stop coordinating the keys of a partition, if its topic is internal."""
        if topic in self.by_topic and (coordinator := self.by_topic[topic].running) is not None:
            coordinator.resign_partition(index)

    async def forget_deleted_topics(self) -> None:
        """Delete what the coordinators store about topics that no longer exist."""
        for topic, coordinator in self._running().items():
            if topic in self.parts.image.topics:
                await finish(coordinator.forget_deleted_topics())
            else:  # Clients cannot delete an internal topic; the test kit's `reset` does.
                coordinator.resign()

    def describe_windows(self, group_id: str) -> Windows:
        """Return the windows of a share group on this node."""
        shares = self.shares.running
        return Windows(()) if shares is None else shares.describe(group_id)

    async def stop(self) -> None:
        """Stop coordinating, answer the waiting requests, and drop those to other brokers."""
        if self.shares.running is not None:
            await self.shares.running.stop()
        for coordinator in self._running().values():
            coordinator.resign()
        await self.parts.background.stop()
        await self.parts.disconnect()

    def _running(self) -> dict[str, Coordinator[Any]]:
        parts = self.by_topic.items()
        return {topic: each.running for topic, each in parts if each.running is not None}
