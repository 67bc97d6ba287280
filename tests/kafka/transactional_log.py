"""Creates tests/kafka/transactions: a partition that Apache Kafka wrote, with transactions.

    python -m tests.kafka.transactional_log

Three transactional producers and an idempotent one write to one partition of three segments. Some
transactions begin in one segment and end in the next, and one is still open at the end:

    offset   0         5      8         12      15                    25
    ann      [commit]         [abort ...........]    [commit]   ...
    bob          [abort ......]   ...
    cyd                                                   [open ...

The folder has the files of a clean shutdown, and `expected.json` with the responses of Apache Kafka
to consumers of both isolation levels.
"""

import json
import shutil
import tempfile
import time
from pathlib import Path
from typing import Any

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    IsolationLevel,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

from ..support.waiting import DEADLINE_S
from .apache_kafka import ApacheKafka

FOLDER = Path(__file__).with_name("transactions")
TOPIC = "payments"
PARTITION = TopicPartition(TOPIC, 0)
LEVELS = {
    "read_uncommitted": IsolationLevel.READ_UNCOMMITTED,
    "read_committed": IsolationLevel.READ_COMMITTED,
}
KEPT = ("*.log", "*.index", "*.timeindex", "*.txnindex", "*.snapshot", "leader-epoch-checkpoint")
SEGMENT_MS = 60_000


class Story:
    """Writes the records; each has the next number as its value."""

    def __init__(self, bootstrap: str) -> None:
        """Start the producers."""
        self._number = 0
        self._time_ms = int(time.time() * 1000)  # Markers have the time of the broker.
        self._producers = {
            name: Producer(
                {
                    "bootstrap.servers": bootstrap,
                    "transactional.id": name,
                    "transaction.timeout.ms": 900_000,
                    "compression.type": codec,
                    "linger.ms": 0,
                }
            )
            for name, codec in (("ann", "none"), ("bob", "gzip"), ("cyd", "none"))
        }
        for producer in self._producers.values():
            producer.init_transactions(DEADLINE_S)
        self._producers["plain"] = Producer(
            {"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 0}
        )

    def send(self, name: str, count: int = 1) -> None:
        """Write `count` records in one batch or more, and wait for them."""
        producer = self._producers[name]
        for _ in range(count):
            value = f"{self._number} {name}"
            key = f"k{self._number % 4}"
            producer.produce(TOPIC, value, key, partition=0, timestamp=self._time_ms)
            self._number += 1
            self._time_ms += 1
        assert producer.flush(DEADLINE_S) == 0

    def begin(self, *names: str) -> None:
        """Begin transactions."""
        for name in names:
            self._producers[name].begin_transaction()

    def commit(self, name: str) -> None:
        """Commit the transaction of a producer."""
        self._producers[name].commit_transaction(DEADLINE_S)

    def abort(self, name: str) -> None:
        """Abort the transaction of a producer."""
        self._producers[name].abort_transaction(DEADLINE_S)

    def roll(self) -> None:
        """Let the next batch begin a new segment."""
        self._time_ms += 2 * SEGMENT_MS

    def tell(self) -> None:
        """Write everything."""
        self.send("plain", 2)
        self.begin("ann", "bob")
        self.send("ann", 3)
        self.send("bob", 2)
        self.commit("ann")
        self.begin("ann")
        self.send("ann", 2)
        self.send("plain")
        self.roll()
        self.send("bob", 2)
        self.abort("bob")
        self.send("ann")
        self.abort("ann")
        self.begin("ann", "bob")
        self.send("bob", 2)
        self.send("ann", 3)
        self.send("plain")
        self.commit("bob")
        self.roll()
        self.send("ann")
        self.commit("ann")
        self.begin("bob", "cyd")
        self.send("bob", 2)
        self.send("cyd", 2)
        self.abort("bob")
        self.begin("ann")
        self.send("ann", 2)
        self.commit("ann")
        self.send("plain", 2)


def consume(bootstrap: str, level: str) -> list[dict[str, Any]]:
    """Return the records that a consumer of this isolation level gets."""
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": level,
            "isolation.level": level,
            "enable.partition.eof": True,
            "enable.auto.commit": False,
        }
    )
    consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])
    records: list[dict[str, Any]] = []
    while True:
        message = consumer.poll(DEADLINE_S)
        assert message is not None
        if message.error():
            break  # The end of the partition.
        key, value = message.key(), message.value()
        assert key is not None
        assert value is not None
        records.append(
            {
                "offset": message.offset(),
                "timestamp": message.timestamp()[1],
                "key": bytes(key).decode(),
                "value": bytes(value).decode(),
            }
        )
    consumer.close()
    return records


def main() -> None:
    """Create the folder again."""
    with tempfile.TemporaryDirectory() as directory:
        kafka = ApacheKafka(Path(directory)).start()
        try:
            bootstrap = kafka.bootstrap_servers
            admin = AdminClient({"bootstrap.servers": bootstrap})
            options = {"segment.ms": str(SEGMENT_MS), "retention.ms": "-1"}
            admin.create_topics([NewTopic(TOPIC, 1, 1, config=options)])[TOPIC].result()
            Story(bootstrap).tell()
            expected: dict[str, Any] = {}
            for level, isolation in LEVELS.items():
                asked = {PARTITION: OffsetSpec.latest()}
                listed = admin.list_offsets(asked, isolation_level=isolation)
                end_offset = listed[PARTITION].result().offset
                records = consume(bootstrap, level)
                expected[level] = {"end_offset": end_offset, "records": records}
        finally:
            kafka.shut_down()
        shutil.rmtree(FOLDER, ignore_errors=True)
        FOLDER.mkdir()
        for pattern in KEPT:
            for path in (kafka.data_dir / f"{TOPIC}-0").glob(pattern):
                shutil.copyfile(path, FOLDER / path.name)
    text = json.dumps(expected, indent=1)
    (FOLDER / "expected.json").write_text(text + "\n")


if __name__ == "__main__":
    main()
