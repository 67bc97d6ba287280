"""The calls through which the broker reaches its disk. Tests replace them by a simulated disk."""

import os
from collections.abc import Callable

from ...hosting.system import files as system
from . import ownership

DIRECTORY_MODE = 0o700
FILE_MODE = 0o600
OPEN_FLAGS = os.O_RDWR | os.O_APPEND | system.NO_LINK


class SystemCalls:
    """The system calls that `Files` uses; `hosting/system/files.py` has their rules."""

    __slots__ = ()

    open = staticmethod(ownership.open_file)
    close = staticmethod(os.close)
    fstat = staticmethod(os.fstat)
    pread = staticmethod(system.pread)
    preadv = staticmethod(system.preadv)
    writev = staticmethod(system.writev)
    ftruncate = staticmethod(os.ftruncate)
    fdatasync = staticmethod(system.fdatasync)
    fsync = staticmethod(system.fsync)
    send_to_drive: Callable[[int], None] | None = (
        staticmethod(system.send_to_drive) if system.send_to_drive else None
    )
    lock = staticmethod(system.lock)
    stat = staticmethod(system.stat)
    isdir = staticmethod(system.isdir)
    lexists = staticmethod(system.lexists)
    listdir = staticmethod(system.listdir)
    mkdir = staticmethod(ownership.make_directory)
    rmdir = staticmethod(system.rmdir)
    replace = staticmethod(system.replace)
    unlink = staticmethod(system.unlink)
    keeps_deleted_names = system.KEEPS_DELETED_NAMES

    @staticmethod
    def islink(path: str) -> bool:
        """Return whether `path` is a symbolic link."""
        return os.path.islink(system.extended_path(path))


SYSTEM_CALLS = SystemCalls()
