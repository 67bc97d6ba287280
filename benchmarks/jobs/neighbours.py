"""The busy clients of the suite `neighbours`.

Each connects, reports that it begins, and sends its rate in records per second. It does that before
its clients close, which can take seconds.
"""

import json
import time
from collections.abc import Callable
from multiprocessing.connection import Connection
from typing import Any, Final

from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition

from ..process import DEADLINE_S

ORDER: Final = json.dumps(
    {"customer": "alice", "items": ["apples", "pears"], "total": 1234, "note": "x" * 30}
).encode()
KEYS: Final = 200_000
CHUNK_RECORDS: Final = 1_000
MAX_QUEUED_RECORDS: Final = 100_000  # librdkafka's default

type Settings = dict[str, Any]


def load(pipe: Connection, settings: Settings, topic: str, seconds: float) -> None:
    """Write records with keys as fast as possible, in batches with lz4."""
    producer, count = _producer(settings | {"compression.type": "lz4"}), 0
    producer.list_topics(topic, DEADLINE_S)
    began_s = _begin(pipe)
    while not count or time.monotonic() < began_s + seconds:
        for number in range(count, count + CHUNK_RECORDS):
            producer.produce(topic, ORDER, b"%d" % (number % KEYS))
        count += CHUNK_RECORDS
        while len(producer) + CHUNK_RECORDS > MAX_QUEUED_RECORDS:
            producer.poll(0.002)
    _flush(producer)
    _end(pipe, began_s, count)


def replay(pipe: Connection, settings: Settings, topic: str, partitions: int, count: int) -> None:
    """Read the `count` records of a topic from its start."""
    began_s, consumer = _begin(pipe), _consumer(settings, topic, partitions)
    for left in range(count, 0, -CHUNK_RECORDS):
        _receive(consumer, min(left, CHUNK_RECORDS))
    _end(pipe, began_s, count)


def fan_out(pipe: Connection, settings: Settings, topic: str, seconds: float, count: int) -> None:
    """Write one record at a time, and wait until each of `count` consumers has received it."""
    producer = _producer(settings)
    consumers = [_consumer(settings, topic, 1) for _ in range(count)]

    def deliver() -> None:
        producer.produce(topic, ORDER)
        _flush(producer)
        for consumer in consumers:
            _receive(consumer, 1)

    _repeat(pipe, deliver, seconds, count)


def fan_in(pipe: Connection, settings: Settings, topic: str, seconds: float, count: int) -> None:
    """Let each of `count` idempotent producers write one record at a time."""
    settings = settings | {"enable.idempotence": True, "linger.ms": 0}
    producers = [_producer(settings) for _ in range(count)]

    def write() -> None:
        for number, producer in enumerate(producers):
            producer.produce(topic, ORDER, b"%d" % number)
        for producer in producers:
            _flush(producer)

    _repeat(pipe, write, seconds, count)


def _repeat(pipe: Connection, work: Callable[[], None], seconds: float, records: int) -> None:
    work()  # The clients connect.
    began_s, count = _begin(pipe), 0
    while not count or time.monotonic() < began_s + seconds:
        work()
        count += records
    _end(pipe, began_s, count)


def _begin(pipe: Connection) -> float:
    pipe.send("begun")
    return time.monotonic()


def _end(pipe: Connection, began_s: float, records: int) -> None:
    pipe.send(records / (time.monotonic() - began_s))


def _producer(settings: Settings) -> Producer:
    def fail(error: object, message: Message) -> None:
        raise KafkaException(error)

    return Producer(settings | {"delivery.report.only.error": True, "on_delivery": fail})


def _flush(producer: Producer) -> None:
    if left := producer.flush(DEADLINE_S):
        raise TimeoutError(f"{left} records were not acknowledged")


def _consumer(settings: Settings, topic: str, partitions: int) -> Consumer:
    # By default, a full queue stops the consumer for a second.
    own = {"group.id": topic, "enable.auto.commit": False, "fetch.queue.backoff.ms": 10}
    consumer = Consumer(settings | own)
    consumer.assign([TopicPartition(topic, index, 0) for index in range(partitions)])
    return consumer


def _receive(consumer: Consumer, count: int) -> None:
    messages = consumer.consume(count, DEADLINE_S)
    if len(messages) < count or any(map(Message.error, messages)):
        raise KafkaException("records are missing")
