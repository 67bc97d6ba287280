"""A small HTTP/1.1 server, for the metrics port, the test kit and the Schema Registry.

A subclass sets the `Limits`, responds to each request, and gives errors their format. The requests
of a connection run one after the other. A request that is too large, or not HTTP, gets an error and
ends its connection.

At the limit of connections, a new one replaces an old one, so that idle connections cannot make a
health check fail.

Left out: `Expect: 100-continue`.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, NamedTuple

from .descriptors import first_refused_descriptor

if TYPE_CHECKING:
    from socket import socket
    from ssl import SSLContext

RESERVED_CONNECTIONS: Final = 4
"""The limit while Kafka clients hold all descriptors for sockets; these are taken from files."""
LINGER_S: Final = 5.0
"""Time for a client to finish sending a request that is refused."""
DISCARD_BYTES: Final = 1 << 20
PLAIN_TEXT: Final = "text/plain; charset=utf-8"


class Limits(NamedTuple):
    """What a server allows its clients; None stands for no limit."""

    head_bytes: int
    """The size of the request line and the headers."""
    body_bytes: int
    """With 0, the server reads no bodies, so each connection ends after its first request."""
    connections: int | None = None
    request_timeout_s: float | None = None
    """The time to send a request, from the start of the connection or the last response."""
    response_timeout_s: float | None = None
    """The time to receive a response."""


class Request(NamedTuple):
    """A request that was read to its end."""

    method: str
    target: str
    """The path with its query, as sent."""
    headers: list[str]
    body: bytes = b""

    def header_values(self, name: str) -> list[str]:
        """Return the values of all headers with this name; name and values are in lower case."""
        fields = (header.lower().partition(":") for header in self.headers)
        return [value.strip() for each, _, value in fields if each == name]

    def header(self, name: str) -> str | None:
        """Return the value of the first header with this name, which is in lower case, as sent."""
        fields = (header.partition(":") for header in self.headers)
        return next((value.strip() for each, _, value in fields if each.lower() == name), None)


class Response(NamedTuple):
    """The response to a request."""

    status: HTTPStatus
    parts: Sequence[bytes]
    """The body. A large one has several parts, since joining them would take milliseconds."""
    content_type: str = PLAIN_TEXT
    headers: Sequence[str] = ()


class _Unreadable(Exception):
    """A request cannot be read to its end, so no further one can follow on its connection."""

    def __init__(self, status: HTTPStatus, reason: str) -> None:
        super().__init__(reason)
        self.status = status


@dataclass(slots=True)
class _Connection:
    """An open connection, and the task that serves it."""

    transport: asyncio.WriteTransport
    task: asyncio.Task[None]
    has_request: bool = False


class HttpServer(ABC):
    """Accepts connections, and passes each readable request to `respond`."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._listeners: list[asyncio.Server] = []
        self._is_closed = False
        self._connections: dict[asyncio.StreamReader, _Connection] = {}
        """The open connections, oldest first."""

    @abstractmethod
    async def respond(self, request: Request) -> Response:
        """Return the response to a request, also if it fails."""

    @abstractmethod
    def refusal(self, status: HTTPStatus, reason: str) -> Response:
        """Return the response that reports an error."""

    async def serve(self, host: str, port: int) -> tuple[str, int]:
        """Start to accept connections, and return the address; OSError if it is not available."""
        limit = self._limits.head_bytes
        self._listeners.append(await asyncio.start_server(self._accept, host, port, limit=limit))
        return self._listeners[-1].sockets[0].getsockname()[:2]

    async def serve_socket(self, listening: "socket", tls: "SSLContext | None" = None) -> None:
        """Start to accept the connections of a socket that listens already."""
        listener = await asyncio.start_server(
            self._accept, sock=listening, ssl=tls, limit=self._limits.head_bytes
        )
        self._listeners.append(listener)

    def close(self) -> None:
        """Accept no further connections."""
        self._is_closed = True
        for listener in self._listeners:
            listener.close()

    async def stop(self) -> None:
        """Accept no further connections, and close the open ones."""
        self.close()
        if tasks := [self._drop(reader) for reader in list(self._connections)]:
            await asyncio.wait(tasks)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self._is_closed:  # The event loop has accepted the connection just before.
            writer.transport.abort()
            return
        connections, limit = self._connections, self._limits.connections
        if limit is not None:
            is_short = writer.get_extra_info("socket").fileno() >= first_refused_descriptor()
            if len(connections) >= (RESERVED_CONNECTIONS if is_short else limit):
                # The oldest one without a request, or else the oldest of all.
                self._drop(min(connections, key=lambda each: connections[each].has_request))
        task = asyncio.get_running_loop().create_task(self._serve_connection(reader, writer))
        connections[reader] = _Connection(writer.transport, task)
        task.add_done_callback(lambda _: connections.pop(reader, None))

    def _drop(self, reader: asyncio.StreamReader) -> asyncio.Task[None]:
        """Close a connection at once, and return its cancelled task."""
        connection = self._connections.pop(reader)
        connection.transport.abort()
        connection.task.cancel()
        return connection.task

    async def _serve_connection(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        # drain() waits until all is sent. With 0, it would wait for ever behind TLS.
        writer.transport.set_write_buffer_limits(high=1)
        try:
            await self._serve_requests(reader, writer)
            writer.close()
        except OSError:
            pass  # The client is too slow (TimeoutError), or has disconnected.
        finally:
            if not writer.transport.is_closing():
                writer.transport.abort()

    async def _serve_requests(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        is_last = False
        try:
            while not is_last:
                request = await _read_request(reader, self._limits)
                self._connections[reader].has_request = True
                is_last = not self._limits.body_bytes
                await self._send(writer, await self.respond(request), is_last=is_last)
        except asyncio.IncompleteReadError:
            pass  # The client sends no more.
        except _Unreadable as error:
            await self._send(writer, self.refusal(error.status, str(error)), is_last=True)
            if writer.can_write_eof():  # TLS cannot.
                writer.write_eof()
            await _discard_rest(reader)

    async def _send(
        self, writer: asyncio.StreamWriter, response: Response, *, is_last: bool
    ) -> None:
        lines = [
            f"HTTP/1.1 {response.status.value} {response.status.phrase}",
            f"Content-Type: {response.content_type}",
            f"Content-Length: {sum(map(len, response.parts))}",
            "Cache-Control: no-store",
            "X-Content-Type-Options: nosniff",
            *(["Connection: close"] if is_last else []),
            *response.headers,
        ]
        async with asyncio.timeout(self._limits.response_timeout_s):
            writer.writelines(["\r\n".join([*lines, "", ""]).encode(), *response.parts])
            await writer.drain()


async def _discard_rest(reader: asyncio.StreamReader) -> None:
    """Read until the client disconnects: closing with unread data would destroy the response."""
    async with asyncio.timeout(LINGER_S):
        while await reader.read(DISCARD_BYTES):
            pass


async def _read_request(reader: asyncio.StreamReader, limits: Limits) -> Request:
    """Return the next request; raises _Unreadable, TimeoutError and IncompleteReadError."""
    try:
        async with asyncio.timeout(limits.request_timeout_s):
            request = _parse_head(await reader.readuntil(b"\r\n\r\n"))
            if not limits.body_bytes:
                return request
            return request._replace(body=await _read_body(reader, request, limits.body_bytes))
    except asyncio.LimitOverrunError as error:
        reason = f"the headers are larger than {limits.head_bytes} bytes"
        raise _Unreadable(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE, reason) from error
    except ValueError as error:
        reason = "the length of the body or of a chunk is invalid"
        raise _Unreadable(HTTPStatus.BAD_REQUEST, reason) from error


def _parse_head(head: bytes) -> Request:
    request_line, *headers = head.decode("latin-1").split("\r\n")
    match request_line.split(" "):
        case [method, target, version] if version.startswith("HTTP/1."):
            return Request(method, target, headers)
        case _:
            raise _Unreadable(HTTPStatus.BAD_REQUEST, "the request is not in HTTP/1.1")


async def _read_body(reader: asyncio.StreamReader, request: Request, max_bytes: int) -> bytes:
    """Return the body of a request; raises ValueError if it is malformed, and _Unreadable."""
    if "chunked" not in request.header_values("transfer-encoding"):
        lengths = request.header_values("content-length")
        size_bytes = int(lengths[0]) if lengths else 0
        _check_size(size_bytes, max_bytes)
        return await reader.readexactly(size_bytes)
    body = bytearray()
    while size_bytes := int((await reader.readline()).partition(b";")[0], 16):
        _check_size(len(body) + size_bytes, max_bytes)
        body += await reader.readexactly(size_bytes)
        await reader.readline()
    while await reader.readline() not in (b"\r\n", b""):
        pass  # Further headers may follow the last chunk.
    return bytes(body)


def _check_size(size_bytes: int, max_bytes: int) -> None:
    if size_bytes > max_bytes:
        reason = f"the body is larger than {max_bytes} bytes"
        raise _Unreadable(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, reason)
