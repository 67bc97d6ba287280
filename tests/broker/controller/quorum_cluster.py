"""Controllers of several nodes in one process, with real sockets and disks, but without brokers.

    async with cluster(tmp_path) as nodes:
        leader = await nodes.leader()
        await leader.controller.submit(reserving(1))

A killed node closes its sockets and sends nothing more; its disk keeps its data.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random
from typing import Any, cast

from minikafka.broker.controller.command import CommandResult
from minikafka.broker.controller.controller import Controller
from minikafka.broker.controller.producer_ids import reserve_producer_ids
from minikafka.broker.log.files import Files
from minikafka.broker.log.recovery import Confirmed
from minikafka.broker.metadata.image import Image
from minikafka.broker.network.control_port import ControlContext, ControlServer
from minikafka.broker.raft.peers import QuorumConfig
from minikafka.broker.replica.manager import ReplicaManager
from minikafka.testing.ports import ReservedPorts

from ...support.waiting import DEADLINE_S, until
from ..in_process import SetClock
from ..replica.unreliable_files import UnreliableFiles

type Address = tuple[str, int]


def reserving(broker_id: int) -> Callable[[Image], CommandResult]:
    """Return a command that writes one record, which its value identifies."""
    return lambda image: reserve_producer_ids(image, broker_id)


class ControllerNode:
    """A controller and its control plane; `start` after `kill` restarts it."""

    def __init__(
        self, node_id: int, data_dir: Path, members: QuorumConfig, address: Address
    ) -> None:
        self.id = node_id
        self.data_dir = data_dir
        self.members = members
        self.files = Files()
        self.heard: list[tuple[int, str]] = []
        self.failures: list[Exception] = []
        self.events: list[str] = []
        self.confirmed = Confirmed()
        self.is_up = False
        self.controller: Controller
        self._address = address
        self._server: ControlServer

    async def start(self) -> None:
        """Open the data on disk and join the quorum."""
        loop = asyncio.get_running_loop()
        self.controller = controller = Controller.open(
            self.files,
            str(self.data_dir),
            SetClock(),
            Random(self.id),
            self.confirmed,
            self.members,
        )
        self.heard = []
        controller.listeners.append(
            lambda change, at: self.heard.append((at, type(change).__name__))
        )
        controller.on_activated.append(lambda: self.events.append("active"))
        controller.on_resigned.append(lambda: self.events.append("resigned"))
        controller.on_failure = self.failures.append
        self._server = ControlServer(loop)
        await self._server.bind(*self._address)
        replicas = cast(ReplicaManager, None)  # No question here is about partitions.
        none = cast(Any, None)  # No client sends requests here.
        context = ControlContext(controller, replicas, none, none, self.members.secret)
        await self._server.serve(context)
        await controller.start()
        self.is_up = True

    async def kill(self) -> None:
        """Stop the node without a message to the others; its connections close."""
        self.is_up = False
        self.confirmed = self.controller.confirmed
        await self.cut_off()
        await self.controller.close()

    async def cut_off(self) -> None:
        """Close all connections of this node."""
        # asyncio leaks a socket that it has accepted if the listener closes before the socket has
        # its transport. A timer wakes this task after that, and before the next accept.
        loop, is_due = asyncio.get_running_loop(), asyncio.Event()
        loop.call_later(0, is_due.set)
        await is_due.wait()
        await self._server.stop()
        if self.controller._peers is not None:
            self.controller._peers.close()


class Nodes:
    """All nodes by id."""

    def __init__(self, tmp_path: Path) -> None:
        self._tmp_path = tmp_path
        self._by_id: dict[int, ControllerNode] = {}
        self._reserved: list[ReservedPorts] = []

    def __getitem__(self, node_id: int) -> ControllerNode:
        return self._by_id[node_id]

    @property
    def up(self) -> list[ControllerNode]:
        """Return the running nodes."""
        return [each for each in self._by_id.values() if each.is_up]

    def add(self, members: QuorumConfig, address: Address) -> ControllerNode:
        """Add a node without starting it."""
        data_dir = self._tmp_path / f"node-{members.node_id}"
        data_dir.mkdir(exist_ok=True)
        node = ControllerNode(members.node_id, data_dir, members, address)
        self._by_id[members.node_id] = node
        return node

    def observe(self, node_id: int, *voters: int) -> ControllerNode:
        """Add a node without a vote, which asks these voters for the others."""
        addresses = self[1].members.voters
        join = tuple(addresses[each] for each in voters)
        return self.add(QuorumConfig(node_id, f"disk-{node_id}", join=join), self.free_address())

    def free_address(self) -> Address:
        """Return a loopback address with a port that stays reserved for the test."""
        self._reserved.append(ReservedPorts(1))
        return "127.0.0.1", self._reserved[-1].numbers[0]

    async def leader(self) -> ControllerNode:
        """Return the active controller as soon as all running nodes follow it."""

        def found() -> list[ControllerNode]:
            active = [each for each in self.up if each.controller.is_active]
            newest = max((each.controller.epoch for each in self.up), default=0)
            return [
                each
                for each in active
                if each.controller.epoch == newest
                and all(other.controller.leader_id == each.id for other in self.up)
            ]

        await until(found)
        return found()[0]

    async def settle(self) -> None:
        """Wait until all running nodes have applied the same records.

        The leader then also knows the disks of the voters.
        """
        leader = await self.leader()
        voters = {each.id for each in self.up if not each.members.join}
        await until(lambda: voters <= set(leader.controller.image.voters))
        end_offset = leader.controller.end_offset
        for node in self.up:
            async with asyncio.timeout(DEADLINE_S):
                await node.controller.wait_until_applied(end_offset)


@asynccontextmanager
async def cluster(tmp_path: Path, count: int = 3, *, started: bool = True) -> AsyncIterator[Nodes]:
    """Run a cluster of `count` voters."""
    nodes = Nodes(tmp_path)
    addresses = {each: nodes.free_address() for each in range(1, count + 1)}
    for node_id, address in addresses.items():
        nodes.add(QuorumConfig(node_id, f"disk-{node_id}", voters=addresses), address)
    try:
        if started:
            for node_id in addresses:
                await nodes[node_id].start()
        yield nodes
    finally:
        for node in nodes.up:
            await node.kill()


async def on_unreliable_disks(nodes: Nodes) -> tuple[dict[int, UnreliableFiles], ControllerNode]:
    """Start three nodes, each on a disk that can be told to fail; the disks, and the leader."""
    disks = {each: UnreliableFiles() for each in (1, 2, 3)}
    for node_id, files in disks.items():
        nodes[node_id].files = files
        await nodes[node_id].start()
    leader = await nodes.leader()
    await nodes.settle()
    return disks, leader
