"""Finds the cluster of a queue. The first of these that applies decides:

1. `Overrides.for_all`, which the test kit sets, so that no test reaches a real cluster.
2. The arguments of the queue.
3. `Overrides.default`, from the options of `minikafka worker`.
4. The variables of the commands: MINIKAFKA_BOOTSTRAP, then MINIKAFKA_CLIENT_CONFIG.
"""

import os
import time
from dataclasses import dataclass
from typing import Any

from ..client.options.config_file import (
    BOOTSTRAP_VARIABLE,
    DEFAULT_SERVERS,
    SERVERS_NAMES,
    VARIABLE,
    read_client_config,
)
from ..client.options.security import connector_of
from ..client.options.security_options import SecurityOptions, security_options_of
from ..client.work.clock import REAL_CLOCK, Clock
from ..transport.connector import Connector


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


class Overrides:
    """The clusters that this process uses instead of those that its queues would find."""

    for_all: QueueCluster | None = None
    default: QueueCluster | None = None


def find_cluster(servers: str | list[str] | None, security: SecurityOptions) -> QueueCluster:
    """Complete the arguments of a queue; raises ValueError for a client config that is invalid."""
    default = Overrides.default or _from_variables(needs_file=not (servers and security))
    connector = connector_of(security) if security else default.connector
    return QueueCluster(servers or default.servers, connector)


def now_s() -> float:
    """Return the seconds since 1970; in a test, by the clock of its broker."""
    forced = Overrides.for_all
    return time.time() if forced is None else time.time() + forced.clock.ahead_s


def _from_variables(needs_file: bool) -> QueueCluster:
    config = read_client_config() if needs_file and os.environ.get(VARIABLE) else {}
    choices = os.environ.get(BOOTSTRAP_VARIABLE), *map(config.get, SERVERS_NAMES)
    servers = next(filter(None, choices), DEFAULT_SERVERS)
    return QueueCluster(servers, connector_of(security_options_of(config)))
