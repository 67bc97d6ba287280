"""`Worker(exactly_once=True)` with Apache Kafka: its output is written once, whatever happens."""

import asyncio
import os
import uuid
from collections import Counter
from typing import Any

import pytest

from minikafka import (
    Consumer,
    ConsumerRecord,
    NewTopic,
    Pool,
    Processes,
    Producer,
    ProducerRecord,
    Worker,
)

# The name under which another process can import it.
from minikafka.tests.worker.worker_handlers import double
from minikafka.worker.statistics import WorkStatistics

from ..support.agreement import create_topics
from ..support.waiting import DEADLINE_S

COUNT = 400
PARTITIONS = 4


@pytest.fixture
async def topics(apache_kafka) -> tuple[str, str]:
    """Create a topic with COUNT numbered records, and empty ones for the output."""
    source = str(uuid.uuid4())
    bootstrap = apache_kafka.bootstrap_servers
    topics = [NewTopic(source + end, PARTITIONS, 1) for end in ("", "-out", "-doubled")]
    await asyncio.to_thread(create_topics, bootstrap, *topics)
    async with Producer(bootstrap_servers=bootstrap) as producer:
        for number in range(COUNT):
            await producer.send(source, b"%d" % number, key=b"%d" % (number % 50))
    return source, f"{source}-out"


def consumer_of(bootstrap: str, topic: str, **options: Any) -> Consumer:
    return Consumer(
        topic,
        bootstrap_servers=bootstrap,
        isolation_level="read_committed",
        auto_offset_reset="earliest",
        **options,
    )


async def output_of(bootstrap: str, topic: str) -> Counter[bytes]:
    """Return how often each value was written, up to the end of the topic."""
    values: Counter[bytes] = Counter()
    async with consumer_of(bootstrap, topic) as consumer:
        partitions = [(topic, index) for index in range(PARTITIONS)]
        ends = await consumer.end_offsets(partitions)
        while any([await consumer.position(each) < end for each, end in ends.items()]):
            for records in (await consumer.getmany(100)).values():
                values.update(record.value for record in records)
    return values


def group_of(bootstrap: str, source: str) -> Consumer:
    return consumer_of(bootstrap, source, group_id=source, fetch_max_wait_ms=50)


def written(limit: int) -> Any:
    def is_enough(statistics: WorkStatistics) -> bool:
        return statistics.done + statistics.failed >= limit

    return is_enough


async def test_output_is_written_once_although_workers_come_and_go(apache_kafka, topics):
    source, target = topics
    bootstrap = apache_kafka.bootstrap_servers
    handled: Counter[bytes] = Counter()

    async def handle(record: ConsumerRecord) -> ProducerRecord:
        await asyncio.sleep(0)
        handled[record.value] += 1
        if handled[record.value] == 1 and int(record.value) % 10 == 0:
            raise ValueError("fails once")
        return ProducerRecord(target, b"out " + record.value, record.key)

    def new_worker() -> Worker:
        return Worker(
            group_of(bootstrap, source),
            handle,
            exactly_once=True,
            commit_interval_ms=20,
            retry_backoff_ms=1,
        )

    async def work(limit: int) -> None:
        async with new_worker() as worker:
            await worker.run(written(limit))

    async with asyncio.timeout(DEADLINE_S):
        await asyncio.gather(work(50), work(90))
        async with new_worker() as worker:
            rest = asyncio.create_task(worker.run())
            while len(await output_of(bootstrap, target)) < COUNT:
                await asyncio.sleep(0.1)
            worker.stop()
            await rest
    assert await output_of(bootstrap, target) == {b"out %d" % each: 1 for each in range(COUNT)}


async def test_output_of_threads_and_processes(apache_kafka, topics):
    source, target = topics
    bootstrap = apache_kafka.bootstrap_servers

    def several(record: ConsumerRecord) -> list[ProducerRecord]:
        return [ProducerRecord(target, record.value, record.key, partition=0)] * 2

    async with asyncio.timeout(DEADLINE_S):
        consumer = group_of(bootstrap, source)
        async with Worker(consumer, several, concurrency=Pool(2, 4), exactly_once=True) as worker:
            await worker.run(written(COUNT))
        consumer = consumer_of(bootstrap, source, group_id=target)
        async with Worker(consumer, double, concurrency=Processes(1), exactly_once=True) as worker:
            await worker.run(written(COUNT))
    assert await output_of(bootstrap, target) == {b"%d" % each: 2 for each in range(COUNT)}
    assert await output_of(bootstrap, f"{source}-doubled") == {
        b"%d" % (each * 2): 1 for each in range(COUNT)
    }


async def test_a_bad_result_is_a_failure_and_dead_letters_belong_to_the_transaction(
    apache_kafka, topics
):
    source, target = topics
    bootstrap = apache_kafka.bootstrap_servers

    results = {
        0: "text",
        1: ProducerRecord(target, os.urandom(1_100_000)),
        2: ProducerRecord(target, b"too late", timestamp_ms=2**60),
        3: ProducerRecord(target, b"fine"),
    }

    def handle(record: ConsumerRecord) -> Any:
        return results.get(int(record.value))

    consumer = group_of(bootstrap, source)
    worker = Worker(consumer, handle, exactly_once=True, max_attempts=1, dead_letter_topic=target)
    async with asyncio.timeout(DEADLINE_S), worker:
        await worker.run(written(COUNT))
    assert worker.statistics.failed == 3
    assert await output_of(bootstrap, target) == {b"0": 1, b"1": 1, b"2": 1, b"fine": 1}
