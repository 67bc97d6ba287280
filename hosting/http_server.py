"""A small HTTP/1.1 server, for the metrics port, the test kit and the Schema Registry.

`h11` parses and writes the messages. A subclass sets the `Limits`, responds to each request, and
gives errors their format. The requests of a connection run one after the other. A request that is
too large, or not HTTP, gets an error and ends its connection.

At the limit of connections, a new one replaces an old one, so that idle connections cannot make a
health check fail.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, NamedTuple

import h11

from .descriptors import first_refused_descriptor
from .printable import shortened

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
    """GET also stands for HEAD; the server leaves out the body of that response."""
    target: str
    """The path with its query, as sent."""
    headers: Sequence[tuple[bytes, bytes]]
    """The names are in lower case."""
    body: bytes = b""

    def header(self, name: str) -> str | None:
        """Return the value of the first header with this name, which is in lower case."""
        values = (value for each, value in self.headers if each == name.encode())
        return next((value.decode("latin-1") for value in values), None)


class Response(NamedTuple):
    """The response to a request."""

    status: HTTPStatus
    parts: Sequence[bytes]
    """The body. A large one has several parts, since joining them would take milliseconds."""
    content_type: str = PLAIN_TEXT
    headers: Sequence[tuple[str, str]] = ()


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

    async def serve_socket(self, listening: socket, tls: SSLContext | None = None) -> None:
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
        messages = _Messages(reader, writer, self._limits)
        try:
            while True:
                request = await messages.read()
                self._connections[reader].has_request = True
                await messages.send(await self.respond(request))
                if not messages.expect_next():
                    return
        except EOFError:
            pass  # The client sends no more.
        except _Unreadable as error:
            await messages.send(self.refusal(error.status, str(error)))
            if writer.can_write_eof():  # TLS cannot.
                writer.write_eof()
            await _discard_rest(reader)


async def _discard_rest(reader: asyncio.StreamReader) -> None:
    """Read until the client disconnects: closing with unread data would destroy the response."""
    async with asyncio.timeout(LINGER_S):
        while await reader.read(DISCARD_BYTES):
            pass


class _Unreadable(Exception):
    """A request cannot be read to its end, so no further one can follow on its connection."""

    def __init__(self, status: HTTPStatus, reason: str) -> None:
        super().__init__(reason)
        self.status = status


class _Messages:
    """Reads the requests of one connection within the limits, and writes their responses."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, limits: Limits
    ) -> None:
        self._reader, self._writer, self._limits = reader, writer, limits
        self._http = h11.Connection(h11.SERVER, max_incomplete_event_size=limits.head_bytes - 1)
        self._method = ""

    async def read(self) -> Request:
        """Return the next request; raises _Unreadable, TimeoutError and EOFError."""
        async with asyncio.timeout(self._limits.request_timeout_s):
            head = await self._next_event()
            if isinstance(head, h11.Request):  # A refusal of HEAD must not have a body either.
                self._method = head.method.decode()
            if not isinstance(head, h11.Request) or not head.http_version.startswith(b"1."):
                raise _Unreadable(HTTPStatus.BAD_REQUEST, "the request is not in HTTP/1.1")
            method = "GET" if self._method == "HEAD" else self._method
            request = Request(method, head.target.decode(), list(head.headers))
            if request.header("content-length") and request.header("transfer-encoding"):
                # A proxy might take the other one for the end of the request (RFC 9112, 6.1).
                reason = "the request has both Content-Length and Transfer-Encoding"
                raise _Unreadable(HTTPStatus.BAD_REQUEST, reason)
            if not self._limits.body_bytes:
                return request
            self._check_size(int(request.header("content-length") or 0))
            if self._http.they_are_waiting_for_100_continue:
                self._write(h11.InformationalResponse(status_code=100, headers=[]))
            body = bytearray()
            while isinstance(part := await self._next_event(), h11.Data):
                body += part.data
                self._check_size(len(body))
            return request._replace(body=bytes(body))

    async def send(self, response: Response) -> None:
        """Send a response, which is the last one unless its request was read to its end."""
        status, is_last = response.status, self._http.their_state in (h11.SEND_BODY, h11.ERROR)
        headers = [
            ("Content-Type", response.content_type),
            ("Content-Length", str(sum(map(len, response.parts)))),
            ("Cache-Control", "no-store"),
            ("X-Content-Type-Options", "nosniff"),
            *([("Connection", "close")] if is_last else []),
            *response.headers,
        ]
        head = h11.Response(status_code=status, reason=status.phrase, headers=headers)
        body = () if self._method == "HEAD" else response.parts
        self._write(head, *map(h11.Data, body), h11.EndOfMessage())
        async with asyncio.timeout(self._limits.response_timeout_s):
            await self._writer.drain()

    def expect_next(self) -> bool:
        """Prepare for another request; return False if the connection has to end instead."""
        if self._http.states != {h11.CLIENT: h11.DONE, h11.SERVER: h11.DONE}:
            return False
        self._http.start_next_cycle()
        self._method = ""
        return True

    async def _next_event(self) -> object:
        try:
            while (event := self._http.next_event()) is h11.NEED_DATA:
                # h11 limits only incomplete headers, so it must never get more than the limit.
                room_bytes = self._limits.head_bytes - len(self._http.trailing_data[0])
                if not (data := await self._reader.read(room_bytes)):
                    raise EOFError
                self._http.receive_data(data)
        except h11.RemoteProtocolError as error:
            status = HTTPStatus(error.error_status_hint)
            reason = f"the request is not valid HTTP: {shortened(str(error))}"
            if status is HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE:
                reason = f"the headers are larger than {self._limits.head_bytes} bytes"
            raise _Unreadable(status, reason) from None
        except ValueError:  # h11 lets `int` fail for a length with thousands of digits.
            raise _Unreadable(HTTPStatus.BAD_REQUEST, "the length of the body is invalid") from None
        return event

    def _write(self, *events: h11.Event) -> None:
        parts = (self._http.send_with_data_passthrough(each) or () for each in events)
        self._writer.writelines([part for each in parts for part in each])

    def _check_size(self, size_bytes: int) -> None:
        if size_bytes > self._limits.body_bytes:
            reason = f"the body is larger than {self._limits.body_bytes} bytes"
            raise _Unreadable(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, reason)
