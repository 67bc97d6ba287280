"""Keeps root from leaving files in a data directory that the node's own user cannot open.

Operators run commands such as `minikafka log repair`, and sometimes the node itself, as root. What
root creates through this module gets the owner and the group of its directory. If that belongs to
root, as the top of a mounted volume may, the owner of its `meta.properties` counts instead.

The owner of a directory can put links into it, so a file that already exists is never given away.
Neither is anything in a directory that users share, such as /tmp.
"""

import os
import stat
from contextlib import suppress
from typing import TYPE_CHECKING

from ...hosting.system import files as system

if TYPE_CHECKING:
    from pathlib import Path


def open_file(path: str, flags: int, mode: int = 0o666) -> int:
    """Do the same as `os.open`, and give a file that root creates to the node's user."""
    if flags & os.O_CREAT and (owner := _owner_for(path)):
        with suppress(FileExistsError):
            return _give(system.open_file(path, flags | os.O_EXCL, mode), owner)
    return system.open_file(path, flags, mode)


def make_directory(path: str, mode: int = 0o777) -> None:
    """Do the same as `os.mkdir`, and give a directory that root creates to the node's user."""
    system.mkdir(path, mode)
    if owner := _owner_for(path):
        flags = os.O_RDONLY | system.ONLY_DIRECTORY | system.NO_LINK
        os.close(_give(system.open_file(path, flags), owner))


def make_directories(path: Path) -> None:
    """Call `make_directory` for a path and its parents, unless they are directories already."""
    for each in (*reversed(path.parents), path):
        try:
            make_directory(str(each))
        except OSError:
            if not each.is_dir():
                raise


def find_owner(directory: str) -> tuple[int, int] | None:
    """Return the (user id, group id) for the files of a directory; None if root may keep them."""
    try:
        found = os.stat(directory)
        if found.st_mode & stat.S_ISVTX:
            return None
        if found.st_uid == 0:
            found = os.lstat(f"{directory}/meta.properties")
    except OSError:
        return None
    return (found.st_uid, found.st_gid) if found.st_uid else None


def _owner_for(path: str) -> tuple[int, int] | None:
    return find_owner(os.path.dirname(os.path.abspath(path))) if system.is_root() else None


def _give(descriptor: int, owner: tuple[int, int]) -> int:
    # Some containers and network file systems let root write files, but not change their owner.
    with suppress(OSError):
        system.change_owner(descriptor, *owner)
    return descriptor
