"""The machines of a simulated cluster, and the steps that all tests with one need."""

import asyncio
from collections.abc import Callable, Coroutine
from random import Random
from typing import Any

from minikafka.broker.config.broker import BrokerConfig

from ..support.parts import parts_of
from .loop import SimulatedLoop
from .machine import EPOCH_MS, Machine

CLIENT_PORT, CONTROL_PORT = 9092, 19092
DATA_DIR = "/srv/minikafka"
WAIT_S = 60.0


def node_host(node_id: int) -> str:
    """Return the address of a node, which has its own host."""
    return f"127.0.1.{node_id}"


def node_name(node_id: int) -> str:
    """Return the host name of a node, for clusters that use name servers."""
    return f"node-{node_id}"


def voters(count: int, host_of: Callable[[int], str] = node_host) -> str:
    """Return the option `voters` for the first nodes."""
    return ",".join(f"{each}@{host_of(each)}:{CONTROL_PORT}" for each in range(1, count + 1))


class SimulatedCluster:
    """Machines with the node ids 1, 2, ... in one simulated loop."""

    check_every_s = 0.1

    def __init__(self, random: Random) -> None:
        self.loop = SimulatedLoop(random)
        self.machines: list[Machine] = []

    def add_machine(self, random: Random, **options: Any) -> Machine:
        """Add the next machine, which is off."""
        node_id = len(self.machines) + 1
        host = node_host(node_id)
        config = BrokerConfig(
            node_id=node_id,
            listen=f"{host}:{CLIENT_PORT}",
            controller_listen=f"{host}:{CONTROL_PORT}",
            data_dir=DATA_DIR,
            **options,
        )
        self.machines.append(Machine(self.loop, host, config, random))
        return self.machines[-1]

    def machine(self, node_id: int) -> Machine:
        """Return the machine of a node."""
        return self.machines[node_id - 1]

    def others(self, machine: Machine | None) -> list[Machine]:
        """Return all machines but one."""
        return [each for each in self.machines if each is not machine]

    @property
    def bootstrap(self) -> str:
        """The bootstrap servers for clients."""
        return ",".join(f"{machine.host}:{CLIENT_PORT}" for machine in self.machines)

    @property
    def now_ms(self) -> int:
        """The right time."""
        return EPOCH_MS + int(self.loop.now_s * 1000)

    @property
    def controller(self) -> Machine | None:
        """The machine with the active controller."""
        running = (each for each in self.machines if each.is_ready and not each.process.is_paused)
        return next((each for each in running if parts_of(each.node).controller.is_active), None)

    @property
    def is_in_sync(self) -> bool:
        """Whether all nodes run, and know that all partitions have a leader and a full ISR."""
        return all(each.is_ready for each in self.machines) and all(
            len(partition.isr) == len(partition.replicas) and partition.leader >= 0
            for machine in self.machines
            for topic in parts_of(machine.node).controller.image.topics.values()
            for partition in topic.partitions.values()
        )

    def run_client(self, work: Coroutine[Any, Any, Any]) -> Any:
        """Run a coroutine in a client's process, and end the simulation."""
        asyncio.set_event_loop(self.loop)
        try:
            task = self.loop.new_process("127.0.2.1", "client").create_task(work)
            return self.loop.run_until_complete(task)
        finally:
            asyncio.set_event_loop(None)
            self.loop.end()

    async def until(
        self, condition: Callable[[], object], explain: Callable[[], object] = lambda: "timeout"
    ) -> None:
        """Let simulated time pass until the condition holds; fails after WAIT_S."""
        give_up_s = self.loop.now_s + WAIT_S
        while not condition():
            self._check_while_waiting()
            assert self.loop.now_s < give_up_s, f"after {WAIT_S:.0f} s: {explain()}"
            await asyncio.sleep(self.check_every_s)

    def _check_while_waiting(self) -> None:
        """Fail if it is useless to wait."""

    async def shut_down(self, *machines: Machine) -> None:
        """Stop nodes cleanly."""
        for machine in machines:
            machine.stop()
        await self.until(
            lambda: not any(each.is_on for each in machines),
            lambda: [f"{each.name} does not stop" for each in machines if each.is_on],
        )
