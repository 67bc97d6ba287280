"""Nodes of a cluster in the test's event loop.

nodes = Cluster(tmp_path)
await nodes.start(1, 2, 3)
await nodes.stop()
"""

import asyncio
from pathlib import Path
from typing import Any

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.node.node import Node
from minikafka.testing.ports import ReservedPorts

from ..support.parts import parts_of
from ..support.waiting import DEADLINE_S, until
from .in_process import RawClient


class Cluster:
    """Nodes 1 to 3 vote, and others join; each keeps its ports during the test."""

    def __init__(self, directory: Path, **options: Any) -> None:
        self._reserved = ReservedPorts(12)
        ports = self._reserved.numbers
        self._ports = {1 + each: (ports[2 * each], ports[2 * each + 1]) for each in range(6)}
        self._directory = directory
        self._options: dict[str, Any] = {
            "broker_heartbeat_interval_ms": 50,
            "broker_session_timeout_ms": 30_000,
            **options,
        }
        self.nodes: dict[int, Node] = {}

    def data_dir(self, node_id: int) -> Path:
        """Return the default data directory of a node."""
        return self._directory / f"node-{node_id}"

    def control(self, node_id: int) -> str:
        """Return HOST:PORT of a control port."""
        return f"127.0.0.1:{self._ports[node_id][1]}"

    def voters(self, *node_ids: int) -> str:
        """Return these voters in the format of --voters."""
        return ",".join(f"{each}@{self.control(each)}" for each in node_ids)

    def config(self, node_id: int, **options: Any) -> BrokerConfig:
        """Return the options of a node: a voter, unless it joins or is standalone."""
        client_port, control_port = self._ports[node_id]
        own: dict[str, Any] = {
            "node_id": node_id,
            "listen": f"127.0.0.1:{client_port}",
            "controller_listen": f"127.0.0.1:{control_port}",
            "data_dir": str(self.data_dir(node_id)),
        }
        if "join" not in options:
            own["voters"] = self.voters(1, 2, 3)
        return BrokerConfig(**self._options | own | options)

    async def start(self, *node_ids: int, **options: Any) -> None:
        """Start these nodes at the same time; return when all nodes know that they are ready."""
        nodes = {each: Node(self.config(each, **options)) for each in node_ids}
        async with asyncio.timeout(DEADLINE_S), asyncio.TaskGroup() as starting:
            for node in nodes.values():
                starting.create_task(node.start())
        self.nodes |= nodes
        images = [parts_of(each).controller.image for each in self.nodes.values()]
        await until(lambda: all(image.is_alive(each) for image in images for each in nodes))

    async def stop(self, *node_ids: int) -> None:
        """Stop these nodes, or all, at the same time."""
        async with asyncio.timeout(DEADLINE_S), asyncio.TaskGroup() as stopping:
            for each in node_ids or [*self.nodes]:
                stopping.create_task(self.nodes.pop(each).stop())

    async def call(self, node_id: int, request: Any, version: int | None = None) -> Any:
        """Send a client request to this node, and return the response."""
        client = await RawClient.connect(self.nodes[node_id].client_address)
        try:
            return await client.call(request, version)
        finally:
            await client.close()

    async def leader(self) -> Node:
        """Return the node of the active controller, when there is one."""
        await until(
            lambda: any(parts_of(each).controller.is_active for each in self.nodes.values())
        )
        return next(each for each in self.nodes.values() if parts_of(each).controller.is_active)
