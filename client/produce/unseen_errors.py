"""The errors of records that a program has not seen, for `flush` and `close` to raise. PURE.

The program has seen the error of a record if it has retrieved the result, or cancelled the wait for
it. It can do so as long as it keeps a delivery of the batch, so such batches are counted only at
the end. Of all others, only the first error and the number of records remain.

Tasks or threads may share a producer. The senders of a failed batch each get its error in their
next flush. Others get it only if no sender is in a flush when the error is counted, because they
may be flushing for a sender that never does, such as a thread of a pool.
"""

import contextlib
import itertools
import weakref
from collections.abc import Generator
from functools import partial
from typing import Final, NamedTuple

from .accumulator import BatchDelivery

_NOTE: Final = "Records that were not delivered, and whose results the program never checked: "


def is_failure(error: BaseException | None) -> bool:
    """Return whether this exception already tells of a failure, so that none should replace it."""
    return error is not None and not (isinstance(error, SystemExit) and error.code in (None, 0))


class _Failure(NamedTuple):
    """The first error of some batches, with its number; and how many records they have."""

    number: int
    error: BaseException
    record_count: int

    def plus(self, other: _Failure | None) -> _Failure:
        if other is None:
            return self
        first = self if self.number < other.number else other
        return first._replace(record_count=self.record_count + other.record_count)


class UnseenErrors:
    """Tracks the failed batches of one producer, without keeping them in memory."""

    def __init__(self) -> None:
        """Start without errors."""
        self._numbers = itertools.count()
        self._batches: dict[int, weakref.ref[BatchDelivery]] = {}
        """The failed batches that are still in use, numbered in the order of their failures."""
        self._for_anyone: _Failure | None = None
        self._for_caller = weakref.WeakKeyDictionary[object, _Failure]()
        self._flushing: list[object] = []

    def add(self, batch: BatchDelivery) -> None:
        """Track a batch that has failed."""
        number = next(self._numbers)
        self._batches[number] = weakref.ref(batch)
        batch.on_free = partial(self._count, number)

    @property
    def has_batches(self) -> bool:
        """Whether the program can still retrieve the error of a failed batch."""
        return bool(self._batches)

    @contextlib.contextmanager
    def flushing(self, caller: object) -> Generator[None]:
        """Note that a task or thread waits for records, and then calls `raise_first`."""
        self._flushing.append(caller)
        try:
            yield
        finally:
            self._flushing.remove(caller)
            if own := self._for_caller.get(caller):  # It has stopped waiting, and may never return.
                self._for_anyone = own.plus(self._for_anyone)
                self._for_caller[caller] = own._replace(record_count=0)

    def raise_first(self, caller: object = None) -> None:
        """Raise the first error that is left for this caller, with the number of such records."""
        for number, batch in self._in_use():
            batch.is_logged = True
            self._count(number, batch)
        failure, self._for_anyone = self._for_anyone, None
        if caller is not None:
            if failure is not None:
                self._leave_for(set(self._flushing) | {caller}, failure)
            failure = self._for_caller.pop(caller, None)
        if failure is not None:
            note = f"{_NOTE}{failure.record_count}"
            if failure.record_count and note not in getattr(failure.error, "__notes__", ()):
                failure.error.add_note(note)
            raise failure.error.with_traceback(None)

    def log(self) -> None:
        """Log the errors now, because the process may end without freeing their batches."""
        for _, batch in self._in_use():
            batch.log_unseen()

    def _in_use(self) -> list[tuple[int, BatchDelivery]]:
        # The garbage collector may remove an entry at any moment, in any thread.
        found = ((number, reference()) for number, reference in self._batches.copy().items())
        return [(number, batch) for number, batch in found if batch is not None]

    def _count(self, number: int, batch: BatchDelivery) -> None:
        count, senders = batch.unseen_count, set(batch.senders)
        if self._batches.pop(number, None) and batch.error and count:
            failure = _Failure(number, batch.error, count)
            if senders.isdisjoint(self._flushing):
                self._for_anyone = failure.plus(self._for_anyone)
                failure = failure._replace(record_count=0)  # They must not be counted twice.
            self._leave_for(senders, failure)

    def _leave_for(self, callers: set[object], failure: _Failure) -> None:
        for each in callers:
            self._for_caller[each] = failure.plus(self._for_caller.get(each))
