"""The possible contents of a disk after a crash.

All durable data is present. Each pending operation, on a file or a directory, has its own outcome,
because POSIX guarantees no order between them:

    kept      it reached the disk before the crash
    dropped   it had no effect
    torn      only some sectors of 512 bytes of a write reached the disk; of the last write of a
              file possibly a part of any length. The rest has zeros or its previous content, or is
              beyond the end of the file. Only writes can be torn.

`Way` selects the outcomes: NOTHING and EVERYTHING are the extremes, KILLED keeps the page cache,
PREFIX keeps all operations up to some time, and SUBSET selects the outcomes at random. PAGES
works like the page cache: each page of a file is as it was after any one of its pending writes.
"""

from enum import Enum
from random import Random

from .disk import (
    DirectoryNode,
    DropName,
    FileNode,
    Rename,
    SetName,
    SimulatedDisk,
    Truncate,
    Write,
    apply_to_bytes,
    apply_to_names,
)

SECTOR_BYTES = 512
PAGE_BYTES = 4096
RECENT_OPERATIONS = 24
"""Maximum number of operations that PREFIX drops."""


class Way(Enum):
    """The kind of crash, which determines the pending operations that are kept."""

    NOTHING = "no pending operation is kept"
    EVERYTHING = "all pending operations are kept"
    PREFIX = "pending operations up to some time are kept"
    SUBSET = "some pending operations are kept"
    PAGES = "some pending pages are kept"
    KILLED = "the process is killed, and the page cache is kept"


class Outcomes:
    """Selects the outcome of each pending operation."""

    def __init__(self, way: Way, random: Random, operations: int) -> None:
        self.is_by_page = way is Way.PAGES
        self._way = Way.SUBSET if self.is_by_page else way
        self._random = random
        self._moment = operations - 1
        self._kept = self._torn = 0.0
        if way is Way.PREFIX:
            self._moment = max(operations - 1 - random.randrange(RECENT_OPERATIONS), 0)
        elif self._way is Way.SUBSET:
            self._kept = random.choice((0.2, 0.5, 0.8))
            self._torn = random.choice((0.0, 0.2, 0.5))

    def is_kept(self, number: int) -> bool:
        """Whether an operation is kept."""
        if self._way is Way.SUBSET:
            return self._random.random() < self._kept
        return self._way is Way.EVERYTHING or (self._way is Way.PREFIX and number <= self._moment)

    def is_torn(self, number: int) -> bool:
        """Whether a write is torn; call this before `is_kept`."""
        if self._way is Way.SUBSET:
            return self._random.random() < self._torn
        return self._way is Way.PREFIX and number == self._moment and self._random.random() < 0.7

    def tear(self, write: Write, is_last: bool) -> list[Write]:
        """Return the parts of a torn write that reached the disk."""
        random, number, start, end = self._random, *write[:2], write.position + len(write.data)
        if is_last and random.random() < 0.5:
            pieces = [Write(number, start, write.data[: random.randrange(len(write.data))])]
        else:
            edges = [start, *range(start - start % SECTOR_BYTES + SECTOR_BYTES, end, SECTOR_BYTES)]
            pieces = [
                Write(number, edge, write.data[edge - start : following - start])
                for edge, following in zip(edges, [*edges[1:], end], strict=True)
                if random.random() < 0.5
            ]
        if random.random() < 0.5:
            pieces.append(
                Write(number, end, b"")
            )  # The file size has been updated, without the data.
        return pieces

    def mix_pages(self, node: FileNode) -> bytes:
        """Return a file whose size and pages are each from a random time since its last flush."""
        versions = [node.durable]
        for operation in node.pending:
            versions.append(apply_to_bytes(versions[-1], [operation]))

        def draw() -> bytes:
            return versions[-1] if self._random.random() < 0.5 else self._random.choice(versions)

        size_bytes = len(draw())
        pages = (
            draw()[start : start + PAGE_BYTES].ljust(PAGE_BYTES, b"\0")
            for start in range(0, size_bytes, PAGE_BYTES)
        )
        return b"".join(pages)[:size_bytes]


def crash(disk: SimulatedDisk, way: Way, random: Random) -> SimulatedDisk:
    """Return the disk after this crash; the given disk is not changed."""
    if way is Way.KILLED:
        return _fork(disk)
    outcomes = Outcomes(way, random, disk.operations)
    found = type(disk)(_directory_after(disk.root, outcomes))
    found.boot, found.capacity_bytes = disk.boot + 1, disk.capacity_bytes
    return found


def _directory_after(node: DirectoryNode, outcomes: Outcomes) -> DirectoryNode:
    names = node.durable
    if node.pending:
        names = apply_to_names(
            names, [each for each in node.pending if outcomes.is_kept(each.number)]
        )
    return DirectoryNode(
        {
            name: _file_after(child, outcomes)
            if isinstance(child, FileNode)
            else _directory_after(child, outcomes)
            for name, child in names.items()
        }
    )


def _file_after(node: FileNode, outcomes: Outcomes) -> FileNode:
    if not node.pending:
        return FileNode(node.durable, is_unreadable=node.is_unreadable)
    if outcomes.is_by_page:
        return FileNode(outcomes.mix_pages(node), is_unreadable=node.is_unreadable)
    kept: list[Write | Truncate] = []
    for operation in node.pending:
        if isinstance(operation, Write) and outcomes.is_torn(operation.number):
            kept += outcomes.tear(operation, operation is node.pending[-1])
        elif outcomes.is_kept(operation.number):
            kept.append(operation)
    content = apply_to_bytes(node.durable, kept) if kept else node.durable
    return FileNode(content, is_unreadable=node.is_unreadable)


def _fork(disk: SimulatedDisk) -> SimulatedDisk:
    """Return a copy of the disk, including the pending operations."""
    copies: dict[int, FileNode | DirectoryNode] = {}
    forked = type(disk)(_copy(disk.root, copies))  # type: ignore[arg-type]
    forked.operations, forked.boot = disk.operations, disk.boot
    forked.capacity_bytes = disk.capacity_bytes
    return forked


def _copy(
    node: FileNode | DirectoryNode, copies: dict[int, FileNode | DirectoryNode]
) -> FileNode | DirectoryNode:
    known = copies.get(id(node))
    if known is not None:
        return known
    if isinstance(node, FileNode):
        file = copies[id(node)] = FileNode(node.durable, is_unreadable=node.is_unreadable)
        file.content = node.content if type(node.content) is bytes else bytearray(node.content)
        file.pending = list(node.pending)
        return file
    directory = copies[id(node)] = DirectoryNode()
    directory.durable = {name: _copy(child, copies) for name, child in node.durable.items()}
    directory.content = {name: _copy(child, copies) for name, child in node.content.items()}
    for each in node.pending:
        match each:
            case SetName(number, name, child):
                directory.pending.append(SetName(number, name, _copy(child, copies)))
            case Rename(number, source, target, child):
                directory.pending.append(Rename(number, source, target, _copy(child, copies)))
            case DropName():
                directory.pending.append(each)
    return directory
