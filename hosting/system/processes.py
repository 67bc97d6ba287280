"""Starts, pauses, limits and ends processes.

    parent   child = ChildProcess(["-m", "server"], stdin=PIPE)
             child.send_signal(signals.SIGSTOP)
             child.terminate()
    child    on_end_of_input(partial(signal.raise_signal, signal.SIGTERM))

The system closes the child's stdin when the parent exits, even if it is killed. On Windows, which
cannot send SIGTERM, `terminate` closes it too.
"""

import os
import sys
import threading
from collections.abc import Callable
from typing import Final

if sys.platform == "win32":
    from .windows.processes import (
        OUT_OF_TIME,
        OWN_GROUP,
        OWN_SESSION,
        ChildProcess,
        cpu_time_limit,
        current_user,
        kill_group_of,
        lead_group,
        make_pipe_blocking,
        open_shared_socket,
        running_command,
        shell_status,
        trim_heap,
    )
else:
    from .posix.processes import (
        OUT_OF_TIME,
        OWN_GROUP,
        OWN_SESSION,
        ChildProcess,
        cpu_time_limit,
        current_user,
        kill_group_of,
        lead_group,
        make_pipe_blocking,
        open_shared_socket,
        running_command,
        shell_status,
        trim_heap,
    )

__all__ = [
    "CAN_FORK",
    "OUT_OF_TIME",
    "OWN_GROUP",
    "OWN_SESSION",
    "ChildProcess",
    "cpu_time_limit",
    "current_user",
    "kill_group_of",
    "lead_group",
    "make_pipe_blocking",
    "on_end_of_input",
    "open_shared_socket",
    "register_at_fork",
    "running_command",
    "shell_status",
    "trim_heap",
]

CAN_FORK: Final = hasattr(os, "register_at_fork")
"""False on Windows and in a browser."""


def register_at_fork(**hooks: Callable[[], object]) -> None:
    """Call `os.register_at_fork`, on systems that can fork."""
    if sys.platform != "win32" and CAN_FORK:
        os.register_at_fork(**hooks)


def on_end_of_input(callback: Callable[[], object]) -> None:
    """Call a function in another thread when stdin ends. The program gets an empty stdin."""
    # On Windows, a pending read blocks all other uses of stdin, even some imports (cpython#78961).
    from_parent = os.dup(0)
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), 0)

    def wait() -> None:
        os.read(from_parent, 1)
        callback()

    threading.Thread(target=wait, daemon=True).start()
