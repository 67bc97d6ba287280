"""Requests to minikafka's control planes: segments and events, which Kafka's protocol lacks.

    DescribeConfigs ──> minikafka.control.listener ──> HOST:PORT ──> ControlLink
                              └── missing: UnsupportedByCluster

    ControlPlane   finds the control plane of each node, and keeps one link to it
    ControlLink    one connection to a control plane

Only minikafka brokers have a control plane. When a link breaks, its address is requested again,
because a restarted node may listen on another port.
"""

import asyncio
from typing import Any, Final

from ...protocol.api.describe_configs import (
    ConfigResourceType,
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from ...protocol.control import ANSWERS, Refused
from ...protocol.control_frame import CONTROL_LISTENER
from ...protocol.errors import ErrorCode, KafkaError
from ...transport.connector import Connector
from ...transport.control_connection import ControlConnection
from ...transport.errors import CannotConnect, KafkaTimeout, NetworkException, UnsupportedByCluster
from ..lifecycle.tasks import require_loop
from ..options.config import parse_servers
from . import requests
from .network import Network
from .outcome import Outcome, raise_first

CONNECT_TIMEOUT_MS: Final = 2000
"""Short, so that a port behind a firewall causes an error soon. A login may take longer."""
MAX_IDLE_S: Final = 5.0
"""A link that was idle for longer is replaced: its node may have moved without closing it."""


class ControlPlane:
    """The control planes of all nodes of a cluster."""

    def __init__(self, network: Network) -> None:
        """Links are opened on first use."""
        self._network = network
        self._links: dict[int, ControlLink] = {}

    async def ask[Response](
        self, node_id: int, request: object, response_class: type[Response], timeout_ms: int
    ) -> Response:
        """Return a node's response; raises UnsupportedByCluster or the errors of ControlLink."""
        require_loop(self._network.loop)
        deadline_ms = self._network.now_ms() + timeout_ms
        link = await self._link(node_id, timeout_ms)
        try:
            return await link.ask(request, response_class, timeout_ms)
        except NetworkException:
            # The node closed an idle link or was restarted: try once more on a new link.
            left_ms = max(deadline_ms - self._network.now_ms(), 1)
            link = await self._link(node_id, left_ms)
            return await link.ask(request, response_class, left_ms)

    def close(self) -> None:
        """Close every link."""
        links, self._links = self._links, {}
        for link in links.values():
            link.close()

    async def _link(self, node_id: int, timeout_ms: int) -> ControlLink:
        if (known := self._open_link(node_id)) is not None:
            return known
        host, port = await self._address(node_id, timeout_ms)
        cluster_id = self._network.metadata.cluster_id or ""
        connector = self._network.settings.connector
        opened = await ControlLink.open(connector, host, port, cluster_id, timeout_ms)
        if (known := self._open_link(node_id)) is not None:  # by another task, meanwhile
            opened.close()
            return known
        self._links[node_id] = opened
        return opened

    def _open_link(self, node_id: int) -> ControlLink | None:
        link = self._links.get(node_id)
        if link is not None and (link.is_closed or link.is_stale):
            link.close()  # The node may have closed only its side.
            return None
        return link

    async def _address(self, node_id: int, timeout_ms: int) -> tuple[str, int]:
        """Return host and port of a node's control plane, from its configuration."""
        resource = DescribeConfigsResource(
            resource_type=ConfigResourceType.BROKER,
            resource_name=str(node_id),
            configuration_keys=[CONTROL_LISTENER],
        )
        request = DescribeConfigsRequest(resources=[resource])
        response = await requests.query(
            self._network, request, DescribeConfigsResponse, timeout_ms, node_id
        )
        results = response.results
        raise_first(
            Outcome(f"broker {node_id}", each.error_code, each.error_message) for each in results
        )
        found = {entry.name: entry.value for each in results for entry in each.configs}
        listener = found.get(CONTROL_LISTENER)
        if not listener:
            raise UnsupportedByCluster(
                f"broker {node_id} is not a minikafka broker (no config {CONTROL_LISTENER}), so it "
                "cannot list segments and events"
            )
        try:
            (address,) = parse_servers(listener)
        except ValueError as error:
            message = f"cannot read the control plane address of broker {node_id}: {error}"
            raise CannotConnect(message) from error
        return address


class ControlLink:
    """One connection to a control plane, which carries one request at a time."""

    def __init__(self, address: str, cluster_id: str, connection: ControlConnection) -> None:
        """Called by `open`; `address` is HOST:PORT, for error messages."""
        self.address = address
        self._cluster_id = cluster_id
        self._connection = connection
        self._turn = asyncio.Lock()
        self._now_s = asyncio.get_running_loop().time
        self._used_s = self._now_s()

    @staticmethod
    async def open(
        connector: Connector, host: str, port: int, cluster_id: str, timeout_ms: int
    ) -> ControlLink:
        """Connect; raises CannotConnect."""
        address, connect_ms = f"{host}:{port}", min(timeout_ms, CONNECT_TIMEOUT_MS)
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                connection = await connector.connect_control(host, port, connect_ms)
        except OSError as error:
            reason = str(error) or f"it took more than {connect_ms} ms"
            message = f"cannot connect to the control plane at {address}: {reason}"
            raise CannotConnect(message) from error
        return ControlLink(address, cluster_id, connection)

    @property
    def is_closed(self) -> bool:
        """Whether the connection is closed, so that no further request can be sent."""
        return self._connection.is_closed

    @property
    def is_stale(self) -> bool:
        """Whether the link has been idle for more than MAX_IDLE_S."""
        return not self._turn.locked() and self._now_s() > self._used_s + MAX_IDLE_S

    async def ask[Response](
        self, request: object, response_class: type[Response], timeout_ms: int
    ) -> Response:
        """Return the response; raises KafkaTimeout, NetworkException or the node's error."""
        try:
            async with asyncio.timeout(timeout_ms / 1000), self._turn:
                response = await self._exchange(request)
                self._used_s = self._now_s()
        except TimeoutError as error:
            name = type(request).__name__
            message = f"{self.address} did not answer {name} within {timeout_ms} ms"
            raise KafkaTimeout(message) from error
        if isinstance(response, Refused):
            raise _error(response)
        if not isinstance(response, response_class):
            self.close()
            raise NetworkException(
                f"{self.address} sent a response that does not match the request; try again"
            )
        return response

    def close(self) -> None:
        """Close at once, without sending buffered data."""
        self._connection.close()

    async def _exchange(self, request: object) -> Any:
        try:
            return (await self._connection.exchange(request, self._cluster_id, ANSWERS))[1]
        except ConnectionError as error:
            message = f"cannot read from the control plane at {self.address}: {error}"
            raise NetworkException(message) from error


def _error(refused: Refused) -> KafkaError:
    if refused.error == ErrorCode.UNSUPPORTED_VERSION.name:
        return UnsupportedByCluster(refused.message)
    known = ErrorCode.__members__.get(refused.error, ErrorCode.UNKNOWN_SERVER_ERROR)
    if known is ErrorCode.NONE:
        known = ErrorCode.UNKNOWN_SERVER_ERROR
    return KafkaError.of(known, refused.message)
