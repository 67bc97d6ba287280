"""Waits for changes of a cluster: a new leader, a new controller, replicas that are in sync.

`minikafka demo` and `minikafka lab cluster` kill and restart nodes. Between two steps, they poll
the cluster until it has recovered.
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Final

from ...client.admin import AdminClient
from ...client.cluster import Cluster, Partition
from ...client.errors import KafkaError
from ..failure import Failure

POLL_S: Final = 0.1
DEADLINE_S: Final = 60.0


class ClusterWatch:
    """The state of some topics and of the controller, at the time of the last `refresh`."""

    def __init__(self, cluster: Cluster, admin: AdminClient, topics: Iterable[str]) -> None:
        """Watch `topics`; `cluster` and `admin` must stay open as long as this object is used."""
        self.controller: int | None = None
        """The leader of the quorum; metadata may name another node, which forwards requests."""
        self._cluster = cluster
        self._admin = admin
        self._topics = tuple(topics)

    @property
    def partitions(self) -> list[Partition]:
        """The partitions of all topics."""
        return [each for name in self._topics for each in self._cluster.topics[name].partitions]

    async def refresh(self) -> None:
        """Read the current state; raises KafkaError."""
        await self._cluster.refresh()
        self.controller = (await self._admin.describe_quorum()).leader_id

    async def until(self, description: str, condition: Callable[[], bool]) -> float:
        """Poll the cluster until the condition is true, and return the seconds that this took.

        Raises Failure after DEADLINE_S, with the description of the condition.
        """
        loop = asyncio.get_running_loop()
        start_s = loop.time()
        while True:
            try:
                await self.refresh()
                if condition():
                    return loop.time() - start_s
            except KafkaError:
                pass  # The node that received the request may have been killed.
            if loop.time() - start_s > DEADLINE_S:
                raise Failure(f"timed out after {DEADLINE_S:.0f} s waiting for: {description}")
            await asyncio.sleep(POLL_S)

    async def until_in_sync(self) -> float:
        """Wait until all replicas of all partitions are in sync; return the seconds."""
        return await self.until(
            "every replica in sync",
            lambda: all(
                set(each.in_sync_replicas) == set(each.replicas) for each in self.partitions
            ),
        )

    async def until_led_without(self, node_id: int) -> float:
        """Wait until every partition has a leader other than this node; return the seconds."""
        return await self.until(
            "every partition with another leader",
            lambda: all(each.leader not in (None, node_id) for each in self.partitions),
        )
