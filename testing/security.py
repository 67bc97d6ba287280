"""The files and the settings of brokers with the option --secure.

A single broker has its own authority. A cluster has one for all, and gives each broker its files
before each start, as `minikafka certificate` does for other machines.
"""

import os
import tempfile
import threading
from collections.abc import Sequence
from pathlib import Path

from ..broker.data_dir import SECURITY_DIRECTORY
from ..broker.options import ConfigError
from ..broker.process import WallClock
from ..broker.security.directory import SecurityDirectory
from .forked_process import BrokerFailed
from .ports import HOST

_lock = threading.Lock()


class _FileClock(WallClock):
    """The time of the file system, which is that of the brokers even if a test freezes its own."""

    def now_ms(self) -> int:
        with tempfile.TemporaryFile() as file:
            return os.fstat(file.fileno()).st_mtime_ns // 1_000_000


def files_in(data_dir: Path) -> SecurityDirectory:
    """Return the files of the broker or the cluster with this directory."""
    return SecurityDirectory(data_dir / SECURITY_DIRECTORY, _FileClock())


def equip(cluster_dir: Path, node_dir: Path) -> None:
    """Give a broker its files from the authority of its cluster; raises BrokerFailed."""
    authority = files_in(cluster_dir)
    try:
        with _lock:
            authority.create()
            authority.equip(files_in(node_dir), [HOST])
    except ConfigError as error:
        raise BrokerFailed(str(error)) from error


def read_settings(node_dirs: Sequence[Path]) -> dict[str, str]:
    """Return the settings that one of these brokers has written for its clients."""
    for path in (files_in(each).client_properties for each in node_dirs):
        if path.exists():
            lines = path.read_text(encoding="utf-8").removesuffix("\n").split("\n")
            return dict(line.split("=", 1) for line in lines)
    raise ValueError("a secured broker has settings only after its first start: start it")
