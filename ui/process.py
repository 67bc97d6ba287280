"""Runs the web UI in a process of its own, beside the nodes; see `hosting/side_server.py`."""

from collections.abc import Mapping

from ..hosting.side_server import ServerProcess
from .listener import Listener


class UiProcess(ServerProcess):
    """A child process that serves the web UI on a listener, from `start` to the end of a block."""

    def __init__(self, listener: Listener) -> None:
        super().__init__(__package__ or "", [listener.socket])
        self._listener = listener

    def start(
        self,
        bootstrap_servers: str,
        metrics_address: str = "",
        nodes_url: str = "",
        client_properties: Mapping[str, str] | None = None,
        *,
        is_read_only: bool = False,
    ) -> str:
        """Start the child for this cluster, and return the URL of the page.

        `metrics_address` is HOST:PORT of a node's metrics, which the UI then serves too.
        `nodes_url` is the URL of `testing/cluster_server`, if it controls the nodes.
        `client_properties` has the settings for TLS and SASL, with the names of Java or librdkafka.
        With `is_read_only`, the token in the URL allows no changes.
        """
        settings = {
            "bootstrap_servers": bootstrap_servers,
            "token": self._listener.token,
            "host_names": self._listener.host_names,
            "proxy_host": self._listener.proxy_host,
            "is_read_only": is_read_only,
            "metrics_address": metrics_address,
            "nodes_url": nodes_url,
            "client_properties": dict(client_properties or {}),
        }
        self._launch(settings)
        return self._listener.url
