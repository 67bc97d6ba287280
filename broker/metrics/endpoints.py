"""The pages of the metrics port.

    /metrics         the node's metrics, for Prometheus
    /health/live     200 while the event loop works: otherwise restart the node
    /health/ready    200 while clients can use the node: otherwise send them to another one

A node is ready when it has recovered its logs, is registered with the controller, and is not
fenced. While it starts and while it shuts down, it is alive, but not ready.
"""

import asyncio
from http import HTTPStatus
from typing import Final

from ...hosting.addresses import Address
from ...hosting.http_server import Response
from ...hosting.page_server import PROMETHEUS_TEXT, PageServer
from ...transport.connector import Connector
from ..network.server import Server
from .node_metrics import SHUTTING_DOWN, NodeMetrics
from .request_times import RequestTimes

STARTING: Final = "the node is starting"
STOPPING: Final = "the node is shutting down"
FENCED: Final = "the controller has fenced this broker, or cannot be reached"


class Endpoints:
    """Serves metrics and health checks from the start of a node to its end."""

    def __init__(self, server: Server) -> None:
        """Measure the requests that `server` will get."""
        self._server = server
        self._times = RequestTimes()
        server.dispatcher.after.append(self._times.add)
        self._http = PageServer(self.page)
        self._metrics: NodeMetrics | None = None
        """The metrics; None until the node has started."""
        self._is_stopping = False
        self._turn = asyncio.Lock()
        """Held while metrics are collected, for one request at a time."""

    async def serve(self, host: str, port: int) -> Address:
        """Start to accept requests, and return the address; OSError if it is not available."""
        return await self._http.serve(host, port)

    def started(self, connector: Connector) -> None:
        """Report the node as ready, and serve its metrics."""
        self._metrics = NodeMetrics(self._server, self._times, connector)

    def stopping(self) -> None:
        """Report the node as not ready, because it shuts down."""
        self._is_stopping = True
        if self._metrics is not None:
            self._metrics.state = SHUTTING_DOWN

    async def stop(self) -> None:
        """Close the port."""
        await self._http.stop()
        if self._metrics is not None:
            await self._metrics.close()

    async def page(self, path: str) -> Response:
        """Return the page at a path."""
        match path:
            case "/metrics":
                metrics = self._metrics
                if metrics is None:
                    return _text(HTTPStatus.SERVICE_UNAVAILABLE, STARTING)
                async with self._turn:
                    return Response(HTTPStatus.OK, await metrics.page(), PROMETHEUS_TEXT)
            case "/health/live":
                return _text(HTTPStatus.OK, "alive")
            case "/health/ready":
                problem = self._problem()
                if problem:
                    return _text(HTTPStatus.SERVICE_UNAVAILABLE, f"not ready: {problem}")
                return _text(HTTPStatus.OK, "ready")
            case _:
                pages = "/metrics, /health/live and /health/ready"
                return _text(HTTPStatus.NOT_FOUND, f"the pages are {pages}")

    def _problem(self) -> str:
        """Return why clients cannot use this node; "" if they can."""
        if self._metrics is None:
            return STARTING
        if self._is_stopping:
            return STOPPING
        return FENCED if self._server.context.replicas.lease.is_suspended else ""


def _text(status: HTTPStatus, text: str) -> Response:
    return Response(status, [f"{text}\n".encode()])
