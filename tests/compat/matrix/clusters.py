"""Three nodes of minikafka or of Apache Kafka, and the faults of one of them.

Both have their default timeouts. Neither waits for its disk, since no fault loses the page cache.
"""

import asyncio
import re
import signal
from collections.abc import Callable, Generator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from minikafka.hosting.layout import HOST
from minikafka.testing.broker import Broker
from minikafka.testing.ports import ReservedPorts

from ...chaos.proxy import Address, FaultyNetwork
from ...kafka.apache_kafka import ApacheKafka
from ...support.agreement import Cluster

NODE_IDS = (1, 2, 3)
SETTINGS = {
    # A share consumer holds its records while the other cells get ready.
    "group.share.record.lock.duration.ms": "600000",
    "group.share.max.record.lock.duration.ms": "600000",
}
KAFKA_SETTINGS = {
    "min.insync.replicas": "2",
    "offsets.topic.num.partitions": "8",
    "offsets.topic.replication.factor": "3",
    "transaction.state.log.num.partitions": "8",
    "transaction.state.log.replication.factor": "3",
    "transaction.state.log.min.isr": "2",
    "share.coordinator.state.topic.num.partitions": "8",
    "share.coordinator.state.topic.replication.factor": "3",
    "share.coordinator.state.topic.min.isr": "2",
    "inter.broker.listener.name": "PEERS",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,PEERS:PLAINTEXT,CONTROLLER:PLAINTEXT",
}
KAFKA_FEATURES = {
    "group.version": 1,
    "share.version": 1,
    "transaction.version": 2,
    "eligible.leader.replicas.version": 1,
}
"""Those of a cluster that `kafka-storage format` has set up."""


class PeerNetwork(FaultyNetwork):
    """Also has links for Kafka, whose nodes advertise one address to all their peers."""

    def shared_link(self, destination: int, address: Address) -> Address:
        """Return where all other nodes find `destination`, which is at `address`."""

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            try:
                # Size, API key, version, correlation id, and the length of the client id.
                header = await reader.readexactly(14)
                client_id = await reader.readexactly(int.from_bytes(header[-2:]))
                source = int(re.search(rb"\d+", client_id)[0])  # as in "broker-2-fetcher-0"
                received = _Prefixed(header + client_id, reader)
                await self._serve((source, destination), address, received, writer)
            except OSError, EOFError, asyncio.CancelledError:
                writer.close()

        server = self._run(asyncio.start_server(serve, HOST, 0))
        self._servers.append(server)
        return server.sockets[0].getsockname()


class _Prefixed:
    """A stream whose first bytes were already read."""

    def __init__(self, prefix: bytes, rest: asyncio.StreamReader) -> None:
        self._prefix, self._rest = prefix, rest

    async def read(self, size: int) -> bytes:
        prefix, self._prefix = self._prefix, b""
        return prefix or await self._rest.read(size)


class Nodes(NamedTuple):
    """A running cluster."""

    by_id: Mapping[int, Broker | ApacheKafka]
    network: PeerNetwork | None
    """The proxies between the nodes, if there are any."""

    @property
    def bootstrap_servers(self) -> str:
        return ",".join(each.bootstrap_servers for each in self.by_id.values())


type StartNodes = Callable[[Path, PeerNetwork | None], AbstractContextManager[Nodes]]


@contextmanager
def minikafka_nodes(directory: Path, network: PeerNetwork | None) -> Generator[Nodes]:
    """Run three nodes of minikafka."""
    options = [word for each in SETTINGS.items() for word in ("-c", "=".join(each))]
    route = network and network.link
    with Cluster("--flush", "os", *options, data_dir=directory, route=route) as cluster:
        yield Nodes(cluster.brokers, network)


@contextmanager
def kafka_nodes(directory: Path, network: PeerNetwork | None) -> Generator[Nodes]:
    """Run three nodes of Apache Kafka, each a broker and a controller."""

    def advertised(node_id: int, port: int) -> str:
        address = network.shared_link(node_id, (HOST, port)) if network else (HOST, port)
        return "{}:{}".format(*address)

    ports = {node_id: ReservedPorts(3) for node_id in NODE_IDS}
    voters = {node_id: advertised(node_id, each.numbers[1]) for node_id, each in ports.items()}
    nodes = {}
    with ExitStack() as stack:
        for node_id in NODE_IDS:
            clients, controller, peers = ports[node_id].numbers
            nodes[node_id] = ApacheKafka(
                directory / f"node-{node_id}",
                node_id=node_id,
                ports=(clients, controller),
                more_listeners=[f"PEERS://{HOST}:{peers}"],
                controller_quorum_voters=",".join(f"{n}@{each}" for n, each in voters.items()),
                advertised_listeners=f"PLAINTEXT://{HOST}:{clients},"
                f"PEERS://{advertised(node_id, peers)},CONTROLLER://{voters[node_id]}",
                **SETTINGS,
                **KAFKA_SETTINGS,
            )
            stack.callback(nodes[node_id].stop)
        with ThreadPoolExecutor() as threads:  # A node does not start without another one.
            list(threads.map(ApacheKafka.start, nodes.values()))
        for feature in KAFKA_FEATURES.items():
            nodes[1].set_feature(*feature)
        yield Nodes(nodes, network)


@contextmanager
def _signal(number: int, nodes: Nodes, node_id: int) -> Generator[None]:
    nodes.by_id[node_id].send_signal(number)
    yield


@contextmanager
def _pause(nodes: Nodes, node_id: int) -> Generator[None]:
    nodes.by_id[node_id].send_signal(signal.SIGSTOP)
    yield
    nodes.by_id[node_id].send_signal(signal.SIGCONT)


def _fill_disk(nodes: Nodes, node_id: int) -> AbstractContextManager[object]:
    return nodes.by_id[node_id].faults.disk_full()


@contextmanager
def _cut_off(nodes: Nodes, node_id: int) -> Generator[None]:
    nodes.network.cut_off(node_id, [each for each in NODE_IDS if each != node_id])
    yield
    nodes.network.heal()


FAULTS: Mapping[str, Callable[[Nodes, int], AbstractContextManager[object]]] = {
    "kill": partial(_signal, signal.SIGKILL),
    "pause": _pause,
    "stop": partial(_signal, signal.SIGTERM),
    "full_disk": _fill_disk,
    "cut_off": _cut_off,
}
"""Each lasts for a `with` block, but a node that was killed or stopped does not return."""
