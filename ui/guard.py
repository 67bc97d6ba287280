"""Protects the web UI from other websites and from changes by strangers. PURE.

A browser sends requests to any address that a website names, including those of this machine:

    Host            A website can let a name of its own point to 127.0.0.1 (DNS rebinding). The
                    browser then regards the UI as a part of that website. So the Host header must
                    have a name that the website cannot control: `localhost`, an IP address, or a
                    name of this host. The user can also allow the name of one reverse proxy.
    Origin          A request that another website caused names that website here.
    Sec-Fetch-Site  A request for an image or a script has no Origin, but says here that another
                    website caused it. Only links to pages are allowed, not to `/api/`.
    token           A request that changes something needs the token in the URL that the command
                    prints. The token comes after the `#`, which browsers do not send to any server.
                    If the UI has credentials, reading `/api/` needs it too: otherwise every user of
                    this machine could read with them. A browser cannot add a header to a request
                    for Server-Sent Events, so these have the token in their query.
                    Behind a proxy, `/api/` and `/metrics` need it, whatever the Host header says:
                    the other users of a shared server can reach the port without the proxy.
"""

import hmac
from collections.abc import Collection, Mapping
from ipaddress import ip_address
from typing import Final

from ..hosting.addresses import without_port

TOKEN_HEADER: Final = "X-Minikafka-Token"
URL_VARIABLE: Final = "MINIKAFKA_UI_URL"
"""The environment variable with the URL at which a reverse proxy serves the page."""
LOCALHOST: Final = "localhost"
OWN_SITES: Final = ("same-origin", "none")
"""The values of Sec-Fetch-Site for requests of this page, and for addresses that a user enters."""

SECURITY_HEADERS: Final = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
        "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}
"""The headers of every response: only scripts and styles of this server run, in no other page."""


class Guard:
    """Checks the headers of requests."""

    def __init__(
        self,
        token: str,
        host_names: Collection[str] = (),
        *,
        has_credentials: bool = False,
        proxy_host: str = "",
        is_read_only: bool = False,
    ) -> None:
        """`host_names` are further names of this machine; without them, only `localhost` is one.

        `proxy_host` is the name of a reverse proxy, or "". With `is_read_only`, the token allows
        no changes.
        """
        self._token = token.encode()
        self._is_read_only = is_read_only
        self._private_paths = ("/api/",) if has_credentials else ()
        self._host_names = {LOCALHOST, *(name.lower() for name in host_names)}
        if proxy_host:
            self._host_names.add(proxy_host.lower())
            self._private_paths = ("/api/", "/metrics")

    def refusal(self, path: str, headers: Mapping[str, str]) -> str | None:
        """Return why a request may come from another website; None if it is allowed."""
        host = headers.get("Host", "")
        if not self._is_own(host):
            names = ", ".join(sorted(self._host_names))
            return (
                f"this server has the names {names} and its IP addresses, but not {host!r}; if "
                f"that is your own proxy, set the environment variable {URL_VARIABLE} to the "
                "address of this page, and start the web UI again"
            )
        origin = headers.get("Origin")
        if origin is not None and origin.lower() not in _origins(host.lower()):
            return f"this server refuses requests from other websites, such as {origin!r}"
        if path.startswith("/api/") and headers.get("Sec-Fetch-Site", "none") not in OWN_SITES:
            return "this server refuses requests from other websites"
        return None

    def may_write(self, headers: Mapping[str, str]) -> bool:
        """Return whether changes are allowed, and a request has the token that they need."""
        return not self._is_read_only and self._is_token(headers.get(TOKEN_HEADER, ""))

    def why_read_only(self, headers: Mapping[str, str]) -> str | None:
        """Return the code for the reason why a request may change nothing; None if it may."""
        if self.may_write(headers):
            return None
        if self._is_read_only:
            return "READ_ONLY"
        return "OLD_TOKEN" if headers.get(TOKEN_HEADER) else "NO_TOKEN"

    def may_read(self, path: str, headers: Mapping[str, str], query: Mapping[str, str]) -> bool:
        """Return whether a request has the token, or needs none to read this path."""
        if not path.startswith(self._private_paths):
            return True
        return any(map(self._is_token, (headers.get(TOKEN_HEADER, ""), query.get("token", ""))))

    def _is_token(self, text: str) -> bool:
        return hmac.compare_digest(text.encode("utf-8", "surrogateescape"), self._token)

    def _is_own(self, host: str) -> bool:
        name = without_port(host.lower())
        return name in self._host_names or _is_ip(name)


def _origins(host: str) -> tuple[str, str]:
    """Return the origins of the pages of this server; a proxy before it may add HTTPS."""
    return f"http://{host}", f"https://{host}"


def _is_ip(name: str) -> bool:
    try:
        ip_address(name)
    except ValueError:
        return False
    return True
