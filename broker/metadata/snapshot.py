"""The format of a metadata snapshot: the image after a part of the metadata log. PURE.

    ["snapshot", VERSION, the `LogPrefix`]    a sequence of rows, each a msgpack array
    ["cluster", {field: value}]
    ["topic", name, id, options]
    ["partition", topic, index, replicas, …]
    …
    CRC-32C of all rows                       4 bytes

A snapshot never leaves its node. Unlike in Kafka (KIP-630), the log keeps the records before it, so
a release may ignore the snapshots of any other.
"""

from collections.abc import Iterator
from dataclasses import fields, replace
from io import BytesIO
from itertools import islice
from operator import attrgetter
from typing import Any, NamedTuple, cast

import msgpack

from ...protocol.crc32c import crc32c
from ..raft.messages import LogPrefix
from ..raft.records import encode
from .image import LATEST_FORMAT, BrokerImage, Image, PartitionImage
from .records import AclCreated, BrokerState, TopicCreated, decode

VERSION = (3, LATEST_FORMAT)
"""Raise the first number when the rows get a field, or `Image.apply` another rule."""
ROWS_PER_PIECE = 500
CHECKSUM_BYTES = 4
_CLUSTER_FIELDS = (
    "cluster_id",
    "created_ms",
    "format",
    "controller_id",
    "former_controller_id",
    "voter_ids",
    "voters",
    "broker_configs",
    "next_producer_id",
    "first_leader_epoch",
    "has_had_users",
)
_broker_values = attrgetter(*(each.name for each in fields(BrokerImage)))
_partition_values = attrgetter(*(each.name for each in fields(PartitionImage)))
type _Row = tuple[Any, ...]


class Snapshot(NamedTuple):
    """The image that the records of `prefix` result in."""

    prefix: LogPrefix
    image: Image


def encode_snapshot(snapshot: Snapshot) -> Iterator[bytes]:
    """Yield the bytes of a snapshot in small pieces. The image must not change meanwhile."""
    pack = cast(Any, msgpack).Packer(default=attrgetter("value")).pack  # of enums
    rows, checksum = _rows(*snapshot), 0
    while piece := b"".join(map(pack, islice(rows, ROWS_PER_PIECE))):
        checksum = crc32c(piece, checksum)
        yield piece
    yield checksum.to_bytes(CHECKSUM_BYTES)


def is_intact(data: bytes) -> bool:
    """Return whether the bytes of a snapshot have the right checksum."""
    rows, checksum = data[:-CHECKSUM_BYTES], data[-CHECKSUM_BYTES:]
    return bool(rows) and crc32c(rows) == int.from_bytes(checksum)


def decode_snapshot(data: bytes) -> Snapshot | None:
    """Return a snapshot; None if it is damaged, or has another version."""
    if not is_intact(data):
        return None
    rows: Iterator[_Row] = cast(Any, msgpack).Unpacker(
        BytesIO(data[:-CHECKSUM_BYTES]), use_list=False, strict_map_key=False
    )
    first = next(rows)
    if first[:2] != ("snapshot", VERSION):
        return None
    image = Image(**next(rows)[1])
    for row in rows:
        _add_row(image, row)
    return Snapshot(LogPrefix(*first[2]), image)


def _rows(prefix: LogPrefix, image: Image) -> Iterator[_Row]:
    yield "snapshot", VERSION, prefix
    yield "cluster", {name: getattr(image, name) for name in _CLUSTER_FIELDS}
    for broker in image.brokers.values():
        yield "broker", *_broker_values(broker)
    for topic in image.topics.values():
        yield "topic", topic.name, topic.topic_id, topic.configs
        for partition in topic.partitions.values():
            yield "partition", topic.name, *_partition_values(partition)
    for topic_id, name in image.deleted_topics.items():
        yield "deleted", topic_id, name
    for group_id, configs in image.group_configs.items():
        yield "group", group_id, configs
    for credentials in image.users.values():
        for credential in credentials.values():
            yield "record", encode(credential)
    for acl in image.acls:
        yield "record", encode(AclCreated(**acl._asdict()))


def _add_row(image: Image, row: _Row) -> None:
    match row:
        case "broker", *values:
            broker = BrokerImage(*values)
            image.brokers[broker.broker_id] = replace(broker, state=BrokerState(broker.state))
        case "topic", name, topic_id, configs:
            image.apply(TopicCreated(topic_id=topic_id, name=name, configs=configs))
        case "partition", name, index, *values:
            image.topics[name].partitions[index] = PartitionImage(index, *values)
            image.partition_count += 1
        case "deleted", topic_id, name:
            image.remember_deleted(topic_id, name)
        case "group", group_id, configs:
            image.group_configs[group_id] = configs
        case _:
            image.apply(decode(row[1]))
