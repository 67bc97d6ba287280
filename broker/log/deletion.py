"""Deleting logs and segments in two steps, because deleting a large file takes long.

    orders-0                     ->  orders-0.0-delete                   ->  removed
    00000000000000000000.log     ->  00000000000000000000.log_1.deleted  ->  removed
                                 immediately                             in a thread

Both endings are Kafka's. If the process ends between the two steps, the next start removes the
files and directories with these endings. A directory name is shortened if the ending would make it
longer than file systems allow. Files are numbered because compaction deletes the same name again,
while a response may still hold the earlier file.

Some file systems need free space for a rename. On a full disk, files are therefore removed at once.
"""

import logging
import os
from collections.abc import Sequence

from .files import DirectoryInUse, DiskFull, Files

DELETED_ENDING = "-delete"
MAX_NAME_BYTES = 255

log = logging.getLogger("minikafka.files")


def delete_logs(files: Files, directories: Sequence[str]) -> None:
    """Delete the directories of logs with all their files: rename now, remove in a thread."""
    doomed: list[str] = []
    for directory in directories:
        if files.exists(directory):
            new_name = free_name(files, directory, DELETED_ENDING)
            try:
                files.rename(directory, new_name)
            except DiskFull:
                files.remove_directory(directory)
            except DirectoryInUse as error:
                # It still has its topic id, so no new topic of this name will use its records.
                log.warning("the files of a deleted partition stay on the disk: %s", error)
            else:
                doomed.append(new_name)
    remove_in_background(files, doomed)


def remove_in_background(files: Files, directories: Sequence[str]) -> None:
    """Remove renamed directories in a thread, once their new names are durable.

    Otherwise a crash could leave a partly removed directory under the name of the log.
    """

    def remove() -> None:
        files.flush_now(sorted({os.path.dirname(directory) for directory in directories}))
        for directory in directories:
            files.remove_directory(directory)

    if directories:
        files.in_background(remove)


def delete_file(files: Files, path: str, deleted_path: str, *, is_durable: bool = False) -> None:
    """Delete a file if it exists: rename it to `deleted_path` now, and remove it in a thread.

    Until the directory is flushed, a crash may bring it back. With `is_durable` that happens
    here, before the removal begins: a flush would have to wait for its end.
    """
    is_renamed = files.exists(path)
    try:
        if is_renamed:
            files.rename(path, deleted_path)
    except DiskFull:
        is_renamed = False
        files.unlink(path)
    if is_durable:
        files.fsync_directory(os.path.dirname(path))
    if is_renamed:
        files.in_background(lambda: files.unlink(deleted_path))


def free_name(files: Files, directory: str, ending: str) -> str:
    """Return an unused name with this ending for the directory of a log that is set aside.

    There may be an earlier log of the same name.
    """
    name = os.path.basename(directory)
    number = 0
    while True:
        numbered = f".{number}{ending}"
        path = directory.removesuffix(name) + name[: MAX_NAME_BYTES - len(numbered)] + numbered
        if not files.exists(path):
            return path
        number += 1
