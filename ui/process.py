"""Runs the web UI in a process of its own, beside a node or a cluster.

    this process   listens ── starts ──> python -m minikafka.ui   serves
                                         stdin: the settings, then nothing until this process ends

So the event loop of a broker does no work for the UI. The system closes the child's stdin when this
process exits, even by SIGKILL, and the child then exits as well.
"""

import json
import subprocess
import sys
from collections.abc import Mapping
from typing import Final, Self

from .listener import Listener

STOP_TIMEOUT_S: Final = 5.0


class UiProcess:
    """A child process that serves the web UI on a listener, from `start` to the end of a block."""

    def __init__(self, listener: Listener) -> None:
        self._listener = listener
        self._process: subprocess.Popen[str] | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        """Stop the child."""
        self._listener.socket.close()
        if self._process is None:
            return
        try:
            self._process.communicate(timeout=STOP_TIMEOUT_S)  # Closes its stdin.
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()

    def start(
        self,
        bootstrap_servers: str,
        metrics_address: str = "",
        nodes_url: str = "",
        client_properties: Mapping[str, str] | None = None,
    ) -> str:
        """Start the child for this cluster, and return the URL of the page.

        `metrics_address` is HOST:PORT of a node's metrics, which the UI then serves too.
        `nodes_url` is the URL of `testing/cluster_server`, if it controls the nodes.
        `client_properties` has the settings for TLS and SASL, with the names of Java or librdkafka.
        """
        number = self._listener.socket.fileno()
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-m", __package__ or "", str(number)],
            stdin=subprocess.PIPE,
            pass_fds=[number],
            process_group=0,  # Ctrl-C reaches the parent only.
            text=True,
        )
        settings = {
            "bootstrap_servers": bootstrap_servers,
            "token": self._listener.token,
            "host_names": self._listener.host_names,
            "metrics_address": metrics_address,
            "nodes_url": nodes_url,
            "client_properties": dict(client_properties or {}),
        }
        self._listener.socket.close()  # So that browsers notice if the child has exited.
        if self._process.stdin is not None:
            self._process.stdin.write(json.dumps(settings) + "\n")
            self._process.stdin.flush()
        return self._listener.url
