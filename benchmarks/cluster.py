"""The running nodes of one target: processes on free ports of 127.0.0.1, with temporary data."""

import subprocess
import tempfile
import time
import uuid
from collections import defaultdict
from collections.abc import Generator, Mapping
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final

from minikafka.hosting.layout import HOST
from minikafka.testing.ports import ReservedPorts

from . import process, wire
from .process import Meter
from .targets import Node, Setup, Target
from .wire import Address, BrokerError, Connection

START_S: Final = 180.0
CHECK_EVERY_S: Final = 0.05


class Cluster:
    """The nodes 1, 2, ... of a target; `close` kills them and removes their data."""

    def __init__(self, target: Target, setup: Setup) -> None:
        self.target = target
        self.setup = setup
        self._directory = tempfile.TemporaryDirectory(prefix="benchmarks-")
        self._ports: list[ReservedPorts] = []
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        self.nodes: dict[int, Node] = {}
        self.options = defaultdict[int, dict[str, str]](dict)
        """Further options for the next start of each node; an empty value removes an option."""
        for _ in range(setup.nodes):
            self.add_node()
        self.launched_s = 0.0
        """The `time.perf_counter` at which the last process was started."""

    @property
    def address(self) -> Address:
        """The address of the first node."""
        return self.nodes[1].address

    @property
    def bootstrap(self) -> str:
        """The addresses of all nodes, for clients."""
        return ",".join(str(node.address) for node in self.nodes.values())

    @property
    def pids(self) -> list[int]:
        """The process ids of the running nodes."""
        return [each.pid for each in self._processes.values()]

    def pid_of(self, node_id: int) -> int | None:
        """Return the process id of a node; None if it does not run."""
        running = self._processes.get(node_id)
        return None if running is None else running.pid

    def add_node(self) -> int:
        """Give a further node its directory and ports, and return its id."""
        node_id, ports = len(self.nodes) + 1, ReservedPorts(4)
        self._ports.append(ports)
        directory = Path(self._directory.name, f"node-{node_id}")
        directory.mkdir()
        self.nodes[node_id] = Node(node_id, directory, *(Address(HOST, p) for p in ports.numbers))
        return node_id

    def launch(self) -> None:
        """Start the nodes that do not run."""
        if self.target.command is None:
            return
        nodes = list(self.nodes.values())
        commands = {
            node: self.target.command(self._target_of(node), self.setup, node, nodes)
            for node in nodes
            if node.id not in self._processes
        }
        for node, command in commands.items():
            with (node.directory / "output.txt").open("ab") as output:
                self.launched_s = time.perf_counter()
                self._processes[node.id] = subprocess.Popen(
                    command,
                    cwd=node.directory,
                    env=self.target.python.environment,
                    stdout=output,
                    stderr=output,
                )

    def _target_of(self, node: Node) -> Target:
        return replace(self.target, options={**self.target.options, **self.options[node.id]})

    def start(self) -> None:
        """Start the nodes that do not run, and wait until each knows all; raises BrokerError."""
        self.launch()
        for node_id in self._processes:
            deadline_s = time.monotonic() + START_S
            while not self._is_ready(node_id):
                self.check_running(deadline_s)
                time.sleep(CHECK_EVERY_S)

    def check_running(self, deadline_s: float) -> None:
        """Raise BrokerError, with the end of its output, if a node has exited or starts late."""
        for node_id, running in self._processes.items():
            if running.poll() is not None or time.monotonic() > deadline_s:
                output = (self.nodes[node_id].directory / "output.txt").read_text(errors="replace")
                raise BrokerError(f"node {node_id} did not start: {output[-500:].strip()}")

    def _is_ready(self, node_id: int) -> bool:
        address = self.nodes[node_id].address
        try:
            if not self.target.is_kafka_compatible:
                wire.open_socket(address).close()
                return True
            with closing(Connection(address)) as connection:
                return len(connection.metadata([]).brokers) == len(self.nodes)
        except OSError:
            return False

    def stop(self, node_id: int, signal_number: int) -> None:
        """Send a signal to a node, and wait until it has exited."""
        self._processes[node_id].send_signal(signal_number)
        self._processes[node_id].wait(START_S)
        del self._processes[node_id]

    def close(self) -> None:
        """Kill all nodes, and remove their data."""
        for running in self._processes.values():
            running.kill()
        while self._processes:
            self._processes.popitem()[1].wait()
        self._directory.cleanup()

    def meter(self) -> Meter:
        """Return a meter for the CPU time of all nodes."""
        return Meter(self.pids)

    def cpu_seconds(self) -> float:
        """Return the CPU time of all nodes since their start."""
        return sum(map(process.cpu_seconds, self.pids))

    def memory_bytes(self) -> int:
        """Return the resident memory of all nodes."""
        return sum(map(process.memory_bytes, self.pids))

    def connect(self) -> AbstractContextManager[Connection]:
        """Connect to the first node."""
        return closing(Connection(self.address))

    def create_topic(self, partitions: int = 1, configs: Mapping[str, str] | None = None) -> str:
        """Create a topic with a replica on each node, and return its name when it is ready."""
        name = f"bench-{uuid.uuid4().hex[:12]}"
        with self.connect() as connection:
            connection.create_topic(name, partitions, len(self.nodes), configs)
        return name

    @contextmanager
    def topic(
        self, partitions: int = 1, configs: Mapping[str, str] | None = None
    ) -> Generator[str]:
        """Create a topic for the `with` block."""
        name = self.create_topic(partitions, configs)
        try:
            yield name
        finally:
            with self.connect() as connection:
                connection.delete_topic(name)

    def fill(self, topic: str, batch: bytes, times: int = 1) -> None:
        """Write a batch to each partition of a topic, with acks=all."""
        with self.connect() as connection:
            leaders = connection.leaders(topic)
        for address, partitions in leaders.items():
            request = wire.produce_request(topic, batch, partitions, acks=-1)
            with closing(Connection(address)) as leader:
                for _ in range(times):
                    leader.produce(request)
