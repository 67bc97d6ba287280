"""Fails or delays the system calls of a running node, with strace."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from minikafka.testing.broker import Broker

from ..support.waiting import DEADLINE_S

STRACE = shutil.which("strace")
_TRACED = re.compile(r"TracerPid:\t[1-9]")


class Strace:
    """strace on a running node: from here on, some of its system calls fail."""

    def __init__(self, node: Broker, inject: str, path: Path | None = None) -> None:
        assert STRACE is not None
        calls = inject.split(":")[0]
        command = [STRACE, "-f", "-q", "-o", "/dev/null", "-p", str(node.pid)]
        command += ["-e", f"trace={calls}", "-e", f"inject={inject}"]
        command += ["-P", str(path)] if path is not None else []
        self._process = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
        self._wait_until_attached(node)

    def _wait_until_attached(self, node: Broker) -> None:
        """Every thread of the node says who traces it, unless a call has already failed."""
        tasks = Path(f"/proc/{node.pid}/task")
        while node.is_running and not _are_traced(tasks):
            if self._process.poll() is not None and node.is_running:
                _, reason = self._process.communicate()
                pytest.skip(f"strace cannot trace a process here: {reason.strip()}")

    def detach(self) -> None:
        """Let the calls succeed again."""
        self._process.terminate()
        self._process.communicate(timeout=DEADLINE_S)


def _are_traced(tasks: Path) -> bool:
    try:
        return all(_TRACED.search((task / "status").read_text()) for task in tasks.iterdir())
    except FileNotFoundError, ProcessLookupError:
        return False  # A thread has just ended.


needs_strace = pytest.mark.skipif(STRACE is None, reason="strace is not installed")
