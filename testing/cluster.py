"""A cluster of broker processes on 127.0.0.1.

    with Cluster(nodes=3) as cluster:
        cluster.brokers[1].kill()
        producer = Producer(bootstrap_servers=cluster.bootstrap_servers)

The first five of five or more nodes vote in controller elections, otherwise the first three.
"""

# pyright: reportPrivateUsage=false

import asyncio
import signal
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Self

from ..hosting.layout import HOST, membership, node_directory, voter_count, why_unavailable
from ..hosting.system.signals import SIGCONT, SIGKILL
from .broker import SECURE, Broker, BrokerFailed, OnLine
from .clock_file import read_ahead_s, write_ahead_s
from .directories import new_directory, remove_directory
from .faults import Fault, Faults
from .own_options import OwnOptions
from .ports import ReservedPorts, check_localhost
from .state import ControlledKafka

if TYPE_CHECKING:
    from ..broker.security.directory import SecurityDirectory

type Ports = tuple[int, int]
"""A broker's port for clients and its controller port."""
type Link = tuple[int, int]
"""The ids of two nodes, in order."""
type Address = tuple[str, int]
type Route = Callable[[int, int, Address], Address]
"""Returns where a node reaches another one: (its id, the other's id, the other's address)."""


class Cluster(ControlledKafka):
    """Broker processes that know each other, by node id; by default 1, 2, ..."""

    def __init__(
        self,
        *options: str,
        nodes: int = 3,
        voters: int | None = None,
        data_dir: Path | str | None = None,
        ports: Sequence[Ports] = (),
        route: Route | None = None,
        on_line: OnLine | None = None,
        environment: Mapping[str, str] = {},
        has_test_port: bool = False,
        has_metrics: bool = False,
        node_id: int | None = None,
        port: int = 0,
    ) -> None:
        """`options` are those of `minikafka serve`, for every node; see `Broker` for the others.

        `node_id` and `port` are the id and the client port of the first node, and further nodes
        count upwards. By default the first id is 1, and all ports are free ones.

        Each node has a directory `node-N` in `data_dir`. `ports` has those of each node, in place
        of `nodes` and `port`. `voters` is how many of the first nodes vote, by default
        `voter_count`; a cluster that has grown keeps its voters. `route` lets a test put
        proxies between nodes. Raises ValueError for a cluster without nodes.
        """
        if nodes < 1:
            raise ValueError(f"nodes must be at least 1, not {nodes}")
        nodes = len(ports) or nodes
        voters = voter_count(nodes) if voters is None else voters
        own = OwnOptions(options, ["voters"] if voters else [])
        if node_id is None:  # Existing data would belong to node 1.
            node_id = own.take_node_id() if nodes == 1 and not data_dir else 1
        controller_port = 0
        if nodes == 1 and not ports:
            port = port or own.take_port("listen")
            controller_port = own.take_port("controller.listen")
        own.require_all_taken()
        self._options = own.others
        self._first_id, self._first_port = node_id, port
        self._data_dir = Path(data_dir).absolute() if data_dir else None
        self._route = route
        self._on_line = on_line
        self._environment = environment
        self._has_test_port = has_test_port
        self._has_metrics = has_metrics
        self._cut_links: frozenset[Link] = frozenset()
        self._reserved: list[ReservedPorts] = []
        ports = ports or [self._new_ports(index, controller_port) for index in range(nodes)]
        self._ports = dict(enumerate(ports, node_id))
        self._voters = list(self._ports)[:voters]
        self._authority_dir = None
        if SECURE in options and self._voters:
            self._authority_dir = self._data_dir or new_directory()
        self.brokers = {node_id: self._broker(node_id) for node_id in self._ports}

    def __enter__(self) -> Self:
        try:
            return self.start()
        except BaseException:
            self.close()
            raise

    def __exit__(self, *error: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return await asyncio.to_thread(self.__enter__)

    async def __aexit__(self, *error: object) -> None:
        await asyncio.to_thread(self.close)

    @property
    def bootstrap_servers(self) -> str:
        """HOST:PORT of every broker, for clients."""
        return ",".join(each.bootstrap_servers for each in self.brokers.values())

    @property
    def client_config(self) -> dict[str, str]:
        """The address and the settings of --secure, for confluent-kafka and `from_config`."""
        if SECURE not in self._options:
            return super().client_config
        from .security import read_settings  # Imported on use, for a fast start.

        node_dirs = [each.data_dir for each in self.brokers.values()]
        return read_settings(node_dirs) | super().client_config

    @property
    def _security_files(self) -> "SecurityDirectory":
        """The files of --secure: the authority, and the settings for clients once all are ready."""
        from .security import files_in

        return files_in(self._authority_dir or self.brokers[self._first_id].data_dir)

    @property
    def log(self) -> str:
        """The logs of all brokers, one after the other."""
        return "".join(f"--- node {each.node_id}\n{each.log}" for each in self.brokers.values())

    @property
    def voters(self) -> list[Broker]:
        """The brokers that elect the controller; none for a single broker, which needs no vote."""
        return [self.brokers[node_id] for node_id in self._voters]

    @property
    def _nodes(self) -> list[Broker]:
        return list(self.brokers.values())

    @property
    def faults(self) -> Faults:
        """Makes all brokers fail on purpose, or one of them."""
        return Faults(self.brokers)

    def partition_network(self, *sides: Iterable[int]) -> Fault:
        """Separate nodes until the fault ends, such as [1] from [2, 3]; clients reach all."""
        return self.faults.partition_network(*sides)

    @property
    def cut_links(self) -> list[Link]:
        """The pairs of nodes that `cut_link` has separated."""
        return sorted(self._cut_links)

    def cut_link(self, one: int, other: int) -> None:
        """Separate two nodes until `heal_link`; clients and all other nodes reach both.

        A node that starts again reaches the other one until it is ready, because it could not start
        without the controller. Raises ValueError for a node that is unknown or paused.
        """
        self._change_link(one, other, is_cut=True)

    def heal_link(self, one: int, other: int) -> None:
        """Let two nodes reach each other again; raises ValueError as `cut_link` does."""
        self._change_link(one, other, is_cut=False)

    def _change_link(self, one: int, other: int, *, is_cut: bool) -> None:
        pair = {one, other}
        if len(pair) != 2 or not pair <= self.brokers.keys():
            known = ", ".join(map(str, self.brokers))
            raise ValueError(
                f"there is no link between nodes {one} and {other}; nodes of the cluster: {known}"
            )
        for node_id in pair:
            if self.brokers[node_id].is_paused:
                raise ValueError(f"node {node_id} is paused: resume it first")
        link = min(pair), max(pair)
        self._cut_links = self._cut_links | {link} if is_cut else self._cut_links - {link}
        for node_id in pair:
            others = {each for cut in self._cut_links if node_id in cut for each in cut} - {node_id}
            self.brokers[node_id]._disconnect_from(
                port for each in others for port in self._ports[each]
            )

    def start(self) -> Self:
        """Start all that do not run, and return when all accept clients. Raises BrokerFailed."""
        self._load_client()
        self.launch()
        return self.wait_until_ready()

    def launch(self) -> None:
        """Start all brokers that do not run, without waiting until they accept clients.

        Raises BrokerFailed if a port that `port` has fixed is not available.
        """
        if self._first_port:  # The other nodes would wait for one that cannot listen.
            for broker in self.brokers.values():
                if broker.is_running:
                    continue
                if reason := why_unavailable(broker.port):
                    raise BrokerFailed(reason)
                check_localhost(broker.port)
        for broker in self.brokers.values():
            broker.launch()

    def wait_until_ready(self) -> Self:
        """Return when all launched brokers accept clients. Raises BrokerFailed."""
        for broker in self.brokers.values():
            broker.wait_until_ready()
        if self._authority_dir:
            self._security_files.write_settings(self.client_config)
        return self

    def join(self) -> Broker:
        """Start one more broker, which does not vote, and return it when it accepts clients.

        It does not leave again. So call this on a `Cluster` of your own, and not on the fixture
        `kafka_cluster`, which later tests use too.

        Raises BrokerFailed, and ValueError for a cluster of one node, which has no voters.
        """
        return self.launch_another().wait_until_ready()

    def launch_another(self) -> Broker:
        """Start one more broker like `join`, without waiting until it accepts clients."""
        if not self._voters:
            raise ValueError(
                "a cluster of one node cannot grow: start a new cluster with two or more nodes"
            )
        node_id = self._first_id + len(self.brokers)
        self._ports[node_id] = self._new_ports(len(self.brokers))
        broker = self._broker(node_id)
        if ahead_s := read_ahead_s(self.brokers[self._first_id].data_dir):
            broker.data_dir.mkdir(parents=True, exist_ok=True)
            write_ahead_s(broker.data_dir, ahead_s)
        broker.launch()
        self.brokers = {**self.brokers, node_id: broker}  # Other threads may iterate over it.
        return broker

    def stop(self) -> list[int]:
        """Shut down all brokers at the same time, and return their exit statuses."""
        self._send_signal(signal.SIGTERM)
        self._send_signal(SIGCONT)  # A suspended process would not exit.
        return [broker.wait() for broker in self.brokers.values()]

    def kill(self) -> None:
        """End all brokers at the same time with SIGKILL."""
        self._send_signal(SIGKILL)
        for broker in self.brokers.values():
            broker.wait()

    def recover(self) -> None:
        """End all faults, resume brokers that are suspended, and start those that have exited."""
        for broker in self.brokers.values():
            broker.resume()
        for link in self.cut_links:
            self.heal_link(*link)
        for broker in self.brokers.values():
            if broker.is_ready:
                broker._test_port.request("DELETE", "/faults")
        self.start()

    def close(self) -> None:
        """Kill all brokers, and remove their temporary directories if they have some."""
        self.disconnect()
        self.kill()
        for broker in self.brokers.values():
            broker.close()
        if self._authority_dir and not self._data_dir:
            remove_directory(self._authority_dir)

    def _send_signal(self, number: int) -> None:
        for broker in self.brokers.values():
            broker.send_signal(number)

    def _new_ports(self, index: int, controller_port: int = 0) -> Ports:
        """Return the ports of a broker, counted from 0; reserve free ones unless they are fixed."""
        free = ReservedPorts(2)
        self._reserved.append(free)
        port = self._first_port + index if self._first_port else free.numbers[0]
        return port, controller_port or free.numbers[1]

    def _broker(self, node_id: int) -> Broker:
        port, controller_port = self._ports[node_id]
        broker = Broker(
            *self._membership(node_id),
            *self._options,
            data_dir=self._data_dir and node_directory(self._data_dir, node_id),
            node_id=node_id,
            port=port,
            controller_port=controller_port,
            on_line=self._on_line,
            environment=self._environment,
            has_test_port=self._has_test_port,
            has_metrics=self._has_metrics,
        )
        if self._authority_dir:
            from .security import equip

            broker._before_launch = partial(equip, self._authority_dir, broker.data_dir)
        return broker

    def _membership(self, node_id: int) -> Iterable[str]:
        """The options that tell a node where the others are."""
        if self._route is not None:
            others = [each for each in self._ports if each != node_id]
            yield "--route"
            yield ",".join(f"{each}={self._address(node_id, each, 0)}" for each in others)
        voters = {each: self._address(node_id, each, 1) for each in self._voters}
        for name, value in membership(node_id, voters).items():
            yield from (f"--{name}", value)

    def _address(self, source: int, destination: int, port: int) -> str:
        """HOST:PORT at which `source` reaches port 0 or 1 of `destination`."""
        address = HOST, self._ports[destination][port]
        if self._route is not None and source != destination:
            address = self._route(source, destination, address)
        return f"{address[0]}:{address[1]}"
