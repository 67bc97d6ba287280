"""Files on Linux and macOS, where most calls are those of `os`."""

import sys

assert sys.platform != "win32"

import errno
import fcntl
import os
from collections.abc import Callable
from typing import Any

type Flush = Callable[[int], None]
"""Flushes the file with this descriptor to the disk."""

NO_LINK = os.O_NOFOLLOW
ONLY_DIRECTORY = os.O_DIRECTORY
HAS_DEVICE_NAMES: bool = False
KEEPS_DELETED_NAMES: bool = False
BOOT_ID_PATH: str | None = "/proc/sys/kernel/random/boot_id"
_UNSUPPORTED_ERRORS = frozenset({errno.ENOTSUP, errno.ENOTTY, errno.EINVAL})

open_file = os.open
pread, preadv, writev = os.pread, os.preadv, os.writev
stat, isdir, lexists, listdir = os.stat, os.path.isdir, os.path.lexists, os.listdir
mkdir, rmdir, replace, unlink = os.mkdir, os.rmdir, os.replace, os.unlink


def sync_calls(system: Any = os, controls: Any = fcntl) -> tuple[Flush, Flush, Flush | None]:
    """Return the functions (fdatasync, fsync, send_to_drive) of this platform.

    On macOS `fsync` may leave the bytes in the drive's cache; F_FULLFSYNC flushes that whole cache
    as well. File systems that do not support it, such as network shares, get an `fsync`.
    """
    full_sync = getattr(controls, "F_FULLFSYNC", None)
    if full_sync is None:
        return getattr(system, "fdatasync", system.fsync), system.fsync, None

    def sync(descriptor: int) -> None:
        try:
            controls.fcntl(descriptor, full_sync)
        except OSError as error:
            if error.errno not in _UNSUPPORTED_ERRORS:
                raise
            system.fsync(descriptor)

    return sync, sync, system.fsync


fdatasync, fsync, send_to_drive = sync_calls()


def open_to_read(path: str) -> int:
    """Return the descriptor of a file for which the user may have no write permission."""
    return os.open(path, os.O_RDONLY)


def lock(descriptor: int) -> None:
    """Lock a file exclusively until it is closed, or raise BlockingIOError."""
    fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)


def claim_directory(path: os.PathLike[str]) -> int:
    """Mark a directory as used until this process exits, or closes the returned descriptor.

    Raises BlockingIOError if it is in use already, and other kinds of OSError.
    """
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        lock(descriptor)
    except OSError:
        os.close(descriptor)
        raise
    return descriptor


def volume_space(path: str) -> tuple[int, int]:
    """Return the (total, available) bytes of the file system at `path`."""
    found = os.statvfs(path)
    return found.f_blocks * found.f_frsize, found.f_bavail * found.f_frsize


def extended_path(path: str) -> str:
    """Return a path that `os` and `shutil` accept even if it is long; here, the same one."""
    return path


def allows_other_users(mode: int) -> bool:
    """Return whether the `st_mode` of a file gives access to anyone but its owner."""
    return bool(mode & 0o077)


def is_root() -> bool:
    """Return whether this process may give files to other users."""
    return os.geteuid() == 0


def change_owner(descriptor: int, user_id: int, group_id: int) -> None:
    """Give an open file or directory to another user."""
    os.fchown(descriptor, user_id, group_id)
