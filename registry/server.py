"""The HTTP server of the registry: TLS, the checks before a route, and the format of responses.

A browser sends requests to any address that a website names. The registry has no pages, so it
refuses all requests that a page has caused:

    Origin          Browsers add it to every request of a page that could change something.
    Sec-Fetch-Site  A request for an image or a script has no Origin, but names its cause here.
    Host            A website can let its name point to 127.0.0.1 (DNS rebinding). So a registry
                    that listens there accepts only IP addresses and the names of this machine.
"""

import asyncio
import json
import logging
import re
import socket
import ssl
from collections.abc import Awaitable, Callable
from functools import partial
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import parse_qsl, unquote

from ..hosting.addresses import is_loopback, is_name, without_port
from ..hosting.http_server import HttpServer, Limits, Request, Response
from .errors import Code, RegistryError
from .parsers import Parsers
from .routes import Call, Text, find_route
from .settings import Identity, Settings
from .store import Store
from .topic import new_network

CONTENT_TYPE: Final = "application/vnd.schemaregistry.v1+json"
CONTENT_TYPES: Final = (CONTENT_TYPE, "application/vnd.schemaregistry+json", "application/json")
LIMITS: Final = Limits(
    head_bytes=32 << 10,
    body_bytes=4 << 20,
    connections=500,
    request_timeout_s=300,
    response_timeout_s=60,
)
LOCAL_NAMES: Final = ("localhost", "host.docker.internal", "host.containers.internal")
CERTIFICATE_CHECK_S: Final = 3600

log = logging.getLogger("minikafka.registry")


class RegistryServer(HttpServer):
    """Answers the requests of clients. Create it in the event loop that runs it."""

    def __init__(self, settings: Settings, *, is_local: bool = True) -> None:
        """`is_local` says that it listens on a loopback address."""
        super().__init__(LIMITS)
        connector = settings.connector()
        connect = partial(new_network, settings.bootstrap_servers, is_direct=settings.is_direct)
        self.store = Store(connect(connector))
        self.parsers = Parsers()
        self._is_local, self._access = is_local, None
        if connector.login is not None:
            from .access import Access  # Imported on use, for a fast start.

            self._access = Access(connector, connector.login.mechanism, connect)

    async def stop(self) -> None:
        """Close the connections of clients, and those to the cluster."""
        await super().stop()
        await self.parsers.close()
        await self.store.close()

    async def respond(self, request: Request) -> Response:
        """Return the response to a request, also if it fails."""
        response = await self._respond(request)
        return response._replace(content_type=_content_type(request.header("accept") or ""))

    async def _respond(self, request: Request) -> Response:
        try:
            result = await self._handle(request)
        except RegistryError as error:
            return _failure(error.status, error.code, str(error))
        except Exception:
            log.exception("cannot answer %s %.200r", request.method, request.target)
            return self.refusal(HTTPStatus.INTERNAL_SERVER_ERROR, "Internal error; see the log")
        if isinstance(result, Text):
            return Response(HTTPStatus.OK, [result.text.encode(errors="replace")], CONTENT_TYPE)
        return Response(HTTPStatus.OK, [_json(result)], CONTENT_TYPE)

    def refusal(self, status: HTTPStatus, reason: str) -> Response:
        """Return the response that reports an error."""
        return _failure(status, status.value, reason)

    async def _handle(self, request: Request) -> Any:
        self._refuse_pages(request)
        path, _, query = request.target.partition("?")
        try:
            raw = path.removesuffix("/").lstrip("/").split("/")
            parts = [unquote(each, errors="strict") for each in raw]
        except UnicodeDecodeError as error:
            raise RegistryError(Code.BAD_REQUEST, "The path is not UTF-8") from error
        route, arguments = find_route(request.method, parts)
        call = partial(Call, arguments, dict(parse_qsl(query)), request.body)

        def handle() -> Awaitable[Any]:
            return self.parsers.run(lambda answers: route.handler(self.store, call(answers)))

        if self._access is None or not route.path:  # Health checks use "/".
            return await handle()
        authorization, read_at_s = request.header("authorization"), self.store.read_at_s
        if request.method != "GET" or not self._access.was_reader(authorization, read_at_s):
            await self._access.check(authorization, is_write=route.is_write)
            return await handle()
        try:
            return await handle()
        finally:
            # If the cluster has responded, it can check the password before the result leaves.
            if self.store.read_at_s != read_at_s:
                await self._access.check(authorization, is_write=False)

    def _refuse_pages(self, request: Request) -> None:
        if request.header("origin") or request.header("sec-fetch-site") not in (None, "none"):
            raise RegistryError(Code.FORBIDDEN, "The registry refuses requests from web pages")
        host = without_port(request.header("host") or "localhost").lower()
        if (
            self._is_local
            and is_name(host)
            and host not in (*LOCAL_NAMES, socket.gethostname().lower())
        ):
            message = f"The registry has the name localhost and its IP addresses, but not {host!r}"
            raise RegistryError(Code.FORBIDDEN, message)


async def serve(
    settings: Settings, listening: list[socket.socket], on_ready: Callable[[], None] | None = None
) -> None:
    """Serve the sockets of a `Listener` until this task is cancelled.

    With `on_ready`, first read the topic, and raise RegistryError if that fails.
    """
    logging.getLogger("minikafka.client").setLevel(logging.ERROR)  # Responses have the errors.
    server = RegistryServer(settings, is_local=is_loopback(listening[0].getsockname()[0]))
    tls = settings.identity.load() if settings.identity else None
    try:
        if on_ready is not None:
            await server.store.read()
            on_ready()
        for each in listening:
            await server.serve_socket(each, tls)
        while True:
            await asyncio.sleep(CERTIFICATE_CHECK_S)
            if settings.identity is not None and tls is not None:
                _reload(settings.identity, tls)
    except asyncio.CancelledError:
        pass  # SIGTERM, Ctrl-C, or the end of the parent process.
    finally:
        await server.stop()


def _reload(identity: Identity, tls: ssl.SSLContext) -> None:
    """Use a renewed certificate."""
    try:
        identity.load()  # A failure must leave the context in use as it is.
        identity.load(tls)
    except ValueError as error:
        log.warning("the registry keeps its certificate: %s", error)


def _content_type(accept: str) -> str:
    """Return the type that an Accept header prefers (RFC 9110, 12.5.1), or else the usual one."""
    weights: dict[str, float] = {}
    for each in accept.lower().split(","):
        weight = re.search(r";\s*q=([01](\.[0-9]*)?)", each)
        weights[each.partition(";")[0].strip()] = float(weight[1]) if weight else 1.0
    others = weights.get("application/*", weights.get("*/*", 0.0))
    return max(CONTENT_TYPES, key=lambda name: (weights.get(name, others), weights.get(name, 0.0)))


def _failure(status: HTTPStatus, code: int, message: str) -> Response:
    is_anonymous = status is HTTPStatus.UNAUTHORIZED
    headers = (
        [("WWW-Authenticate", 'Basic realm="minikafka", charset="UTF-8"')] if is_anonymous else []
    )
    return Response(
        status, [_json({"error_code": code, "message": message})], CONTENT_TYPE, headers
    )


def _json(value: Any) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()
