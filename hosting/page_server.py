"""Serves pages that monitoring systems read: GET and HEAD only, once for each connection.

On a loopback address, the server refuses requests with a foreign Host header: a website could
otherwise let a name of its own point to 127.0.0.1, and read the pages through the browser of a user
of this machine (DNS rebinding).
"""

import logging
from collections.abc import Awaitable, Callable
from http import HTTPStatus
from typing import Final

from .addresses import Address, is_loopback, without_port
from .http_server import HttpServer, Limits, Request, Response

LIMITS: Final = Limits(
    head_bytes=8 << 10, body_bytes=0, connections=50, request_timeout_s=5, response_timeout_s=30
)
PROMETHEUS_TEXT: Final = "text/plain; version=0.0.4; charset=utf-8"

type GetPage = Callable[[str], Awaitable[Response]]
"""Returns the page at a path."""

log = logging.getLogger("minikafka.metrics")


class PageServer(HttpServer):
    """Passes the path of each valid request to `get_page`."""

    def __init__(self, get_page: GetPage) -> None:
        super().__init__(LIMITS)
        self._get_page = get_page
        self._is_local = True

    async def serve(self, host: str, port: int) -> Address:
        """Start to accept connections, and return the address; OSError if it is not available."""
        self._is_local = is_loopback(host)
        return await super().serve(host, port)

    async def respond(self, request: Request) -> Response:
        """Return the page, unless the host or the method is wrong."""
        host = request.header("host")  # HTTP/1.0 needs none.
        if self._is_local and host is not None and not is_loopback(without_port(host.lower())):
            reason = "this address only serves requests to localhost"
            return self.refusal(HTTPStatus.FORBIDDEN, reason)
        if request.method != "GET":
            refusal = self.refusal(HTTPStatus.METHOD_NOT_ALLOWED, "only GET and HEAD are supported")
            return refusal._replace(headers=[("Allow", "GET, HEAD")])
        try:
            return await self._get_page(request.target.partition("?")[0])
        except Exception:
            log.exception("cannot create the page %r", request.target)
            reason = "cannot create the page; see the broker's log"
            return self.refusal(HTTPStatus.INTERNAL_SERVER_ERROR, reason)

    def refusal(self, status: HTTPStatus, reason: str) -> Response:
        """Return the reason as a line of text."""
        return Response(status, [f"{reason}\n".encode()])
