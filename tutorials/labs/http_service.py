"""A minimal HTTP/1.1 server for the service: it reads small requests and returns a status.

    b"POST /requests HTTP/1.1\\r\\nContent-Length: 6\\r\\n\\r\\n000042"
        -> answer(exchange) with exchange.body == b"000042"
    exchange.respond(202)
        -> b"HTTP/1.1 202 Accepted\\r\\nContent-Length: 0\\r\\n\\r\\n"

Connections are kept alive. Each one handles one request after the other; while a request is being
processed, the server reads no further ones. Requests are limited to MAX_HEAD_BYTES and
MAX_BODY_BYTES. After an invalid request, the server returns an error and closes the connection.

Left out: chunked bodies (411), paths, response bodies, timeouts of idle clients, TLS.
"""

import asyncio
import re
import socket
from collections.abc import Callable
from typing import Any, Final, cast

MAX_HEAD_BYTES: Final = 8192
MAX_BODY_BYTES: Final = 65_536
BACKLOG: Final = 4096
MAX_ARRIVALS: Final = 500
HEAD_END: Final = b"\r\n\r\n"
CONTENT_LENGTH: Final = re.compile(rb"\r\ncontent-length:[ \t]*(\d{1,9})[ \t]*\r\n", re.IGNORECASE)

REASONS: Final = {
    200: "OK",
    202: "Accepted",
    400: "Bad Request",
    405: "Method Not Allowed",
    411: "Length Required",
    413: "Content Too Large",
    431: "Request Header Fields Too Large",
    503: "Service Unavailable",
}
RESPONSES: Final = {
    status: f"HTTP/1.1 {status} {reason}\r\nContent-Length: 0\r\n\r\n".encode()
    for status, reason in REASONS.items()
}

type Answer = Callable[[Exchange], None]
"""A function that processes a request, and calls its respond() once, immediately or later."""


class BadRequest(Exception):
    """The request is invalid or not supported; `status` is the HTTP status for the response."""

    def __init__(self, status: int) -> None:
        super().__init__(REASONS[status])
        self.status = status


class Exchange(asyncio.Protocol):
    """A connection, and the request on it that is being processed."""

    def __init__(self, answer: Answer) -> None:
        self.body = b""
        self.is_closed = False
        """Whether the connection is closed, so that a response cannot be sent."""
        self._answer = answer
        self._received = b""
        self._is_busy = False
        self._is_paused = False
        self._is_reading = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Called by asyncio when the client has connected."""
        self._transport = cast(asyncio.Transport, transport)

    def connection_lost(self, exc: Exception | None) -> None:
        """Called by asyncio when the connection is closed."""
        self.is_closed = True

    def data_received(self, data: bytes) -> None:
        """Called by asyncio: process the request if these bytes complete it."""
        self._received = self._received + data if self._received else data
        if self._is_busy:
            self._is_paused = True
            self._transport.pause_reading()
        else:
            self._read()

    def respond(self, status: int) -> None:
        """Send a response with this HTTP status, and read the next request."""
        self._is_busy = False
        if self.is_closed:
            return
        self._transport.write(RESPONSES[status])
        if self._is_paused:
            self._is_paused = False
            self._transport.resume_reading()
        if self._received and not self._is_reading:
            self._read()

    def _read(self) -> None:
        """Process the received requests, until one of them has no immediate response."""
        self._is_reading = True
        while self._received and not self._is_busy and not self.is_closed:
            try:
                parsed = parse(self._received)
            except BadRequest as error:
                self._transport.write(RESPONSES[error.status])
                self._transport.close()
                self.is_closed = True
                break
            if parsed is None:
                break
            self.body, self._received = parsed
            self._is_busy = True
            self._answer(self)
        self._is_reading = False


def parse(received: bytes) -> tuple[bytes, bytes] | None:
    """Return the body of the first request and the bytes after it, or None if it is incomplete.

    Raises BadRequest.
    """
    head_end = received.find(HEAD_END)
    if head_end < 0:
        if len(received) > MAX_HEAD_BYTES:
            raise BadRequest(431)
        return None
    if head_end > MAX_HEAD_BYTES:
        raise BadRequest(431)
    if not received.startswith((b"POST ", b"PUT ")):
        raise BadRequest(405 if received[:1].isalpha() else 400)
    length = CONTENT_LENGTH.search(received, 0, head_end + 2)
    if length is None:
        raise BadRequest(411)
    body_length = int(length[1])
    if body_length > MAX_BODY_BYTES:
        raise BadRequest(413)
    begin = head_end + len(HEAD_END)
    end = begin + body_length
    return (received[begin:end], received[end:]) if len(received) >= end else None


class Listener:
    """Accepts connections on 127.0.0.1, and passes their requests to `answer`.

    It does not use `loop.create_server`, because libuv accepts only one connection in each
    iteration of the event loop. With thousands of active connections an iteration takes long, so
    that new connections would time out.
    """

    def __init__(self, answer: Answer, port: int = 0) -> None:
        """Start to listen; port 0 selects a free port."""
        self._loop = asyncio.get_running_loop()
        self._answer = answer
        self._socket = socket.create_server(("127.0.0.1", port), backlog=BACKLOG)
        self._socket.setblocking(False)
        self._arrivals: set[asyncio.Task[Any]] = set()
        self._loop.add_reader(self._socket, self._let_in)

    @property
    def port(self) -> int:
        """The port on which the server listens."""
        return self._socket.getsockname()[1]

    def close(self) -> None:
        """Accept no more connections; existing ones stay open."""
        self._loop.remove_reader(self._socket)
        self._socket.close()

    def _let_in(self) -> None:
        for _ in range(MAX_ARRIVALS):
            try:
                connection, _ = self._socket.accept()
            except OSError:  # Nobody is left, or no descriptor is.
                return
            arrival = self._loop.create_task(
                self._loop.connect_accepted_socket(lambda: Exchange(self._answer), connection)
            )
            self._arrivals.add(arrival)
            arrival.add_done_callback(self._arrivals.discard)
