"""Replaces a connection that has died in silence, while its broker accepts new ones.

A NAT or a firewall may drop the packets of a single connection. The cluster is healthy then, so no
metadata ends the wait. After SILENT_S without a response, the client opens a second connection. If
that works and the first one stays silent, it closes the first one, and the requests are sent again.
A broker that is paused or unreachable keeps its connections.

A broker that waits for a slow disk looks the same. So after one replacement, its requests have
their whole timeout for as long as it is late.
"""

import asyncio
from asyncio.tasks import sleep
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final
from weakref import WeakSet

from ...protocol.errors import KafkaError
from ...transport.connection import Connection
from ..lifecycle.tasks import TaskFunction
from .channel import NetworkSettings

SILENT_S: Final = 6.0
"""A healthy leader may wait about this long for a follower that has vanished."""
COSTLY_SILENT_S: Final = 8.0
"""The same for a request that fails with its connection. It leaves more time to a busy leader, and
still replaces a dead connection within ten seconds."""
LAST_WAIT_S: Final = 1.0
"""A broker that continues after a pause may answer the new connection first."""


class SilentConnections:
    """The checks of one client, at most one at a time for each connection."""

    def __init__(self, settings: NetworkSettings, start: Callable[[TaskFunction], object]) -> None:
        self._settings, self._start = settings, start
        self._kept = WeakSet[Connection]()
        self._costly: dict[asyncio.Future[Any], Connection] = {}
        self._checking: set[Connection] = set()
        self._replaced: set[str] = set()
        """Each HOST:PORT that has been late ever since a connection to it was replaced."""

    def keep(self, connection: Connection) -> None:
        """Never replace this connection: its requests are unsafe to repeat, or take long."""
        self._kept.add(connection)

    def wait_longer(self, connection: Connection, answer: asyncio.Future[Any]) -> None:
        """Bear COSTLY_SILENT_S of silence while this request waits: it cannot be sent again."""
        self._costly[answer] = connection
        answer.add_done_callback(self._costly.pop)

    def note_punctual(self, address: str) -> None:
        """Note that the broker at HOST:PORT has not been late recently."""
        self._replaced.discard(address)

    def note_late(self, connection: Connection, sent_s: float) -> None:
        """Note that the request from this time is late; check its connection if that is silent."""
        if connection in self._kept or connection in self._checking:
            return
        if connection.address not in self._replaced and self._is_silent(connection, sent_s):
            self._checking.add(connection)
            self._start(partial(self._check, connection, sent_s))

    async def _check(self, connection: Connection, sent_s: float) -> None:
        host, _, port = connection.address.rpartition(":")
        with suppress(KafkaError):
            probe = await self._settings.connector.connect(
                host,
                int(port),
                client_id=self._settings.client_id,
                timeout_ms=self._settings.request_timeout_ms,
            )
            probe.close()
            await sleep(LAST_WAIT_S)
            if self._is_silent(connection, sent_s):
                self._replaced.add(connection.address)
                connection.abort("it does not respond, although a new connection does")
        self._checking.discard(connection)

    def _is_silent(self, connection: Connection, sent_s: float) -> bool:
        limit_s = COSTLY_SILENT_S if connection in self._costly.values() else SILENT_S
        since_s = max(sent_s, connection.heard_s, connection.throttled_until_s)
        now_s = asyncio.get_running_loop().time()
        return connection.waiting_count > 0 and now_s >= since_s + limit_s
