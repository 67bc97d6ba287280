"""Three simulated nodes whose time passes in slices, and the faults that the visitor causes.

All time limits follow the simulated time, so a slow computer only makes the cluster slow. Records
and events have the real time, which the page compares with its own.
"""

import logging
from itertools import combinations
from random import Random
from typing import Any, Final

from ....broker.runtime.events import ROOT_LOGGER
from ....broker.runtime.process import WallClock
from ....tests.sim.cluster import SimulatedCluster, node_host, voters
from ....tests.sim.machine import Machine
from ....tests.sim.process import PROCESS
from ....ui.nodes import NodeController

NODES: Final = 3
NODE_IDS: Final = range(1, NODES + 1)
DELAY_S: Final = 0.001
OPTIONS: Final[dict[str, Any]] = {
    "voters": voters(NODES),
    "default_replication_factor": NODES,
    "min_insync_replicas": 2,
    "offsets_topic_num_partitions": 1,
    "auto_leader_rebalance_enable": False,  # Only the visitor causes elections.
    # The disks are in the browser's memory. They keep more records than the page looks for.
    "log_retention_bytes": 100_000,
    "log_segment_bytes": 20_000,
    "offsets_topic_segment_bytes": 20_000,
    "log_retention_check_interval_ms": 10_000,
    "producer_id_expiration_ms": 60_000,  # Each record of the page has a producer of its own.
}


class Simulation(SimulatedCluster):
    """The nodes 1 to 3. They start with the first slice of time."""

    def __init__(self) -> None:
        super().__init__(Random(1))
        self.loop.network.delay_s = DELAY_S
        self._events = EventRouter(self.machines)
        for node_id in NODE_IDS:
            machine = self.add_machine(Random(node_id), **OPTIONS)
            machine.clock = WallClock()  # pyright: ignore[reportAttributeAccessIssue]
            machine.start()

    def advance(self, seconds: float) -> None:
        """Let this much simulated time pass."""
        logger = logging.getLogger(ROOT_LOGGER)
        level = logger.level
        logger.setLevel(logging.INFO)
        logger.addHandler(self._events)
        try:
            self.loop.call_later(seconds, self.loop.stop)
            self.loop.run_forever()
        finally:
            logger.removeHandler(self._events)
            logger.setLevel(level)

    async def ready(self) -> None:
        """Wait until all nodes serve."""
        await self.until(lambda: all(each.is_ready for each in self.machines))

    def change_node(self, node_id: int, action: str) -> None:
        """Kill, pause, resume or start a node; nothing happens if it is in that state."""
        machine = self._find(node_id)
        if action != "start" or not machine.is_on:
            getattr(machine, action)()

    def change_link(self, one: int, other: int, *, is_cut: bool) -> None:
        """Cut or restore both directions between two nodes."""
        hosts = self._find(one).host, self._find(other).host
        change = self.loop.network.cut if is_cut else self.loop.network.heal
        change(*hosts)
        change(*reversed(hosts))

    @property
    def cut_links(self) -> list[tuple[int, int]]:
        """The pairs of nodes that do not reach each other."""
        pairs = combinations(NODE_IDS, 2)
        return [each for each in pairs if self.loop.network.link(*map(node_host, each)).is_cut]

    def _find(self, node_id: int) -> Machine:
        if node_id not in NODE_IDS:
            raise ValueError(f"there is no node {node_id}: the ids are 1 to {NODES}")
        return self.machine(node_id)


class EventRouter(logging.Handler):
    """Gives each log line to the node that wrote it, because the nodes share their loggers."""

    def __init__(self, machines: list[Machine]) -> None:
        super().__init__()
        self._machines = machines

    def emit(self, record: logging.LogRecord) -> None:
        """Add the line to the events of the node whose process runs."""
        for machine in self._machines:
            if machine.is_on and machine.process is PROCESS.get():
                machine.node.events.emit(record)


class SimulatedNodes(NodeController):
    """Shows the web UI the nodes and links of a simulation."""

    def __init__(self, simulation: Simulation) -> None:
        super().__init__("")
        self._simulation = simulation

    async def _request(self, method: str, path: str, body: Any = None) -> Any:
        if path == "/links":
            return self._simulation.cut_links
        return [
            {
                "node": node_id,
                "pid": None,
                "is_running": each.is_on,
                "is_paused": each.process is not None and each.process.is_paused,
            }
            for node_id, each in zip(NODE_IDS, self._simulation.machines, strict=True)
        ]
