"""The parent's side of `fork_server.py`: brokers that start in a few milliseconds.

    process = ForkedProcess(["serve", ...], environment, stderr)
    process.stdout.readline()
    process.send_signal(SIGTERM)
    process.wait(timeout_s)

The server starts with the first broker, and exits with this process. Brokers are the server's
children, not those of this process, so that `subprocess.Popen` cannot be used.
"""

# This code runs only if CAN_FORK, which the type check for Windows cannot know.
# pyright: reportAttributeAccessIssue=false, reportUnknownArgumentType=false
# pyright: reportUnknownMemberType=false, reportUnknownVariableType=false

import atexit
import functools
import json
import os
import select
import socket
import subprocess
import threading
from collections.abc import Mapping, Sequence
from itertools import count
from pathlib import Path
from typing import Any, Final, Self

from ..hosting.interpreter import PYTHON_VARIABLES
from ..hosting.system.processes import ChildProcess, register_at_fork
from ..hosting.system.signals import SIGKILL
from ..protocol.errors import public
from .directories import process_directory, working_directory

MAX_RESPONSE_BYTES: Final = 1 << 12


@public
class BrokerFailed(Exception):
    """A broker did not start; the message says why."""


class ForkServer:
    """The process that starts brokers."""

    def __init__(self) -> None:
        """Start it, without waiting until it has imported the modules."""
        self._lock = threading.Lock()
        self._numbers = count(1)
        self._control, theirs = socket.socketpair()
        # The server exits when the connection ends, so no fork of this process may keep it open.
        register_at_fork(after_in_child=self._control.close)
        directory = process_directory()
        self._log_file = directory / "fork_server.log"
        with theirs, self._log_file.open("wb") as log:
            self._process = ChildProcess(
                ["-P", "-m", f"{__package__}.fork_server", str(directory)],
                stdin=theirs.fileno(),
                stdout=subprocess.DEVNULL,
                stderr=log,  # An inherited one would stay open after the parent.
                env={**os.environ, **PYTHON_VARIABLES},
            )
        atexit.register(self.close, os.getpid())

    @property
    def pid(self) -> int:
        """The process id."""
        return self._process.pid

    @property
    def is_running(self) -> bool:
        """Whether the process has not exited."""
        return self._process.poll() is None

    def request(self, message: Mapping[str, Any], descriptors: Sequence[int] = ()) -> int:
        """Send a request and return the response. Raises BrokerFailed."""
        with self._lock:
            number = next(self._numbers)
            line = json.dumps({"request": number, **message}).encode() + b"\n"
            try:
                sent = socket.send_fds(self._control, [line], descriptors)
                self._control.sendall(line[sent:])
                while response := self._control.recv(MAX_RESPONSE_BYTES):
                    # A timeout of a test can interrupt a request. Its response comes first.
                    request, result = response.splitlines()[-1].split()
                    if int(request) == number:
                        return int(result)
            except OSError:
                pass  # It has exited.
        raise BrokerFailed(f"the process that starts brokers has exited: {self._last_line()}")

    def close(self, owner: int) -> None:
        """Stop all brokers, and wait until that is done. Does nothing in a fork of the owner."""
        if os.getpid() == owner:
            self._control.close()
            self._process.wait()

    def _last_line(self) -> str:
        """Return the last line that the process has written, which names its error."""
        text = self._log_file.read_text("utf-8", "replace") if self._log_file.exists() else ""
        return text.strip().rpartition("\n")[2] or "it was stopped"


_new_server: Final = functools.cache(ForkServer)
register_at_fork(after_in_child=_new_server.cache_clear)


def fork_server() -> ForkServer:
    """Return the server of this process; start one if there is none, or if it was killed."""
    server = _new_server()
    if not server.is_running:
        _new_server.cache_clear()
        server = _new_server()
    return server


class ForkedProcess:
    """A command of minikafka. Has the methods of `subprocess.Popen` that a `Broker` needs."""

    def __init__(
        self,
        arguments: Sequence[str],
        environment: Mapping[str, str],
        stderr: int,
        directory: Path | None = None,
    ) -> None:
        """Start `minikafka ARGUMENTS` with a file descriptor for its log, in a directory."""
        self._server = fork_server()
        self._lock = threading.Lock()
        self._status: int | None = None
        self._connection, stdin = socket.socketpair()
        """Nothing is sent; each side notices when the other one exits."""
        output, stdout = os.pipe()
        self.stdout = os.fdopen(output, encoding="utf-8", errors="replace")
        message = {
            "arguments": arguments,
            "environment": dict(environment),
            "directory": str(directory or working_directory()),
        }
        try:
            self.pid = self._server.request(message, [stdin.fileno(), stdout, stderr])
        except BaseException:
            self.__exit__()  # A process that starts nevertheless stops again.
            raise
        finally:
            stdin.close()
            os.close(stdout)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self._connection.close()
        self.stdout.close()

    def poll(self) -> int | None:
        """Return the exit status, or minus the signal that ended the process; None if it runs."""
        return self._wait(0)

    def wait(self, timeout: float) -> int:
        """Wait until the process exits, and return its status; raises TimeoutExpired."""
        status = self._wait(timeout)
        if status is None:
            raise subprocess.TimeoutExpired("minikafka", timeout)
        return status

    def send_signal(self, number: int) -> None:
        """Send a signal, unless the process has exited."""
        # After the exit, another process may get the id.
        with self._lock:
            if self._status is None and not self._has_exited(0):
                os.kill(self.pid, number)

    def kill(self) -> None:
        """Send SIGKILL."""
        self.send_signal(SIGKILL)

    def _wait(self, timeout_s: float) -> int | None:
        has_exited = self._has_exited(timeout_s)
        with self._lock:
            if has_exited and self._status is None:
                try:
                    self._status = self._server.request({"wait": self.pid})
                except BrokerFailed:
                    self._status = -SIGKILL  # Unknown: the server was killed.
            return self._status

    def _has_exited(self, timeout_s: float) -> bool:
        poll = select.poll()
        poll.register(self._connection, select.POLLIN)
        return bool(poll.poll(timeout_s * 1000))
