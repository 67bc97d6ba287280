"""Simulated nodes for the sweep, and an operator who moves leaders and replaces disks."""

import asyncio
import logging
from collections.abc import Coroutine
from contextlib import suppress
from random import Random
from typing import Any

from minikafka import ElectionType
from minikafka.broker.log.reserve import STEP_BYTES
from minikafka.client.errors import KafkaError
from minikafka.protocol.topic_partition import TopicPartition

from ..sim.cluster import DATA_DIR, WAIT_S, SimulatedCluster, voters
from ..sim.machine import EPOCH_MS, Machine
from ..support.parts import parts_of
from .content import OPTIONS, Clients

VERIFY_INTERVAL_S = 10
FIRST_PASS_S = 3.0
"""Time after a start in which the first background pass ends."""
CLIENT_TIMEOUT_MS = 5000
MAX_TURNS = 300_000
MAX_DISK_OPERATIONS = 10_000
"""In one run of a node. Both limits end an endless loop."""


class Cluster(SimulatedCluster):
    """One node or three in a new simulation; it keeps their warnings and errors."""

    def __init__(self, nodes: int, now_s: float = 0.0, **changes: Any) -> None:
        super().__init__(Random(1))
        loop = self.loop
        loop.now_s, loop.max_turns = now_s, MAX_TURNS
        for node_id in range(1, nodes + 1):
            machine = self.add_machine(
                Random(node_id),
                voters=voters(nodes) if nodes > 1 else "",
                **OPTIONS | {"log_verify_interval_ms": VERIFY_INTERVAL_S * 1000} | changes,
            )
            machine.on_end = self._note_end
        self.messages: list[str] = []
        """What the nodes have logged, and the reasons for which they have ended."""
        self.ended: dict[Machine, str] = {}
        """The nodes that have ended by themselves, with their reasons."""
        self._uncaught: list[str] = []
        options = {"bootstrap_servers": self.bootstrap, "random": Random(1)}
        self.clients = Clients(options, CLIENT_TIMEOUT_MS, lambda: EPOCH_MS / 1000 + loop.now_s)

    def run(self, work: Coroutine[Any, Any, Any]) -> Any:
        """Run a coroutine in a client's process, and end the simulation."""

        async def checked() -> Any:
            result = await work
            assert not self._uncaught, self._uncaught[0]
            return result

        logger, handler = logging.getLogger("minikafka"), logging.Handler(logging.WARNING)
        handler.emit = lambda record: self.messages.append(record.getMessage())
        logger.addHandler(handler)
        self.loop.set_exception_handler(self._note_uncaught)
        try:
            return self.run_client(checked())
        finally:
            logger.removeHandler(handler)

    def _note_end(self, machine: Machine, reason: str) -> None:
        self.ended[machine] = reason
        self.messages.append(reason)

    def _note_uncaught(self, loop: Any, context: dict[str, Any]) -> None:
        if not isinstance(error := context.get("exception"), KafkaError):
            self._uncaught.append(f"{context['message']}: {error!r}")

    # State

    def _faults(self) -> list[str]:
        """Return what keeps the cluster from being whole: all nodes vote and are in sync."""
        if away := [f"{each.name} is not ready" for each in self.machines if not each.is_ready]:
            return away
        faults = [] if self.controller else ["there is no controller"]
        for machine in self.machines:
            controller, served = (
                parts_of(machine.node).controller,
                parts_of(machine.node).replicas.partitions,
            )
            for voter in (
                parts_of(each.node).controller.quorum.me for each in self.others(machine)
            ):
                if controller.image.voters.get(voter.node_id) != voter.directory_id:
                    faults.append(f"node-{voter.node_id} does not vote")
            for name, partition in partitions_of(machine).items():
                if len(partition.isr) < len(partition.replicas) or partition.leader < 0:
                    faults.append(f"{name}: leader {partition.leader}, in sync {partition.isr}")
                elif machine.config.node_id not in partition.replicas:
                    continue
                elif name not in served:
                    faults.append(f"{machine.name} does not serve {name}")
                elif served[name].high_watermark != served[name].log.log_end_offset:
                    faults.append(f"{name} on {machine.name} has uncommitted records")
        return list(dict.fromkeys(faults))

    def _check_while_waiting(self) -> None:
        assert not self.ended, f"a node has ended: {[*self.ended.values()]}"

    async def until_whole(self) -> None:
        """Wait until all nodes vote and all replicas are in sync."""
        await self.until(lambda: not self._faults(), self._faults)

    async def wait_for_pass(self) -> None:
        """Wait until each running node has verified its files once more."""
        await asyncio.sleep(VERIFY_INTERVAL_S + FIRST_PASS_S)

    # Operations

    def start(self) -> None:
        """Start all nodes that are off."""
        for machine in self.machines:
            if not machine.is_on:
                machine.disk.max_operations = machine.disk.operations + MAX_DISK_OPERATIONS
                machine.start()
                machine._files.reserve_bytes = STEP_BYTES  # An endless disk would have no reserve.

    async def replace_disk(self, machine: Machine) -> None:
        """Give a node an empty disk, and wait until it has copied everything."""
        await self.shut_down(machine)
        machine.replace_disk()
        self.start()
        await self.until_whole()

    async def make_leader(self, machine: Machine) -> None:
        """Let a node lead the metadata log and all partitions."""
        give_up_s = self.loop.now_s + 5 * WAIT_S
        while True:
            await self.until_whole()
            assert self.loop.now_s < give_up_s, f"{machine.name} does not become the leader"
            if self.controller is not machine:
                await self._elect_another_controller()
            elif not all(_leads_all(machine, each) for each in self.machines):
                await self._elect(machine)
            else:
                return

    async def _elect_another_controller(self) -> None:
        paused = self.controller
        paused.pause()
        await self.until(lambda: self.controller, lambda: "no other controller is elected")
        paused.resume()
        await asyncio.sleep(self.check_every_s)

    async def _elect(self, machine: Machine) -> None:
        replicas = [each.config.node_id for each in (machine, *self.others(machine))]
        with suppress(KafkaError):  # The caller tries again.
            async with self.clients.admin() as admin:
                targets = dict.fromkeys(partitions_of(machine), replicas)
                await admin.alter_partition_reassignments(targets)
                await admin.elect_leaders(ElectionType.PREFERRED)
        await asyncio.sleep(self.check_every_s)


def _leads_all(machine: Machine, witness: Machine) -> bool:
    return all(each.leader == machine.config.node_id for each in partitions_of(witness).values())


def partitions_of(machine: Machine) -> dict[TopicPartition, Any]:
    """Return all partitions in the metadata of a node."""
    return {
        TopicPartition(topic.name, index): partition
        for topic in parts_of(machine.node).controller.image.topics.values()
        for index, partition in topic.partitions.items()
    }


def files_of(machine: Machine) -> dict[str, bytes]:
    """Return the content of each file, by its path in the data directory."""
    return {
        path.removeprefix(f"{DATA_DIR}/"): content
        for path, content in machine.disk.tree().items()
        if content is not None
    }
