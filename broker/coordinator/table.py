"""The state that a compacted log describes: the newest value of each key. PURE.

    offset   0       1        2        3       4           5            6
    record   a = 1   a = 2    b = 3    a = 4   marker:     marker:      b deleted
                     by T1    by T2            T1 commits  T2 commits
    state    a: 1    a: 1     a: 1     a: 4    a: 4        a: 4, b: 3   a: 4

The records of a transaction are pending until its marker applies or discards them. Then the newest
record of a key counts, not the one whose transaction has ended last: `a` stays 4 when T1 commits.
The reason is compaction, which keeps only the newest record of each key and must not change the
state.
"""

from collections.abc import Iterator, Mapping
from heapq import merge
from typing import Any

NO_PRODUCER_ID = -1
"""Stands for the producer id of a record outside of transactions."""

type Placed[ValueT] = tuple[int, ValueT]
"""A value, and the position of its record in the log."""


class Table[KeyT, ValueT]:
    """The newest value of each key, and the pending values of open transactions.

    Call `add` and `end_transaction` in the order of the log.
    """

    def __init__(self) -> None:
        self._newest: dict[KeyT, Placed[ValueT]] = {}
        self._pending: dict[int, dict[KeyT, Placed[ValueT | None]]] = {}
        """The newest values that each open transaction has written, by producer id."""
        self._end = 0
        """The position of the next record."""

    def add(self, key: KeyT, value: ValueT | None, producer_id: int = NO_PRODUCER_ID) -> None:
        """Add a record; the value None deletes the key.

        `producer_id` is that of the transaction to which the record belongs.
        """
        position, self._end = self._end, self._end + 1
        if producer_id == NO_PRODUCER_ID:
            self._apply(key, value, position)
        else:
            self._pending.setdefault(producer_id, {})[key] = position, value

    def end_transaction(self, producer_id: int, *, is_commit: bool) -> None:
        """Apply or discard the pending values of a producer, if it has any."""
        for key, (position, value) in self._pending.pop(producer_id, {}).items():
            if is_commit:
                self._apply(key, value, position)

    def find(self, key: KeyT) -> ValueT | None:
        """Return the newest value of a key, None if there is none."""
        found = self._newest.get(key)
        return None if found is None else found[1]

    def items(self) -> Iterator[tuple[KeyT, ValueT]]:
        """Return all keys and their newest values."""
        return ((key, value) for key, (_, value) in self._newest.items())

    def pending_keys(self) -> set[KeyT]:
        """Return the keys that open transactions may still change."""
        return {key for values in self._pending.values() for key in values}

    def pending_items(self) -> Iterator[tuple[KeyT, ValueT | None]]:
        """Return the keys and values that open transactions have written."""
        pending = self._pending.values()
        return ((key, value) for values in pending for key, (_, value) in values.items())

    def records(self) -> Iterator[tuple[KeyT, ValueT | None, int]]:
        """Return the arguments with which `add` rebuilds the table, in the order of the log."""

        def in_order(
            producer_id: int, values: Mapping[KeyT, Placed[Any]]
        ) -> Iterator[tuple[int, ValueT | None, KeyT, int]]:
            keys = sorted(values, key=values.__getitem__)
            return ((*values[key], key, producer_id) for key in keys)

        writers = (NO_PRODUCER_ID, self._newest), *self._pending.items()
        found = merge(*(in_order(*each) for each in writers))
        return ((key, value, producer_id) for _, value, key, producer_id in found)

    def _apply(self, key: KeyT, value: ValueT | None, position: int) -> None:
        newest = self._newest.get(key)
        if newest is not None and newest[0] > position:
            return
        if value is not None:
            self._newest[key] = position, value
            return
        self._newest.pop(key, None)
        # The position of the deletion is forgotten, so that earlier pending values must go now.
        for values in self._pending.values():
            if key in values and values[key][0] < position:
                del values[key]
