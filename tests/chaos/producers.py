"""Producers that go on until they are told to stop, whatever happens to the node.

Each is a function that runs in a thread of its own: it takes numbers from its ledger, sends them
with acks=all and settles them, and at the end waits for everything that is under way. All else is
as the client has it by default, except where a test of a hundred kills must not wait.
"""

import asyncio
import threading
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

from minikafka.protocol.records import Record
from minikafka.testing.ledger import Fault, Ledger

from ..support.adapters import LIBRARIES, library

PARTITIONS = 3
IN_FLIGHT = 500
MAX_PADDING_BYTES = 400
RECONNECT_MAX_MS = 200


class Sent(Ledger):
    """The records of one producer; number N goes to partition N % PARTITIONS."""

    def __init__(self, producer: str) -> None:
        # Sizes differ, so that batches end anywhere in a file.
        super().__init__(producer, lambda number: b"." * (number % MAX_PADDING_BYTES))
        self.failures: list[str] = []
        self._room = threading.BoundedSemaphore(IN_FLIGHT)

    def take_number(self) -> int | None:
        """The number of the next record; None if too many are in flight."""
        return self.add() if self._room.acquire(blocking=False) else None

    def settle(self, number: int, error: object) -> None:
        """Note the end of a record, which was acknowledged if there is no error."""
        if error is None:
            self.acknowledge(number)
        else:
            self.failures.append(f"{self.name} {number}: {error}")
        self._room.release()


def faults_of(
    ledgers: Mapping[str, Sent], partitions: Iterable[Iterable[Record]], is_idempotent: bool = True
) -> list[Fault]:
    """Compare all records of all partitions with what the producers know."""
    for index, records in enumerate(partitions):
        for record in records:
            value = record.value or b""
            producer, number, _ = value.decode().split(" ", 2)
            assert int(number) % PARTITIONS == index, f"{producer} {number} in partition {index}"
            ledgers[producer].read(index, [value])
    allowed = () if is_idempotent else ("duplicated", "out of order")
    for each in ledgers.values():
        assert not each.failures, each.failures[:10]
        assert each.acknowledged_count == each.sent_count
    faults = (fault for ledger in ledgers.values() for fault in ledger.faults())
    return [fault for fault in faults if fault.kind not in allowed]


type Produce = Callable[[str, str, Sent, bool, threading.Event], None]
"""(bootstrap, topic, ledger, is_idempotent, stop)"""


def produce(
    name: str,
    bootstrap: str,
    topic: str,
    ledger: Sent,
    is_idempotent: bool,
    stop: threading.Event,
    pause_s: float = 0.0,
    **options: Any,
) -> None:
    """Produce with one of the client libraries, in an event loop of its own.

    After each record, it waits `pause_s` for each one in flight, so a slow cluster gets less load.
    """

    async def run() -> None:
        client = library(name, bootstrap)
        producer = client.new_producer(acks="all", enable_idempotence=is_idempotent, **options)
        async with producer:
            while not stop.is_set():
                if (number := ledger.take_number()) is None:
                    await producer.pause()
                    continue
                settle = partial(ledger.settle, number)
                await producer.send(topic, ledger.value(number), number % PARTITIONS, settle)
                if pause_s:
                    await asyncio.sleep(pause_s * (ledger.sent_count - ledger.acknowledged_count))

    asyncio.run(run())


PRODUCERS: Mapping[str, Produce] = {name: partial(produce, name) for name in LIBRARIES}
IMPATIENT: Mapping[str, Produce] = {
    name: partial(produce, name.removesuffix("-2"), reconnect_backoff_max_ms=RECONNECT_MAX_MS)
    for name in ("confluent", "confluent-2", "kafka-python")
} | {"minikafka": PRODUCERS["minikafka"]}
"""They connect again soon."""
