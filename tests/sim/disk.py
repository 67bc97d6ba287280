"""A disk in memory that knows which data would survive a power failure.

    process ── write, truncate ──> content      the current data, which all processes read
                                   durable      the data that is certainly on the disk
                                   pending      the operations between the two, in order

The fsync of a file makes its bytes durable, and the fsync of a directory makes creations, renames
and deletions of its names durable. Nothing else makes data durable. A real file system may write
earlier; `crash` simulates this.

After a failed fsync, the pending writes of a file are lost, but its content is unchanged. Linux
does the same, because it marks the pages as clean: a later fsync succeeds without writing them.
Names are in a journal, so they remain pending.

The methods are those of `SystemCalls`, and all paths are absolute. `operations` counts all calls
that change the disk or make data durable; `on_operation` is called after each of them.
"""

import errno
import os
import posixpath
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from minikafka.protocol.primitives import Buffer

from .faults import ANY, NO_FAULT, Fault

BLOCK_BYTES = 4096


class Write(NamedTuple):
    """Bytes written at the end of a file; the broker only appends to files."""

    number: int
    position: int
    data: bytes


class Truncate(NamedTuple):
    """The file was truncated, or extended with zeros."""

    number: int
    size: int


class SetName(NamedTuple):
    """A file or directory was created."""

    number: int
    name: str
    node: Node


class DropName(NamedTuple):
    """A name was removed."""

    number: int
    name: str


class Rename(NamedTuple):
    """A file or directory was renamed, replacing the target; this is atomic."""

    number: int
    source: str
    target: str
    node: Node


class FileNode:
    """A file; `content` is immutable until the first change."""

    __slots__ = ("content", "durable", "is_unreadable", "pending")

    def __init__(self, durable: bytes = b"", *, is_unreadable: bool = False) -> None:
        self.is_unreadable = is_unreadable
        """Whether the file is on bad sectors: reads fail until it is emptied or replaced."""
        self.durable = durable
        self.content: bytes | bytearray = durable
        self.pending: list[Write | Truncate] = []

    def written(self) -> bytearray:
        """Return the content as a bytearray that can be modified."""
        if type(self.content) is bytes:
            self.content = bytearray(self.content)
        return self.content  # type: ignore[return-value] # it is a bytearray now

    def fsync(self) -> None:
        """Make the pending operations durable."""
        if self.pending:
            durable = apply_to_bytes(self.durable, self.pending)
            self.durable = durable
            if durable == self.content:
                self.content = durable
            self.pending = []


class DirectoryNode:
    """A directory with the names of its files and directories."""

    __slots__ = ("content", "durable", "pending")

    def __init__(self, durable: dict[str, Node] | None = None) -> None:
        self.durable = durable if durable is not None else {}
        self.content = dict(self.durable)
        self.pending: list[SetName | DropName | Rename] = []

    def fsync(self) -> None:
        """Make the pending operations durable."""
        if self.pending:
            self.durable = apply_to_names(self.durable, self.pending)
            self.pending = []


type Node = FileNode | DirectoryNode


def apply_to_bytes(durable: bytes, operations: Sequence[Write | Truncate]) -> bytes:
    """Return the bytes of a file after these operations; gaps are filled with zeros."""
    content = bytearray(durable)
    for operation in operations:
        if isinstance(operation, Truncate):
            del content[operation.size :]
            content.extend(bytes(operation.size - len(content)))
        else:
            _, position, data = operation
            content.extend(bytes(max(position - len(content), 0)))
            content[position : position + len(data)] = data
    return bytes(content)


def apply_to_names(
    durable: dict[str, Node], operations: Sequence[SetName | DropName | Rename]
) -> dict[str, Node]:
    """Return the names in a directory after these operations."""
    names = dict(durable)
    for operation in operations:
        match operation:
            case SetName(_, name, node):
                names[name] = node
            case DropName(_, name):
                names.pop(name, None)
            case Rename(_, source, target, node):
                names.pop(source, None)
                names[target] = node
    return names


class Status(NamedTuple):
    """The result of `stat`, with the fields that the broker needs."""

    st_size: int
    st_ino: int
    st_dev: int = 0
    st_nlink: int = 1
    st_ctime_ns: int = 0


class Opened:
    """An open file or directory, by its descriptor."""

    __slots__ = ("locks", "node")

    def __init__(self, node: Node) -> None:
        self.node = node
        self.locks = False


class TooManyOperations(Exception):
    """The program uses the disk more often than expected, probably in an endless loop."""


def _nothing() -> None:
    """The default for `on_operation`."""


class SimulatedDisk:
    """A disk; `fault` selects calls that fail, and `max_operations` limits the operations."""

    keeps_deleted_names = False
    send_to_drive = None

    def __init__(self, root: DirectoryNode | None = None) -> None:
        self.root = root if root is not None else DirectoryNode()
        self.boot = 0
        """The number of crashes with a power failure so far."""
        self.fault: Fault = NO_FAULT
        self.capacity_bytes: int | None = None
        """The size of the volume; None for an endless one."""
        self.on_operation: Callable[[], None] = _nothing
        self.operations = 0
        self.max_operations = 1 << 62
        self._open: dict[int, Opened] = {}
        self._next_descriptor = 1_000_000  # differs from all real descriptors
        self._locked: set[FileNode] = set()
        self._directories: dict[str, DirectoryNode] = {"/": self.root}
        _find_directories(self.root, "", self._directories)

    # Files

    def open(self, path: str, flags: int, mode: int = 0o777) -> int:
        """Open a file or directory and return its descriptor; O_CREAT creates a missing file."""
        self._may_fail("open", path)
        node: Node | None = self._directories.get(path)
        if node is None:
            directory, name = self._parent(path)
            node = directory.content.get(name)
            if node is None:
                if not flags & os.O_CREAT:
                    raise _error(errno.ENOENT, path)
                node = directory.content[name] = FileNode()
                directory.pending.append(SetName(self.operations, name, node))
                self._done()
        elif flags & (os.O_WRONLY | os.O_RDWR):
            raise _error(errno.EISDIR, path)
        self._next_descriptor += 1
        self._open[self._next_descriptor] = Opened(node)
        return self._next_descriptor

    def close(self, descriptor: int) -> None:
        """Close a descriptor and release its lock."""
        opened = self._open.pop(descriptor, None)
        if opened is not None and opened.locks:
            self._locked.discard(opened.node)  # type: ignore[arg-type] # only files are locked

    @property
    def open_count(self) -> int:
        """The number of open descriptors."""
        return len(self._open)

    def end_process(self) -> None:
        """Close all descriptors and release all locks, because the process has ended."""
        self._open.clear()
        self._locked.clear()

    def fstat(self, descriptor: int) -> Status:
        """Return the size of an open file."""
        node = self._file(descriptor)
        return Status(len(node.content), id(node))

    def pread(self, descriptor: int, count: int, position: int) -> bytes:
        """Read bytes of a file."""
        content = self._read(descriptor)
        if position == 0 and count == len(content):
            return bytes(content)
        return bytes(content[position : position + count])

    def preadv(self, descriptor: int, buffers: Sequence[bytearray | memoryview], at: int) -> int:
        """Read into a single buffer."""
        (buffer,) = buffers
        content = self._read(descriptor)
        count = max(min(len(buffer), len(content) - at), 0)
        buffer[:count] = memoryview(content)[at : at + count]
        return count

    def writev(self, descriptor: int, chunks: Sequence[Buffer]) -> int:
        """Append the chunks, or only a part of them if the fault requires it."""
        data = b"".join(chunks)
        allowed = self._may_fail("write", room=len(data))
        if allowed is not None:
            data = data[:allowed]
        node = self._file(descriptor)
        if self.capacity_bytes is not None and data:
            free_bytes = self.capacity_bytes - self.used_bytes() + -len(node.content) % BLOCK_BYTES
            if free_bytes <= 0:
                raise _error(errno.ENOSPC, "")
            data = data[:free_bytes]
        content = node.written()
        if data:
            node.pending.append(Write(self.operations, len(content), data))
            content += data
            self._done()
        return len(data)

    def ftruncate(self, descriptor: int, size: int) -> None:
        """Truncate a file, or extend it with zeros."""
        self._may_fail("truncate")
        node = self._file(descriptor)
        node.is_unreadable &= size > 0
        if len(node.content) != size:
            content = node.written()
            del content[size:]
            content.extend(bytes(size - len(content)))
            node.pending.append(Truncate(self.operations, size))
            self._done()

    def fdatasync(self, descriptor: int) -> None:
        """Do the same as fsync."""
        self.fsync(descriptor)

    def fsync(self, descriptor: int) -> None:
        """Make a file's bytes durable, or a directory's names."""
        node = self._open[descriptor].node
        try:
            self._may_fail("fsync")
        except OSError:
            if isinstance(node, FileNode):
                node.pending = []  # Linux does not write these pages again.
            raise
        if node.pending:
            node.fsync()
            self._done()

    def lock(self, descriptor: int) -> None:
        """Lock a file until its descriptor is closed."""
        opened, node = self._open[descriptor], self._file(descriptor)
        if node in self._locked:
            raise BlockingIOError(errno.EAGAIN, "locked")
        self._locked.add(node)
        opened.locks = True

    # Names

    def stat(self, path: str, *, follow_symlinks: bool = True) -> Status:
        """Return the size of a file."""
        directory, name = self._parent(path)
        node = directory.content.get(name)
        if not isinstance(node, FileNode):
            raise _error(errno.ENOENT, path)
        return Status(len(node.content), id(node))

    def isdir(self, path: str) -> bool:
        """Whether a directory exists."""
        return path in self._directories

    def islink(self, path: str) -> bool:
        """This disk has no symbolic links."""
        return False

    def lexists(self, path: str) -> bool:
        """Whether a file or directory exists."""
        if path in self._directories:
            return True
        head, _, name = path.rpartition("/")
        directory = self._directories.get(head or "/")
        return directory is not None and name in directory.content

    def listdir(self, path: str) -> list[str]:
        """Return the names in a directory."""
        self._may_fail("list", path)
        return list(self._directory(path).content)

    def mkdir(self, path: str, mode: int = 0o777) -> None:
        """Create a directory."""
        self._may_fail("mkdir", path)
        directory, name = self._parent(path)
        if name in directory.content:
            raise _error(errno.EEXIST, path)
        made = self._directories[path] = directory.content[name] = DirectoryNode()
        directory.pending.append(SetName(self.operations, name, made))
        self._done()

    def rmdir(self, path: str) -> None:
        """Remove an empty directory."""
        self._may_fail("rmdir", path)
        if self._directory(path).content:
            raise _error(errno.ENOTEMPTY, path)
        self._drop(path)
        del self._directories[path]

    def unlink(self, path: str) -> None:
        """Delete a file."""
        self._may_fail("unlink", path)
        if path in self._directories:
            raise _error(errno.EISDIR, path)
        self._drop(path)

    def replace(self, source: str, target: str) -> None:
        """Rename a file or directory within its parent."""
        self._may_fail("rename", source)
        directory, old_name = self._parent(source)
        other, new_name = self._parent(target)
        if old_name not in directory.content:
            raise _error(errno.ENOENT, source)
        if other is not directory:
            raise _error(errno.EXDEV, target)
        node = directory.content.pop(old_name)
        directory.content[new_name] = node
        directory.pending.append(Rename(self.operations, old_name, new_name, node))
        if isinstance(node, DirectoryNode):
            for path in [each for each in self._directories if f"{each}/".startswith(f"{source}/")]:
                self._directories[target + path[len(source) :]] = self._directories.pop(path)
        self._done()

    # Damage

    def flip_bit(self, path: str, bit: int) -> None:
        """Flip one bit of a durable file, like a defective disk."""
        directory, name = self._parent(path)
        node = directory.content[name]
        if not isinstance(node, FileNode) or node.pending:
            raise _error(errno.EBUSY, path)
        content = bytearray(node.durable)
        content[bit // 8] ^= 1 << bit % 8
        node.durable = node.content = bytes(content)

    def overwrite(self, path: str, content: bytes) -> None:
        """Change a file in place, also for the processes that have opened it."""
        node = self._file_at(path)
        node.durable = node.content = content
        node.pending = []

    def lose(self, path: str) -> None:
        """Remove the name of a file for good; processes that have opened it can still use it."""
        directory, name = self._parent(path)
        directory.fsync()
        del directory.content[name], directory.durable[name]

    def make_unreadable(self, path: str) -> None:
        """Make all reads of a file fail with EIO."""
        self._file_at(path).is_unreadable = True

    # Helpers

    def _read(self, descriptor: int) -> bytes | bytearray:
        self._may_fail("read")
        node = self._file(descriptor)
        if node.is_unreadable:
            raise _error(errno.EIO, "")
        return node.content

    def _file_at(self, path: str) -> FileNode:
        directory, name = self._parent(path)
        node = directory.content.get(name)
        if not isinstance(node, FileNode):
            raise _error(errno.ENOENT, path)
        return node

    def _file(self, descriptor: int) -> FileNode:
        node = self._open[descriptor].node
        if not isinstance(node, FileNode):
            raise _error(errno.EISDIR, "")
        return node

    def _directory(self, path: str) -> DirectoryNode:
        directory = self._directories.get(path)
        if directory is None:
            raise _error(errno.ENOENT, path)
        return directory

    def _parent(self, path: str) -> tuple[DirectoryNode, str]:
        head, _, name = path.rpartition("/")
        return self._directory(head or "/"), name

    def _drop(self, path: str) -> None:
        directory, name = self._parent(path)
        if name not in directory.content:
            raise _error(errno.ENOENT, path)
        del directory.content[name]
        directory.pending.append(DropName(self.operations, name))
        self._done()

    def _may_fail(self, kind: str, path: str = "", room: int = 0) -> int | None:
        """Raise the error of the fault; return the size of a partial write (None: complete)."""
        wanted = self.fault.kind
        return self.fault.strike(path, room) if wanted in (kind, ANY) else None

    def _done(self) -> None:
        self.operations += 1
        if self.operations > self.max_operations:
            raise TooManyOperations(f"more than {self.max_operations} operations")
        self.on_operation()

    def used_bytes(self) -> int:
        """Return the size of all files, in whole blocks."""
        sizes = (len(node.content) for _, node in walk(self.root) if isinstance(node, FileNode))
        return sum(size + -size % BLOCK_BYTES for size in sizes)

    def tree(self) -> dict[str, bytes | None]:
        """Return the content of each path, None for a directory, as a process reads it."""
        return {
            path: bytes(node.content) if isinstance(node, FileNode) else None
            for path, node in walk(self.root)
        }


def walk(root: DirectoryNode, path: str = "") -> Iterator[tuple[str, Node]]:
    """Yield each path below a directory with its node, in order."""
    for name, node in sorted(root.content.items()):
        yield f"{path}/{name}", node
        if isinstance(node, DirectoryNode):
            yield from walk(node, f"{path}/{name}")


def _find_directories(root: DirectoryNode, path: str, found: dict[str, DirectoryNode]) -> None:
    for name, node in root.content.items():
        if isinstance(node, DirectoryNode):
            found[posixpath.join(path or "/", name)] = node
            _find_directories(node, f"{path}/{name}", found)


def _error(number: int, path: str) -> OSError:
    return OSError(number, os.strerror(number), path)
