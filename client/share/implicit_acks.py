"""Which records a program has processed, for implicit acknowledgement. PURE.

The records of a caller, the task or thread that asked for them, are

    accepted   when it asks for more, or commits
    released   when it ends, or when the consumer closes

A caller that ends normally may have caught an exception in the middle of a record. Nor does Python
tell an iterator whether `break` or an exception has ended a loop. So a record from a loop is
accepted only when the same loop asks for the next one, or by a commit.

A commit during an exception may come from `finally`, after a record has failed. So it *postpones*
the records: the caller's next call accepts them, and so does a `close` without an exception.
"""

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from ...protocol.api.share_acknowledge import ACCEPT, RELEASE
from ..record import ShareRecord


class _Taken(NamedTuple):
    """The records of one caller by delivery, with its loop and the exception that it handled."""

    records: dict[object, ShareRecord]
    loop: object
    error: BaseException | None
    is_postponed: bool = False


class ImplicitAcks:
    """The records that tasks or threads are processing."""

    def __init__(self, has_ended: Callable[[Any], bool]) -> None:
        """`has_ended` tells whether the task or thread of a caller has ended."""
        self._has_ended = has_ended
        self._taken: dict[object, _Taken] = {}

    def take(
        self,
        caller: object,
        records: list[ShareRecord],
        loop: object = None,
        error: BaseException | None = None,
    ) -> None:
        """Note the records that a caller gets, in its `for` loop and while it handles an error."""
        earlier = self._taken[caller].records if caller in self._taken else {}  # of `gather`
        self._taken[caller] = _Taken(earlier | {_delivery(e): e for e in records}, loop, error)

    def discard(self, record: ShareRecord) -> None:
        """Forget a record that the program has acknowledged itself."""
        delivery = _delivery(record)
        for taken in self._taken.values():
            taken.records.pop(delivery, None)

    def commit(
        self, caller: object, error: BaseException | None = None
    ) -> Iterator[tuple[ShareRecord, int]]:
        """Like `finish`, for a caller that declares its records processed, even in a loop."""
        taken = self._taken.get(caller)
        if taken is not None and error is not None and error is not taken.error:
            self._taken[caller] = taken._replace(loop=None, is_postponed=True)
            return self.finish(None)
        return self.finish(caller, taken and taken.loop)

    def finish(self, caller: object, loop: object = None) -> Iterator[tuple[ShareRecord, int]]:
        """Yield the records of this caller and of those that have ended, with ACCEPT or RELEASE."""
        for each in list(self._taken):
            if each is caller or self._has_ended(each):
                records, their_loop, _, _ = self._taken.pop(each)
                kind = ACCEPT if each is caller and their_loop in (None, loop) else RELEASE
                yield from ((record, kind) for record in records.values())

    def close(self, has_failed: Callable[[Any], bool]) -> Iterator[tuple[ShareRecord, int]]:
        """Yield all records with RELEASE, except postponed ones of callers that have not failed."""
        while self._taken:
            caller, taken = self._taken.popitem()
            kind = ACCEPT if taken.is_postponed and not has_failed(caller) else RELEASE
            yield from ((record, kind) for record in taken.records.values())


def _delivery(record: ShareRecord) -> object:
    """Identify a record, also in the copy that a blocking consumer has deserialized."""
    return record[:3], record.delivery_count
