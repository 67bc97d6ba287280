"""Faults of the network: this node does not reach other nodes.

    NetworkFault   separates sides until the fault ends
    disconnect     cuts single links, see `Cluster.cut_link`

Nodes send all requests over connections that they open themselves. So if the nodes on both sides of
a cut do not reach each other, nothing passes.
"""

import asyncio
from dataclasses import dataclass
from typing import Any

from ..json_server import BadInput
from .fault import Fault
from .node import TestedNode
from .outgoing_connections import Cut


@dataclass(kw_only=True, eq=False)
class NetworkFault(Fault):
    """Connections to these ports break, and new ones are not established until the fault ends."""

    name = "partition_network"
    ports: list[int]

    def __post_init__(self) -> None:
        self._end = asyncio.Event()

    def start(self, node: TestedNode) -> None:
        """Break the connections."""
        if node.connections is None:
            raise BadInput("this node runs alone; only the nodes of a cluster can be separated")
        node.connections.cut = Cut(self.ports, self.delay)
        for _ in range(node.connections.abort(self.ports)):
            self.fire()

    def end(self, node: TestedNode) -> None:
        """Establish the waiting connections."""
        if node.connections is not None:
            node.connections.cut = None
        self._end.set()

    async def delay(self) -> None:
        """Wait for the end of the fault, as if packets to its ports were lost."""
        self.fire()
        await self._end.wait()


def disconnect(node: TestedNode, body: dict[str, Any]) -> None:
    """Let the node no longer reach the ports in the request, and all others again."""
    if node.connections is not None:
        node.connections.disconnect(body["ports"])
