"""Finds the cluster of a client or a queue. The first of these that names brokers decides:

1. Its own argument `bootstrap_servers`.
2. For a queue in a worker, the command's option -b, and then the file of --client-config.
3. The variable MINIKAFKA_BOOTSTRAP, and then the file of MINIKAFKA_CLIENT_CONFIG.

Without options for TLS and SASL, the credentials come from the file. But an address of the first
kind does not get those of a file that names only other brokers.
"""

import os
from collections.abc import Mapping
from dataclasses import field
from typing import Final

from ...protocol.errors import KafkaError
from ...protocol.lazy_dataclass import dataclass
from ...transport.connector import Connector
from .config import parse_servers
from .config_file import BOOTSTRAP_VARIABLE, VARIABLE, read_settings, servers_in
from .security import connector_of
from .security_options import security_options_of

type Servers = str | list[str]

CLIENT_SERVERS: Final = "localhost:9092"
"""The address of a client if nothing names another, as in Kafka's other clients."""
_LOOPBACK: Final = ("localhost", "127.0.0.1", "::1")


@dataclass(frozen=True, slots=True)
class ClusterOptions:
    """A worker's command-line options for the cluster: its servers (-b) and its client config.

    `variable` is the value of MINIKAFKA_CLIENT_CONFIG if that has named the file. The file may be a
    pipe, so it is read again only if the application changes the variable.
    """

    servers: str | None = None
    config: Mapping[str, str] | None = field(default=None, repr=False)
    variable: str | None = None

    @classmethod
    def read(cls, servers: str | None, path: str | None) -> ClusterOptions:
        """Check -b, and read the file of --client-config or of the variable; raises ValueError."""
        if servers is not None:
            parse_servers(servers)
        variable = None if path else os.environ.get(VARIABLE)
        path = path or variable
        return cls(servers, read_settings(os.fspath(path)) if path else None, variable)

    def settings(self) -> Mapping[str, str]:
        """Return the properties of the client config that applies now; raises ValueError."""
        path = os.environ.get(VARIABLE)
        if self.config is not None and self.variable in (None, path):
            return self.config
        return read_settings(path) if path else {}


NO_OPTIONS: Final = ClusterOptions()


def find_address(
    servers: Servers | None,
    own: Connector | None,
    command: ClusterOptions = NO_OPTIONS,
    default: str = CLIENT_SERVERS,
) -> tuple[Servers, Connector]:
    """Return the bootstrap servers and the connector; raises ValueError for an invalid file.

    `own` is the connector of the caller's options for TLS and SASL, if it has any.
    """
    if servers is not None and own is not None:
        return servers, own
    config = command.settings()
    in_file = servers_in(config)
    if is_for_others(config, servers):
        return servers or default, _WithoutConfig(other_servers=in_file)
    in_option = in_file if command.config is not None and command.variable is None else None
    in_variables = os.environ.get(BOOTSTRAP_VARIABLE) or in_file
    found = servers or command.servers or in_option or in_variables or default
    return found, own or connector_of(security_options_of(config))


def is_for_others(config: Mapping[str, str], servers: Servers | None) -> bool:
    """Return whether a client config names brokers, and all of them differ from `servers`."""
    in_file = servers_in(config)
    return bool(servers and in_file and _addresses(in_file).isdisjoint(_addresses(servers)))


def _addresses(servers: Servers) -> set[tuple[str, int]]:
    found = ((host.lower().removesuffix("."), port) for host, port in parse_servers(servers))
    return {(_LOOPBACK[0] if host in _LOOPBACK else host, port) for host, port in found}


@dataclass(frozen=True, slots=True, repr=False)
class _WithoutConfig(Connector):
    """Connects in plaintext, and says after a refusal why it has not used the client config."""

    other_servers: str = ""

    async def diagnose(
        self, host: str, port: int, error: KafkaError, timeout_ms: int
    ) -> KafkaError:
        found = await Connector.diagnose(self, host, port, error, timeout_ms)
        remedy = (
            f" (the client config was not used, because it is for {self.other_servers}; "
            f"if {host}:{port} is in that cluster, add it to the file's bootstrap.servers)"
        )
        found.args = (f"{found}{remedy}",)
        return found
