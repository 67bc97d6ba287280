"""Checksums of the blocks of a .log file, with which a read verifies many small batches at once.

    .log          | batch | batch | batch | batch |      large batch      | batch | batch |
    blocks        |      64 KiB     |      64 KiB     |      64 KiB     |    the rest     |
    .checksums          CRC-32C           UNKNOWN           UNKNOWN           UNKNOWN

The file has four bytes for each block, big-endian, and no header. A large batch is verified just as
fast by its own checksum, so an append does not spend the time on its blocks.

Invariant: a checksum is computed only from bytes that were just appended or verified as batches.
So a block that matches is intact. One that differs proves nothing, because the checksum may be
damaged or outdated: the caller then verifies the batches.
"""

from ...protocol.crc32c import native_crc32c
from .files import File

ENTRY_BYTES = 4
LARGE_BATCH_BYTES = 8 << 10
UNKNOWN = 0
_BLOCKS_PER_READ = 4
"""Few enough to stay in the CPU's cache between the read and the checksum."""


class BlockChecksums:
    """The checksums of one .log file, which has `size_bytes` so far."""

    __slots__ = ("_block_bytes", "_last", "_room_bytes", "full")

    def __init__(self, block_bytes: int, content: bytes = b"", size_bytes: int = 0) -> None:
        self._block_bytes = block_bytes
        count, rest_bytes = divmod(size_bytes, block_bytes)
        end = count * ENTRY_BYTES
        self.full = bytearray(content[:end].ljust(end, b"\0"))
        """The entries of the full blocks."""
        self._room_bytes: int = block_bytes - rest_bytes
        saved = int.from_bytes(content[end : end + ENTRY_BYTES])
        self._last = (saved or None) if rest_bytes else 0
        """The checksum of the block that is being filled; None if it is unknown."""

    def __bytes__(self) -> bytes:
        """Return the content of the file."""
        return bytes(self.full) + (self._last or UNKNOWN).to_bytes(ENTRY_BYTES)

    @property
    def are_useful(self) -> bool:
        """Whether a full block has a checksum. Otherwise they get no file."""
        return self.full.count(0) < len(self.full)

    def add(self, data: memoryview) -> None:
        """Include the next bytes of the file."""
        while len(data) >= (room_bytes := self._room_bytes):
            last = UNKNOWN if self._last is None else native_crc32c(data[:room_bytes], self._last)
            self.full += last.to_bytes(ENTRY_BYTES)
            data, self._last, self._room_bytes = data[room_bytes:], 0, self._block_bytes
        self._room_bytes = room_bytes - len(data)
        if self._last is not None:
            self._last = native_crc32c(data, self._last)

    def skip(self, size_bytes: int) -> None:
        """Leave the blocks with the next bytes of the file unknown."""
        block_bytes = self._block_bytes
        count, rest_bytes = divmod(block_bytes - self._room_bytes + size_bytes, block_bytes)
        self.full += bytes(count * ENTRY_BYTES)
        self._last, self._room_bytes = None if rest_bytes else 0, block_bytes - rest_bytes

    def truncated(self, size_bytes: int) -> BlockChecksums:
        """Return the checksums that are left when the file is cut to this size."""
        kept = self.full[: size_bytes // self._block_bytes * ENTRY_BYTES]
        return BlockChecksums(self._block_bytes, bytes(kept), size_bytes)

    def match(self, file: File, position: int, end_position: int) -> bool:
        """Return whether all blocks with bytes between two positions are known and unchanged."""
        block_bytes = self._block_bytes
        blocks = range(position // block_bytes, (end_position - 1) // block_bytes + 1)
        if not all(map(self._checksum, blocks)):
            return False
        buffer = memoryview(bytearray(min(len(blocks), _BLOCKS_PER_READ) * block_bytes))
        data = buffer[:0]
        for block in blocks:
            if not data:
                wanted = buffer[: (blocks.stop - block) * block_bytes]
                data = buffer[: file.pread_into(wanted, block * block_bytes)]
            if native_crc32c(data[:block_bytes], 0) != self._checksum(block):
                return False
            data = data[block_bytes:]
        return True

    def _checksum(self, block: int) -> int:
        start = block * ENTRY_BYTES
        if start == len(self.full):
            return self._last or UNKNOWN
        return int.from_bytes(self.full[start : start + ENTRY_BYTES])
