"""The consumer of the suite `partitions`, which notes how long each record took to arrive."""

import time
from multiprocessing.connection import Connection
from struct import Struct
from typing import Any, Final

from confluent_kafka import Consumer, KafkaException, TopicPartition

from ..process import DEADLINE_S

DUE: Final = Struct("d")
"""The start of a record's value: the `time.monotonic` at which it was due to be sent."""


def consume(
    pipe: Connection, settings: dict[str, Any], topic: str, offsets: list[int], records: int
) -> list[float]:
    """Return the delays of `records` records in ms.

    It first reads one record of each partition, at its offset, and then reports that it is ready.
    """
    consumer = Consumer(settings | {"group.id": topic, "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, *each) for each in enumerate(offsets)])
    for _ in offsets:
        _delay_ms(consumer)
    pipe.send("ready")
    return [_delay_ms(consumer) for _ in range(records)]


def _delay_ms(consumer: Consumer) -> float:
    message = consumer.poll(DEADLINE_S)
    if message is None or message.error():
        raise KafkaException("records are missing")
    return (time.monotonic() - DUE.unpack_from(message.value() or b"")[0]) * 1000
