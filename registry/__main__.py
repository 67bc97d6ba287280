"""Serves the registry on open sockets until the parent process ends; see `process`."""

import logging
import socket
from typing import Any

from ..hosting.side_server import run_child
from .server import serve
from .settings import Identity, Settings


async def _serve(fields: dict[str, Any], listening: list[socket.socket]) -> None:
    identity = fields.pop("identity")
    await serve(Settings(**fields, identity=identity and Identity(*identity)), listening)


if __name__ == "__main__":
    logging.basicConfig(format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    run_child(_serve)
