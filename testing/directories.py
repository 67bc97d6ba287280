"""Temporary directories for the data of brokers, which are removed even if the tests are killed.

    /dev/shm/minikafka-test-k3x9a_2b/  one for each process that runs tests, locked by it
        fork_server.log                errors of the process that starts brokers
        tmpq9w8e7r6/                   one for each broker

A process that exits removes its directory. If it is killed, the process that starts its brokers
does so (`fork_server.py`), and otherwise the next process that runs tests, because the directory is
no longer locked.
"""

import atexit
import contextlib
import functools
import os
import re
import shutil
import tempfile
from pathlib import Path
from typing import Final

from ..hosting.system.files import claim_directory, extended_path
from ..hosting.system.processes import register_at_fork

PREFIX: Final = "minikafka-test-"
MEMORY: Final = Path("/dev/shm")
MIN_FREE_BYTES: Final = 1 << 30
"""Containers often have only 64 MiB of shared memory."""


def new_directory() -> Path:
    """Create a directory that is removed when this process exits."""
    return Path(tempfile.mkdtemp(dir=process_directory()))


def remove_directory(directory: Path) -> None:
    """Remove a directory with all that it contains, as far as that is possible."""
    shutil.rmtree(extended_path(str(directory)), ignore_errors=True)


def working_directory() -> Path:
    """Return the working directory, or a temporary one if a test has removed it."""
    try:
        return Path.cwd()
    except FileNotFoundError:
        return process_directory()


def is_temporary(path: str) -> bool:
    """Return whether this path is in a directory that `new_directory` has created."""
    return re.search(rf"/{PREFIX}\w{{8}}/tmp\w{{8}}/", path.replace(os.sep, "/")) is not None


def process_directory() -> Path:
    """Return the directory of this process, or a new one if the tests have removed it."""
    if not _new_process_directory().exists():
        _new_process_directory.cache_clear()
    return _new_process_directory()


@functools.cache
def _new_process_directory() -> Path:
    return locked_directory(location(), PREFIX)


def locked_directory(parent: Path, prefix: str) -> Path:
    """Create a directory that is locked while this process runs, and removed when it exits.

    First remove the directories with this prefix that killed processes have left in `parent`.
    """
    for abandoned in parent.glob(f"{prefix}*"):
        _remove_if_abandoned(abandoned)
    while True:
        directory = Path(tempfile.mkdtemp(prefix=prefix, dir=parent))
        with contextlib.suppress(FileNotFoundError, BlockingIOError):
            lock = claim_directory(directory)
            if directory.exists():  # Another process may have removed it before it was locked.
                atexit.register(_remove_at_exit, directory, lock, os.getpid())
                return directory


register_at_fork(after_in_child=_new_process_directory.cache_clear)


def location() -> Path:
    """Return TMPDIR if it is set, else a file system in memory if there is a large one."""
    # On Windows the path is not absolute, and would name a folder of the current drive.
    has_memory = MEMORY.is_absolute() and os.access(MEMORY, os.W_OK)
    if (
        "TMPDIR" not in os.environ
        and has_memory
        and shutil.disk_usage(MEMORY).free >= MIN_FREE_BYTES
    ):
        return MEMORY
    return Path(tempfile.gettempdir())


def _remove_if_abandoned(directory: Path) -> None:
    with contextlib.suppress(OSError):  # Locked, removed meanwhile, or of another user.
        _remove(directory, claim_directory(directory))


def _remove_at_exit(directory: Path, lock: int, owner: int) -> None:
    """Remove the directory, but not when a fork of its owner exits."""
    if os.getpid() == owner:
        _remove(directory, lock)


def _remove(directory: Path, lock: int) -> None:
    remove_directory(directory)
    with contextlib.suppress(OSError):
        os.close(lock)
        directory.rmdir()  # On Windows, the open lock may have prevented that.
