"""Serves the web UI on an open socket until the parent process ends; see `process`."""

import asyncio
import json
import socket
import sys

from ..client.options.security import connector_of
from ..client.options.security_options import security_options_of
from .server import Settings, serve


async def serve_until_parent_ends(settings: Settings, listening: socket.socket) -> None:
    """Serve until the system closes stdin."""
    loop = asyncio.get_running_loop()
    serving = loop.create_task(serve(settings, listening))

    def stop() -> None:
        loop.remove_reader(sys.stdin)
        serving.cancel()

    loop.add_reader(sys.stdin, stop)
    await serving


if __name__ == "__main__":
    fields = json.loads(sys.stdin.readline())
    connector = connector_of(security_options_of(fields.pop("client_properties")))
    listening = socket.socket(fileno=int(sys.argv[1]))
    asyncio.run(serve_until_parent_ends(Settings(**fields, connector=connector), listening))
