"""A program that names no types of keys and values; see test_types.py."""

import json
from collections.abc import MutableSequence
from concurrent.futures import Future
from datetime import timedelta
from typing import assert_type

import minikafka.sync
from minikafka import (
    AdminClient,
    Consumer,
    ConsumerRecord,
    ElectionType,
    NewTopic,
    Producer,
    ProducerRecord,
    RecordMetadata,
    ShareConsumer,
    TopicPartition,
    Worker,
    sync,
)
from minikafka.serializers import json_serializer, utf8_deserializer
from minikafka.tasks import Job, Queue

with sync.Producer(linger_ms=5, value_serializer=json_serializer) as producer:
    assert_type(producer, sync.Producer)
    assert_type(producer.send("t", b"v", key=b"k"), Future[RecordMetadata])
    assert_type(producer.send_many("t", [b"v"]), MutableSequence[Future[RecordMetadata]])
    assert_type(producer.send_and_wait("t", b"v", timestamp_ms=5), RecordMetadata)
    assert_type(producer.flush(timeout=1.0), None)
    with producer.transaction():
        producer.send_offsets_to_transaction({TopicPartition("t", 0): 5}, "g")
    producer.send_offsets_to_transaction(5, "g")  # wrong
    producer.send_and_wait("t", wrong=1)  # wrong
    producer.send_and_wait(5)  # wrong
    producer.send(5)  # wrong

with sync.Consumer("a", "b", key_deserializer=utf8_deserializer) as consumer:
    for record in consumer:
        assert_type(record, ConsumerRecord[str])
    assert_type(consumer.getmany(timeout_ms=5), dict[TopicPartition, list[ConsumerRecord[str]]])
    assert_type(consumer.assignment(), set[TopicPartition])
    consumer.pause(("a", 0), TopicPartition("a", 1))
    consumer.seek(("a", 0))  # wrong

with sync.AdminClient() as admin:
    assert_type(admin.list_topics(include_internal=True), list[str])
    admin.create_topics([NewTopic("t", 1, 1)], validate_only=True)
    admin.create_topics(["t"])  # wrong
    first = TopicPartition("t", 0)
    assert_type(admin.elect_leaders(ElectionType.PREFERRED, [first]), list[TopicPartition])
    admin.alter_partition_reassignments({first: [1, 2], TopicPartition("t", 1): None})
    assert_type([each.lag for each in admin.describe_quorum().voters], list[int | None])
    admin.elect_leaders([first])  # wrong

with sync.Cluster() as cluster:
    partition = cluster.topics["t"].partitions[0]
    assert_type(partition.leader, int | None)
    assert_type([segment.size_bytes for segment in partition.segments()], list[int])
    partition.seek()  # wrong

assert_type(minikafka.sync.Producer().start(), sync.Producer)
assert_type(sync.Consumer.from_config({"group.id": "g"}, "t"), sync.Consumer)
sync.Producer(bootstrap_server="localhost")  # wrong
sync.Producer("localhost")  # wrong
sync.Consumer(5)  # wrong


async def asynchronous() -> None:
    """Use the asyncio clients in the same way."""
    async with Producer(acks="all") as producer, Consumer("t") as consumer, AdminClient() as admin:
        assert_type(await producer.send_and_wait("t", b"v"), RecordMetadata)
        assert_type(await (await producer.send("t", b"v")), RecordMetadata)
        assert_type(await admin.list_topics(), list[str])
        async for record in consumer:
            assert_type(record, ConsumerRecord)
    Producer(acks="most")  # wrong


def handle(record: ConsumerRecord) -> list[ProducerRecord]:
    """Without deserializers, a key and a value may be used in any way."""
    return [ProducerRecord("t", record.value.upper()), ProducerRecord("t", key=record.key.decode())]


plain = Consumer("t", value_deserializer=lambda data: json.loads(data.decode()))
worker = Worker(plain, handle)
Worker(ShareConsumer("t", group_id="g", key_deserializer=bytes.decode), handle).run_forever()
Worker(Consumer("t"), lambda record: print(record.value["item"]))
known: list[sync.Consumer] = [sync.Consumer(), sync.Consumer(value_deserializer=json.loads)]
with_lambda = sync.Producer(value_serializer=lambda value: json.dumps(value).encode())
with_lambda.send("t", {"item": "pears"}, key=b"k")
with_lambda.send("t", [1, 2])
texts = sync.Producer(key_serializer=lambda key: key.encode(), value_serializer=lambda v: v.dump())
texts.send("t", object(), key="k")
Producer(key_serializer=lambda key: key.encode(), value_serializer=lambda value: value["data"])

mail = Queue("mail")


@mail.task
def welcome(user_id: int, *, urgent: bool = False) -> str:
    return f"{user_id} {urgent}"


@mail.task(max_attempts=3)
async def remind(user_id: int) -> None: ...


assert_type(welcome(7), str)
assert_type(welcome.using(run_after=timedelta(days=1)).enqueue(7, urgent=True), Job)
mail.enqueue_many([welcome.job(7), remind.job(7)])
welcome.enqueue("7")  # wrong
welcome.using(run_after=timedelta(days=1)).enqueue(7, urgnet=True)  # wrong
remind.enqueue()  # wrong
_ = remind.aenqueue("7")  # wrong
welcome.delay(7)  # wrong
