"""The errors of records that a program has not seen, for `close` to raise. PURE.

The program has seen the error of a record if it has retrieved the result, or cancelled the wait for
it. It can do so as long as it keeps a delivery of the batch, so such batches are counted only at
the end. Of all others, only the first error and the number of records remain.
"""

import itertools
import weakref
from functools import partial

from .accumulator import BatchDelivery


def is_failure(error: BaseException | None) -> bool:
    """Return whether this exception already tells of a failure, so that none should replace it."""
    return error is not None and not (isinstance(error, SystemExit) and error.code in (None, 0))


class UnseenErrors:
    """Tracks the failed batches of one producer, without keeping them in memory."""

    def __init__(self) -> None:
        """Start without errors."""
        self._numbers = itertools.count()
        self._batches: dict[int, weakref.ref[BatchDelivery]] = {}
        """The failed batches that are still in use, numbered in the order of their failures."""
        self._first: tuple[int, BaseException] | None = None
        self._record_count = 0

    def add(self, batch: BatchDelivery) -> None:
        """Track a batch that has failed."""
        number = next(self._numbers)
        self._batches[number] = weakref.ref(batch)
        batch.on_free = partial(self._count, number)

    def raise_first(self) -> None:
        """Raise the first error that the program has not seen, with the number of such records."""
        for number, batch in self._in_use():
            batch.is_logged = True
            self._count(number, batch)
        if self._first is not None:
            error, self._first = self._first[1], None
            error.add_note(
                f"Records that were not delivered, and whose results the program never checked: "
                f"{self._record_count}"
            )
            raise error.with_traceback(None)

    def log(self) -> None:
        """Log the errors now, because the process may end without freeing their batches."""
        for _, batch in self._in_use():
            batch.log_unseen()

    def _in_use(self) -> list[tuple[int, BatchDelivery]]:
        # The garbage collector may remove an entry at any moment, in any thread.
        found = ((number, reference()) for number, reference in self._batches.copy().items())
        return [(number, batch) for number, batch in found if batch is not None]

    def _count(self, number: int, batch: BatchDelivery) -> None:
        if self._batches.pop(number, None) and batch.error and (count := batch.unseen_count):
            self._record_count += count
            if self._first is None or number < self._first[0]:
                self._first = number, batch.error
