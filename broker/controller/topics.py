"""Commands that create, extend and delete topics, and the placement of their replicas. PURE.

A topic without a given replication factor gets `default.replication.factor`, or as many replicas as
the cluster has nodes if those are fewer. It is refused until that many brokers have registered.
Some of them may be unavailable; their replicas join the ISR later.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...protocol.errors import ErrorCode
from ...protocol.lazy_dataclass import dataclass
from ...protocol.topic_names import METADATA_TOPIC, refuse_topic_name
from ..config.broker import BrokerConfig
from ..config.options import ConfigError, canonical_texts
from ..config.topic import TopicConfig
from ..coordinator.registry import INTERNAL_TOPICS
from ..metadata.image import ALL_BROKERS, Image, PartitionImage, folded
from ..metadata.records import PartitionCreated, TopicCreated, TopicDeleted
from ..raft.records import MetadataRecord
from .command import CommandResult

if TYPE_CHECKING:
    from random import Random

MAX_PARTITIONS_PER_TOPIC = 10_000
MIN_INSYNC_REPLICAS = "min.insync.replicas"


@dataclass(frozen=True, slots=True)
class NewTopic:
    """A topic to create; a partition count or replication factor of -1 means the default."""

    name: str
    partitions: int = -1
    replication_factor: int = -1
    assignments: Mapping[int, tuple[int, ...]] | None = None
    configs: Mapping[str, str | None] | None = None


@dataclass(frozen=True, slots=True)
class NewPartitions:
    """A topic's new number of partitions; the controller places those without `assignments`."""

    topic: str
    count: int
    assignments: list[tuple[int, ...]] | None = None


def create_topic(
    image: Image, config: BrokerConfig, topic: NewTopic, random: Random
) -> CommandResult:
    """Create a topic and its partitions; `value` of the result is the topic id."""
    refused = _check_name(image, config, topic.name) or _check_size(image, config, topic)
    if refused is not None:
        return refused
    topic_id = _random_uuid(random)
    assignments = _replica_assignments(image, config, topic, random)
    try:
        configs = canonical_texts(TopicConfig, _initial_configs(image, config, topic, assignments))
        TopicConfig.of(config, configs).refuse_contradiction()
    except ConfigError as error:
        return CommandResult([], ErrorCode.INVALID_CONFIG, str(error))
    partitions = _new_partitions(image, topic_id, assignments)
    if isinstance(partitions, CommandResult):
        return partitions
    created = TopicCreated(topic_id=topic_id, name=topic.name, configs=configs)
    return CommandResult([created, *partitions], value=topic_id)


def create_partitions(image: Image, new: NewPartitions) -> CommandResult:
    """Add partitions to a topic, with the replication factor of the existing ones."""
    topic = image.topics.get(new.topic)
    if topic is None:
        return CommandResult([], ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    if topic.name in INTERNAL_TOPICS:
        message = (
            f"{topic.name} cannot get more partitions: the state of groups and transactions "
            "would be lost"
        )
        return CommandResult([], ErrorCode.INVALID_PARTITIONS, message)
    old_count = len(topic.partitions)
    if new.count <= old_count:
        message = (
            f"cannot change the partition count of topic {new.topic!r} from {old_count} to "
            f"{new.count}: it can only grow"
        )
        return CommandResult([], ErrorCode.INVALID_PARTITIONS, message)
    if new.count > MAX_PARTITIONS_PER_TOPIC:
        return _too_many_partitions(new.count)
    factor = len(topic.partitions[0].replicas) - len(topic.partitions[0].removing)
    indexes = range(old_count, new.count)
    if new.assignments is None:
        refused = _check_replication_factor(image, factor)
        if refused is not None:
            return refused
        start = next_start(image, topic.partitions[old_count - 1])
        assignments = assign_replicas(image, indexes, factor, start)
    else:
        message = _check_additions(image, new.assignments, len(indexes), factor)
        if message is not None:
            return CommandResult([], ErrorCode.INVALID_REPLICA_ASSIGNMENT, message)
        assignments = dict(zip(indexes, new.assignments, strict=True))
    partitions = _new_partitions(image, topic.topic_id, assignments)
    return partitions if isinstance(partitions, CommandResult) else CommandResult(partitions)


def create_internal_topic(
    image: Image, config: BrokerConfig, name: str, random: Random
) -> CommandResult:
    """Create the topic of a coordinator; clients cannot create it themselves."""
    partitions, replication_factor, configs = INTERNAL_TOPICS[name].options(config)
    if replication_factor > 0:  # As the default, it is limited to the number of nodes.
        config = replace(config, default_replication_factor=replication_factor)
    configs = {"cleanup.policy": "compact", "compression.type": "producer", **configs}
    return create_topic(image, config, NewTopic(name, partitions, configs=configs), random)


def delete_topic(image: Image, topic_id: bytes) -> CommandResult:
    """Delete a topic with its partitions and their data; `value` of the result is its name."""
    topic = image.topic_by_id(topic_id)
    if topic is None:
        return CommandResult([], ErrorCode.UNKNOWN_TOPIC_ID)
    if topic.name in INTERNAL_TOPICS:
        message = f"{topic.name} cannot be deleted: it stores the state of groups or transactions"
        return CommandResult([], ErrorCode.INVALID_TOPIC_EXCEPTION, message)
    record = TopicDeleted(topic_id=topic_id)
    return CommandResult([record], value=topic.name)


def refuse_new_name(config: BrokerConfig, name: str) -> str | None:
    """Return why no topic can get this name on this system; None if one can."""
    # Only the part before the first dot counts, so the topic `aux`, with `aux-0`, is harmless.
    if config.has_device_names and (
        device := re.match(r"(con|prn|aux|nul|com[1-9]|lpt[1-9])\.", name, re.IGNORECASE)
    ):
        return f"topic {name!r} cannot begin with {device[0]!r}, which names a device on Windows"
    return refuse_topic_name(name)


def _check_name(image: Image, config: BrokerConfig, name: str) -> CommandResult | None:
    reason = refuse_new_name(config, name)
    if reason is not None:
        is_internal = name == METADATA_TOPIC
        code = ErrorCode.INVALID_REQUEST if is_internal else ErrorCode.INVALID_TOPIC_EXCEPTION
        return CommandResult([], code, reason)
    if name in image.topics:
        return CommandResult([], ErrorCode.TOPIC_ALREADY_EXISTS, f"topic {name!r} already exists")
    # Metric names turn '.' into '_', so Kafka refuses two topics that would collide there.
    similar = image.similar_names.get(folded(name), ())
    for other in similar:
        if other.replace(".", "_") == name.replace(".", "_"):
            message = (
                f"topic {name!r} collides with {other!r}: '.' and '_' count as the same character"
            )
            return CommandResult([], ErrorCode.INVALID_TOPIC_EXCEPTION, message)
    if config.ignores_case:
        for other in (*similar, *INTERNAL_TOPICS, METADATA_TOPIC):
            if other != name and other.lower() == name.lower():
                message = (
                    f"topic {name!r} collides with {other!r}: file names on this disk ignore case, "
                    "so both would have the same directory"
                )
                return CommandResult([], ErrorCode.INVALID_TOPIC_EXCEPTION, message)
    return None


def _check_size(image: Image, config: BrokerConfig, topic: NewTopic) -> CommandResult | None:
    if topic.assignments:
        return _check_assignments(image, topic)
    count = config.num_partitions if topic.partitions == -1 else topic.partitions
    if count < 1:
        message = f"a topic needs at least 1 partition, not {count}"
        return CommandResult([], ErrorCode.INVALID_PARTITIONS, message)
    if count > MAX_PARTITIONS_PER_TOPIC:
        return _too_many_partitions(count)
    return _check_replication_factor(image, _replication_factor(image, config, topic))


def _too_many_partitions(count: int) -> CommandResult:
    message = f"a topic can have at most {MAX_PARTITIONS_PER_TOPIC} partitions, not {count}"
    return CommandResult([], ErrorCode.POLICY_VIOLATION, message)


def _check_replication_factor(image: Image, factor: int) -> CommandResult | None:
    """Return an error if the factor is larger than the number of brokers, otherwise None.

    Some of the brokers may be fenced, but not all.
    """
    message = None
    if not 1 <= factor <= len(image.brokers):
        message = (
            "the replication factor must be between 1 and the number of brokers "
            f"({len(image.brokers)}), not {factor}"
        )
    elif not count_available_brokers(image):
        message = "no broker is available to lead a partition"
    return CommandResult([], ErrorCode.INVALID_REPLICATION_FACTOR, message) if message else None


def _check_assignments(image: Image, topic: NewTopic) -> CommandResult | None:
    assignments = topic.assignments or {}
    message = None
    if topic.partitions != -1 or topic.replication_factor != -1:
        message = (
            "a request with replica assignments must have partition count -1 and "
            "replication factor -1"
        )
        return CommandResult([], ErrorCode.INVALID_REQUEST, message)
    if len(assignments) > MAX_PARTITIONS_PER_TOPIC:
        return _too_many_partitions(len(assignments))
    if sorted(assignments) != list(range(len(assignments))):
        message = "partitions in replica assignments must be numbered from 0 without gaps"
    else:
        message = check_replicas(image, assignments.values())
    if message is None:
        return None
    return CommandResult([], ErrorCode.INVALID_REPLICA_ASSIGNMENT, message)


def _check_additions(
    image: Image, assignments: list[tuple[int, ...]], added: int, factor: int
) -> str | None:
    if len(assignments) != added:
        return (
            f"the number of replica assignments ({len(assignments)}) must equal the number "
            f"of new partitions ({added})"
        )
    if any(len(replicas) != factor for replicas in assignments):
        return (
            f"the replication factor of this topic is {factor}: assign {factor} brokers to "
            "each partition"
        )
    return check_replicas(image, assignments)


def _replica_assignments(
    image: Image, config: BrokerConfig, topic: NewTopic, random: Random
) -> Mapping[int, tuple[int, ...]]:
    """Return the replicas of each partition: those that the client chose, or placed in turn."""
    if topic.assignments:
        return topic.assignments
    count = config.num_partitions if topic.partitions == -1 else topic.partitions
    start = random.randrange(len(image.brokers) ** 2)
    return assign_replicas(image, range(count), _replication_factor(image, config, topic), start)


def _replication_factor(image: Image, config: BrokerConfig, topic: NewTopic) -> int:
    """Return the number of replicas that each partition of the topic gets."""
    if topic.replication_factor != -1:
        return topic.replication_factor
    nodes = max(1, len(config.voter_addresses), len(image.brokers))
    return min(config.default_replication_factor, nodes)


def _new_partitions(
    image: Image, topic_id: bytes, assignments: Mapping[int, tuple[int, ...]]
) -> list[MetadataRecord] | CommandResult:
    """Return the records of new partitions, or the error if one cannot be created."""
    records: list[MetadataRecord] = []
    for index, replicas in sorted(assignments.items()):
        record = new_partition(image, topic_id, index, replicas)
        if record is None:
            message = (
                f"none of the assigned brokers ({', '.join(map(str, replicas))}) is available "
                "to lead the partition"
            )
            return CommandResult([], ErrorCode.INVALID_REPLICA_ASSIGNMENT, message)
        records.append(record)
    return records


def _initial_configs(
    image: Image, config: BrokerConfig, topic: NewTopic, assignments: Mapping[int, tuple[int, ...]]
) -> dict[str, str | None]:
    """Return the options of a new topic: the given ones, and possibly min.insync.replicas=2.

    This is the default for three or more replicas. A leader can then not acknowledge records (with
    acks=all) that would be lost with it. Kafka's default is 1.
    """
    configs = dict(topic.configs or {})
    if min(map(len, assignments.values())) < 3:
        return configs
    dynamic = (image.broker_configs.get(name, {}) for name in (ALL_BROKERS, str(config.node_id)))
    is_given = (
        MIN_INSYNC_REPLICAS in configs
        or MIN_INSYNC_REPLICAS in config.texts_set()
        or any(MIN_INSYNC_REPLICAS in texts for texts in dynamic)
    )
    if not is_given:
        configs[MIN_INSYNC_REPLICAS] = "2"
    return configs


def _random_uuid(random: Random) -> bytes:
    """Return a random UUID (version 4, RFC 9562)."""
    value = random.getrandbits(128)
    value = value & ~(0xF << 76) | 4 << 76
    value = value & ~(0x3 << 62) | 2 << 62
    return value.to_bytes(16, "big")


def assign_replicas(
    image: Image, indexes: range, factor: int, start: int
) -> Mapping[int, tuple[int, ...]]:
    """Return the replicas of each partition; `start` selects the broker that leads partition 0.

    Brokers take turns as leaders. Brokers that cannot lead now get replicas only if the others are
    too few.
    """
    available = [each for each in sorted(image.brokers) if image.can_lead(each)]
    others = [each for each in sorted(image.brokers) if each not in available]
    factor_of_able = min(factor, len(available))
    return {
        index: _replicas_of(available, start + index, factor_of_able)
        + _replicas_of(others, start + index, factor - factor_of_able)
        for index in indexes
    }


def count_available_brokers(image: Image) -> int:
    """Return the number of brokers that can lead partitions."""
    return sum(image.can_lead(each) for each in image.brokers)


def next_start(image: Image, partition: PartitionImage) -> int:
    """Return the `start` with which `assign_replicas` continues after existing partitions."""
    available = [each for each in sorted(image.brokers) if image.can_lead(each)]
    leader = partition.replicas[0]
    return available.index(leader) - partition.index if leader in available else 0


def check_replicas(image: Image, assignments: Iterable[tuple[int, ...]]) -> str | None:
    """Return the reason why replicas that a client chose are invalid; None if they are valid."""
    for replicas in assignments:
        if not replicas or len(set(replicas)) != len(replicas):
            return "each partition must be assigned to one or more different brokers"
        if unknown := set(replicas) - set(image.brokers):
            return f"broker {min(unknown)} is not registered"
    return None


def new_partition(
    image: Image, topic_id: bytes, index: int, replicas: tuple[int, ...]
) -> PartitionCreated | None:
    """Return the record of a new partition, or None if none of its replicas can lead it."""
    isr = tuple(each for each in replicas if image.can_lead(each))
    if not isr:
        return None
    return PartitionCreated(
        topic_id=topic_id,
        index=index,
        replicas=replicas,
        isr=isr,
        leader=isr[0],
        leader_epoch=image.first_leader_epoch,
        partition_epoch=0,
    )


def _replicas_of(brokers: Sequence[int], turn: int, count: int) -> tuple[int, ...]:
    """Return `count` brokers for a partition, with the leader first; `turn` selects them."""
    if not count:
        return ()
    rounds, place = divmod(turn, len(brokers))
    others = len(brokers) - 1
    behind = (1 + (rounds + each) % others for each in range(count - 1))
    return (brokers[place], *(brokers[(place + step) % len(brokers)] for step in behind))
