"""`Worker` with an empty handler, with one that sleeps, and with delayed jobs."""

import asyncio
import time
import uuid
from multiprocessing.connection import Connection
from typing import Any, Final, NamedTuple

from minikafka import Consumer, ConsumerRecord, Tasks, Worker
from minikafka.worker.runners import Concurrency, slots_of

SLEEP_S: Final = 0.010


class Sample(NamedTuple):
    """The clocks of this process, and the number of records that it has handled."""

    wall_s: float
    cpu_s: float
    records: int


def empty(record: ConsumerRecord) -> None:
    """Do nothing."""


async def empty_async(record: ConsumerRecord) -> None:
    """Do nothing."""


def sleep(record: ConsumerRecord) -> None:
    """Block, like a query to a database."""
    time.sleep(SLEEP_S)


async def sleep_async(record: ConsumerRecord) -> None:
    """Wait like an asynchronous query."""
    await asyncio.sleep(SLEEP_S)


def measure(
    pipe: Connection, bootstrap: str, topic: str, concurrency: Concurrency, seconds: float
) -> dict[str, float]:
    """Run each handler for some time; the CPU time is without that of child processes."""

    async def run(handler: Any, seconds: float) -> tuple[float, float, float]:
        """Return records per second, CPU µs per record, and seconds per call."""
        first = last = Sample(0.0, 0.0, 0)

        def is_over(statistics: Any) -> bool:
            nonlocal first, last
            # Threads and processes have started when each could handle two records.
            if statistics.done < 2 * slots_of(concurrency):
                return False
            last = Sample(time.perf_counter(), time.process_time(), statistics.done)
            if not first.records:
                first = last
            return last.wall_s > first.wall_s + seconds and last.records > first.records

        worker = Worker(_consumer(bootstrap, topic), handler, concurrency=concurrency)
        async with worker:
            await worker.run(until=is_over)
        wall_s, cpu_s = last.wall_s - first.wall_s, last.cpu_s - first.cpu_s
        records = last.records - first.records
        return records / wall_s, cpu_s * 1e6 / records, worker.statistics.work.average_ms / 1000

    is_async = isinstance(concurrency, Tasks)
    rate, cpu_us, _ = asyncio.run(run(empty_async if is_async else empty, seconds / 2))
    sleeps, _, call_s = asyncio.run(run(sleep_async if is_async else sleep, seconds))
    return {
        "empty handler, records/s": rate,
        "empty handler, CPU µs per record": cpu_us,
        "handler of 10 ms, % of the time in it": sleeps * call_s / slots_of(concurrency) * 100,
    }


def report_lateness(pipe: Connection, bootstrap: str, topic: str) -> None:
    """Send the seconds since the due time of each job, which is its value."""
    consumer = _consumer(bootstrap, topic)
    Worker(consumer, lambda record: pipe.send(time.time() - float(record.value))).run_forever()


def _consumer(bootstrap: str, topic: str) -> Consumer:
    group = uuid.uuid4().hex
    return Consumer(
        topic, bootstrap_servers=bootstrap, group_id=group, auto_offset_reset="earliest"
    )
