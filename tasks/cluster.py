"""Finds the cluster of a queue; `client/options/address.py` has the order of the sources.

`Overrides.for_all`, which the test kit sets, takes precedence, so that no test reaches a real
cluster. Senders and workers alike read the variables at the first use of a queue. So an application
can set them while it is imported, as `load_dotenv()` does.

The processes of an application's pool inherit the overrides, however they are started.
"""

import weakref
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from ..client.options.address import ClusterOptions, find_address
from ..client.options.config_file import DEFAULT_SERVERS
from ..client.options.security import connector_of
from ..client.options.security_options import SecurityOptions, security_options_of
from ..hosting.clock import REAL_CLOCK, Clock, SystemClock, time_s
from ..hosting.inheritance import SetUp, pass_on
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

    def now_ms(self) -> int:
        """Return the ms since 1970 by this cluster's clock."""
        return int(time_s(self.clock) * 1000)


@dataclass(frozen=True, eq=False)
class KitCluster(QueueCluster):
    """A cluster of the test kit. Unlike a connector, its client config can be pickled."""

    config: Mapping[str, str] = field(kw_only=True, repr=False)

    @classmethod
    def of(cls, config: Mapping[str, str], clock: Clock) -> KitCluster:
        """Return the cluster that a client config names."""
        connector = connector_of(security_options_of(config))
        return cls(config["bootstrap.servers"], connector, clock, config=config)

    def __reduce__(self) -> tuple[Any, ...]:
        return KitCluster.of, (dict(self.config), SystemClock(self.clock.ahead_s))


class Overrides:
    """Process-wide settings for where queues connect, from the test kit or the command line."""

    for_all: KitCluster | None = None
    of_command = ClusterOptions()


def pass_on_overrides() -> None:
    """From now on, give each child of `multiprocessing` the overrides that apply at its start."""
    pass_on(_capture_overrides)


def _capture_overrides() -> SetUp:
    return partial(_set_overrides, Overrides.for_all, Overrides.of_command)


def _set_overrides(for_all: KitCluster | None, of_command: ClusterOptions) -> None:
    Overrides.for_all, Overrides.of_command = for_all, of_command
    forget_variables()  # The main module is imported by now, and may have used a queue.


class ClusterFinder:
    """Finds the cluster of a queue or an outbox at its first use, and remembers it."""

    def __init__(self, servers: str | list[str] | None, security: SecurityOptions) -> None:
        """Take the arguments of the queue or the outbox."""
        self._servers = servers
        self._security = security
        self.found: QueueCluster | None = None

    def __call__(self) -> QueueCluster:
        """Return the cluster; raises ValueError for an invalid client config."""
        if (found := self.found) is None:
            own = connector_of(self._security) if self._security else None
            address = find_address(self._servers, own, Overrides.of_command, DEFAULT_SERVERS)
            found = self.found = QueueCluster(*address)
            if self._servers is None:
                _WITHOUT_ADDRESS.add(self)
        return found


_WITHOUT_ADDRESS: Final = weakref.WeakSet[ClusterFinder]()


def forget_variables() -> None:
    """Let queues and outboxes without an address read the variables again, at their next use."""
    for finder in list(_WITHOUT_ADDRESS):
        finder.found = None


def now_s() -> float:
    """Return the seconds since 1970; in a test, by the clock of its broker."""
    forced = Overrides.for_all
    return time_s(REAL_CLOCK if forced is None else forced.clock)
