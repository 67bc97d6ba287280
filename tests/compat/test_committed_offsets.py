"""aiokafka and librdkafka start at the committed offset, although they had to wait for it.

With Kafka's responses, they would skip records, read nothing, or crash.
"""

import asyncio
from contextlib import closing, contextmanager

import aiokafka
import confluent_kafka
import pytest
from aiokafka.admin import AIOKafkaAdminClient
from aiokafka.errors import NotCoordinatorForGroupError
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import AdminClient

from minikafka import sync
from minikafka.testing import Broker

from ..support.waiting import DEADLINE_S, block_until, until

COMMITTED = 2


@pytest.fixture(autouse=True)
def offsets(broker: Broker) -> None:
    """Write three records to each partition of `orders`, and commit offsets for `billing`."""
    broker.create_topic("orders", 2)
    servers = {"bootstrap_servers": broker.bootstrap_servers}
    with sync.Producer(**servers) as producer, sync.AdminClient(**servers) as admin:
        for index in [0, 1] * 3:
            producer.send_and_wait("orders", b"pears", partition=index)
        admin.alter_group_offsets("billing", {("orders", each): COMMITTED for each in (0, 1)})


def new_consumer(broker: Broker, isolation_level: str = "read_committed"):
    """Return a consumer of librdkafka that is connected to its coordinator."""
    config = {"group.id": "billing", "isolation.level": isolation_level}
    consumer = confluent_kafka.Consumer(
        broker.client_config | config | {"enable.auto.commit": False}
    )
    consumer.committed([TopicPartition("orders", 0)], DEADLINE_S)
    return closing(consumer)


def first_offsets(consumer, partition_count: int) -> list[int]:
    found = {}

    def has_all() -> bool:
        record = consumer.poll(0.1)
        if record is not None and not record.error():
            found.setdefault(record.partition(), record.offset())
        return len(found) == partition_count

    block_until(has_all)
    return [found[index] for index in range(partition_count)]


def assign_one_by_one(broker: Broker, consumer) -> None:
    """Change the assignment while the request for the first offset is in progress."""
    with broker.faults.delay("OffsetFetch", 600_000) as delay:
        consumer.incremental_assign([TopicPartition("orders", 0)])
        block_until(lambda: delay.fired)
        consumer.incremental_assign([TopicPartition("orders", 1)])


@contextmanager
def asking_a_former_coordinator(broker: Broker):
    """Let the broker resign until it has refused the block's request for offsets."""
    # If the client learned first that the group has no coordinator, it would not send that request.
    with broker.faults.delay("FindCoordinator", 600_000), broker.faults.lose_coordinator():
        yield
        block_until(lambda: "does not coordinate" in broker.log)


@pytest.mark.parametrize("isolation_level", ["read_committed", "read_uncommitted"])
def test_librdkafka_asks_the_next_coordinator(broker, isolation_level):
    with new_consumer(broker, isolation_level) as consumer:
        with asking_a_former_coordinator(broker):
            consumer.assign([TopicPartition("orders", 0)])
        assert first_offsets(consumer, 1) == [COMMITTED]


def test_librdkafka_asks_the_next_coordinator_although_its_assignment_has_changed(broker):
    with new_consumer(broker) as consumer:
        with asking_a_former_coordinator(broker):
            assign_one_by_one(broker, consumer)
        assert first_offsets(consumer, 2) == [COMMITTED] * 2


def test_librdkafka_waits_for_a_transaction_although_its_assignment_has_changed(broker):
    producer = confluent_kafka.Producer(broker.client_config | {"transactional.id": "shop"})
    producer.init_transactions(DEADLINE_S)
    with new_consumer(broker) as consumer:
        producer.begin_transaction()
        offsets, group = [TopicPartition("orders", 0, 1)], consumer.consumer_group_metadata()
        producer.send_offsets_to_transaction(offsets, group, DEADLINE_S)
        assign_one_by_one(broker, consumer)
        # The responses of a connection are in order, so those for the assignment come first.
        consumer.committed([TopicPartition("orders", 1)], DEADLINE_S)
        producer.commit_transaction(DEADLINE_S)
        assert first_offsets(consumer, 2) == [1, COMMITTED]


def test_the_admin_client_of_librdkafka_gets_an_error(broker):
    admin = AdminClient(broker.client_config)

    def list_offsets():
        return admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions("billing")])[
            "billing"
        ]

    assert list_offsets().result(DEADLINE_S).topic_partitions[0].offset == COMMITTED
    with broker.faults.lose_coordinator(), pytest.raises(confluent_kafka.KafkaException):
        list_offsets().result(DEADLINE_S)


async def test_aiokafka_asks_the_next_coordinator(broker):
    options = {"bootstrap_servers": broker.bootstrap_servers, "enable_auto_commit": False}
    async with aiokafka.AIOKafkaConsumer(group_id="billing", **options) as consumer:
        partition = aiokafka.TopicPartition("orders", 0)
        assert await consumer.committed(partition) == COMMITTED
        with broker.faults.delay("FindCoordinator", 1) as search, broker.faults.lose_coordinator():
            asking = asyncio.create_task(consumer.committed(partition))
            await until(lambda: search.fired or asking.done())
        assert await asyncio.wait_for(asking, DEADLINE_S) == COMMITTED


async def test_the_admin_client_of_aiokafka_gets_an_error(broker):
    admin = AIOKafkaAdminClient(bootstrap_servers=broker.bootstrap_servers)
    await admin.start()
    try:
        with broker.faults.lose_coordinator(), pytest.raises(NotCoordinatorForGroupError):
            await admin.list_consumer_group_offsets("billing", group_coordinator_id=1)
    finally:
        await admin.close()
