"""Nodes that know each other by name, and the check of the pauses that their clients see."""

import asyncio
import logging
import traceback
import warnings
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from itertools import count, permutations
from random import Random
from typing import Any

from ..queue_sim.environment import simulated_environment
from ..sim.cluster import CLIENT_PORT, CONTROL_PORT, WAIT_S, SimulatedCluster, node_name, voters
from ..sim.machine import Machine
from ..support.parts import parts_of
from .traffic import Traffic

CLIENT_HOST = "127.0.2.1"
NEAR_S = 0.0005
SECURE_ROUND_TRIPS = 3
"""What TLS and the proof of the cluster secret add to each new connection."""
SMALL_TOPICS = {
    "offsets_topic_num_partitions": 3,
    "share_coordinator_state_topic_num_partitions": 3,
    "transaction_state_log_num_partitions": 3,
}
log = logging.getLogger("minikafka.simulation")


class NetworkWorld(SimulatedCluster):
    """Runs a story as a client of the cluster."""

    def __init__(self, seed: int = 0, nodes: int = 3, **options: Any) -> None:
        """`options` are further options of all nodes."""
        super().__init__(Random(f"loop {seed}"))
        self.seed, self.random = seed, Random(seed)
        self.network, self.names = self.loop.network, self.loop.names
        self.network.delay_s, self.network.handshake_round_trips = NEAR_S, SECURE_ROUND_TRIPS
        self.violations: list[str] = []
        self.pauses_s: dict[tuple[str, str], float] = {}
        """The longest delay, by fault and kind of probe."""
        self.excused_until_s = 0.0
        """The delay of a probe counts only from this time."""
        self.traffic: Traffic
        self._spare_hosts = (f"127.0.9.{each}" for each in count(1))
        self.loop.set_exception_handler(lambda _, context: self.violations.append(str(context)))
        for node_id in range(1, nodes + 1):
            machine = self.add_machine(
                Random(f"node {node_id} {seed}"),
                voters=voters(nodes, node_name),
                advertise=f"node-{node_id}:{CLIENT_PORT}",
                **SMALL_TOPICS | options,
            )
            machine.on_end = lambda ended, why: self.violations.append(f"{ended.name}: {why}")
            self.names.addresses[machine.name] = [machine.host]

    @property
    def bootstrap(self) -> str:
        return ",".join(f"{machine.name}:{CLIENT_PORT}" for machine in self.machines)

    @property
    def variant(self) -> int:
        """Selects the kinds of group. The lowest bit of the seed selects the kind of plan."""
        return self.seed // 2

    def spawn(self, work: Awaitable[None]) -> asyncio.Task[None]:
        """Start a task whose error is a violation."""
        return asyncio.create_task(self._reporting(work))

    def play(self, story: Callable[[NetworkWorld], Awaitable[None]]) -> list[str]:
        """Start the nodes, run the story, and return the violations."""

        async def main() -> list[str]:
            await self.start_nodes()
            await self._reporting(story(self))
            generators.extend(self.loop._asyncgens)
            return list(self.violations)

        generators = []
        with simulated_environment(self.loop, self.seed):
            violations = self.run_client(main())
        for generator in generators:  # See `QueueWorld.play`.
            with warnings.catch_warnings(action="ignore"), suppress(Exception):
                generator.ag_await.close()
        return violations

    async def start_nodes(self) -> None:
        """Create the cluster before the story begins."""
        await self.heal()

    async def start_traffic(self) -> None:
        """Start the clients, and wait until all of them work."""
        self.traffic = Traffic(self.bootstrap, self.spawn, self.variant)
        await self.traffic.start()
        await asyncio.sleep(2)
        await self._finish_probes("the start")

    @asynccontextmanager
    async def within(self, fault: str, limits_s: Mapping[str, float]) -> AsyncIterator[None]:
        """Check the delays of the probes of a block. End the fault only after the block."""
        log.info("FAULT %s", fault)
        yield
        # The fault still lasts during the first wait, so the probes that begin then count too.
        probes = await self._finish_probes(fault) + await self._finish_probes(fault)
        for kind, began_s, pause_s in probes:
            self.pauses_s[fault, kind] = max(pause_s, self.pauses_s.get((fault, kind), 0))
            if pause_s > limits_s[kind]:
                self.violations.append(f"{fault}: a {kind} at {began_s:.1f} s took {pause_s:.1f} s")

    async def check_records(self) -> None:
        """End the traffic, and check that none of its records is lost or stored twice."""
        self.traffic.is_idle = True
        await self._finish_probes("the end")
        async with asyncio.timeout(WAIT_S):
            self.violations += await self.traffic.lost_or_doubled()

    async def heal(self) -> None:
        """Start the nodes that are off, and wait until all replicas are in sync."""
        for machine in self.machines:
            if not machine.is_on:
                machine.start()
        await self.until(lambda: self.is_in_sync, lambda: "the cluster is not healthy")

    def move(self, machine: Machine) -> None:
        """Put the disk of a machine that is off into another one, and update its name."""
        machine.host = host = next(self._spare_hosts)
        addresses = {
            "listen": f"{host}:{CLIENT_PORT}",
            "controller_listen": f"{host}:{CONTROL_PORT}",
        }
        machine.config = replace(machine.config, **addresses)
        self.names.addresses[machine.name] = [host]

    def node_links(self, machine: Machine | None = None) -> list[tuple[str, str]]:
        """Return both directions of the links between the nodes, or of those of one node."""
        pairs = permutations(self.machines, 2)
        return [(a.host, b.host) for a, b in pairs if machine in (None, a, b)]

    def client_links(self) -> list[tuple[str, str]]:
        """Return both directions of the links between the clients and the nodes."""
        return [pair for e in self.machines for pair in permutations((CLIENT_HOST, e.host))]

    def change(self, links: list[tuple[str, str]], **values: float) -> None:
        """Set attributes of these `Link`s."""
        for pair in links:
            vars(self.network.link(*pair)).update(values)

    def partitions_led_by(self, machine: Machine) -> list[int]:
        """Return the partitions of "orders" that a node leads, as far as it knows."""
        topic = parts_of(machine.node).controller.image.topics["orders"]
        return [n for n, e in topic.partitions.items() if e.leader == machine.config.node_id]

    def partition_epochs(self) -> list[int]:
        """Return the epochs of the partitions of "orders", which rise if any node is fenced."""
        topic = parts_of(self.machine(1).node).controller.image.topics["orders"]
        return [each.partition_epoch for each in topic.partitions.values()]

    async def _finish_probes(self, fault: str) -> list[tuple[str, float, float]]:
        """Wait for the probes so far; return the kind, the start and the delay of each."""
        await asyncio.sleep(0)  # The tasks that were just started add their probes.
        probes, self.traffic.probes = self.traffic.probes, []
        await self.until(
            lambda: all(each.ended_s for each in probes),
            lambda: (fault, next(each for each in probes if not each.ended_s)),
        )
        since_s = self.excused_until_s
        return [(e.kind, e.began_s, e.ended_s - max(e.began_s, since_s)) for e in probes]

    async def _reporting(self, work: Awaitable[None]) -> None:
        try:
            await work
        except Exception:  # noqa: BLE001 - no error of a client is tolerated
            self.violations.append(f"at {self.loop.now_s:.1f} s: {traceback.format_exc(-2)}")


def played(story):
    """Make a test of a story."""

    def test():
        violations = NetworkWorld().play(story)
        assert not violations, "\n".join(violations)

    return test
