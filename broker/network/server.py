"""The port for clients: accepts connections, and limits their number, memory and time.

The other nodes of a cluster use this port too, and clients must not keep them out. So a connection
above the limits is *on probation* until its first request shows whether it comes from a node.
"""

import asyncio
import errno
import logging
import os
from collections import Counter
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING

from ...hosting.addresses import EVERY_INTERFACE, IPV4_LOOPBACK, IPV6_LOOPBACK, Address
from ...hosting.descriptors import first_refused_descriptor
from ...hosting.localhost import localhost_conflict
from ...hosting.system.sockets import closed_peers
from ...transport.framing import FrameBuffers
from ..config.addresses import (
    PLAINTEXT,
    adds_ipv6_loopback,
    control_listener,
    secure_listeners,
    security_protocol,
)
from ..config.broker import BrokerConfig
from ..requests.context import Context
from ..requests.dispatcher import Dispatcher
from ..requests.routes import find_route_until
from ..runtime import process
from ..runtime.tasks import guarded
from .connection import Connection
from .scheduler import Scheduler

if TYPE_CHECKING:
    from ...protocol.node_proof import ClusterSecret
    from ..security.admission import Admission

SWEEP_INTERVAL_S = 1.0
"""Time between two checks for connections that are idle or too slow."""
BACKLOG = 1024
FRAME_TIMEOUT_S = 30.0
"""Time from the first to the last byte of a request."""
SHORT_FRAME_TIMEOUT_S = 5.0
"""Replaces FRAME_TIMEOUT_S while connections wait for the memory of incomplete requests."""
MAX_MEMORY_BYTES = 32 << 20
"""Memory of all connections for held requests and unsent responses. Above it, the connection that
uses most is closed, so that other clients are not affected."""
MAX_ON_PROBATION = 32
"""A further connection on probation replaces the oldest one."""
PROBATION_S = 5.0
NODE_CONNECTIONS = 200
"""The number of connections by which other nodes may exceed `max.connections`."""
TRIM_EVERY_SWEEPS = 10
CROWD = 1000
"""Number of closed connections after which a full garbage collection is worthwhile."""


log = logging.getLogger("minikafka.server")


class Server:
    """The server for clients: listens on one or more addresses, and owns the connections."""

    def __init__(
        self,
        config: BrokerConfig,
        loop: asyncio.AbstractEventLoop,
        secret: ClusterSecret | None = None,
    ) -> None:
        """Raises ConfigError if the certificates or the users of a listener cannot be loaded."""
        self.buffers = FrameBuffers(config.queued_max_request_bytes)
        self.dispatcher = Dispatcher(find_route_until(config.chapter))
        self.scheduler = Scheduler(loop, self._has_room)
        self.refused_from = first_refused_descriptor()
        """The lowest file descriptor that is reserved: sockets of clients must be below it."""
        self.admission: Admission | None = None
        """None if no listener has TLS or SASL, not even that of the control port."""
        names = dict.fromkeys([*secure_listeners(config), control_listener(config)])
        if names := [name for name in names if security_protocol(config, name) != PLAINTEXT]:
            from ..security import admission  # Imported on use: most nodes need none of it.

            self.admission = admission.Admission(config, names, self.refused_from, secret)
        self._loop = loop
        self._connections: dict[Connection, None] = {}
        self._on_probation: dict[Connection, float] = {}
        """The connections on probation, each with the time at which it is refused."""
        self._memory_bytes = 0
        self._listeners: list[asyncio.Server] = []
        self._bound: dict[Address, str] = {}
        """The name of the listener at each bound address."""
        self._is_closed = False
        self._sweep: asyncio.TimerHandle | None = None
        self._sweeps = 0
        self._most_connections = 0
        """Highest number of open connections since unused memory was last released."""

    @property
    def context(self) -> Context:
        """The parts of the node that handlers use, once it serves."""
        return self.scheduler.context

    @context.setter
    def context(self, context: Context) -> None:
        """Give the parts to all further requests."""
        self.scheduler.context = context

    async def bind(self, host: str, port: int, listener: str = PLAINTEXT) -> tuple[str, int]:
        """Reserve a listener's address and return it; raises OSError if it is not available."""
        server = await self._loop.create_server(
            partial(self.connect, listener),
            host,
            port,
            backlog=BACKLOG,
            start_serving=False,
        )
        if not server.sockets:  # asyncio skips an address if the machine lacks its family.
            raise OSError(errno.EAFNOSUPPORT, os.strerror(errno.EAFNOSUPPORT))
        self._listeners.append(server)
        self._bound |= {each.getsockname()[:2]: listener for each in server.sockets}
        return server.sockets[0].getsockname()[:2]

    async def serve(self, context: Context) -> None:
        """Start to accept connections."""
        self.context = context
        if self.admission is not None:
            await self.admission.open(context.controller)
        for listener in self._listeners:
            await listener.start_serving()
        for (host, port), name in list(self._bound.items()):
            if host in (IPV4_LOOPBACK, EVERY_INTERFACE[0]):
                await self._claim_localhost(port, name)
        self._sweep = self._loop.call_later(
            SWEEP_INTERVAL_S, guarded(self._sweep_connections, "closing idle connections")
        )

    async def _claim_localhost(self, port: int, listener: str) -> None:
        """Give a listener its port on ::1 if it may have it, or warn if another program has it."""
        if self._bound.keys() & {(IPV6_LOOPBACK, port), (EVERY_INTERFACE[1], port)}:
            return  # The options give it to a listener of this node.
        if conflict := localhost_conflict(port):
            log.warning("%s", conflict)
        elif adds_ipv6_loopback(self.context.config, listener):
            try:
                await self.bind(IPV6_LOOPBACK, port, listener)
                await self._listeners[-1].start_serving()
            except OSError as error:
                log.debug("not listening on [%s]:%d: %s", IPV6_LOOPBACK, port, error)

    def connect(self, listener: str = PLAINTEXT) -> asyncio.BufferedProtocol:
        """Return the protocol for a new socket of this listener."""
        if self.admission is None or listener not in self.admission.listeners:
            return self._create(Connection, listener)
        from .secure_connection import SecureConnection

        return self._create(partial(SecureConnection, self.admission), listener).protocol()

    def _create[C: Connection](self, create: Callable[..., C], listener: str) -> C:
        return create(
            listener,
            self.scheduler,
            self.dispatcher,
            self.buffers,
            self.refused_from,
            on_open=self._add,
            on_first_request=self._end_probation,
            on_close=self._remove,
            on_memory=self._add_memory,
        )

    def _add(self, connection: Connection) -> bool:
        """Register a new connection; False if there are too many, or too few file descriptors."""
        if self._is_closed:  # The event loop has accepted the connection just before.
            return False
        session = connection.session
        is_on_ipv6 = session.local_address[0] == IPV6_LOOPBACK
        if is_on_ipv6 and adds_ipv6_loopback(self.context.config, session.listener):
            # ACLs and the advertised address must not depend on how a client resolves localhost.
            session.peer_host = IPV4_LOOPBACK
            session.local_address = IPV4_LOOPBACK, session.local_address[1]
        config = self.context.config
        count, limit = len(self._connections) - len(self._on_probation), config.max_connections
        has_descriptor = connection.descriptor < self.refused_from
        is_full = count >= limit or not has_descriptor
        if is_full and self.admission is not None and self.admission.make_room(self._on_probation):
            is_full = not has_descriptor
        if is_full and not (
            config.is_clustered and self._begin_probation(connection, count - limit)
        ):
            self._log_refusal(connection)
            return False
        self._connections[connection] = None
        self._most_connections = max(self._most_connections, count + 1)
        return True

    def _begin_probation(self, connection: Connection, excess: int) -> bool:
        """Return False if not even a node may have this connection."""
        has_descriptor = connection.descriptor < first_refused_descriptor(for_node=True)
        is_crowded = len(self._on_probation) >= MAX_ON_PROBATION or not has_descriptor
        if is_crowded and self._on_probation:
            self._refuse(next(iter(self._on_probation)))
        if not has_descriptor or excess >= NODE_CONNECTIONS:
            return False
        self._on_probation[connection] = self._loop.time() + PROBATION_S
        return True

    def _end_probation(self, connection: Connection) -> bool:
        """Return whether a connection may stay, at its first request."""
        if connection.is_from_node:
            self._on_probation.pop(connection, None)
        elif connection in self._on_probation:
            self._refuse(connection)
        return connection in self._connections

    def _refuse(self, connection: Connection) -> None:
        self._remove(connection)
        self._log_refusal(connection)
        connection.abort()

    def _log_refusal(self, connection: Connection) -> None:
        log.warning(
            "rejected connection %s: %d connections are open, and %s allows no more",
            connection.name,
            len(self._connections) - len(self._on_probation),
            "max.connections" if connection.descriptor < self.refused_from else "ulimit -n",
        )

    def count_connections(self) -> Mapping[str, int]:
        """Return the number of open connections of each listener that has some."""
        return Counter(connection.session.listener for connection in self._connections)

    def connected_members(self) -> set[tuple[str, str]]:
        """Return the `Session.member` of the open connections that have one."""
        return {each.session.member for each in self._connections if each.session.member}

    def _remove(self, connection: Connection) -> None:
        self._connections.pop(connection, None)
        self._on_probation.pop(connection, None)

    def _has_room(self, more_bytes: int) -> bool:
        """Keep far from the limit: fairness is no reason to close a connection."""
        return self._memory_bytes + more_bytes <= MAX_MEMORY_BYTES // 2

    def _add_memory(self, more_bytes: int) -> None:
        """Add to the memory used by all connections; above the limit, close the largest user."""
        self._memory_bytes += more_bytes
        if more_bytes > 0 and self._memory_bytes > MAX_MEMORY_BYTES:
            largest = max(self._connections, key=lambda each: each.flow.memory_bytes)
            largest.fail(
                f"the connection uses {largest.flow.memory_bytes} bytes for unread responses "
                f"and queued requests; the limit for all connections is {MAX_MEMORY_BYTES} bytes"
            )

    def _sweep_connections(self) -> None:
        """Close overdue connections, cancel requests of closed ones, and release memory."""
        now = self._loop.time()
        max_idle_s = self.context.config.connections_max_idle_ms / 1000
        frame_timeout_s = SHORT_FRAME_TIMEOUT_S if self.buffers.is_short else FRAME_TIMEOUT_S
        for connection in list(self._connections):
            connection.close_if_overdue(now, max_idle_s, frame_timeout_s)
        for connection in [each for each, end_s in self._on_probation.items() if end_s < now]:
            self._refuse(connection)
        blocked = {each.descriptor: each for each in self._connections if each.is_blocked}
        for descriptor in closed_peers(blocked):
            blocked[descriptor].cancel_blocking_request()
        self._sweeps += 1
        if self._sweeps % TRIM_EVERY_SWEEPS == 1:  # Also soon after the start.
            self._release_memory()
        self._sweep = self._loop.call_later(
            SWEEP_INTERVAL_S, guarded(self._sweep_connections, "closing idle connections")
        )

    def _release_memory(self) -> None:
        closed = self._most_connections - len(self._connections)
        self._most_connections = len(self._connections)
        self.buffers.free_unused()
        process.release_memory(collect_garbage=closed > CROWD)

    async def stop_reading(self) -> None:
        """Accept no further connections and requests, and wait for the running handlers."""
        if self._sweep is not None:
            self._sweep.cancel()
        self._close_listeners()
        await self.hold_requests()

    async def hold_requests(self, is_exempt: Callable[[str], bool] = lambda _: False) -> None:
        """Handle no further requests until `resume`, and wait for the running handlers.

        Connections whose client id `is_exempt` continue.
        """
        self.scheduler.is_holding = True
        for connection in self._connections:
            connection.flow.ignores_hold = is_exempt(connection.session.client_id or "")
            if not connection.flow.ignores_hold:
                connection.flow.pause_reading()
        await self.scheduler.wait_for_handlers()

    def resume(self) -> None:
        """Handle requests again after `hold_requests`."""
        self.scheduler.is_holding = False
        for connection in list(self._connections):
            connection.flow.check()

    def _close_listeners(self) -> None:
        self._is_closed = True
        for listener in self._listeners:
            listener.close()

    def stop(self) -> None:
        """Send the responses that are ready, and close all connections."""
        self.scheduler.send_responses()
        for connection in list(self._connections):
            connection.close()

    def abort(self) -> None:
        """Close all connections at once; no further responses are sent."""
        self.scheduler.abort()
        self._close_listeners()
        for connection in list(self._connections):
            connection.abort()
