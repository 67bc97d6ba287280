"""Fills a cluster with a little of everything: records, options, groups and transactions."""

import random
from collections.abc import Iterable
from contextlib import closing
from typing import Any

from minikafka import ConfigResource, NewTopic, OffsetAndMetadata, TopicPartition
from minikafka.sync import AdminClient

from ...support.agreement import create_topics
from ...support.waiting import DEADLINE_S, block_until, until_complete
from ..archives import CENTURY_MS
from ..content import confluent, read_records

RECORDS = 120
"""The number of records that most topics get."""
BATCH_RECORDS = 30
"""A node remembers a producer's last five batches, so it knows all of them."""
START_MS = 1_750_000_000_000
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
GROUPS = ["billing", "shipping", "by-hand", "deleted-group", "exactly-once"]
FOREVER = {"retention.ms": str(CENTURY_MS)}
SMALL_SEGMENTS = {"segment.bytes": "4096"}
COMPACTED = {
    "cleanup.policy": "compact",
    "min.cleanable.dirty.ratio": "0.01",
    "delete.retention.ms": str(CENTURY_MS),
}
TOPICS = {
    # name: (partitions, options of the topic, options of its producer or None)
    **{f"codec-{each}": (3, {}, {"compression.type": each}) for each in CODECS},
    "a-long.name_".ljust(249, "x"): (1, {}, {}),
    "all-deleted": (1, {}, {}),
    "append-time": (1, {"message.timestamp.type": "LogAppendTime"}, {}),
    "busy": (1, {"segment.bytes": "100000"}, None),
    "compacted": (1, SMALL_SEGMENTS | COMPACTED, None),
    "empty": (3, {}, None),
    "idempotent": (1, {}, {"enable.idempotence": True}),
    "more-partitions": (1, {}, {}),
    "partly-deleted": (1, SMALL_SEGMENTS, {}),
    "plain": (1, {"segment.ms": "3600000"}, {}),
    "recompressed": (1, {"compression.type": "zstd"}, {"compression.type": "gzip"}),
    "small-segments": (1, SMALL_SEGMENTS, {}),
    "to-be-deleted": (3, {}, {}),
    "torn": (1, {}, {}),
    "transactions": (3, {"segment.bytes": "1024"}, None),
}


def fill(servers: str) -> None:
    """Create TOPICS and GROUPS in an empty cluster."""
    for name, (partitions, configs, producer_options) in TOPICS.items():
        create_topics(servers, NewTopic(name, partitions, configs=FOREVER | configs))
        if producer_options is not None:
            _send(servers, name, _varied_records(partitions), **producer_options)
    _send(servers, "plain", [{"value": random.Random(0).randbytes(2000) * 100}])
    with AdminClient(bootstrap_servers=servers) as admin:
        _change_topics_and_options(admin)
        _commit_offsets(servers, admin)
        _run_transactions(servers, admin)
    _send(servers, "more-partitions", _varied_records(3))
    _compact(servers)


def _varied_records(partitions: int) -> list[dict[str, Any]]:
    """Return records with null and empty parts, repeated headers, and timestamps out of order."""
    noise = random.Random(0)
    headers = [("trace", b"first"), ("trace", b"second"), ("null", None), ("é", b"")]
    return [
        {
            "partition": number % partitions,
            "key": b"key %d" % (number % 7) if number % 5 else None,
            "value": (None, b"", b"value %d " % number * 20, noise.randbytes(50))[number % 4],
            "headers": [] if number % 7 else headers,
            "timestamp": START_MS + 1000 * number - noise.randrange(10_000),
        }
        for number in range(RECORDS)
    ]


def _send(servers: str, topic: str, records: Iterable[dict[str, Any]], **options: Any) -> None:
    batching = {"batch.num.messages": BATCH_RECORDS, "linger.ms": 10_000}
    producer = confluent.Producer({"bootstrap.servers": servers, **batching, **options})
    producer.list_topics(topic, DEADLINE_S)  # Otherwise it may wait a second for the metadata.
    errors = []
    for each in records:
        producer.produce(topic, **each, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(DEADLINE_S) == 0
    assert not any(errors), (topic, errors)


def _change_topics_and_options(admin: AdminClient) -> None:
    admin.create_partitions({"more-partitions": 3})
    admin.delete_topics(["to-be-deleted"])
    admin.delete_records(
        {TopicPartition("partly-deleted", 0): 67, TopicPartition("all-deleted", 0): -1}
    )
    admin.alter_configs(
        {
            ConfigResource.topic("plain"): FOREVER | {"max.message.bytes": "2000000"},
            ConfigResource.broker(1): {"log.cleaner.min.compaction.lag.ms": "1"},
            ConfigResource.all_brokers(): {"message.max.bytes": "3000000"},
        }
    )


def _consumer(servers: str, group: str, protocol: str = "classic") -> closing:
    options = {"bootstrap.servers": servers, "group.id": group, "group.protocol": protocol}
    return closing(confluent.Consumer(options | {"auto.offset.reset": "earliest"}))


def _commit_offsets(servers: str, admin: AdminClient) -> None:
    protocols = {"billing": "classic", "shipping": "consumer", "deleted-group": "classic"}
    for group, protocol in protocols.items():
        with _consumer(servers, group, protocol) as consumer:
            consumer.subscribe(["codec-gzip"])
            assert len(consumer.consume(100, DEADLINE_S)) == 100
            consumer.commit(asynchronous=False)
    admin.delete_groups(["deleted-group"])
    admin.alter_group_offsets(
        "by-hand", {TopicPartition("plain", 0): OffsetAndMetadata(17, "café")}
    )


def _run_transactions(servers: str, admin: AdminClient) -> None:
    """Interleave the commits and aborts of two producers, one of which also sends offsets."""
    names = "left", "right"
    producers = [
        confluent.Producer({"bootstrap.servers": servers, "transactional.id": each})
        for each in names
    ]
    for producer in producers:
        producer.init_transactions(DEADLINE_S)
    with _consumer(servers, "exactly-once") as consumer:
        group = consumer.consumer_group_metadata()
    for turn in range(9):
        for producer in producers:
            producer.begin_transaction()
            for number in range(9):
                producer.produce("transactions", b"turn %d" % turn, partition=number % 3)
            producer.flush(DEADLINE_S)
        offsets = [confluent.TopicPartition("plain", 0, turn + 1)]
        producers[0].send_offsets_to_transaction(offsets, group, DEADLINE_S)
        for number, producer in enumerate(producers, turn):
            end = producer.abort_transaction if number % 3 == 2 else producer.commit_transaction
            end(DEADLINE_S)
    for name in names:
        until_complete(admin, name)


def _compact(servers: str) -> None:
    """Write values and tombstones for a few keys, and wait until most of them are removed."""
    count = 1000
    records = (
        {"key": b"key %d" % (number % 40), "value": b"%d" % number if number % 11 else None}
        for number in range(count)
    )
    _send(servers, "compacted", records)
    block_until(lambda: len(list(read_records(servers, "compacted", 0, 0, count))) < count / 2)
