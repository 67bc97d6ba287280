"""The address of the web UI: a socket that accepts connections, and the token for changes.

http://127.0.0.1:8080/#token=uJ3…
https://hub.example/user/kim/proxy/8080/#token=uJ3…     behind a reverse proxy
"""

import importlib.util
import os
import re
import secrets
from typing import Final

from ..hosting.addresses import format_address, is_loopback
from ..hosting.installation import how_to_install
from ..hosting.side_server import CannotServe, host_in_url, listen, parse_address
from .guard import URL_VARIABLE

TOKEN_BYTES: Final = 18
PROXY_URL: Final = re.compile(
    r"https?://(?P<host>[\w.-]+|\[[\da-f:]+\])(:\d+)?(/[^?#{}\s]*)?", re.ASCII | re.IGNORECASE
)


class Listener:
    """A listening socket with the URL of the page."""

    def __init__(self, address: str, option: str, *, is_insecure: bool = False) -> None:
        """Listen on HOST:PORT, the value of `option`; port 0 takes a free one.

        Raises CannotServe if that is impossible, if the package for the server is missing, or if
        other machines can reach the address and `is_insecure` does not allow it. Also raises it
        if MINIKAFKA_UI_URL is set to something other than a URL.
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
        port = self.socket.getsockname()[1]
        page = f"http://{format_address(host, port)}"
        self.proxy_host = ""
        """The host name of the reverse proxy that the user has allowed; "" if there is none."""
        if template := os.environ.get(URL_VARIABLE):
            page = template.replace("{port}", str(port)).rstrip("/")
            if not (parts := PROXY_URL.fullmatch(page)):
                self.socket.close()
                raise CannotServe(
                    f"{URL_VARIABLE} must be a URL without a query or a fragment, such as "
                    f"https://hub.example/user/kim/proxy/{{port}}/, not {template!r}"
                )
            self.proxy_host = parts["host"]
        self.url = f"{page}/#token={self.token}"
