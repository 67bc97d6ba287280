"""Temporary directories of the course, for the files of brokers and checks.

    /var/tmp/minikafka-course-k3x9a_2b/  one for each kernel or check, locked by it
        tmpq9w8e7r6/                     one for each call of `disk_directory`

A process removes its directory when it exits. If it is killed, the next one does so.
"""

import os
import tempfile
from functools import cache
from pathlib import Path
from typing import Final

from ...testing.directories import locked_directory

PREFIX: Final = "minikafka-course-"
DISK: Final = "/var/tmp"

_directory_in: Final = cache(locked_directory)


def disk_directory() -> Path:
    """Return a new directory on disk, which is removed when the kernel exits."""
    return Path(tempfile.mkdtemp(dir=course_directory()))


def temporary_directory() -> tempfile.TemporaryDirectory[str]:
    """Return a directory for a `with` block. Files that Windows cannot delete yet are left."""
    return tempfile.TemporaryDirectory(dir=course_directory(), ignore_cleanup_errors=True)


def course_directory() -> Path:
    """Return the directory of this process. The first call removes those of killed processes."""
    # Readers should see what `fsync` costs, but many systems keep /tmp in memory.
    # On Windows, DISK is not an absolute path: it names a folder on whichever drive is current.
    has_disk = Path(DISK).is_absolute() and os.access(DISK, os.W_OK)
    use_default = "TMPDIR" in os.environ or not has_disk
    parent = Path(tempfile.gettempdir() if use_default else DISK).absolute()
    if not _directory_in(parent, PREFIX).exists():  # Somebody has cleaned up.
        _directory_in.cache_clear()
    return _directory_in(parent, PREFIX)
