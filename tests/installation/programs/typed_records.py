"""A program whose serializers give keys and values their types; see test_types.py."""

from dataclasses import dataclass
from decimal import Decimal
from typing import Any, assert_type
from uuid import UUID, uuid4

from pydantic import BaseModel

from minikafka import (
    Consumer,
    ConsumerRecord,
    Producer,
    ProducerRecord,
    ShareConsumer,
    ShareRecord,
    Worker,
    sync,
)
from minikafka.errors import DeserializationError
from minikafka.serializers import (
    json_deserializer_for,
    json_serializer_for,
    utf8_deserializer,
    utf8_serializer,
)


@dataclass
class Order:
    id: UUID
    total: Decimal


class Customer(BaseModel):
    name: str


order, customer = Order(uuid4(), Decimal(5)), Customer(name="Alice")
write, read = json_serializer_for(Order), json_deserializer_for(Order)


def blocking_producer() -> None:
    with sync.Producer(key_serializer=utf8_serializer, value_serializer=write) as producer:
        assert_type(producer, sync.Producer[str, Order])
        producer.send("orders", order, key="alice")
        producer.send("orders", None, key="alice")
        producer.send_many("orders", [order, None], keys=["alice", "bob"])
        producer.send("orders", customer)  # wrong
        producer.send("orders", order, key=b"alice")  # wrong
        producer.send_and_wait("orders", {"total": 5})  # wrong
        producer.send_many("orders", [customer])  # wrong
        producer.send_many("orders", [order], keys=[7])  # wrong
        producer.send_later("orders", customer, delay_s=5)  # wrong


async def asyncio_producer() -> None:
    async with Producer(key_serializer=str.encode, value_serializer=write) as producer:
        await producer.send("orders", order, key="alice")
        await producer.send("orders", customer)  # wrong
        await producer.send("orders", order, key=7)  # wrong
        await producer.send_and_wait("orders", b"bytes")  # wrong
        await producer.send_many("orders", [customer])  # wrong
        await producer.send_later("orders", customer, delay_s=5)  # wrong


def blocking_consumers() -> None:
    with sync.Consumer("t", key_deserializer=utf8_deserializer, value_deserializer=read) as each:
        for record in each:
            assert_type(record, ConsumerRecord[str, Order])
            assert_type(record.value.total, Decimal)
            print(record.value.totl)  # wrong
            each.commit(record)
        for records in each.getmany().values():
            assert_type(records[0].value, Order)
        for record in each.until_end():
            assert_type(record, ConsumerRecord[str, Order])
        for batch in each.batches(size=10, until_end=True):
            assert_type(batch, list[ConsumerRecord[str, Order]])
        print(each.getone().key + 1)  # wrong
    with sync.ShareConsumer("t", group_id="g", value_deserializer=read) as shared:
        for share in shared:
            assert_type(share, ShareRecord[Any, Order])
            shared.acknowledge(share)
        for shares in shared.getmany().values():
            assert_type(shares[0].value, Order)
        print(shared.getone().value.name)  # wrong


async def asyncio_consumers() -> None:
    async with Consumer("t", value_deserializer=json_deserializer_for(Customer)) as consumer:
        async for record in consumer:
            assert_type(record.value.name, str)
        for records in (await consumer.getmany()).values():
            assert_type(records[0].value, Customer)
        async for record in consumer.until_end():
            assert_type(record.value, Customer)
        async for batch in consumer.batches():
            assert_type(batch[0].value, Customer)
        await consumer.commit()
        print((await consumer.getone()).value.total)  # wrong
    async with ShareConsumer("t", group_id="g", value_deserializer=read) as shared:
        async for share in shared:
            assert_type(share.value, Order)
            assert_type(share.delivery_count, int)
        for shares in (await shared.getmany()).values():
            assert_type(shares[0].value, Order)
        print((await shared.getone()).value.name)  # wrong


def other_types() -> None:
    lists = sync.Consumer("t", value_deserializer=json_deserializer_for(list[UUID]))
    assert_type(lists.getone().value, list[UUID])
    compacted = sync.Consumer("t", value_deserializer=json_deserializer_for(Order | None))
    print(compacted.getone().value.total)  # wrong
    sync.Consumer("t", value_deserializer=write)  # wrong


def ship(record: ConsumerRecord[Any, Order]) -> None: ...


async def greet(record: ConsumerRecord[Any, Customer]) -> None: ...


async def workers() -> None:
    orders = Consumer("t", group_id="g", value_deserializer=read)
    shared = ShareConsumer("t", group_id="g", value_deserializer=read)
    async with Worker(orders, ship) as worker:
        assert_type(worker, Worker[Any, Order])
    Worker(shared, ship)
    Worker(orders, lambda record: assert_type(record.value, Order))
    Worker(orders, greet)  # wrong
    Worker(shared, greet)  # wrong


def skip(consumer: sync.Consumer[str, Order], error: DeserializationError) -> None:
    consumer.seek(*error.seek_to)


def wider_results(record: ShareRecord[str, bool], consumer: sync.Consumer[str, bool]) -> None:
    _record: ConsumerRecord[object, int] = record
    _share: ShareRecord[object, int] = record
    _consumer: sync.Consumer[object, int] = consumer
    _narrow: ConsumerRecord[str, Order] = record  # wrong


def narrower_arguments(producer: Producer[object, int], other: sync.Producer[object, int]) -> None:
    _asyncio: Producer[str, bool] = producer
    _blocking: sync.Producer[str, bool] = other
    _wide_asyncio: Producer[str, object] = producer  # wrong
    _wide_blocking: sync.Producer[str, object] = other  # wrong


def wider_worker(worker: Worker[str, bool], result: ProducerRecord[str, bool]) -> None:
    _worker: Worker[object, int] = worker
    _result: ProducerRecord[object, int] = result
