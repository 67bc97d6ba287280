"""The network between simulated hosts: links with delays and faults, listeners, connections.

    host A  ──link A->B──>  host B       each direction has its own delay and faults
            <──link B->A──

A host is identified by its address, so "127.0.0.1" and "127.0.0.2" are two hosts. Data that is sent
over a *cut* link is retransmitted, and arrives some time after the link is restored. The same is
true for new connections. A cut therefore preserves connections and the order of their data. All
links to a host without power are cut. Data for a connection that no longer exists is answered with
a reset.
"""

import asyncio
import errno
from collections.abc import Callable
from random import Random

from .link import Link, Medium
from .process import PROCESS, Process
from .trace import Trace
from .transport import Address, Protocol, Transport

LOCAL_HOST = "127.0.0.1"
"""The host of code that belongs to no process."""
FIRST_FREE_PORT = 20_001


class Network(Medium):
    """All links, listeners and connections."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, trace: Trace, random: Random | None
    ) -> None:
        super().__init__(loop, trace, random)
        self.refusing: set[str] = set()
        """Hosts that refuse new connections."""
        self.closed_ports: set[int] = set()
        """Ports at which all hosts refuse new connections."""
        self.handshake_round_trips = 0
        """Further round trips for a new connection, which stand for TLS and authentication."""
        self._links: dict[tuple[str, str], Link] = {}
        self._listeners: dict[Address, Listener] = {}
        self._transports: dict[Transport, None] = {}
        self._next_port = FIRST_FREE_PORT

    def link(self, source: str, target: str) -> Link:
        """Return the link from one host to another."""
        link = self._links.get((source, target))
        if link is None:
            link = self._links[source, target] = Link(self, source, target)
        return link

    # Listening and connecting

    def listen(
        self, factory: Callable[[], Protocol], host: str, port: int, *, is_serving: bool
    ) -> Listener:
        """Return a new listener; raises OSError if the address is in use."""
        address = host, port or self._free_port()
        if address in self._listeners:
            raise OSError(errno.EADDRINUSE, "address already in use")
        listener = Listener(self, factory, address, PROCESS.get())
        listener.is_serving = is_serving
        self._listeners[address] = listener
        return listener

    def forget_listener(self, listener: Listener) -> None:
        """Remove a listener."""
        if self._listeners.get(listener.address) is listener:
            del self._listeners[listener.address]

    async def connect(
        self, factory: Callable[[], Protocol], address: Address
    ) -> tuple[Transport, Protocol]:
        """Open a connection from the host of the running process."""
        process = PROCESS.get()
        source, target = process.host if process is not None else LOCAL_HOST, address[0]
        forth, back = self.link(source, target), self.link(target, source)
        await forth.passage()
        listener = self._listeners.get(address)
        is_refused = target in self.refusing or address[1] in self.closed_ports
        if listener is None or not listener.is_serving or is_refused:
            await back.passage()
            raise ConnectionRefusedError(errno.ECONNREFUSED, f"connect to {address} failed")
        near = Transport(self, process, (source, self._free_port()), address, self._forget)
        far = Transport(self, listener.process, address, near.address, self._forget)
        near.connect(far, forth, back)
        self._transports[near] = self._transports[far] = None
        self.soon(listener.process, listener.accept, far)
        try:
            await back.passage()
            for link in (forth, back) * self.handshake_round_trips:
                await link.passage(rto_s=None)
        except BaseException:
            near.abort()
            raise
        protocol = factory()
        near.open(protocol)
        return near, protocol

    def connections_to(self, host: str) -> list[Transport]:
        """Return the connecting ends of the open connections to the listeners of a host."""
        return [e for e in self._transports if e.peer[0] == host and e.peer in self._listeners]

    def _free_port(self) -> int:
        self._next_port += 1
        return self._next_port

    def _forget(self, transport: Transport) -> None:
        self._transports.pop(transport, None)

    # Faults

    def cut(self, source: str, target: str) -> None:
        """Cut the link from `source` to `target`."""
        self.link(source, target).is_cut = True

    def heal(self, source: str, target: str) -> None:
        """Restore the link from `source` to `target`."""
        link = self.link(source, target)
        if link.is_cut:
            link.is_cut = False
            link.opened()

    def heal_all(self) -> None:
        """Restore all links, and accept new connections everywhere."""
        self.refusing.clear()
        self.closed_ports.clear()
        for source, target in list(self._links):
            self.heal(source, target)

    def reset(self, source: str, target: str, share: float = 1.0) -> int:
        """Reset a share of the connections between two hosts; return their number."""
        broken = 0
        for transport in list(self._transports):
            ends = (transport.address[0], transport.peer[0])
            if ends == (source, target) and self.random.random() < share:
                broken += 1
                transport.break_off()
        return broken

    def close_port(self, port: int) -> None:
        """Reset all connections to this port of any host, and refuse new ones."""
        self.closed_ports.add(port)
        for transport in list(self._transports):
            if transport.peer[1] == port:
                transport.break_off()

    def process_ended(self, process: Process, *, is_power_loss: bool) -> None:
        """Close the listeners and connections of a process."""
        for listener in list(self._listeners.values()):
            if listener.process is process:
                self.forget_listener(listener)
        for transport in list(self._transports):
            if transport.process is process:
                transport.die(is_power_loss=is_power_loss)

    def lose_power(self, host: str) -> None:
        """Cut all links to this host until it boots."""
        self.without_power.add(host)

    def boot(self, host: str) -> None:
        """Restore the links to this host; its old connections no longer exist."""
        self.without_power.discard(host)
        for (_, target), link in list(self._links.items()):
            if target == host:
                link.opened()


class Listener:
    """The result of `create_server`."""

    def __init__(
        self,
        network: Network,
        factory: Callable[[], Protocol],
        address: Address,
        process: Process | None,
    ) -> None:
        self.factory = factory
        self.address = address
        self.process = process
        self.is_serving = False
        self._network = network

    @property
    def sockets(self) -> list[Listener]:
        """The listener itself, which also has the methods of a socket."""
        return [self]

    def getsockname(self) -> Address:
        """Return the address."""
        return self.address

    def accept(self, transport: Transport) -> None:
        """Handle a new connection."""
        if self.is_serving:
            transport.open(self.factory())
        else:
            transport.abort()

    async def start_serving(self) -> None:
        """Accept connections."""
        self.is_serving = True

    def close(self) -> None:
        """Stop accepting connections."""
        self.is_serving = False
        self._network.forget_listener(self)

    async def wait_closed(self) -> None:
        """Return immediately, because `close` has no delay."""
