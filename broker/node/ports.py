"""Binds the ports of a node: the listeners for clients, the control port, and metrics.

`config/addresses.py` decides which addresses these are. A bound port accepts no connections until
its server starts to serve, except the one for metrics, which also reports a node that is starting.
"""

import errno
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING

from ...hosting.addresses import Address, format_address
from ...hosting.system.sockets import refuse_shared_port
from ..config.addresses import (
    advertised_addresses,
    advertised_control_host,
    client_listeners,
    control_address,
)
from ..config.broker import BrokerConfig, parse_address
from ..network.control_port import ControlServer
from ..network.server import Server

if TYPE_CHECKING:
    from ..metrics.endpoints import Endpoints

NOT_BOUND: Address = ("", 0)


class CannotListen(Exception):
    """An address is not available; the message names the option that changes it."""


class Ports:
    """The addresses on which a node listens, with their actual ports."""

    def __init__(self, config: BrokerConfig) -> None:
        self.clients: dict[str, Address] = {}
        """The address on which each listener accepts clients, by the listener's name."""
        self.control = self.metrics = NOT_BOUND
        self._config = config

    async def bind(
        self, server: Server, control: ControlServer, endpoints: Endpoints | None
    ) -> None:
        """Reserve the addresses of these servers, the same at each call; raises CannotListen."""
        config, before, self.clients = self._config, self.clients, {}
        for name, host, port in client_listeners(config):
            bind = partial(server.bind, listener=name)
            address = _with_port((host, port), before.get(name, NOT_BOUND))
            # Two listeners may share a port, for example one for IPv4 and one for IPv6.
            is_own_port = any(port == own for _, own in self.clients.values())
            self.clients[name] = await _listen(
                bind, address, "clients", "--listen or `listeners`", is_own_port=is_own_port
            )
        address = _with_port(control_address(config), self.control)
        self.control = await _listen(
            control.bind, address, "the control plane", "--controller-listen"
        )
        if endpoints is not None:
            address = _with_port(parse_address(config.metrics, "metrics"), self.metrics)
            self.metrics = await _listen(endpoints.serve, address, "metrics", "--metrics")

    @property
    def advertised(self) -> dict[str, Address]:
        """The address to which the clients of a listener connect, if it has one of its own."""
        bound_ports = {name: port for name, (_, port) in self.clients.items()}
        return advertised_addresses(self._config, bound_ports)

    @property
    def advertised_control(self) -> Address:
        """The address of the control port for others; without a host, that of their listener."""
        return advertised_control_host(self._config), self.control[1]

    def describe(self) -> str:
        """Return all addresses, such as "clients 127.0.0.1:9092, controller 127.0.0.1:19092"."""
        clients = ", ".join(
            format_address(*address) + (f" ({name})" if self._config.listeners else "")
            for name, address in self.clients.items()
        )
        metrics = f", metrics {format_address(*self.metrics)}" if self._config.metrics else ""
        return f"clients {clients}, controller {format_address(*self.control)}{metrics}"


def _with_port(configured: Address, bound: Address) -> Address:
    """Replace port 0 by the port that was chosen for it before, if any."""
    return configured[0], configured[1] or bound[1]


async def _listen(
    bind: Callable[[str, int], Awaitable[Address]],
    address: Address,
    purpose: str,
    option: str,
    *,
    is_own_port: bool = False,
) -> Address:
    """Listen on an address with `bind`; return it with the actual port."""
    try:
        if not is_own_port:
            refuse_shared_port(address[1])
        return await bind(*address)
    except OSError as error:
        where, reason = format_address(*address), error.strerror or str(error)
        remedy = f"; choose another address with {option}"
        if error.errno == errno.EADDRINUSE:
            reason = "another program uses this port"
            remedy = f"; stop it, or choose another port with {option}"
        raise CannotListen(f"cannot listen on {where} for {purpose}: {reason}{remedy}") from error
