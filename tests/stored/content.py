"""Everything in a cluster that a user would miss, as plain values that can be compared."""

import hashlib
import struct
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from importlib import import_module
from typing import Any

from minikafka.sync import AdminClient

from ..support.waiting import DEADLINE_S

# The types that it comes with leave most things unknown.
confluent: Any = import_module("confluent_kafka")
admin: Any = import_module("confluent_kafka.admin")

SET_BY = {
    admin.ResourceType.TOPIC: {admin.ConfigSource.DYNAMIC_TOPIC_CONFIG: "topic"},
    admin.ResourceType.BROKER: {
        admin.ConfigSource.DYNAMIC_BROKER_CONFIG: "broker",
        admin.ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG: "all brokers",
    },
}
"""Sources of options that a user has set, and how the manifests call them."""


def read_content(bootstrap: str, groups: list[str]) -> dict[str, Any]:
    """Topics with their options and records, brokers' options, and offsets of `groups`."""
    client = admin.AdminClient({"bootstrap.servers": bootstrap})
    seen = client.list_topics(timeout=DEADLINE_S)
    names = sorted(name for name in seen.topics if not name.startswith("__"))
    described = client.describe_topics(confluent.TopicCollection(names))
    with ThreadPoolExecutor(len(names)) as pool:  # Most of the time, librdkafka waits.
        topics = pool.map(
            lambda name: _read_topic(bootstrap, client, described[name].result()), names
        )
    return {
        "topics": dict(zip(names, topics, strict=True)),
        "broker_options": {
            str(broker): _options_set(client, admin.ResourceType.BROKER, str(broker))
            for broker in sorted(seen.brokers)
        },
        "groups": {group: _committed(bootstrap, group) for group in groups},
    }


def _read_topic(bootstrap: str, client: Any, topic: Any) -> dict[str, Any]:
    partitions = [confluent.TopicPartition(topic.name, each.id) for each in topic.partitions]
    starts = _list_offsets(bootstrap, partitions, admin.OffsetSpec.earliest())
    ends = _list_offsets(bootstrap, partitions, admin.OffsetSpec.latest())
    return {
        "id": str(topic.topic_id),
        "options": _options_set(client, admin.ResourceType.TOPIC, topic.name),
        "partitions": {
            str(each.id): {
                "replicas": sorted(node.id for node in each.replicas),
                "log_start": starts[each.id],
                "log_end": ends[each.id],
                **_digest(
                    read_records(bootstrap, topic.name, each.id, starts[each.id], ends[each.id])
                ),
            }
            for each in topic.partitions
        },
    }


def _list_offsets(bootstrap: str, partitions: list[Any], spec: Any) -> dict[int, int]:
    """The offsets by partition. A client of librdkafka does not notice that a leader is new."""
    deadline = time.monotonic() + DEADLINE_S
    while True:
        client = admin.AdminClient({"bootstrap.servers": bootstrap, "log_level": 4})
        found = client.list_offsets(dict.fromkeys(partitions, spec))
        try:
            return {each.partition: future.result().offset for each, future in found.items()}
        except confluent.KafkaException:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def _options_set(client: Any, kind: Any, name: str) -> dict[str, list[str]]:
    """The options that a user has set, each with the level and the value."""
    resource = admin.ConfigResource(kind, name)
    entries = client.describe_configs([resource])[resource].result()
    levels = {source.value: level for source, level in SET_BY[kind].items()}
    return {
        key: [levels[int(entry.source)], entry.value]
        for key, entry in entries.items()
        if int(entry.source) in levels
    }


def _committed(bootstrap: str, group: str) -> dict[str, list[Any]]:
    """Offset and metadata for each partition.

    confluent-kafka ends the metadata that it commits with a null byte, and reads past the end of
    metadata that has none. So our client reads them.
    """
    with AdminClient(bootstrap_servers=bootstrap) as client:
        found = client.list_group_offsets(group)
    return {
        f"{topic} {partition}": [each.offset, each.metadata.removesuffix("\0")]
        for (topic, partition), each in found.items()
    }


def _digest(messages: Iterator[Any]) -> dict[str, Any]:
    """The number of records, and the SHA-256 of all their fields."""
    digest, count = hashlib.sha256(), 0
    for message in messages:
        count += 1
        kind, time_ms = message.timestamp()
        digest.update(struct.pack(">qqb", message.offset(), time_ms, kind))
        digest.update(_with_length(message.key()) + _with_length(message.value()))
        for name, value in message.headers() or ():
            digest.update(_with_length(name.encode()) + _with_length(value))
    return {"records": count, "sha256": digest.hexdigest()}


def _with_length(data: bytes | None) -> bytes:
    return struct.pack(">i", -1) if data is None else struct.pack(">i", len(data)) + data


def read_records(bootstrap: str, topic: str, partition: int, start: int, end: int) -> Iterator[Any]:
    """The messages of a partition between two offsets, as a consumer gets them."""
    if start == end:
        return
    options = {
        "bootstrap.servers": bootstrap,
        "group.id": "unused",
        "enable.auto.commit": False,
        "enable.partition.eof": True,
        "auto.offset.reset": "error",
        "check.crcs": True,
        "fetch.wait.max.ms": 10,
    }
    with closing(confluent.Consumer(options)) as consumer:
        consumer.assign([confluent.TopicPartition(topic, partition, start)])
        deadline = time.monotonic() + DEADLINE_S
        while time.monotonic() < deadline:
            message = consumer.poll(1)
            if message is None:
                continue
            if message.error():
                assert message.error().code() == confluent.KafkaError._PARTITION_EOF, (
                    message.error()
                )
                return
            yield message
    raise TimeoutError(f"{topic}-{partition}: offset {end} was not reached")
