"""The address of the web UI: a socket that accepts connections, and the token for changes.

    http://127.0.0.1:8080/#token=uJ3…

The socket exists before the server does. So a port that is in use is reported at once, and a
browser that connects early waits until the server is ready.
"""

import errno
import importlib.util
import secrets
import socket
from typing import Final

from ..installation import how_to_install
from ..transport.addresses import format_address, host_and_port, is_loopback
from ..transport.shared_port import refuse_shared_port

TOKEN_BYTES: Final = 18
_EVERY_INTERFACE: Final = ("0.0.0.0", "::")


class CannotServe(Exception):
    """The web UI cannot start; the message is one sentence for the user."""


class Listener:
    """A listening socket with the URL of the page."""

    def __init__(self, address: str, option: str, *, is_insecure: bool = False) -> None:
        """Listen on HOST:PORT, the value of `option`; port 0 takes a free one.

        Raises CannotServe if that is impossible, if the package for the server is missing, or if
        other machines can reach the address and `is_insecure` does not allow it.
        """
        if importlib.util.find_spec("aiohttp") is None:
            raise CannotServe(f"the web UI needs the package aiohttp: {how_to_install('aiohttp')}")
        try:
            host, port = host_and_port(address, option)
        except ValueError as error:
            raise CannotServe(str(error)) from error
        if not is_loopback(host) and not is_insecure:
            raise CannotServe(
                f"a web UI on {host} lets other machines read all records without a password; to "
                "allow it, start the web UI with `minikafka ui` and add --insecure-listen"
            )
        self.socket = _listen(host, port, option)
        self.token = secrets.token_urlsafe(TOKEN_BYTES)
        self.host_names: list[str] = []
        """The names of this machine in URLs, besides `localhost`."""
        if host in _EVERY_INTERFACE:
            host = socket.gethostname()
        if not is_loopback(host):
            self.host_names.append(host)
        where = format_address(host, self.socket.getsockname()[1])
        self.url = f"http://{where}/#token={self.token}"


def _listen(host: str, port: int, option: str) -> socket.socket:
    try:
        refuse_shared_port(port)
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        return socket.create_server((host, port), family=family)
    except OSError as error:
        reason = error.strerror or str(error)
        if error.errno == errno.EADDRINUSE:
            reason = "another program uses this port"
        raise CannotServe(
            f"cannot listen on {format_address(host, port)} for the web UI: {reason}; choose "
            f"another address with {option} HOST:PORT"
        ) from error
