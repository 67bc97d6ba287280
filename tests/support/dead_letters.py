"""A topic with dead letters."""

import itertools
import os
import time
from typing import NamedTuple

from minikafka import AdminClient, ConsumerRecord, DeadLetterTopic, NewTopic, ProducerRecord, sync
from minikafka.worker.dead_letters.letter import Failure, copies_of

NOW_MS = int(time.time() * 1000)
HEADERS = (("trace", b"\x00"), ("trace", None), ("dead-letter.error", b"of the application"))
NUMBERS = itertools.count()


def dead_letter(topic: str, record: ConsumerRecord, error: str, attempts: int) -> ProducerRecord:
    failure = Failure(error, attempts, "web1-4711", f"Traceback\n{error}\n")
    return copies_of(topic, record, failure)[0]


class Shop(NamedTuple):
    """A topic with two partitions, and its dead letter topic."""

    servers: str
    topic: str
    dead: str

    @property
    def letters(self) -> DeadLetterTopic:
        return DeadLetterTopic(self.dead, bootstrap_servers=self.servers)

    def admin(self) -> AdminClient:
        return AdminClient(bootstrap_servers=self.servers)

    def fail(self, values, error="ValueError: no", key=b"key", partition=0, at_ms=None) -> None:
        """Write dead letters as a worker does, for records of partition 1."""
        with sync.Producer(bootstrap_servers=self.servers) as producer:
            for value in values:
                offset = next(NUMBERS)
                record = ConsumerRecord(self.topic, 1, offset, NOW_MS, 0, key, value, HEADERS, 0)
                producer.send(*dead_letter(self.dead, record, error, 3)[:4], partition, at_ms)

    def records(self) -> list[ConsumerRecord]:
        """Return all records of the topic, as a consumer with the default options sees them."""
        with sync.Consumer(
            self.topic, bootstrap_servers=self.servers, auto_offset_reset="earliest"
        ) as consumer:
            count = sum(consumer.end_offsets(sorted(consumer.assignment())).values())
            found = []
            while len(found) < count:
                found += itertools.chain(*consumer.getmany(1000).values())
            return found

    def values(self) -> list[bytes]:
        return [each.value for each in self.records()]


def new_shop(servers: str, dead_partitions: int = 1, configs=None) -> Shop:
    topic = f"shop-{os.getpid()}-{next(NUMBERS)}"
    shop = Shop(servers, topic, f"{topic}.dead")
    with sync.AdminClient(bootstrap_servers=servers) as admin:
        admin.create_topics(
            [NewTopic(topic, 2, 1, configs or {}), NewTopic(shop.dead, dead_partitions, 1)]
        )
    return shop


async def listed(shop: Shop, **selection) -> list[tuple[bytes, bool]]:
    return [(each.value, each.is_resent) async for each in shop.letters.letters(**selection)]
