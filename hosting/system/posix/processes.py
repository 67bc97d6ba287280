"""Processes on Linux and macOS."""

import sys

assert sys.platform != "win32"

import contextlib
import os
import signal
import socket
import subprocess
from collections.abc import Generator, Mapping, Sequence
from typing import Any, Final

OWN_GROUP: Final[Mapping[str, Any]] = {"process_group": 0}
"""Options of `Popen` with which Ctrl-C reaches the parent only."""
OWN_SESSION: Final[Mapping[str, Any]] = {"start_new_session": True}
"""The same, and Linux gives each session an equal share of the processors (autogroup)."""
OUT_OF_TIME: Final = -signal.SIGVTALRM
"""The exit status of a process that `cpu_time_limit` has ended."""


class ChildProcess(subprocess.Popen[Any]):
    """A process of this Python, which Ctrl-C does not reach.

    On all systems, `send_signal` takes SIGTERM, and SIGKILL, SIGSTOP and SIGCONT of `signals`.
    """

    def __init__(
        self, arguments: Sequence[str], *, sockets: Sequence[socket.socket] = (), **options: Any
    ) -> None:
        """Start `python ARGUMENTS` with the options of `Popen`."""
        numbers = [each.fileno() for each in sockets]
        super().__init__([sys.executable, *arguments], pass_fds=numbers, **OWN_GROUP, **options)
        self.shared_sockets = [str(each) for each in numbers]
        """For each socket, the text with which the child calls `open_shared_socket`."""

    def kill_group(self) -> None:
        """Kill the process and its descendants."""
        kill_group_of(self.pid)


def open_shared_socket(text: str) -> socket.socket:
    """In a `ChildProcess`, return a socket of its parent."""
    return socket.socket(fileno=int(text))


@contextlib.contextmanager
def running_command(
    command: Sequence[str], environment: Mapping[str, str]
) -> Generator[subprocess.Popen[bytes]]:
    """Start a user's command as a shell does; the block waits for it. Raises OSError."""
    yield subprocess.Popen(command, env=environment)


def shell_status(returncode: int) -> int:
    """Return the status with which to exit after such a command: 128 + N if signal N ended it."""
    return returncode if returncode >= 0 else 128 - returncode


@contextlib.contextmanager
def cpu_time_limit(limit_s: float) -> Generator[None]:
    """End this process with OUT_OF_TIME if a block computes for too long, even in C code."""
    signal.setitimer(signal.ITIMER_VIRTUAL, limit_s)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)


def trim_heap() -> None:
    """Return freed memory to the operating system, where the C library is glibc."""
    try:
        import ctypes  # Imported on use, for a fast start.
    except OSError, ImportError:  # No file descriptor is free, or Python was built without it.
        return
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None)
    if trim is not None:
        trim(0)


def lead_group() -> None:
    """Put this process and its future descendants into a group, which Ctrl-C does not reach."""
    with contextlib.suppress(PermissionError):  # It leads a group already.
        os.setsid()


def kill_group_of(pid: int) -> None:
    """Kill the group of this process, or of one that was killed, after its `lead_group`."""
    with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS refuses for zombies.
        os.killpg(pid, signal.SIGKILL)


def current_user() -> str:
    """Return the user of this process, for a message. In a container, it may have no name."""
    return str(os.getuid())


def make_pipe_blocking(descriptor: int) -> None:
    """Let reads and writes of a pipe wait again, after an event loop has changed that."""
    os.set_blocking(descriptor, True)
