"""The aborted transactions of a log, which readers of committed records need (KIP-98).

`<base offset>.txnindex` lists the aborted transactions whose marker is in the segment, in the order
of the markers. The format is Kafka's: big-endian, without a header, entries of 34 bytes:

    0    int16   version, 0
    2    int64   producer id
    10   int64   first offset of the transaction
    18   int64   last offset: that of its marker
    26   int64   last stable offset after the marker
"""

import struct
from bisect import bisect_left
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from ...protocol.crc32c import crc32c

_ENTRY: Final = struct.Struct(">hqqqq")
_VERSION: Final = 0
_BLOCK: Final = 256
"""Number of entries that a search can skip at once."""


class AbortedTransaction(NamedTuple):
    """An aborted transaction; other transactions were still open at `last_stable_offset`."""

    producer_id: int
    first_offset: int
    last_offset: int
    last_stable_offset: int


class AbortedTransactions:
    """The aborted transactions of one log, in the order of their markers.

    In memory they have the same bytes as their files.
    """

    def __init__(self) -> None:
        self._entries = bytearray()
        self._earliest: dict[int, int] = {}
        """The smallest first offset in each full block that was searched, by its first index."""
        self.has_files = False
        """Whether a segment has a .txnindex file, which must be kept up to date."""

    def __len__(self) -> int:
        return len(self._entries) // _ENTRY.size

    def append(self, transaction: AbortedTransaction) -> None:
        """Add a transaction that ends after all others."""
        self._entries += _ENTRY.pack(_VERSION, *transaction)
        self.has_files = True

    def extend(self, content: bytes) -> None:
        """Add the entries of a .txnindex file, which end after all others."""
        self._entries += content
        self.has_files |= bool(content)

    def each_between(self, start_offset: int, end_offset: int) -> Iterator[AbortedTransaction]:
        """Yield what `between` returns, but look up only a few transactions at a time."""
        offset, min_first_offset = start_offset, 0
        while offset < end_offset:
            stop = min(self.end_after(offset, _BLOCK) or end_offset, end_offset)
            found = self.between(offset, stop)
            yield from (each for each in found if each.first_offset >= min_first_offset)
            offset = min_first_offset = stop

    def between(self, start_offset: int, end_offset: int) -> list[AbortedTransaction]:
        """Return the transactions that overlap [start_offset, end_offset), by their first offset.

        All transactions after an entry begin at or after its last stable offset. A long transaction
        holds that offset back, so the search also skips blocks of those that begin too late.
        """
        found: list[AbortedTransaction] = []
        index, count = self._index_of(start_offset), len(self)
        while index < count:
            is_block = index % _BLOCK == 0 and index + _BLOCK <= count
            if is_block and self._earliest_in_block(index) >= end_offset:
                index += _BLOCK - 1
            entry = self._entry(index)
            index += 1
            if entry.first_offset < end_offset:
                found.append(entry)
            if entry.last_stable_offset >= end_offset:
                break
        return sorted(found, key=_first_offset)

    def end_after(self, start_offset: int, count: int) -> int | None:
        """Return the offset after the first `count` markers from `start_offset` on.

        Returns None if there are no more than that. `count` is at least 1.
        """
        index = self._index_of(start_offset) + count
        return self._entry(index - 1).last_offset + 1 if index < len(self) else None

    def truncate_to_end(self, end_offset: int) -> None:
        """Remove the transactions that end at or above `end_offset`."""
        del self._entries[self._index_of(end_offset) * _ENTRY.size :]
        self._earliest.clear()

    def truncate_to_start(self, start_offset: int) -> None:
        """Remove the transactions that end below `start_offset`."""
        del self._entries[: self._index_of(start_offset) * _ENTRY.size]
        self._earliest.clear()

    def replace(self, start_offset: int, end_offset: int, new: bytes) -> None:
        """Replace the transactions that end in [start_offset, end_offset) by encoded ones."""
        first, after = self._index_of(start_offset), self._index_of(end_offset)
        self._entries[first * _ENTRY.size : after * _ENTRY.size] = new
        self.has_files |= bool(new)
        self._earliest.clear()

    def encode(self, start_offset: int, end_offset: int) -> bytes:
        """Return the .txnindex file of the segment with these offsets."""
        first, after = self._index_of(start_offset), self._index_of(end_offset)
        return bytes(self._entries[first * _ENTRY.size : after * _ENTRY.size])

    def checksum(self, start_offset: int, end_offset: int) -> int:
        """Return the CRC-32C of the transactions that end in [start_offset, end_offset)."""
        if not self._entries:
            return 0
        first, after = self._index_of(start_offset), self._index_of(end_offset)
        with memoryview(self._entries) as entries:
            return crc32c(entries[first * _ENTRY.size : after * _ENTRY.size])

    def _index_of(self, offset: int) -> int:
        """Return the index of the first transaction that ends at or above `offset`."""
        return bisect_left(range(len(self)), offset, key=lambda index: self._entry(index)[2])

    def _earliest_in_block(self, index: int) -> int:
        if index not in self._earliest:
            entries = map(self._entry, range(index, index + _BLOCK))
            self._earliest[index] = min(map(_first_offset, entries))
        return self._earliest[index]

    def _entry(self, index: int) -> AbortedTransaction:
        _, *fields = _ENTRY.unpack_from(self._entries, index * _ENTRY.size)
        return AbortedTransaction(*fields)


def _first_offset(transaction: AbortedTransaction) -> int:
    return transaction.first_offset


def encode_aborted(transactions: Iterable[AbortedTransaction]) -> bytes:
    """Return the content of a .txnindex file."""
    return b"".join(_ENTRY.pack(_VERSION, *each) for each in transactions)


def is_sound(data: bytes, start_offset: int = 0, end_offset: int = 2**63) -> bool:
    """Return whether this can be the .txnindex file of a segment; it is empty after a failure."""
    if not data or len(data) % _ENTRY.size:
        return False
    before = start_offset - 1
    for version, _, first_offset, last_offset, _ in _ENTRY.iter_unpack(data):
        if version != _VERSION or not 0 <= first_offset < last_offset > before:
            return False
        before = last_offset
    return before < end_offset


def decode_aborted(data: bytes) -> list[AbortedTransaction] | None:
    """Return the entries of a .txnindex file; None unless it `is_sound`."""
    if not is_sound(data):
        return None
    return [AbortedTransaction(*fields) for _, *fields in _ENTRY.iter_unpack(data)]
