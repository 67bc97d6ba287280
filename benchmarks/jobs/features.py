"""The programs of the suite `features`: each uses one feature as the manual shows it."""

import asyncio
from itertools import islice
from multiprocessing.connection import Connection
from typing import Final

from minikafka import NewTopic, TopicPartition, sync
from minikafka.tasks import Queue, QueueWorker
from minikafka.testing import Broker

from .everyday import FROM_JSON, TO_JSON, key_of, order_of

TOPIC: Final = "orders"
DEAD_LETTERS: Final = "orders.dead"
QUEUE: Final = "mail"
GROUP: Final = "billing"


def _topics(count: int) -> list[str]:
    return [f"topic-{number}" for number in range(count)]


def _confirm(order_id: int, to: str) -> None:
    """Do nothing, so that only the queue is measured."""


def create_topics(_: Connection, servers: str, count: int) -> None:
    """Create topics with one call."""
    with sync.AdminClient(bootstrap_servers=servers) as admin:
        admin.create_topics([NewTopic(name, 1) for name in _topics(count)])


def delete_topics(_: Connection, servers: str, count: int) -> None:
    """Delete those topics with one call."""
    with sync.AdminClient(bootstrap_servers=servers) as admin:
        admin.delete_topics(_topics(count))


def delete_topics_singly(_: Connection, servers: str, count: int) -> None:
    """Delete those topics with a call for each."""
    with sync.AdminClient(bootstrap_servers=servers) as admin:
        for name in _topics(count):
            admin.delete_topics([name])


def send_to_topics(_: Connection, servers: str, count: int) -> None:
    """Send one record to each of those topics."""
    with sync.Producer(bootstrap_servers=servers) as producer:
        for name in _topics(count):
            producer.send(name, b"apples")


def read_topics(_: Connection, servers: str, count: int) -> None:
    """Read those records in a group."""
    options = {"bootstrap_servers": servers, "group_id": GROUP, "auto_offset_reset": "earliest"}
    with sync.Consumer(*_topics(count), enable_auto_commit=False, **options) as consumer:
        assert len(list(islice(consumer, count))) == count
        consumer.commit()


def send(_: Connection, servers: str, count: int) -> None:
    """Send orders as JSON."""
    with sync.Producer(bootstrap_servers=servers, value_serializer=TO_JSON) as producer:
        for number in range(count):
            producer.send(TOPIC, order_of(number), key_of(number))


def _billing(servers: str) -> sync.Consumer:
    options = {"bootstrap_servers": servers, "group_id": GROUP, "auto_offset_reset": "earliest"}
    return sync.Consumer(TOPIC, value_deserializer=FROM_JSON, **options)


def read_until_end(_: Connection, servers: str, count: int) -> None:
    """Read those orders in a group, up to the end of the topic."""
    with _billing(servers) as consumer:
        acknowledge = getattr(consumer, "acknowledge", id)  # The baseline may lack it.
        assert sum(1 for _ in map(acknowledge, consumer.until_end())) == count


def read_batches(_: Connection, servers: str, count: int) -> None:
    """Do the same in batches."""
    with _billing(servers) as consumer:
        acknowledge = getattr(consumer, "acknowledge", id)
        for batch in consumer.batches(until_end=True):
            count -= len(batch)
            acknowledge(batch)
        assert count == 0


def send_later(_: Connection, servers: str, count: int) -> None:
    """Send orders with a delay of an hour."""
    with sync.Producer(bootstrap_servers=servers, value_serializer=TO_JSON) as producer:
        for number in range(count):
            producer.send_later(TOPIC, order_of(number), delay_s=3600)


def send_in_transactions(_: Connection, servers: str, count: int) -> None:
    """Send orders in transactions of 100."""
    options = {"bootstrap_servers": servers, "value_serializer": TO_JSON}
    with sync.Producer(transactional_id="shop", **options) as producer:
        for first in range(0, count, 100):
            with producer.transaction():
                for number in range(first, min(first + 100, count)):
                    producer.send(TOPIC, order_of(number), key_of(number))


def read_shared(_: Connection, servers: str, count: int) -> None:
    """Read the orders in a share group."""
    with sync.AdminClient(bootstrap_servers=servers) as admin:
        admin.alter_share_group_offsets(GROUP, {TopicPartition(TOPIC, 0): 0})
    options = {"bootstrap_servers": servers, "value_deserializer": FROM_JSON}
    with sync.ShareConsumer(TOPIC, group_id=GROUP, **options) as consumer:
        for record in islice(consumer, count):
            consumer.acknowledge(record)
        assert consumer.commit() == {}


def create_groups(_: Connection, servers: str, count: int) -> None:
    """Commit an offset for each of many groups."""
    with sync.AdminClient(bootstrap_servers=servers) as admin:
        admin.create_topics([NewTopic(TOPIC, 1)])
        for number in range(count):
            admin.alter_group_offsets(f"group-{number}", {TopicPartition(TOPIC, 0): 0})


def write_dead_letters(_: Connection, servers: str, count: int) -> None:
    """Write dead letters of orders, with the headers that a worker gives them."""
    with sync.Producer(bootstrap_servers=servers, value_serializer=TO_JSON) as producer:
        producer.send(TOPIC, order_of(0))
        for number in range(count):
            place = {"topic": TOPIC, "partition": 0, "offset": number, "timestamp": 0}
            fields = place | {"error": "TimeoutError: the bank does not answer", "attempts": 3}
            headers = [(f"dead-letter.{name}", str(each).encode()) for name, each in fields.items()]
            producer.send(DEAD_LETTERS, order_of(number), key_of(number), headers)


def enqueue(_: Connection, servers: str, count: int) -> None:
    """Enqueue jobs with one call."""
    mail = Queue(QUEUE, bootstrap_servers=servers)
    confirm = mail.task(_confirm)
    mail.enqueue_many(confirm.job(number, to="alice@example.org") for number in range(count))


def fill_queues(_: Connection, servers: str, count: int) -> None:
    """Enqueue a job in each of many queues."""
    for number in range(count):
        Queue(f"queue-{number}", bootstrap_servers=servers).task(_confirm).enqueue(1, to="alice")


def work(_: Connection, servers: str, count: int) -> None:
    """Run the jobs of `enqueue` in threads."""
    mail = Queue(QUEUE, bootstrap_servers=servers)
    mail.task(_confirm)

    async def until_done() -> None:
        async with QueueWorker(mail) as worker:
            await worker.run(until=lambda counts: counts.done >= count or counts.retried > 0)
            assert worker.statistics.done == count, "a job has failed"

    asyncio.run(until_done())


def start_brokers(_: Connection, servers: str, count: int) -> None:
    """Start brokers of the test kit one after the other, and write a record to each."""
    for _ in range(count):
        with Broker() as broker:
            broker.produce(TOPIC, b"apples")
