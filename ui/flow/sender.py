"""The producer of a run. It sends records at a rate, and many at once in a burst."""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import replace
from itertools import count
from typing import Final, Self

from ...client.errors import KafkaError
from ...client.produce.delivery import Delivery
from ...client.producer import Producer
from ...client.record import ConsumerRecord
from ..reading import ClusterReader
from .ledger import Ledger

BURST_RECORDS: Final = 3000
MAX_BACKLOG: Final = 9000
"""The most records that are unacknowledged or wait in the log. Retention must not reach them."""
TICK_S: Final = 0.2
"""The records of this time are sent together, which keeps the nodes from using much CPU."""
REQUEST_TIMEOUT_MS: Final = 5000
DELIVERY_TIMEOUT_MS: Final = 24 * 3600 * 1000
"""A record waits for a broken cluster for longer than any lecture."""
ID_HEADER: Final = "flow-id"


class _Producer(Producer):
    """Does not create its topic again if a user deletes it: nothing would delete the new one."""

    async def start(self) -> Self:
        self._network_settings = replace(self._network_settings, allow_auto_create_topics=False)
        return await super().start()


class Sender:
    """Sends `rate` records a second to the partitions in turn, and notes them in a ledger."""

    def __init__(self, reader: ClusterReader, topic: str, ledger: Ledger, rate: int) -> None:
        self.rate = rate
        self._topic = topic
        self._ledger = ledger
        self._producer = _Producer(
            bootstrap_servers=reader.bootstrap_servers,
            connector=reader.connector,
            client_id="flow",
            request_timeout_ms=REQUEST_TIMEOUT_MS,
            delivery_timeout_ms=DELIVERY_TIMEOUT_MS,
            max_block_ms=DELIVERY_TIMEOUT_MS,
        )
        self._ids = count()
        self._due = 0.0
        """The number of records for the next tick."""
        self._pending: dict[int, float] = {}
        """The time at which each unacknowledged record was sent, by id, oldest first."""
        self._error: BaseException | None = None

    @property
    def unacknowledged(self) -> int:
        """The number of records for which the producer waits."""
        return len(self._pending)

    @property
    def room(self) -> int:
        """How many more records may be sent before the backlog has reached its limit."""
        return max(MAX_BACKLOG - self._ledger.waiting - len(self._pending) - int(self._due), 0)

    def waited_s(self, now_s: float) -> float:
        """Return for how long the oldest unacknowledged record has waited."""
        return now_s - next(iter(self._pending.values()), now_s)

    def burst(self) -> None:
        """Send BURST_RECORDS with the next tick; raises ValueError if too many records wait."""
        if self.room < BURST_RECORDS:
            raise ValueError(f"at most {MAX_BACKLOG} records may wait: let the members catch up")
        self._due += BURST_RECORDS

    async def run(self, is_paused: Callable[[], bool]) -> None:
        """Send until this task is cancelled; raises KafkaError if a record is refused."""
        loop = asyncio.get_running_loop()
        try:
            await self._producer.start()
            before_s = loop.time()
            while self._error is None:
                await asyncio.sleep(TICK_S)
                now_s = loop.time()
                if not is_paused():
                    self._due += min(self.rate * (now_s - before_s), self.room)
                before_s = now_s
                while self._due >= 1:
                    await self._send(now_s)
            raise self._error
        finally:
            with contextlib.suppress(KafkaError):  # The topic is deleted next, so do not flush.
                await self._producer.close(0)

    async def _send(self, now_s: float) -> None:
        record_id = next(self._ids)
        partition = record_id % len(self._ledger.partitions)
        self._due -= 1
        self._pending[record_id] = now_s
        self._ledger.note_sending(record_id, partition)
        headers = [(ID_HEADER, b"%d" % record_id)]
        delivery = await self._producer.send(self._topic, b"request", None, headers, partition)
        delivery.add_done_callback(lambda _: self._note_response(record_id, delivery))

    def _note_response(self, record_id: int, delivery: Delivery) -> None:
        del self._pending[record_id]
        if (error := delivery.exception()) is None:
            self._ledger.note_acknowledged(record_id, delivery.result().offset)
        else:
            self._error = error


def id_of(record: ConsumerRecord) -> int | None:
    """Return the id of a record; None if another producer has written it."""
    value = dict(record.headers).get(ID_HEADER)
    return int(value) if value and value.isdigit() and len(value) < 20 else None
