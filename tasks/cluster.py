"""Finds the cluster of a queue. The first of these that applies decides:

1. `Overrides.for_all`, which the test kit sets, so that no test reaches a real cluster.
2. The arguments of the queue.
3. `Overrides.of_command`: the options -b and --client-config of a worker.
4. The variables of the commands: MINIKAFKA_BOOTSTRAP, then MINIKAFKA_CLIENT_CONFIG.

Senders and workers alike read the variables at the first use of a queue. So an application can set
them while it is imported, as `load_dotenv()` does.
"""

import logging
import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from ..client.options.config import parse_servers
from ..client.options.config_file import (
    BOOTSTRAP_VARIABLE,
    DEFAULT_SERVERS,
    SERVERS_NAMES,
    VARIABLE,
    read_settings,
)
from ..client.options.security import connector_of
from ..client.options.security_options import SecurityOptions, security_options_of
from ..client.work.clock import REAL_CLOCK, Clock, time_s
from ..transport.connector import Connector

log = logging.getLogger("minikafka.tasks")


@dataclass(frozen=True, eq=False)
class QueueCluster:
    """How to reach a cluster, and the clock of its delays."""

    servers: str | list[str]
    connector: Connector
    clock: Clock = REAL_CLOCK

    @property
    def options(self) -> dict[str, Any]:
        """The keyword arguments for a client."""
        return {"bootstrap_servers": self.servers, "connector": self.connector}

    def now_ms(self) -> int:
        """Return the ms since 1970 by this cluster's clock."""
        return int(time_s(self.clock) * 1000)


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
    def read(cls, servers: str | None, path: str | None) -> "ClusterOptions":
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


class Overrides:
    """Process-wide settings for where queues connect, from the test kit or the command line."""

    for_all: QueueCluster | None = None
    of_command = ClusterOptions()


def find_cluster(servers: str | list[str] | None, security: SecurityOptions) -> QueueCluster:
    """Return a queue's cluster, from its arguments, the command line and the environment.

    Raises ValueError for an invalid client config.
    """
    if servers and security:
        return QueueCluster(servers, connector_of(security))
    given = Overrides.of_command
    config = given.settings()
    in_file = next(filter(None, map(config.get, SERVERS_NAMES)), None)
    in_option = in_file if given.config is not None and given.variable is None else None
    in_variables = os.environ.get(BOOTSTRAP_VARIABLE) or in_file
    found = servers or given.servers or in_option or in_variables
    if not found and servers is not None:  # Unlike a client, a queue accepts an empty list.
        log.warning(
            "bootstrap_servers is empty, so the queue uses %s: pass the addresses of your brokers",
            DEFAULT_SERVERS,
        )
    return QueueCluster(
        found or DEFAULT_SERVERS, connector_of(security or security_options_of(config))
    )


def now_s() -> float:
    """Return the seconds since 1970; in a test, by the clock of its broker."""
    forced = Overrides.for_all
    return time_s(REAL_CLOCK if forced is None else forced.clock)
