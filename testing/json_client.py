"""The client of the test ports, see `json_server`.

    answer = client.request("POST", "/clock", {"advance_ms": 1000})

`begin` sends a request and returns a function that waits for the response, so that a caller can
send a request to several nodes at the same time.

The client writes its requests to a socket itself. Libraries that record or mock a test's HTTP
calls, such as VCR.py, replace `HTTPConnection`.
"""

import json
import socket
from collections.abc import Callable, Generator
from contextlib import contextmanager
from http.client import HTTPResponse
from typing import Any, Final
from urllib.parse import quote, urlsplit

TIMEOUT_S: Final = 90.0
"""Longer than the start of a node may take: its error says more than a timeout."""
MIN_ERROR_STATUS: Final = 400


class JsonClient:
    """Sends requests to one URL, and keeps connections open. Threads may share it."""

    def __init__(self, url: str, timeout_s: float = TIMEOUT_S) -> None:
        self.url = url
        self._timeout_s = timeout_s
        self._address = urlsplit(url)
        self._idle: list[socket.socket] = []

    def request(self, method: str, path: str, body: Any = None) -> Any:
        """Return the JSON value of the response; raises ValueError with the server's message."""
        return self.begin(method, path, body)()

    def begin(self, method: str, path: str, body: Any = None) -> Callable[[], Any]:
        """Send a request, and return a function that waits for its response like `request`."""
        address = self._address
        if address.hostname is None or address.port is None:
            raise ConnectionRefusedError("the broker has no test port: pass has_test_port=True")
        content = "" if body is None else json.dumps(body)  # ASCII, so one byte per character.
        request = (
            f"{method} {quote(address.path + path)} HTTP/1.1\r\nHost: {address.netloc}\r\n"
            f"Content-Length: {len(content)}\r\n\r\n{content}"
        )
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = socket.create_connection((address.hostname, address.port), self._timeout_s)
        with closed_on_error(connection):
            connection.sendall(request.encode())

        def finish() -> Any:
            with closed_on_error(connection), HTTPResponse(connection) as response:
                response.begin()
                answer = json.loads(response.read())
            if response.will_close:
                connection.close()
            else:
                self._idle.append(connection)
            if response.status >= MIN_ERROR_STATUS:
                raise ValueError(answer["error"])
            return answer

        return finish

    def close(self) -> None:
        """Close the connections."""
        idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()


@contextmanager
def closed_on_error(connection: socket.socket) -> Generator[None]:
    """Close a connection if its server exits at this moment or does not respond."""
    try:
        yield
    except BaseException:
        connection.close()
        raise
