"""Simulated disks that enforce all of Windows' rules for open files; Wine lacks the last one.

- An open file cannot be replaced.
- A deleted file keeps its name until it is closed. Until then, the name cannot be opened, created,
  renamed or deleted, and its directory cannot be removed.
- A directory cannot be renamed while a file in it is open.

Source: Microsoft's FILE_RENAME_INFORMATION and FILE_DISPOSITION_INFORMATION_EX, without POSIX
semantics. A file that moves between directories is durable there at once: the broker promises
nothing after a power failure on Windows.
"""

import errno
import posixpath

from .disk import DirectoryNode, Node, SimulatedDisk, walk


class WslDisk(SimulatedDisk):
    """A Windows drive under Linux, such as /mnt/c: the broker has to find out its rules."""

    def __init__(self, root: DirectoryNode | None = None) -> None:
        super().__init__(root)
        self.violations: list[str] = []
        """The refused calls, except renames of directories, which the broker may try."""
        self._deleted: dict[Node, str] = {}
        self.blocked: dict[str, int] = {}
        """The paths that another program holds, with the error for removing or renaming them."""

    def open(self, path: str, flags: int, mode: int = 0o777) -> int:
        self._refuse_deleted(path)
        return super().open(path, flags, mode)

    def close(self, descriptor: int) -> None:
        super().close(descriptor)
        for node, path in list(self._deleted.items()):
            if not self._is_open(node) and self._deleted.pop(node, None):
                self._drop(path)

    def lexists(self, path: str) -> bool:
        """Ignore case, as far as the broker asks for it."""
        return super().lexists(path) or super().lexists(path.lower())

    def unlink(self, path: str) -> None:
        self._refuse_deleted(path)
        if self._is_open(node := self._find(path)):
            self._deleted[node] = path
        else:
            super().unlink(path)

    def rmdir(self, path: str) -> None:
        self._refuse_blocked(path)
        for name in list(self._directory(path).content):
            self._refuse_deleted(f"{path}/{name}")
        super().rmdir(path)

    def replace(self, source: str, target: str) -> None:
        self._refuse_deleted(source)
        if self._is_open(self._find(target)):
            self._refuse(f"{target} is open")
        node = self._find(source)
        is_blocked = any(f"{each}/".startswith(f"{source}/") for each in self.blocked)
        if isinstance(node, DirectoryNode) and (is_blocked or not self._can_rename(node)):
            raise PermissionError(errno.EACCES, "Permission denied", source)
        self._refuse_blocked(source)
        if node is None or posixpath.dirname(source) == posixpath.dirname(target):
            super().replace(source, target)
            return
        self._may_fail("rename", source)
        directory, name = self._parent(target)
        for each in self._directories.values():
            each.fsync()
        self.lose(source)
        directory.content[name] = directory.durable[name] = node
        self._done()

    def _can_rename(self, directory: DirectoryNode) -> bool:
        return not any(self._is_open(node) for _, node in walk(directory))

    def _find(self, path: str) -> Node | None:
        directory, name = self._parent(path)
        return directory.content.get(name)

    def _is_open(self, node: Node | None) -> bool:
        return any(each.node is node for each in list(self._open.values()))

    def _refuse_blocked(self, path: str) -> None:
        if path in self.blocked:
            raise OSError(self.blocked[path], "another program holds it", path)

    def _refuse_deleted(self, path: str) -> None:
        if path in self._deleted.values():
            self._refuse(f"{path} is deleted, but still open")

    def _refuse(self, reason: str) -> None:
        self.violations.append(reason)
        raise PermissionError(errno.EACCES, reason)


class WindowsDisk(WslDisk):
    """The same drive as `hosting/system/windows/files.py` presents it."""

    keeps_deleted_names = True

    def _can_rename(self, directory: DirectoryNode) -> bool:
        return False
