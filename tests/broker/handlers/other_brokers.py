"""Brokers that exist only in the metadata image, so that a test can run without them.

Their records are applied as if the controller had committed them, but are not in the metadata log.
So such a node must not be restarted.
"""

from collections.abc import Mapping
from typing import Any

from minikafka.broker.controller.command import CommandResult
from minikafka.broker.controller.features import SUPPORTED_FEATURES
from minikafka.broker.metadata.records import BrokerRegistered, BrokerState, PartitionChanged
from minikafka.broker.raft.records import MetadataRecord

from ...support.parts import parts_of
from ..in_process import ServedNode

OTHER = 2
"""The id of another broker."""
OTHER_ADDRESS = ("other.example", 9092)


def register(
    node: ServedNode,
    broker_id: int = OTHER,
    state: str = "unfenced",
    features: Mapping[str, int] = SUPPORTED_FEATURES,
) -> None:
    """Register another broker."""
    host, port = OTHER_ADDRESS
    record = BrokerRegistered(
        broker_id=broker_id,
        epoch=1000 + broker_id,
        incarnation="",
        host=host,
        port=port,
        standing=BrokerState(state),
        features=dict(features),
    )
    parts_of(node.node).controller.image.apply(record)


def change(node: ServedNode, topic: str, index: int = 0, **changes: Any) -> None:
    """Change a partition's metadata, and let the node apply it; a new leader gets a new epoch."""
    controller = parts_of(node.node).controller
    record = changed(node, topic, index, **changes)
    controller.image.apply(record)
    for listen in controller.listeners:
        listen(record, controller.end_offset)


async def commit(node: ServedNode, *records: MetadataRecord) -> None:
    """Commit records together; unlike `change`, this prepares the node for them."""
    await parts_of(node.node).controller.submit(lambda _: CommandResult([*records]))


def changed(node: ServedNode, topic: str, index: int = 0, **changes: Any) -> MetadataRecord:
    """Return the record of a change of a partition."""
    found = parts_of(node.node).controller.image.topics[topic]
    partition = found.partitions[index]
    changes = {
        name: tuple(each) if isinstance(each, list) else each for name, each in changes.items()
    }
    if "leader" in changes:
        changes.setdefault("leader_epoch", partition.leader_epoch + 1)
    return PartitionChanged(
        topic_id=found.topic_id,
        index=index,
        partition_epoch=partition.partition_epoch + 1,
        **changes,
    )
