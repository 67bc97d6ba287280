"""Runs the registry in a process of its own, beside the nodes; see `hosting/side_server.py`."""

from ..hosting.side_server import ServerProcess
from .settings import Listener, Settings


class RegistryProcess(ServerProcess):
    """A child process that serves a registry on a listener, from `start` to the end of a block."""

    def __init__(self, listener: Listener) -> None:
        super().__init__(__package__ or "", listener.sockets)
        self._listener = listener

    def start(self, settings: Settings) -> str:
        """Start the child, and return its URL; raises CannotServe."""
        url = self._listener.url(settings)
        self._launch(settings._asdict() | {"client_properties": dict(settings.client_properties)})
        return url
