"""Logs the errors that clients retry, so that no endless retry is silent.

`retry_warnings` decides what is logged. All running clients of a process that use the same cluster
share that state, whatever their thread or event loop. They recognize each other by the addresses of
their bootstrap servers and brokers.

They also share the addresses of the brokers, so that a client can start although its bootstrap
server has died since the others found the cluster: see `known_brokers`.
"""

import logging
import threading
from collections.abc import Callable, Iterable
from typing import Final
from weakref import WeakSet

from ...hosting.addresses import Address
from ...hosting.system.processes import register_at_fork
from ...protocol.errors import KafkaError
from ..options.config import parse_servers
from .retry_warnings import RETRIED_WITHIN_MS, RetryWarnings, is_unavailability

log = logging.getLogger(__name__)

type KnownBrokers = dict[frozenset[Address], dict[int, Address]]
"""By bootstrap servers, the addresses of the brokers that the latest metadata has listed."""


class _Process:
    """The logs of the running clients, and the lock for these and their shared state."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self.lock = threading.RLock()
        self.logs = WeakSet[RetryLog]()
        self.brokers: KnownBrokers = {}
        """Replaced with each change. An entry ends with the last client that has its servers."""
        self.inherited_brokers: KnownBrokers = {}

    def find(self, addresses: Iterable[Address]) -> RetryLog | None:
        """Return the log of a running client of the cluster that has one of these addresses."""
        wanted = set(addresses)
        with self.lock:
            return next((each for each in self.logs if not wanted.isdisjoint(each.addresses)), None)


class RetryLog:
    """Passes the errors of one client to the state of its cluster, and logs what is due."""

    def __init__(self, now_ms: Callable[[], int], servers: Iterable[Address]) -> None:
        """`now_ms` returns the loop's time, and `servers` are the bootstrap servers."""
        self._now_ms = now_ms
        self.addresses = dict.fromkeys(servers)
        self._servers = frozenset(self.addresses)
        self._cluster = ",".join(f"{host}:{port}" for host, port in self.addresses)
        self._warnings = RetryWarnings()
        self._delayed_until_ms = 0

    def open(self, brokers: Iterable[Address]) -> None:
        """Join the other clients of the cluster, after these brokers were found."""
        self.addresses |= dict.fromkeys(brokers)
        with _process().lock:
            if (other := _process().find(self.addresses)) is not None:
                self._warnings, self._cluster = other._warnings, other._cluster
            _process().logs.add(self)
        self.note_metadata()

    def close(self) -> None:
        """Leave the other clients; the state of a cluster ends with its last one."""
        process = _process()
        with process.lock:
            process.logs.discard(self)
            used = {each._servers for each in process.logs}
            process.brokers = {key: each for key, each in process.brokers.items() if key in used}

    def shared_brokers(self) -> dict[int, Address]:
        """Return the brokers that the clients with the same bootstrap servers know."""
        return known_brokers().get(self._servers, {})

    def note_brokers(self, brokers: dict[int, Address]) -> None:
        """Share the brokers of the latest metadata with the clients that start later."""
        process = _process()
        with process.lock:
            process.brokers = process.brokers | {self._servers: brokers}

    def note(self, api: str, where: str, error: KafkaError) -> None:
        """Note an error before a request is sent again; `where` names the partition or group."""
        if is_unavailability(error):
            self.note_delay()
        self._log(lambda now_ms: self._warnings.request_failed(now_ms, id(self), api, where, error))

    def note_metadata(self, error: KafkaError | None = None) -> None:
        """Note the result of a request for metadata, which shows whether the cluster responds."""
        if error is None:
            self._log(lambda now_ms: self._warnings.metadata_arrived(now_ms, self._cluster))
        elif is_unavailability(error):
            self._log(lambda now_ms: self._warnings.metadata_failed(now_ms, self._cluster, error))
        else:
            self.note("Metadata", "the cluster", error)

    def note_failed_connection(self, error: KafkaError | None) -> None:
        """Note that a connection did not open because of `error`, or with None that it broke."""
        if error is None or is_unavailability(error):
            self._log(self._warnings.connection_failed)

    def note_unreachable(self, address: str, error: KafkaError) -> None:
        """Note that a connection is needed, and that the last attempt has failed."""
        if is_unavailability(error):
            self.note_delay()
            warnings, cluster = self._warnings, self._cluster
            self._log(lambda now_ms: warnings.broker_unreachable(now_ms, cluster, address, error))
        else:
            self.note("Connecting", address, error)

    def note_reached(self, address: str) -> None:
        """Note that a connection has opened."""
        self._log(lambda _: self._warnings.broker_reached(address))

    def note_delay(self) -> None:
        """Note that a request is late, or waits for a broker, a leader or a coordinator."""
        self._delayed_until_ms = self._now_ms() + RETRIED_WITHIN_MS

    @property
    def is_delayed(self) -> bool:
        """Whether `note_delay` has just been called."""
        return self._now_ms() < self._delayed_until_ms

    def is_lost(self, least_ms: int = 0) -> bool:
        """Return whether the cluster has been down for `least_ms`, or is only just back."""
        with _process().lock:
            return self._warnings.is_lost(self._now_ms(), least_ms)

    def _log(self, event: Callable[[int], str | None]) -> None:
        with _process().lock:
            line = event(self._now_ms())
        # The end of an outage is a warning too: without a logging configuration, Python shows no
        # lower level, and the log would end with a cluster that is down.
        if line is not None:
            log.warning("%s", line)


def known_brokers() -> KnownBrokers:
    """Return the brokers that the clients of this process know, or those of its parent."""
    return _process().inherited_brokers | _process().brokers


def inherit_brokers(brokers: KnownBrokers) -> None:
    """In the child of a worker: take the worker's `known_brokers`, in place of earlier ones."""
    _process().inherited_brokers = brokers


def is_cluster_lost(servers: str | list[str]) -> bool:
    """Return whether the cluster with these bootstrap servers is down, or only just back.

    Its running clients report that, so other work that fails because of it need not be logged.
    """
    found = _process().find(parse_servers(servers))
    return found is not None and found.is_lost()


def is_client_delayed(servers: str) -> bool:
    """Return whether a running client waits for the cluster with these bootstrap servers."""
    wanted = set(parse_servers(servers))
    with _process().lock:
        return any(each.is_delayed and wanted & each.addresses.keys() for each in _process().logs)


_PROCESS: Final = _Process()
# A child lacks the clients and threads of its parent.
register_at_fork(after_in_child=_PROCESS.reset)


def _process() -> _Process:
    """Return the state of this process; a simulation has one for each of its processes."""
    return _PROCESS
