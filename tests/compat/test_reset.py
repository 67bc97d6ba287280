"""Clients of several libraries that stay connected while the broker is reset or restored."""

import asyncio
import threading
import time

import aiokafka
import confluent_kafka
import pytest

from minikafka import TopicPartition
from minikafka.sync import AdminClient, Consumer, Producer
from minikafka.testing import Broker

from ..support.adapters.kafka_python_client import kafka
from ..support.waiting import DEADLINE_S

TOPIC = "orders"
GROUP = "g"
HEARTBEAT_MS = 100
"""By its next heartbeat, a consumer notices that the broker does not know it any more."""


class Minikafka:
    def __init__(self, address):
        self.producer = Producer(bootstrap_servers=address, linger_ms=0)
        self.consumer = Consumer(
            TOPIC,
            bootstrap_servers=address,
            group_id=GROUP,
            auto_offset_reset="earliest",
            heartbeat_interval_ms=HEARTBEAT_MS,
        )
        self.producer.start()
        self.consumer.start()

    def send(self, value):
        self.producer.send_and_wait(TOPIC, value)

    def poll(self):
        self.consumer.acknowledge(batches := self.consumer.getmany(200))
        return [each.value for some in batches.values() for each in some]

    def close(self):
        self.producer.close()
        self.consumer.close()


class Confluent:
    def __init__(self, address):
        self.producer = confluent_kafka.Producer(
            {"bootstrap.servers": address, "enable.idempotence": True, "linger.ms": 0}
        )
        self.consumer = confluent_kafka.Consumer(
            {
                "bootstrap.servers": address,
                "group.id": GROUP,
                "auto.offset.reset": "earliest",
                "heartbeat.interval.ms": HEARTBEAT_MS,
            }
        )
        self.consumer.subscribe([TOPIC])

    def send(self, value):
        errors = []
        self.producer.produce(TOPIC, value, on_delivery=lambda error, _: errors.append(error))
        assert self.producer.flush(DEADLINE_S) == 0
        assert errors == [None]

    def poll(self):
        message = self.consumer.poll(0.2)
        return [message.value()] if message is not None and message.error() is None else []

    def close(self):
        self.consumer.close()


class KafkaPython:
    def __init__(self, address):
        self.producer = kafka.KafkaProducer(bootstrap_servers=address)
        self.consumer = kafka.KafkaConsumer(
            TOPIC,
            bootstrap_servers=address,
            group_id=GROUP,
            auto_offset_reset="earliest",
            heartbeat_interval_ms=HEARTBEAT_MS,
        )

    def send(self, value):
        self.producer.send(TOPIC, value).get(DEADLINE_S)

    def poll(self):
        return [each.value for some in self.consumer.poll(200).values() for each in some]

    def close(self):
        self.producer.close()
        self.consumer.close()


class Aiokafka:
    def __init__(self, address):
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever)
        self.thread.start()
        self.run(self._start(address))

    def run(self, work):
        return asyncio.run_coroutine_threadsafe(work, self.loop).result(DEADLINE_S)

    async def _start(self, address):
        self.producer = aiokafka.AIOKafkaProducer(
            bootstrap_servers=address, enable_idempotence=True
        )
        self.consumer = aiokafka.AIOKafkaConsumer(
            TOPIC,
            bootstrap_servers=address,
            group_id=GROUP,
            auto_offset_reset="earliest",
            heartbeat_interval_ms=HEARTBEAT_MS,
            # When it joins again, it would commit its position from before the restore.
            enable_auto_commit=False,
        )
        await self.producer.start()
        await self.consumer.start()

    def send(self, value):
        self.run(self.producer.send_and_wait(TOPIC, value))

    def poll(self):
        found = self.run(self.consumer.getmany(timeout_ms=200))
        return [each.value for some in found.values() for each in some]

    def close(self):
        self.run(self.producer.stop())
        self.run(self.consumer.stop())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()


@pytest.mark.long_except("Minikafka", "Confluent")
@pytest.mark.parametrize("library", [Minikafka, Confluent, KafkaPython, Aiokafka])
def test_a_producer_and_a_consumer_live_across_reset_and_restore(library):
    with Broker("-c", "group.initial.rebalance.delay.ms=0") as broker:
        broker.create_topic(TOPIC)
        client = library(broker.bootstrap_servers)
        try:
            send_and_receive(client, b"before")
            saved = broker.snapshot()
            send_and_receive(client, b"lost")
            for value in (b"restored", b"restored again"):
                broker.restore(saved)
                send_and_receive(client, value)
                assert [each.value for each in broker.records(TOPIC)] == [b"before", value]
            for value in (b"reset", b"reset again"):
                broker.reset()
                send_and_receive(client, value)
                assert [each.value for each in broker.records(TOPIC)] == [value]
        finally:
            client.close()


@pytest.mark.parametrize("library", [Minikafka, Confluent, KafkaPython, Aiokafka])
def test_a_producer_continues_after_the_broker_has_lost_its_state(library):
    with Broker() as broker, AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        broker.create_topic(TOPIC)
        client = library(broker.bootstrap_servers)
        try:
            client.send(b"first")
            broker.clock.advance(days=2)
            client.send(b"after the expiration")
            admin.delete_records({TopicPartition(TOPIC, 0): 2})
            broker.clock.advance(days=2)
            client.send(b"after the deletion")
            assert [each.value for each in broker.records(TOPIC)] == [b"after the deletion"]
        finally:
            client.close()


def send_and_receive(client, value):
    """Produce a record, and read until the consumer receives it."""
    client.send(value)
    end_s = time.monotonic() + DEADLINE_S
    while value not in client.poll():
        assert time.monotonic() < end_s, value
