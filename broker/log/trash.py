"""Deleting open files and renaming their directories on a Windows drive, which allows neither.

Responses, flushes and the cleaner may still hold the files of a deleted segment or topic. Waiting
for them would stall other topics. So a data directory on such a drive gets one more directory:

    trash-delete/3f9c….gone           a deleted file. It may keep its name until it is closed, and
                                      here that blocks neither a new file nor `rmdir`
    trash-delete/orders-0.0-delete    a note that contains "orders-0", while the files of that
                                      directory are moved one by one to `orders-0.0-delete`

Whoever locks the data directory next completes the noted moves, and empties the trash. So a move is
atomic if the process is killed. It is not flushed, and therefore not atomic if the power fails.

Another program can get in the way of a move, without any fault of the disk. If it holds the old
directory, as a terminal does, that directory stays behind empty. If it holds a file, the move is
undone. In both cases, no records are separated from the topic id in their directory.
"""

import errno
import os
from collections.abc import Generator
from contextlib import contextmanager, suppress

from .system_calls import DIRECTORY_MODE, FILE_MODE, OPEN_FLAGS, SystemCalls

TRASH = "trash-delete"
GONE_ENDING = ".gone"
TRIAL_NAME = "trial-deletion.tmp"


class FileInUse(OSError):
    """A directory keeps its name and its files, because another program holds one of them."""


class Trash:
    """The trash of a data directory, which is created on use. The methods raise OSError."""

    def __init__(self, calls: SystemCalls, data_dir: str) -> None:
        self._calls = calls
        self.data_dir = data_dir
        self._path = f"{self.data_dir}/{TRASH}"

    def is_needed(self, lock_name: str) -> bool:
        """Return whether deleted files keep their names on this disk while they are open."""
        calls = self._calls
        if calls.keeps_deleted_names:
            return True
        # Under Linux, only a disk that ignores case is likely to be a Windows drive.
        if not calls.lexists(f"{self.data_dir}/{lock_name.upper()}"):
            return False
        path = f"{self.data_dir}/{TRIAL_NAME}"
        with suppress(OSError), self._opened(path):  # A node must start on a full disk too.
            calls.unlink(path)
            return TRIAL_NAME in calls.listdir(self.data_dir)
        return False

    def unlink(self, path: str) -> None:
        """Delete a file, and free its name at once even if it is open."""
        calls = self._calls
        if calls.lexists(path):
            with suppress(OSError):  # The disk is full, or the file is on another one.
                self._ensure_directory(self._path)
                calls.replace(path, gone := f"{self._path}/{os.urandom(8).hex()}{GONE_ENDING}")
                path = gone
        calls.unlink(path)

    def move_directory(self, source: str, target: str) -> None:
        """Give a directory of the data directory an unused name, by moving each of its files.

        Raises FileInUse if one of them cannot be moved.
        """
        self._ensure_directory(self._path)
        self._calls.mkdir(f"{self.data_dir}/{target}", DIRECTORY_MODE)
        self._write_note(source, target)
        try:
            self._complete_move(source, target)
        except FileInUse:
            raise
        except OSError as error:
            # The node must stop, even if the disk is only full. If it used the old name again, its
            # next start would move the new files.
            raise OSError(errno.EIO, error.strerror) from error

    def empty(self) -> None:
        """Complete the moves and deletions of a process that was killed, and remove the trash."""
        calls = self._calls
        if not self._is_directory(self._path):
            return
        for name in calls.listdir(self._path):
            if name.endswith(GONE_ENDING):
                with suppress(OSError):  # Another program still has it open.
                    calls.unlink(f"{self._path}/{name}")
            else:
                self._resume_move(name)
        with suppress(OSError):
            calls.rmdir(self._path)

    def _resume_move(self, target: str) -> None:
        source = self._read_note(target)
        names = self._calls.listdir(self.data_dir)
        if all(
            name in names and self._is_directory(f"{self.data_dir}/{name}")
            for name in (source, target)
        ):
            with suppress(FileInUse):
                self._complete_move(source, target)
        else:  # The move had not begun, or it had ended.
            self.unlink(f"{self._path}/{target}")

    def _complete_move(self, source: str, target: str) -> None:
        old, new = f"{self.data_dir}/{source}", f"{self.data_dir}/{target}"
        note = f"{self._path}/{target}"
        try:
            self._move_files(old, new)
        except PermissionError as error:
            self._move_files(new, old)
            self.unlink(note)
            raise FileInUse(errno.EBUSY, "another program uses a file in it") from error
        self.unlink(note)

    def _move_files(self, source: str, target: str) -> None:
        calls = self._calls
        # The topic id goes last, as in `Files.remove_directory`, so that no records lack it.
        for name in sorted(calls.listdir(source)):
            old, new = f"{source}/{name}", f"{target}/{name}"
            try:
                calls.replace(old, new)
            except FileNotFoundError:
                continue  # A thread has deleted it.
            except PermissionError:
                if not self._is_directory(old):
                    raise
                self._ensure_directory(new)
                self._move_files(old, new)
        with suppress(OSError):  # Windows has several errors for a directory that is in use.
            calls.rmdir(source)

    def _write_note(self, source: str, target: str) -> None:
        with self._opened(f"{self._path}/{target}") as note:
            self._calls.ftruncate(note, 0)
            self._calls.writev(note, [f"{source}\n".encode()])

    def _read_note(self, target: str) -> str:
        """Return the name of the source; empty if the note is incomplete."""
        with self._opened(f"{self._path}/{target}") as note:
            data = self._calls.pread(note, self._calls.fstat(note).st_size, 0)
        return data.decode(errors="replace").rpartition("\n")[0]

    @contextmanager
    def _opened(self, path: str) -> Generator[int]:
        descriptor = self._calls.open(path, OPEN_FLAGS | os.O_CREAT, FILE_MODE)
        try:
            yield descriptor
        finally:
            self._calls.close(descriptor)

    def _is_directory(self, path: str) -> bool:
        """Links do not count: they could lead to files outside the data directory."""
        return self._calls.isdir(path) and not self._calls.islink(path)

    def _ensure_directory(self, path: str) -> None:
        with suppress(FileExistsError):
            self._calls.mkdir(path, DIRECTORY_MODE)
