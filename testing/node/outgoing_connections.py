"""The connections that a node opens to other nodes, which `network_faults.py` breaks."""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from typing import Any, NamedTuple


class Cut(NamedTuple):
    """The ports that a fault separates from this node."""

    ports: Collection[int]
    wait_for_end: Callable[[], Awaitable[None]]


class OutgoingConnections:
    """The connections that a node opens to others. A fault can break them, and delay new ones.

    The object takes the place of the event loop's `create_connection`.
    """

    def __init__(self, loop: Any) -> None:
        self.cut: Cut | None = None
        self.open: list[tuple[int, asyncio.Transport]] = []
        """The port and the transport of each connection; some may be closed."""
        self._unreachable: Collection[int] = ()
        self._has_changed = asyncio.Event()
        """Set when `_unreachable` has been replaced."""
        self._connect = loop.create_connection
        loop.create_connection = self._create_connection

    def abort(self, ports: Collection[int]) -> int:
        """Break the connections to these ports, and return their number."""
        broken = [each for port, each in self.open if port in ports and not each.is_closing()]
        for transport in broken:
            transport.abort()
        return len(broken)

    def disconnect(self, ports: Collection[int]) -> None:
        """Break the connections to these ports, and delay new ones until the next call."""
        self._unreachable = ports
        self._has_changed.set()
        self._has_changed = asyncio.Event()
        self.abort(ports)

    async def _create_connection(
        self, factory: Any, host: str, port: int, **options: Any
    ) -> tuple[asyncio.Transport, Any]:
        while self._is_cut(port):
            if self.cut is not None and port in self.cut.ports:
                await self.cut.wait_for_end()
            else:
                await self._has_changed.wait()
        transport, protocol = await self._connect(factory, host, port, **options)
        self.open = [each for each in self.open if not each[1].is_closing()]
        self.open.append((port, transport))
        if self._is_cut(port):  # Since a moment ago, while the connection was being established.
            transport.abort()
        return transport, protocol

    def _is_cut(self, port: int) -> bool:
        """Return whether a fault or a cut link separates this node from the port."""
        is_beyond = self.cut is not None and port in self.cut.ports
        return is_beyond or port in self._unreachable
