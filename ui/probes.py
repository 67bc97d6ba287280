"""Finds out which brokers respond.

Metadata cannot tell: only the controller removes a dead broker from it, and a cluster without a
majority has no controller.
"""

from ..transport.connection import Connection
from ..transport.connector import Connector


class Probes:
    """Keeps one connection to each broker, and sends it the cheapest request, ApiVersions."""

    def __init__(self, connector: Connector, client_id: str, timeout_ms: int) -> None:
        self._connector = connector
        self._client_id = client_id
        self._timeout_ms = timeout_ms
        self._connections: dict[tuple[str, int], Connection] = {}

    async def ping(self, host: str, port: int) -> bool:
        """Return True when the broker has responded; raises KafkaError."""
        connection = self._connections.pop((host, port), None)
        try:
            if connection is None or connection.is_closed:
                connection = await self._connector.connect(
                    host, port, client_id=self._client_id, timeout_ms=self._timeout_ms
                )
            else:
                await connection.negotiate_versions(self._timeout_ms)
        except BaseException:
            if connection is not None:
                connection.abort("the broker does not respond")
            raise
        if self._connections.setdefault((host, port), connection) is not connection:
            connection.close()  # Another page has asked at the same time.
        return True

    def close(self) -> None:
        """Close the connections."""
        while self._connections:
            self._connections.popitem()[1].close()
