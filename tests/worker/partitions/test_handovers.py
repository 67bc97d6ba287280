"""In a cooperative group, a long job delays no other, and no job runs twice."""

import asyncio
import uuid

import pytest

from minikafka import ConsumerRecord, NewTopic, Producer, Tasks, TopicPartition, Worker
from minikafka.worker.partitions.handovers import Handovers
from minikafka.worker.partitions.ledger import WorkLedger

from ...support.waiting import DEADLINE_S, until
from ..workers import consumer_of

P0, P1 = TopicPartition("t", 0), TopicPartition("t", 1)


def start(ledger: WorkLedger, offset: int):
    ledger.admit(P0, [ConsumerRecord("t", 0, offset, -1, 0, None, b"", (), 0)], 0)
    return ledger.take()


def test_each_handler_gets_the_timeout_once():
    ledger = WorkLedger(5, 10)
    handovers = Handovers(ledger, 10)
    start(ledger, 0)
    handovers.update([P0, P1], 0)
    assert (handovers.closed, handovers.ready) == ({P1}, {P1})
    later = start(ledger, 1)
    handovers.update([P0], 10)
    assert (handovers.closed, handovers.ready) == ({P0}, set())
    ledger.done(later)
    handovers.update([P0], 11)
    assert handovers.ready == {P0}
    handovers.update([], 12)  # Another rebalance lets the worker keep it.
    assert (handovers.closed, handovers.ready) == (set(), set())


def test_partitions_that_move_together_are_served_until_the_last_job_ends():
    ledger = WorkLedger(5, 10)
    handovers = Handovers(ledger, 10, together=True)
    work = start(ledger, 0)
    handovers.update([P0, P1], 0)
    assert (handovers.closed, handovers.ready) == (set(), set())
    ledger.done(work)
    handovers.update([P0, P1], 1)
    assert handovers.ready == {P0, P1}


@pytest.mark.long_except("consumer", "exactly once")
@pytest.mark.parametrize(
    ("options", "exactly_once"),
    [
        ({"partition_assignment_strategy": "cooperative-sticky"}, False),
        ({"group_protocol": "consumer"}, False),
        ({"group_protocol": "consumer", "isolation_level": "read_committed"}, True),
    ],
    ids=["classic", "consumer", "exactly once"],
)
async def test_a_worker_serves_all_its_partitions_until_the_long_jobs_end(
    shared_broker, admin, options, exactly_once
):
    topic, calls, may_end = str(uuid.uuid4()), [], asyncio.Event()
    await admin.create_topics([NewTopic(topic, 3, 1)])

    async def handle(record: ConsumerRecord) -> None:
        calls.append((record.partition, record.offset))
        if record.value == b"long":
            await may_end.wait()

    async def send(value: bytes) -> None:
        count = len(calls) + 3
        for partition in range(3):
            await producer.send(topic, value, partition=partition)
        await until(lambda: len(calls) >= count)

    # With the consumer protocol, a member learns of no other change while it revokes.
    most_leaving = 1 if "group_protocol" in options else 2
    consumers = [consumer_of(shared_broker, topic, **options) for _ in range(3)]
    workers = [
        Worker(each, handle, concurrency=Tasks(9), stop_timeout_s=600, exactly_once=exactly_once)
        for each in consumers
    ]
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        runs = []
        try:
            for number, worker in enumerate(workers):
                runs.append(asyncio.create_task((await worker.start()).run()))
                count = min(number, most_leaving)
                await until(lambda count=count: len(consumers[0]._feed.leaving()) == count)
                await send(b"short" if number else b"long")
            assert len(consumers[0].assignment()) == 3
            may_end.set()
            await until(lambda: all(len(each.assignment()) == 1 for each in consumers))
            await send(b"short")
        finally:
            may_end.set()
            await asyncio.gather(*(worker.close() for worker in workers), *runs)
    assert sorted(calls) == [(partition, offset) for partition in range(3) for offset in range(4)]


async def test_a_delayed_job_arrives_with_the_consumer_protocol(shared_broker, admin):
    topic, seen = str(uuid.uuid4()), []
    await admin.create_topics([NewTopic(topic, 1, 1)])
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        await producer.send_later(topic, b"later", delay_s=0.01)
    consumer = consumer_of(shared_broker, topic, group_protocol="consumer")
    async with asyncio.timeout(DEADLINE_S), Worker(consumer, seen.append) as worker:
        await worker.run(until=lambda statistics: statistics.done == 1)
    assert [each.value for each in seen] == [b"later"]
