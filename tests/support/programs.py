"""The processes of an example application, and the service that it calls."""

import os
import shlex
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import httpx

from .waiting import DEADLINE_S, block_until


class Partner(BaseHTTPRequestHandler):
    """Fails the first call for each number."""

    def do_PUT(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        number = int(self.path.rpartition("/")[2])
        self.server.calls[number] += 1
        self.send_response_only(200 if self.server.calls[number] > 1 else 503)
        self.end_headers()


def kill(process: subprocess.Popen) -> None:
    """SIGKILL for a process and its children."""
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def web_client(url: str) -> httpx.Client:
    """Return a client that reuses no connection: a server may close one just as it is used."""
    limits = httpx.Limits(max_keepalive_connections=0)
    return httpx.Client(base_url=url, timeout=DEADLINE_S, limits=limits)


class Programs:
    """The processes of a web service, with one log and one port."""

    def __init__(self, stack: ExitStack, directory: Path, log: Path, **variables: str) -> None:
        self._stack, self._directory, self.log = stack, directory, log
        self._variables = os.environ | variables | {"PATH": str(Path(sys.executable).parent)}
        self._listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.socket = self._listener.fileno()
        url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"
        self.client = stack.enter_context(web_client(url))

    def start(self, command: str) -> subprocess.Popen:
        with self.log.open("ab") as log:
            process = subprocess.Popen(
                shlex.split(command.replace("uvicorn", f"uvicorn --fd {self.socket}")),
                cwd=self._directory,
                env=self._variables,
                stdout=log,
                stderr=log,
                pass_fds=[self.socket],
                start_new_session=True,
            )
        self._stack.callback(kill, process)
        return process

    def until(self, condition: Callable[[], object]) -> None:
        block_until(condition, lambda: self.log.read_text()[-3000:])
