"""Runs an HTTP server beside a node or a cluster: the web UI or the Schema Registry.

    this process   listens ── starts ──> python -m PACKAGE   serves
                                         stdin: the settings, then nothing until this process ends

The socket exists before the server does. So a port that is in use is reported at once, and a client
that connects early waits until the server is ready. The event loop of a broker does no work for the
server. The system closes the child's stdin when this process exits, even by SIGKILL, and the child
then exits as well.
"""

import asyncio
import contextlib
import errno
import json
import os
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any, Final, Self

from .addresses import EVERY_INTERFACE, format_address, host_and_port
from .interpreter import PYTHON_VARIABLES
from .system.processes import ChildProcess, on_end_of_input, open_shared_socket
from .system.sockets import new_loop, refuse_shared_port

STOP_TIMEOUT_S: Final = 5.0


class CannotServe(Exception):
    """The server cannot start; the message is one sentence for the user."""


def parse_address(address: str, option: str) -> tuple[str, int]:
    """Return the host and the port in the value of an option; raises CannotServe."""
    try:
        return host_and_port(address, option)
    except ValueError as error:
        raise CannotServe(str(error)) from error


def listen(host: str, port: int, option: str, server: str) -> socket.socket:
    """Return a listening socket; raises CannotServe, with the names of the option and server."""
    try:
        refuse_shared_port(port)
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        return socket.create_server((host, port), family=family)
    except OSError as error:
        reason = error.strerror or str(error)
        if error.errno == errno.EADDRINUSE:
            reason = "another program uses this port"
        raise CannotServe(
            f"cannot listen on {format_address(host, port)} for {server}: {reason}; choose "
            f"another address with {option} HOST:PORT"
        ) from error


def host_in_url(host: str) -> str:
    """Return the host by which clients reach a socket that listens on this one."""
    return socket.gethostname() if host in EVERY_INTERFACE else host


class ServerProcess:
    """A child process that serves listening sockets, from `_launch` to the end of a block."""

    def __init__(self, package: str, listening: Sequence[socket.socket]) -> None:
        self._package, self._listening = package, listening
        self._process: ChildProcess | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        """Stop the child."""
        self._close_sockets()
        if self._process is None:
            return
        # With a timeout, `communicate` would call `time.sleep`, which a test may have replaced.
        timer = threading.Timer(STOP_TIMEOUT_S, self._process.kill)
        timer.start()
        try:
            self._process.communicate()  # Closes its stdin.
        finally:
            timer.cancel()

    def _close_sockets(self) -> None:
        for each in self._listening:
            each.close()

    def _launch(self, settings: Mapping[str, Any]) -> None:
        self._process = ChildProcess(
            ["-P", "-m", self._package],
            sockets=self._listening,
            stdin=subprocess.PIPE,
            env={**os.environ, **PYTHON_VARIABLES},
            encoding="utf-8",
        )
        self._close_sockets()  # So that clients notice if the child has exited.
        if self._process.stdin is not None:
            self._process.stdin.write(json.dumps([settings, *self._process.shared_sockets]) + "\n")
            self._process.stdin.flush()


def run_child(
    serve: Callable[[dict[str, Any], list[socket.socket]], Coroutine[Any, Any, None]],
) -> None:
    """In the child, call `serve` with the settings and the sockets; cancel it when stdin ends."""
    settings, *shared = json.loads(sys.stdin.readline())

    async def serve_until_parent_ends() -> None:
        loop = asyncio.get_running_loop()
        serving = loop.create_task(serve(settings, [open_shared_socket(each) for each in shared]))

        def stop() -> None:
            with contextlib.suppress(RuntimeError):  # The server has ended by itself.
                loop.call_soon_threadsafe(serving.cancel)

        on_end_of_input(stop)
        with contextlib.suppress(asyncio.CancelledError):
            await serving

    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(serve_until_parent_ends())
