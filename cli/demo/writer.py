"""The producer of `minikafka demo`: sends numbered records, and stores the acknowledgements.

The writer can wait at a share of the records until the next event of the demo is due, so that
records are in flight during each event.
"""

import asyncio
from collections.abc import Mapping
from typing import Any, Final

from ...client.produce.in_flight import InFlight
from ...client.producer import Producer
from ...testing.ledger import Ledger
from ..failure import Failure
from ..terminal.progress_reporter import ProgressReporter

TOPIC: Final = "demo"
MAX_IN_FLIGHT: Final = 50_000
IN_FLIGHT_SHARE: Final = 10
"""At most a tenth of the records is in flight, so that a kill also interrupts a short run."""
SETTLE_RECORDS: Final = 500


class Writer:
    """Sends `record_count` records, and enters them into the ledger."""

    def __init__(self, ledger: Ledger, record_count: int, reporter: ProgressReporter) -> None:
        self._ledger = ledger
        self._record_count = record_count
        self._reporter = reporter
        self._in_flight = InFlight()
        self._changed = asyncio.Event()
        """Set for a moment when records were acknowledged, or when `pause_at` was called."""
        self._pause_at_percent = 100

    @property
    def acknowledged_count(self) -> int:
        """The number of records in the ledger as acknowledged."""
        return self._ledger.acknowledged_count

    @property
    def in_flight_count(self) -> int:
        """The number of records without a response at this moment."""
        return self._in_flight.unanswered_count

    async def run(self, options: Mapping[str, Any]) -> None:
        """Send all records with a producer that has these options; raises Failure if one failed."""
        async with Producer(**options) as producer:
            try:
                await self._send_all(producer)
            finally:
                # After Ctrl-C, `close` would log each failure that nobody has looked at.
                self._in_flight.abandon()

    async def _send_all(self, producer: Producer) -> None:
        ledger = self._ledger
        window = min(MAX_IN_FLIGHT, self._record_count // IN_FLIGHT_SHARE)
        for _ in range(self._record_count):
            number = ledger.add()
            self._in_flight.add(await producer.send(TOPIC, ledger.value(number)))
            if number % SETTLE_RECORDS == 0:
                await self._settle(window)
                await self._pause(number)
        await self._settle(0)

    async def wait_for(self, percent: int) -> None:
        """Wait until this share of the records is acknowledged."""
        while self.acknowledged_count * 100 < self._record_count * percent:
            await self._changed.wait()

    def pause_at(self, percent: int) -> None:
        """Send only this share of the records until the next call."""
        self._pause_at_percent = percent
        self._notify()

    def update_ledger(self) -> None:
        """Enter new acknowledgements into the ledger; records are acknowledged in their order."""
        self._in_flight.count_answered()
        if self._in_flight.first_error is not None:
            raise Failure(f"the producer gave up: {self._in_flight.first_error}")
        for number in range(self._ledger.acknowledged_count, self._in_flight.acknowledged_count):
            self._ledger.acknowledge(number)

    async def _settle(self, in_flight_limit: int) -> None:
        """Wait until at most `in_flight_limit` records are in flight, and update the ledger."""
        await self._in_flight.settle(in_flight_limit)
        self.update_ledger()
        self._reporter.progress("records written", self.acknowledged_count, self._record_count)
        self._notify()

    async def _pause(self, number: int) -> None:
        if self._is_paused(number):
            await self._settle(0)
        while self._is_paused(number):
            await self._changed.wait()

    def _is_paused(self, number: int) -> bool:
        return number * 100 >= self._record_count * self._pause_at_percent

    def _notify(self) -> None:
        """Wake all tasks that wait for a change."""
        self._changed.set()
        self._changed.clear()
