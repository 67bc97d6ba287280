"""The records that a producer has sent and whose acknowledgement is pending, oldest first.

    add -> [delivery, delivery, delivery] -> count_answered -> acknowledged_count, failed_count

Deliveries are counted in the order of `add`, so the n-th one counted is the n-th record sent,
unless `count_out_of_order` is used. A caller that calls `settle` with a limit bounds the memory.
"""

import asyncio
import contextlib
from collections import deque

from ..errors import KafkaError
from .delivery import Delivery


class InFlight:
    """The pending deliveries of a producer, and the number of acknowledged and failed ones."""

    def __init__(self) -> None:
        self.acknowledged_count = 0
        self.failed_count = 0
        self.first_error: BaseException | None = None
        self.last_error: BaseException | None = None
        self._deliveries: deque[Delivery] = deque()

    @property
    def unanswered_count(self) -> int:
        """The number of records without a response at this moment."""
        return sum(1 for each in self._deliveries if not each.done())

    def add(self, delivery: Delivery) -> None:
        """Add the delivery of a record that was sent."""
        self._deliveries.append(delivery)

    def fail(self, error: BaseException) -> None:
        """Count a record that could not be written."""
        self.failed_count += 1
        self.first_error = self.first_error or error
        self.last_error = error

    def count_answered(self) -> None:
        """Count the oldest records, up to the first without a response."""
        deliveries = self._deliveries
        while deliveries and deliveries[0].done():
            error = deliveries.popleft().exception()
            if error is None:
                self.acknowledged_count += 1
            else:
                self.fail(error)

    def count_out_of_order(self) -> None:
        """Count all records that have a response, also those behind one that still waits."""
        self._deliveries = deque(sorted(self._deliveries, key=Delivery.done, reverse=True))
        self.count_answered()

    async def settle(self, limit: int) -> None:
        """Wait until at most `limit` records are without a response, and count the others."""
        self.count_answered()
        while len(self._deliveries) > limit:
            # Not `await delivery`: Ctrl-C would cancel the record, not only the wait.
            with contextlib.suppress(KafkaError):
                await asyncio.shield(self._deliveries[0])
            self.count_answered()
