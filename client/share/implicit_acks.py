"""Which records a program has processed, for implicit acknowledgement. PURE.

The records of a caller, the task or thread that asked for them, are

    accepted   when it asks for more, or commits
    released   when it ends, or when the consumer closes

A caller that ends normally may have caught an exception in the middle of a record. Nor does Python
tell an iterator whether `break` or an exception has ended a loop. So a record from a loop is
accepted only when the same loop asks for the next one, or by a commit.
"""

from collections.abc import Callable, Iterator
from typing import Any

from ...protocol.api.share_acknowledge import ACCEPT, RELEASE
from ..record import ShareRecord


class ImplicitAcks:
    """The records that tasks or threads are processing."""

    def __init__(self, has_ended: Callable[[Any], bool]) -> None:
        """`has_ended` tells whether the task or thread of a caller has ended."""
        self._has_ended = has_ended
        self._taken: dict[object, tuple[dict[object, ShareRecord], object]] = {}
        """The records by delivery, and the loop, of each caller."""

    def take(self, caller: object, records: list[ShareRecord], loop: object = None) -> None:
        """Note the records that a caller gets; `loop` stands for its `for` loop, if it has one."""
        earlier, _ = self._taken.get(caller, ({}, None))  # of a call at the same time
        self._taken[caller] = earlier | {_delivery(record): record for record in records}, loop

    def discard(self, record: ShareRecord) -> None:
        """Forget a record that the program has acknowledged itself."""
        delivery = _delivery(record)
        for records, _ in self._taken.values():
            records.pop(delivery, None)

    def commit(self, caller: object) -> Iterator[tuple[ShareRecord, int]]:
        """Like `finish`, for a caller that declares its records processed, even in a loop."""
        _, loop = self._taken.get(caller, (None, None))
        return self.finish(caller, loop)

    def finish(self, caller: object, loop: object = None) -> Iterator[tuple[ShareRecord, int]]:
        """Yield the records of this caller and of those that have ended, with ACCEPT or RELEASE."""
        for each in list(self._taken):
            if each is caller or self._has_ended(each):
                records, their_loop = self._taken.pop(each)
                kind = ACCEPT if each is caller and their_loop in (None, loop) else RELEASE
                yield from ((record, kind) for record in records.values())

    def close(self) -> Iterator[tuple[ShareRecord, int]]:
        """Yield the records of all callers, with RELEASE."""
        while self._taken:
            _, (records, _) = self._taken.popitem()
            yield from ((record, RELEASE) for record in records.values())


def _delivery(record: ShareRecord) -> object:
    """Identify a record, also in the copy that a blocking consumer has deserialized."""
    return record[:3], record.delivery_count
