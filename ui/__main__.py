"""Serves the web UI on an open socket until the parent process ends; see `process`."""

import socket
from typing import Any

from ..client.options.security import connector_of
from ..client.options.security_options import security_options_of
from ..hosting.side_server import run_child
from .server import Settings, serve


async def _serve(fields: dict[str, Any], listening: list[socket.socket]) -> None:
    connector = connector_of(security_options_of(fields.pop("client_properties")))
    await serve(Settings(**fields, connector=connector), listening[0])


if __name__ == "__main__":
    run_child(_serve)
