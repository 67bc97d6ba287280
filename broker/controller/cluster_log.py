"""Log lines about changes of the cluster: what has changed, and why. PURE.

    orders-2: broker 3 is the new leader in epoch 5, because broker 1 has not sent a heartbeat for
    9.0 s; in-sync replicas: 3, 2

Each change is logged by one node, so that the merged logs of all nodes have it once: the controller
logs changes of brokers and topics, and of partitions without a leader; the leader of a partition
logs the others. Only the election of a controller is logged by every node.

The reason follows from the records themselves. When a broker fails, one command writes a record
about the broker, with the reason, and then the changes of its partitions. If these are too many for
one batch, they come first, and their lines give another reason or none.
"""

from collections.abc import Callable, Iterable, Mapping
from logging import INFO, WARNING
from typing import NamedTuple

from ..metadata.image import ALL_BROKERS, Image, PartitionImage
from ..metadata.records import (
    BrokerChanged,
    BrokerConfigsChanged,
    BrokerRegistered,
    BrokerState,
    BrokerUnregistered,
    FormatUpgraded,
    GroupConfigsChanged,
    PartitionChanged,
    PartitionCreated,
    TopicConfigsChanged,
    TopicCreated,
    TopicDeleted,
)
from ..raft.messages import NO_NODE
from ..raft.raft import Raft
from ..raft.records import ControllerElected, MetadataRecord, VoterPinned, VoterRemoved
from .brokers import change_broker_state, register_broker, unregister_broker
from .features import upgrade_format
from .partitions import update_partition
from .topics import create_topic
from .voters import admit_voter

RULES: Mapping[type, Callable[..., object]] = {
    ControllerElected: Raft.tick,
    FormatUpgraded: upgrade_format,
    VoterPinned: admit_voter,
    VoterRemoved: admit_voter,
    BrokerRegistered: register_broker,
    BrokerChanged: change_broker_state,
    BrokerUnregistered: unregister_broker,
    TopicCreated: create_topic,
    PartitionChanged: update_partition,
}
"""The function with the rule behind each type of record, for readers who want to know more."""

_MAY_BE_LOST = "acknowledged records may be lost"
_STATES = {
    BrokerState.UNFENCED: "is unfenced: it can lead partitions",
    BrokerState.FENCED: "is fenced{}: it leads no partitions and leaves the in-sync replicas",
    BrokerState.LEAVING: "is shutting down: other brokers take over its partitions",
}


class _KnownTopic(NamedTuple):
    """A topic before the latest record."""

    name: str
    partitions: dict[int, PartitionImage]


class ClusterLog:
    """Describes committed records, in order, for the log of one node.

    `image` is the cluster's metadata. It already contains a record when `describe` is called, so
    this class remembers the earlier state of the partitions.
    """

    def __init__(self, image: Image, node_id: int) -> None:
        self._image = image
        self._node_id = node_id
        self._topics = {
            each.topic_id: _KnownTopic(each.name, dict(each.partitions))
            for each in image.topics.values()
        }
        self._is_new_cluster = not image.topics
        """Whether the cluster had no topics yet, so that a new storage format affects no data."""
        self._new_topic_id = b""
        """The topic of the preceding records, if they create one."""
        self._lost_broker_id = NO_NODE
        """The last broker that was fenced or unregistered, is shutting down, or started again."""
        self._loss = ""
        """What happened to this broker, as a sentence."""

    def describe(self, record: MetadataRecord, *, is_controller: bool) -> str | None:
        """Return the log line for a committed record; None if this node logs nothing about it."""
        match record:
            case ControllerElected():
                return self._describe_election(record)
            case PartitionChanged() | PartitionCreated() | TopicCreated() | TopicDeleted():
                return self._describe_topic_change(record, is_controller=is_controller)
            case TopicConfigsChanged() if is_controller:
                name = self._topics[record.topic_id].name
                return f"topic {name} has new options: {_options(record.changes)}"
            case BrokerConfigsChanged() if is_controller:
                broker = record.broker
                subject = "every broker" if broker == ALL_BROKERS else f"broker {broker}"
                return f"{subject} has new options: {_options(record.changes)}"
            case GroupConfigsChanged() if is_controller:
                return f"group {record.group_id} has new options: {_options(record.changes)}"
            case FormatUpgraded() if is_controller and not self._is_new_cluster:
                return (
                    f"all nodes support storage format {record.format}: from now on, earlier "
                    "releases refuse their data directories"
                )
            case VoterRemoved() if is_controller:
                return f"node {record.voter_id} has a new directory: the old one has no vote"
            case VoterPinned() if is_controller:
                return f"node {record.voter_id} votes with directory {record.directory_id}"
            case _:
                change = self._describe_broker_change(record)
                return change if is_controller else None

    def level_of(self, record: MetadataRecord) -> int:
        """Return the `logging` level of a record's line: WARNING if records may be lost."""
        if not isinstance(record, PartitionChanged):
            return INFO
        topic = self._image.topic_by_id(record.topic_id)
        is_unclean = topic and topic.partitions[record.index].unclean_epoch == record.leader_epoch
        return WARNING if is_unclean else INFO

    def _describe_election(self, record: ControllerElected) -> str:
        node_id, former_id = record.controller_id, self._image.former_controller_id
        before = "" if former_id in (NO_NODE, node_id) else f"; before, it was node {former_id}"
        return f"node {node_id} is the active controller{before}"

    def _describe_broker_change(self, record: MetadataRecord) -> str | None:
        match record:
            case BrokerRegistered():
                broker_id = record.broker_id
                self._lost_broker_id = broker_id
                self._loss = f"broker {broker_id} has started again"
                if not record.host:  # A node that was started alone registers itself.
                    return None
                return f"broker {broker_id} registered at {record.host}:{record.port}"
            case BrokerChanged(features=None):
                return self._describe_state(record)
            case BrokerUnregistered():
                self._lost_broker_id = record.broker_id
                self._loss = f"broker {record.broker_id} was unregistered"
                return self._loss
            case _:
                return None

    def _describe_state(self, record: BrokerChanged) -> str:
        broker_id, state, reason = record.broker_id, record.standing, record.reason
        if state is BrokerState.UNFENCED:
            self._lost_broker_id = NO_NODE
        else:
            self._lost_broker_id = broker_id
            is_leaving = state is BrokerState.LEAVING
            self._loss = f"broker {broker_id} {reason or _default_reason(is_leaving=is_leaving)}"
        cause = f", because it {reason}" if reason else ""
        return f"broker {broker_id} {_STATES[state].format(cause)}"

    def _describe_topic_change(
        self,
        record: TopicCreated | TopicDeleted | PartitionCreated | PartitionChanged,
        *,
        is_controller: bool,
    ) -> str | None:
        topic_id = record.topic_id
        if isinstance(record, TopicDeleted):
            name = self._topics.pop(topic_id).name
            return f"topic {name} was deleted" if is_controller else None
        topic = self._image.topic_by_id(topic_id)
        if topic is None:  # A later record of the same command deletes it.
            return None
        if isinstance(record, TopicCreated):
            self._topics[topic_id] = _KnownTopic(topic.name, {})
            self._new_topic_id = topic_id
            if not is_controller:
                return None
            options = f"; options: {_options(topic.configs)}" if topic.configs else ""
            return f"topic {topic.name} was created with {_size(topic.partitions)}{options}"
        known, index = self._topics[topic_id].partitions, record.index
        before, after = known.get(index), topic.partitions[index]
        known[index] = after
        if before is None:
            is_logged = is_controller and topic_id != self._new_topic_id
            replicas = _listed(after.replicas)
            return f"{topic.name}-{index} was created on brokers {replicas}" if is_logged else None
        self._new_topic_id = b""
        is_responsible = self._node_id == after.leader or (
            is_controller and after.leader == NO_NODE
        )
        change = self._describe_partition_change(before, after) if is_responsible else None
        return None if change is None else f"{topic.name}-{index}: {change}"

    def _describe_partition_change(
        self, before: PartitionImage, after: PartitionImage
    ) -> str | None:
        in_sync = f"in-sync replicas: {_listed(after.isr)}"
        if after.leader != before.leader:
            reason = self._reason_for_election(before, after)
            if after.leader == NO_NODE:
                return f"there is no leader{reason}; it needs {_possible_leaders(after)}"
            epoch = after.leader_epoch
            return f"broker {after.leader} is the new leader in epoch {epoch}{reason}; {in_sync}"
        if (after.adding, after.removing) != (before.adding, before.removing):
            if after.adding or after.removing:
                wanted = [each for each in after.replicas if each not in after.removing]
                return f"the reassignment to replicas {_listed(wanted)} has begun"
            return f"the reassignment to replicas {_listed(after.replicas)} is complete; {in_sync}"
        if after.isr != before.isr:
            return f"{in_sync}{self._reason_for_isr(before, after)}"
        return None

    def _reason_for_election(self, before: PartitionImage, after: PartitionImage) -> str:
        """Return the reason for a new leader, or for the loss of the leader, or ""."""
        if after.leader not in (NO_NODE, *before.isr, *before.elr):
            if after.unclean_epoch != after.leader_epoch:
                return ", because its log is longer than those of the eligible replicas"
            if before.isr or before.elr or len(after.replicas) == 1:
                return f", although it was not in sync: {_MAY_BE_LOST}"
            return f", with the longest log, because no replica was in sync: {_MAY_BE_LOST}"
        if before.leader == NO_NODE:
            return ", because it is available again"
        if before.leader == self._lost_broker_id:
            return f", because {self._loss}"
        if before.leader not in after.replicas:
            return f", because broker {before.leader} has no replica any more"
        if after.leader == after.replicas[0]:
            return ", because it is the preferred leader"
        return ""

    def _reason_for_isr(self, before: PartitionImage, after: PartitionImage) -> str:
        """Return the reason why replicas have joined or left the in-sync replicas, or ""."""
        joined = [each for each in after.isr if each not in before.isr]
        left = [each for each in before.isr if each not in after.isr]
        if joined:
            return f", because broker {_listed(joined)} has caught up"
        if left == [self._lost_broker_id]:
            return f", because {self._loss}"
        return f", because broker {_listed(left)} has fallen behind" if left else ""


def _possible_leaders(partition: PartitionImage) -> str:
    """Return the brokers that can lead a partition without a leader, and the way without them."""
    complete = partition.isr + partition.elr
    if complete or len(partition.replicas) == 1:
        text = f"broker {_listed(complete or partition.replicas, 'or')} with its data"
    else:
        text = "all replicas, to elect the longest log"
    if len(partition.replicas) == 1 or set(partition.replicas) <= set(complete):
        return text
    return f"{text}, or an unclean election, which may lose records"


def _default_reason(*, is_leaving: bool) -> str:
    return "is shutting down" if is_leaving else "is fenced"


def _listed(brokers: Iterable[int], last: str = "") -> str:
    """Return "1, 2, 3", or "1, 2 or 3" if `last` is "or"; "none" without any."""
    texts = [str(each) for each in brokers]
    if last and len(texts) > 1:
        return f"{', '.join(texts[:-1])} {last} {texts[-1]}"
    return ", ".join(texts) or "none"


def _size(partitions: Mapping[int, PartitionImage]) -> str:
    count = len(partitions)
    replicas = max((len(each.replicas) for each in partitions.values()), default=0)
    noun = "partition" if count == 1 else "partitions"
    return f"{count} {noun} and replication factor {replicas}"


def _options(changes: Mapping[str, str | None]) -> str:
    return ", ".join(
        f"{name} is reset" if value is None else f"{name}={value}"
        for name, value in sorted(changes.items())
    )
