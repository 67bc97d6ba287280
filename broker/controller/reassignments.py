"""Reassignments: moving replicas to other brokers while the partition is in use (KIP-455). PURE.

                 replicas       adding   removing   ISR        leader
    before       1 2 3                              1 2 3      1
    in progress  4 5 1 2 3      4 5      2 3        1 2 3      1        target: 4 5 1
                 the new replicas fetch the log and join the ISR one by one
    complete     4 5 1                              4 5 1      1        4, 5 and 1 are in the ISR

The record that completes the ISR also ends the reassignment; this happens at once if there is
nothing to fetch. Clients may change the target in between. Cancelling restores the replicas from
before the first target. It is refused if none of them could lead without missing records.

Difference from Kafka: if a replica was added for an earlier target and the new one does not have
it, it is in both `adding` and `removing` here, and is removed at the end. Kafka keeps it.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from ...protocol.errors import ErrorCode, Refusal
from ..config.broker import BrokerConfig
from ..log.topic_partition import TopicPartition
from ..metadata.image import Image, PartitionImage, TopicImage
from ..raft.messages import NO_NODE
from ..raft.records import MetadataRecord
from .command import CommandResult
from .partitions import (
    Election,
    PartitionRules,
    all_partitions,
    change_records,
    rules_of,
    update_partition,
)
from .topics import check_replicas


def alter_reassignments(
    image: Image, config: BrokerConfig, targets: Mapping[TopicPartition, tuple[int, ...] | None]
) -> CommandResult:
    """Move partitions to other replicas, or cancel the reassignment if the target is None.

    `value` has a Refusal for each partition, or None for success.
    """
    records: list[MetadataRecord] = []
    outcomes: dict[TopicPartition, Refusal | None] = {}
    for (name, index), target in targets.items():
        topic = image.topics.get(name)
        before = topic.partitions.get(index) if topic else None
        if topic is None or before is None:
            message = f"partition {name}-{index} does not exist"
            outcomes[name, index] = Refusal(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, message)
            continue
        after = _reassign(image, config, topic, before, target)
        outcomes[name, index] = after if isinstance(after, Refusal) else None
        if isinstance(after, PartitionImage):
            records += change_records(topic, before, after)
    return CommandResult(records, value=outcomes)


def list_reassignments(
    image: Image, partitions: Iterable[TopicPartition] | None = None
) -> dict[TopicPartition, PartitionImage]:
    """Return the partitions whose replicas are being moved, out of `partitions` or of all."""
    wanted = None if partitions is None else set(partitions)
    return {
        (topic.name, partition.index): partition
        for topic, partition in all_partitions(image)
        if is_moving(partition) and (wanted is None or (topic.name, partition.index) in wanted)
    }


def is_moving(partition: PartitionImage) -> bool:
    """Return whether a reassignment of the partition is in progress."""
    return bool(partition.adding or partition.removing)


def _reassign(
    image: Image,
    config: BrokerConfig,
    topic: TopicImage,
    before: PartitionImage,
    target: tuple[int, ...] | None,
) -> PartitionImage | Refusal:
    rules = rules_of(image, config, topic)
    if target is None:
        return _cancel(topic, before, rules)
    message = check_replicas(image, [target])
    if message is not None:
        return Refusal(ErrorCode.INVALID_REPLICA_ASSIGNMENT, message)
    return update_partition(
        before, _with_target(before, target), replace(rules, election=Election.ONLINE)
    )


def _with_target(before: PartitionImage, target: tuple[int, ...]) -> PartitionImage:
    original = _original_replicas(before)
    replicas = target + tuple(each for each in before.replicas if each not in target)
    adding = tuple(each for each in replicas if each not in original)
    removing = tuple(each for each in replicas if each not in target)
    return replace(before, replicas=replicas, adding=adding, removing=removing)


def _cancel(
    topic: TopicImage, before: PartitionImage, rules: PartitionRules
) -> PartitionImage | Refusal:
    if not is_moving(before):
        message = f"no reassignment of {topic.name}-{before.index} is in progress"
        return Refusal(ErrorCode.NO_REASSIGNMENT_IN_PROGRESS, message)
    wanted = replace(before, replicas=_original_replicas(before), adding=(), removing=())
    after = update_partition(before, wanted, rules)
    if after.leader == NO_NODE:
        message = (
            "the reassignment cannot be cancelled: none of the original replicas is "
            "available and in sync"
        )
        return Refusal(ErrorCode.INVALID_REPLICA_ASSIGNMENT, message)
    return after


def _original_replicas(partition: PartitionImage) -> tuple[int, ...]:
    """Return the replicas that the partition had before its current reassignment."""
    return tuple(each for each in partition.replicas if each not in partition.adding)
