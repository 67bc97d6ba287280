"""The files and the settings of brokers with the option --secure.

A single broker has its own authority. A cluster has one for all, and runs `minikafka certificate`
for a broker before each start. That is another process because a test may freeze the time of this
one: the dates would be wrong, and `cryptography` would keep freezegun's class for good.
"""

import os
import subprocess
import tempfile
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from ..broker.node.data_dir import SECURITY_DIRECTORY
from ..broker.security.directory import SecurityDirectory
from ..hosting.interpreter import PYTHON_VARIABLES
from ..hosting.layout import HOST
from ..hosting.system.processes import CAN_FORK, ChildProcess
from .forked_process import BrokerFailed, ForkedProcess

TIMEOUT_S: Final = 60.0
_lock = threading.Lock()
"""Only one command may create the authority."""


def files_in(data_dir: Path) -> SecurityDirectory:
    """Return the files of the broker or the cluster with this directory."""
    return SecurityDirectory(data_dir / SECURITY_DIRECTORY)


def equip(cluster_dir: Path, node_dir: Path) -> None:
    """Give a broker its files from the authority of its cluster; raises BrokerFailed."""
    options = f"--authority={files_in(cluster_dir).path}", f"--to={files_in(node_dir).path}"
    with (
        _lock,
        tempfile.TemporaryFile("w+", encoding="utf-8", errors="replace") as errors,
        _start(["certificate", HOST, *options], errors.fileno()) as command,
    ):
        if command.wait(TIMEOUT_S):
            errors.seek(0)
            raise BrokerFailed(errors.read().strip().removeprefix("minikafka: "))


def _start(arguments: Sequence[str], stderr: int) -> ForkedProcess | ChildProcess:
    if CAN_FORK:
        return ForkedProcess(arguments, os.environ, stderr)
    return ChildProcess(
        ["-P", "-m", "minikafka.cli.main", *arguments],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=stderr,
        env={**os.environ, **PYTHON_VARIABLES},
    )


def read_settings(node_dirs: Sequence[Path]) -> dict[str, str]:
    """Return the settings that one of these brokers has written for its clients."""
    for path in (files_in(each).client_properties for each in node_dirs):
        if path.exists():
            lines = path.read_text(encoding="utf-8").removesuffix("\n").split("\n")
            return dict(line.split("=", 1) for line in lines)
    raise ValueError("a secured broker has settings only after its first start: start it")
