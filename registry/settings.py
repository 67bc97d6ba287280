"""The settings of a registry, its address, and the check that it is as closed as its cluster."""

import socket
import ssl
from collections.abc import Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from ..client.options.security import connector_of
from ..client.options.security_options import security_options_of
from ..hosting.addresses import (
    EVERY_INTERFACE,
    IPV4_LOOPBACK,
    IPV6_LOOPBACK,
    format_address,
    is_loopback,
)
from ..hosting.localhost import localhost_conflict
from ..hosting.side_server import CannotServe, host_in_url, listen, parse_address
from ..hosting.text_files.pem import blocks, load_identity, read_pem
from ..transport.connector import Connector
from .formats.parsing import missing_packages

NAME: Final = "the Schema Registry"


class Identity(NamedTuple):
    """The PEM files of the server's certificate and key; without `key`, the first has both."""

    certificate: str
    key: str = ""
    password: str = ""

    def load(self, context: ssl.SSLContext | None = None) -> ssl.SSLContext:
        """Read the files into a context, by default a new one; raises ValueError."""
        context = context or ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        chain = blocks(read_pem(self.certificate), "CERTIFICATE", self.certificate)
        path = self.key or self.certificate
        load_identity(
            context, chain, blocks(read_pem(path), "PRIVATE KEY", path), self.password, path
        )
        return context


class Settings(NamedTuple):
    """The cluster of a registry, and its certificate."""

    bootstrap_servers: str
    client_properties: Mapping[str, str] = {}
    """The registry's own settings for TLS and SASL, with the names of Java or librdkafka."""
    identity: Identity | None = None
    is_direct: bool = False
    """Whether the bootstrap server is the only node, so that its advertised address is needless."""

    def connector(self) -> Connector:
        """Return the registry's own connector."""
        return connector_of(security_options_of(self.client_properties))


class Listener:
    """The listening sockets of a registry. With 127.0.0.1 it takes ::1 too, for `localhost`."""

    def __init__(self, address: str, option: str, *, is_insecure: bool = False) -> None:
        """Listen on HOST:PORT, the value of `option`; port 0 takes a free one.

        `is_insecure` turns off the check in `url`. Raises CannotServe, also for missing packages.
        """
        if missing := missing_packages():
            raise CannotServe(f"{NAME} needs {missing}")
        self._host, port = parse_address(address, option)
        self._is_insecure = is_insecure
        self.sockets = [listen(self._host, port, option, NAME)]
        host, port = self.sockets[0].getsockname()[:2]
        self._port: int = port
        serves_localhost = host in (IPV4_LOOPBACK, EVERY_INTERFACE[0])
        self.warning = localhost_conflict(port) if serves_localhost else ""
        """The message for the user if another program may get the clients of `localhost`."""
        if host == IPV4_LOOPBACK:
            with suppress(OSError):  # The port is in use there, or the machine has no IPv6.
                self.sockets += [
                    socket.create_server((IPV6_LOOPBACK, port), family=socket.AF_INET6)
                ]

    def close(self) -> None:
        """Stop listening."""
        for each in self.sockets:
            each.close()

    def url(self, settings: Settings) -> str:
        """Return the URL; raises CannotServe if the registry would be more open than it should."""
        try:
            if settings.identity is not None:
                settings.identity.load()
        except ValueError as error:
            raise CannotServe(str(error)) from error
        if not self._is_insecure and (gap := self._gap(settings)):
            raise CannotServe(f"{NAME} {gap}; --insecure-listen allows it nevertheless")
        scheme = "https" if settings.identity else "http"
        return f"{scheme}://{format_address(host_in_url(self._host), self._port)}"

    def _gap(self, settings: Settings) -> str:
        connector, is_public = settings.connector(), not is_loopback(self._host)
        if connector.login is None and is_public:
            return f"on {self._host} would let other machines change schemas without a password"
        if connector.login is None and connector.tls is not None:
            return "would be open to all users of this machine: its cluster has no passwords"
        if settings.identity is None and (is_public or connector.tls is not None):
            return "would get passwords without TLS: run `minikafka registry` with --certificate"
        return ""
