"""Delayed jobs on Apache Kafka."""

import asyncio
import uuid

from minikafka import Consumer, ConsumerRecord, NewTopic, Producer, Worker
from minikafka.client.delay.steps import STEP_COUNT, delay_topic_of

from ..support.agreement import create_topics
from ..support.waiting import DEADLINE_S


async def test_due_jobs_arrive_and_leave_the_delay_topic(apache_kafka):
    servers = apache_kafka.bootstrap_servers
    topic = str(uuid.uuid4()).ljust(240, "x")  # too long for the plain name of a delay topic
    steps = [(delay_topic_of(topic), step) for step in range(STEP_COUNT)]
    await asyncio.to_thread(create_topics, servers, NewTopic(topic, 3, 1))
    seen: list[ConsumerRecord] = []
    consumer = Consumer(
        topic, bootstrap_servers=servers, group_id=topic, auto_offset_reset="earliest"
    )
    async with (
        asyncio.timeout(DEADLINE_S),
        Producer(bootstrap_servers=servers) as producer,
        Worker(consumer, seen.append) as worker,
    ):
        await producer.send_later(topic, b"next week", delay_s=7 * 24 * 3600)
        await producer.send_later(topic, b"soon", b"k", {"a": b"1"}, 2, delay_s=1.9)
        await worker.run(until=lambda statistics: statistics.done == 1)
        waiting = None
        while waiting != 1:
            starts = await consumer.beginning_offsets(steps)
            waiting = sum((await consumer.end_offsets(steps)).values()) - sum(starts.values())
            await asyncio.sleep(0.05)
    assert [(r.partition, r.key, r.value, r.headers) for r in seen] == [
        (2, b"k", b"soon", (("a", b"1"),))
    ]
