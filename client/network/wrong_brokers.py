"""Leaves a connection to a wrong broker as soon as its address leads to the right one (KIP-1242).

After restarts, a broker's name or old address may lead to another broker. Unlike a node, a client
uses a broker that fails the check. A proxy may change the ids, the cluster may have been replaced,
and any broker can serve most requests of an AdminClient.

A wrong broker causes errors such as NOT_LEADER_OR_FOLLOWER. While the client gets them, a second
connection repeats the check. The first one stays open meanwhile: behind a proxy it may be fine, and
closing it would end a share session.
"""

import asyncio
import logging
from asyncio.tasks import sleep
from collections.abc import Callable
from functools import partial
from typing import Final

from ...hosting.addresses import Address
from ...protocol.errors import KafkaError
from ...transport.connection import BrokerIdentity, Connection
from ...transport.errors import WrongBroker
from ..lifecycle.tasks import TaskFunction
from .channel import NetworkSettings

PAUSE_S: Final = 1.0
"""The pause after a check that has failed."""
WARN_AFTER_S: Final = 10.0
"""A name that lags for a few seconds needs no warning."""

log = logging.getLogger("minikafka.network")


class WrongBrokers:
    """The repeated checks of one client, at most one at a time for each connection."""

    def __init__(self, settings: NetworkSettings, start: Callable[[TaskFunction], object]) -> None:
        self._settings, self._start = settings, start
        self._checking: set[Connection] = set()
        self._warned: set[Address] = set()

    def leave(
        self, connection: Connection, address: Address, expected: BrokerIdentity | None
    ) -> None:
        """Close an idle connection if its broker is elsewhere; old brokers have no `expected`."""
        connector, close = self._settings.connector, partial(_close_if_idle, connection)
        if connection.is_wrong_broker and expected:
            self._start(partial(self._check, connection, address, expected))
        # Neither way can replace the other. Only the check notices a port that is forwarded to
        # another broker. But older brokers lack it, and Apache Kafka 4.4 skips it with SASL.
        if expected is None or connector.login is not None:
            if connection.address == f"{address[0]}:{address[1]}":
                connector.resolver.if_moved(address[0], connection.ip_addresses, close)
            else:
                close()

    async def _check(
        self, connection: Connection, address: Address, expected: BrokerIdentity
    ) -> None:
        """Close an idle connection if the expected broker answers at `address` by now."""
        if connection in self._checking:
            return
        self._checking.add(connection)
        try:
            probe = await self._settings.connector.connect(
                *address,
                client_id=self._settings.client_id,
                timeout_ms=self._settings.request_timeout_ms,
                per_round_trip=True,
                expected=expected,
            )
            probe.abort("the check has passed")
            _close_if_idle(connection)
        except KafkaError as error:
            has_lasted = asyncio.get_running_loop().time() > connection.opened_s + WARN_AFTER_S
            if isinstance(error, WrongBroker) and has_lasted and address not in self._warned:
                self._warned.add(address)
                remedy = "check the advertised addresses, host names and forwarded ports"
                log.warning("%s; unless a proxy changes these ids, %s", error, remedy)
            await sleep(PAUSE_S)
        finally:
            self._checking.discard(connection)


def _close_if_idle(connection: Connection) -> None:
    if not connection.waiting_count:
        connection.close()
