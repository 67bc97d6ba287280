"""The records that a producer has sent and whose acknowledgement is pending, oldest first.

    add -> [delivery, delivery, delivery] -> count_answered -> acknowledged_count, failed_count

Deliveries are counted in the order of `add`, so the n-th one counted is the n-th record sent,
unless `add_span` or `count_out_of_order` is used. `settle` with a limit bounds the memory.
"""

import asyncio
import contextlib
from collections import deque
from itertools import count, repeat

from ..errors import KafkaError
from .bulk import Span
from .delivery import Delivery


class InFlight:
    """The pending deliveries of a producer, and the number of acknowledged and failed ones."""

    def __init__(self) -> None:
        self.acknowledged_count = 0
        self.failed_count = 0
        self.first_error: BaseException | None = None
        self.last_error: BaseException | None = None
        self._entries: deque[Delivery | Span] = deque()
        """The records of a span need a delivery each only if their batch fails or is split."""
        self._count = 0
        """The number of records in these entries."""

    @property
    def unanswered_count(self) -> int:
        """The number of records without a response at this moment."""
        return sum(_count_of(each) for each in self._entries if not each.done())

    def add(self, delivery: Delivery) -> None:
        """Add the delivery of a record that was sent."""
        self._entries.append(delivery)
        self._count += 1

    def add_span(self, span: Span) -> None:
        """Add the records that `send_records` has appended to one batch."""
        self._entries.append(span)
        self._count += len(span.tags)

    def fail(self, error: BaseException) -> None:
        """Count a record that could not be written."""
        self.failed_count += 1
        self.first_error = self.first_error or error
        self.last_error = error

    def count_answered(self) -> None:
        """Count the oldest records, up to the first without a response."""
        entries = self._entries
        while entries and entries[0].done():
            entry = entries.popleft()
            if isinstance(entry, Delivery):
                self._count -= 1
                if (error := entry.exception()) is None:
                    self.acknowledged_count += 1
                else:
                    self.fail(error)
            elif entry.batch.parts or entry.batch.error is not None:
                entries.extendleft(map(entry.delivery, reversed(range(len(entry.tags)))))
            else:
                self._count -= len(entry.tags)
                self.acknowledged_count += len(entry.tags)

    def count_out_of_order(self) -> None:
        """Count all records that have a response, also those behind one that still waits."""
        self._entries = deque(sorted(self._entries, key=lambda each: not each.done()))
        self.count_answered()

    def abandon(self) -> None:
        """Stop waiting for the deliveries of `add`, so that the producer reports none of them."""
        for each in self._entries:
            if isinstance(each, Delivery):
                each.cancel()
        self._entries.clear()
        self._count = 0

    async def settle(self, limit: int) -> None:
        """Wait until at most `limit` records are without a response, and count the others."""
        self.count_answered()
        while self._count > limit:
            # Not `await delivery`: Ctrl-C would cancel the record, not only the wait.
            with contextlib.suppress(KafkaError):
                await asyncio.shield(_pending(self._entries[0]))
            self.count_answered()


def _pending(entry: Delivery | Span) -> Delivery:
    """Return a delivery that is not done yet; for a span, one of its batch."""
    if isinstance(entry, Delivery):
        return entry
    return next(each for each in map(Delivery, repeat(entry.batch), count()) if not each.done())


def _count_of(entry: Delivery | Span) -> int:
    return 1 if isinstance(entry, Delivery) else len(entry.tags)
