"""Leaves a connection to a wrong broker as soon as its address leads to the right one (KIP-1242).

Unlike a node, a client uses a broker that fails the check. A proxy may change the ids, the cluster
may have been replaced, and any broker can serve most requests of an AdminClient.

A wrong broker causes errors such as NOT_LEADER_OR_FOLLOWER. While the client gets them, a second
connection repeats the check. The first one stays open meanwhile: behind a proxy it may be fine, and
closing it would end a share session.
"""

import asyncio
import logging
from asyncio.tasks import sleep
from typing import Final

from ...protocol.errors import KafkaError
from ...transport.addresses import Address
from ...transport.connection import BrokerIdentity, Connection
from ...transport.errors import WrongBroker
from .channel import NetworkSettings

PAUSE_S: Final = 1.0
"""The pause after a check that has failed."""
WARN_AFTER_S: Final = 10.0
"""A name that lags for a few seconds needs no warning."""

log = logging.getLogger("minikafka.network")


class WrongBrokers:
    """The repeated checks of one client, at most one at a time for each connection."""

    def __init__(self, settings: NetworkSettings) -> None:
        self._settings = settings
        self._checking: set[Connection] = set()
        self._warned: set[Address] = set()

    async def check(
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
            close_if_idle(connection)
        except KafkaError as error:
            has_lasted = asyncio.get_running_loop().time() > connection.opened_s + WARN_AFTER_S
            if isinstance(error, WrongBroker) and has_lasted and address not in self._warned:
                self._warned.add(address)
                remedy = "check the advertised addresses, host names and forwarded ports"
                log.warning("%s; unless a proxy changes these ids, %s", error, remedy)
            await sleep(PAUSE_S)
        finally:
            self._checking.discard(connection)


def close_if_idle(connection: Connection) -> None:
    """Close a connection unless a request waits for its response."""
    if not connection.waiting_count:
        connection.close()
