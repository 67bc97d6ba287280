"""Creates tests/kafka/transactional_offsets: `__consumer_offsets` as Apache Kafka wrote it.

    python -m tests.kafka.transactional_offsets

Producers and a consumer commit offsets of one group. `STORY` has one line for each partition of the
topic, in which the steps happen from left to right. `expected.json` has the responses of Apache
Kafka to consumers that accept any committed offset, and to those that need stable ones.
"""

import asyncio
import json
import shutil
import tempfile
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from minikafka import sync
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
)
from minikafka.protocol.api.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
)

from ..broker.in_process import RawClient
from ..support.waiting import DEADLINE_S, until_complete
from .apache_kafka import ApacheKafka

FOLDER = Path(__file__).with_name("transactional_offsets")
TOPIC = "orders"
GROUP = "billing"
LOG = "__consumer_offsets-0"
KEPT = ("*.log", "*.index", "*.timeindex", "*.txnindex", "*.snapshot", "leader-epoch-checkpoint")

STORY = """
plain=1
ann=2    ann+
plain=3  ann=4    ann-
ann=5
plain=6  ann=7
ann=8    plain=9  ann+
ann=10   bob=11   bob+     ann+
ann=12   ann=13   ann+
ann=14   ann+     delete
ann=15   delete   ann+
plain=16 ann=17   delete
ann=18   ann+     bob=19   bob-
ann=20   ann-     ann=21   ann+
"""
"""The steps: a commit by a consumer or in a producer's transaction, the end of the transaction
(+ commits, - aborts), and the deletion of the offset."""


class Story:
    """The clients that play the story; each partition has producers of its own."""

    def __init__(self, bootstrap: str, admin: sync.AdminClient) -> None:
        """Connect the consumer of the group."""
        self._bootstrap = bootstrap
        self._admin = admin
        settings = {"bootstrap.servers": bootstrap, "group.id": GROUP, "enable.auto.commit": False}
        self._consumer = Consumer(settings)
        self._producers: dict[str, Producer] = {}

    def play(self) -> None:
        """Perform all steps."""
        for partition, line in enumerate(STORY.split("\n")[1:-1]):
            for step in line.split():
                self._perform(partition, step)

    def _perform(self, partition: int, step: str) -> None:
        name, is_commit, offset = step.partition("=")
        if step == "delete":
            asyncio.run(delete_offset(self._bootstrap, partition))
        elif not is_commit:
            transactional_id = f"{name[:-1]}-{partition}"
            producer = self._producers.pop(transactional_id)
            end = producer.commit_transaction if name[-1] == "+" else producer.abort_transaction
            end(DEADLINE_S)
            until_complete(self._admin, transactional_id)
        else:
            offsets = [TopicPartition(TOPIC, partition, int(offset))]
            if name == "plain":
                self._consumer.commit(offsets=offsets, asynchronous=False)
            else:
                producer = self._producer(f"{name}-{partition}")
                group = self._consumer.consumer_group_metadata()
                producer.send_offsets_to_transaction(offsets, group, DEADLINE_S)

    def _producer(self, transactional_id: str) -> Producer:
        """Return a producer with an open transaction."""
        producer = self._producers.get(transactional_id)
        if producer is None:
            producer = Producer(
                {
                    "bootstrap.servers": self._bootstrap,
                    "transactional.id": transactional_id,
                    "transaction.timeout.ms": 900_000,
                }
            )
            producer.init_transactions(DEADLINE_S)
            producer.begin_transaction()
            self._producers[transactional_id] = producer
        return producer


async def connect(bootstrap: str) -> RawClient:
    """Open a connection to the coordinator of the group, for raw messages."""
    host, port = bootstrap.split(",")[0].split(":")
    client = await RawClient.connect((host, int(port)))
    found = await client.call(FindCoordinatorRequest(coordinator_keys=[GROUP]))
    await client.close()
    (coordinator,) = found.coordinators
    return await RawClient.connect((coordinator.host, coordinator.port))


async def delete_offset(bootstrap: str, partition: int) -> None:
    """Delete the committed offset of a partition."""
    client = await connect(bootstrap)
    index = OffsetDeleteRequestPartition(partition_index=partition)
    topics = [OffsetDeleteRequestTopic(name=TOPIC, partitions=[index])]
    answer = await client.call(OffsetDeleteRequest(group_id=GROUP, topics=topics), 0)
    assert answer.error_code == 0
    assert answer.topics[0].partitions[0].error_code == 0
    await client.close()


async def committed(bootstrap: str, *, require_stable: bool) -> list[list[int]]:
    """Return the committed offset of each partition, and its error code."""
    client = await connect(bootstrap)
    partitions = list(range(len(STORY.split("\n")) - 2))
    topics = [OffsetFetchRequestTopics(name=TOPIC, partition_indexes=partitions)]
    groups = [OffsetFetchRequestGroup(group_id=GROUP, topics=topics)]
    request = OffsetFetchRequest(groups=groups, require_stable=require_stable)
    (group,) = (await client.call(request, 9)).groups
    await client.close()
    assert group.error_code == 0
    return [[each.committed_offset, each.error_code] for each in group.topics[0].partitions]


def play(bootstrap: str) -> dict[str, list[list[int]]]:
    """Create the topic, play the story, and return the answers to consumers."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_topics([NewTopic(TOPIC, len(STORY.split("\n")) - 2, 1)])[TOPIC].result()
    with sync.AdminClient(bootstrap_servers=bootstrap) as client:
        Story(bootstrap, client).play()
    return answers(bootstrap)


def answers(bootstrap: str) -> dict[str, list[list[int]]]:
    """Return the committed offsets for both kinds of consumers."""
    return {
        "any": asyncio.run(committed(bootstrap, require_stable=False)),
        "stable": asyncio.run(committed(bootstrap, require_stable=True)),
    }


def main() -> None:
    """Create the folder again."""
    with tempfile.TemporaryDirectory() as directory:
        kafka = ApacheKafka(Path(directory)).start()
        try:
            expected = play(kafka.bootstrap_servers)
        finally:
            kafka.shut_down()
        shutil.rmtree(FOLDER, ignore_errors=True)
        FOLDER.mkdir()
        for pattern in KEPT:
            for path in (kafka.data_dir / LOG).glob(pattern):
                shutil.copyfile(path, FOLDER / path.name)
    (FOLDER / "expected.json").write_text(json.dumps(expected) + "\n")


if __name__ == "__main__":
    main()
