"""The address of the web UI: a socket that accepts connections, and the token for changes.

http://127.0.0.1:8080/#token=uJ3…
"""

import importlib.util
import secrets
from typing import Final

from ..hosting.installation import how_to_install
from ..transport.addresses import format_address, is_loopback
from ..transport.side_server import CannotServe, host_in_url, listen, parse_address

TOKEN_BYTES: Final = 18


class Listener:
    """A listening socket with the URL of the page."""

    def __init__(self, address: str, option: str, *, is_insecure: bool = False) -> None:
        """Listen on HOST:PORT, the value of `option`; port 0 takes a free one.

        Raises CannotServe if that is impossible, if the package for the server is missing, or if
        other machines can reach the address and `is_insecure` does not allow it.
        """
        if importlib.util.find_spec("aiohttp") is None:
            raise CannotServe(f"the web UI needs the package aiohttp: {how_to_install('aiohttp')}")
        host, port = parse_address(address, option)
        if not is_loopback(host) and not is_insecure:
            raise CannotServe(
                f"a web UI on {host} lets other machines read all records without a password; to "
                "allow it, start the web UI with `minikafka ui` and add --insecure-listen"
            )
        self.socket = listen(host, port, option, "the web UI")
        self.token = secrets.token_urlsafe(TOKEN_BYTES)
        self.host_names: list[str] = []
        """The names of this machine in URLs, besides `localhost`."""
        host = host_in_url(host)
        if not is_loopback(host):
            self.host_names.append(host)
        where = format_address(host, self.socket.getsockname()[1])
        self.url = f"http://{where}/#token={self.token}"
