"""The image of the cluster: its topics, partitions, brokers, options, users and ACLs. PURE.

The image is the result of all records of the metadata log. Only `apply` changes the image, so all
nodes that have applied the same records have the same image.

A topic's options are deleted with it; a new topic with the same name starts without options.
"""

from collections import Counter, OrderedDict
from collections.abc import Mapping
from dataclasses import field, fields, replace

from ...hosting.addresses import Address
from ...protocol.lazy_dataclass import dataclass
from ...protocol.records import Record as LogRecord
from ..raft.messages import NO_NODE, UnknownRecord
from ..raft.records import (
    ClusterCreated,
    ControllerElected,
    MetadataRecord,
    VoterPinned,
    VoterRemoved,
)
from .acl_table import AclTable
from .records import (
    AclCreated,
    AclDeleted,
    BrokerChanged,
    BrokerConfigsChanged,
    BrokerRegistered,
    BrokerState,
    BrokerUnregistered,
    FormatUpgraded,
    GroupConfigsChanged,
    PartitionChanged,
    PartitionCreated,
    ProducerIdsReserved,
    TopicConfigsChanged,
    TopicCreated,
    TopicDeleted,
    UserCredentialChanged,
    UserCredentialDeleted,
    decode,
)

ALL_BROKERS = ""
"""The key in `Image.broker_configs` for options that apply to every broker."""

type Credentials = dict[str, UserCredentialChanged]
"""The credentials of a user, by the name of their SCRAM mechanism."""

LATEST_FORMAT = 5
"""The highest storage format that this release reads."""
MAX_DELETED_TOPICS = 10_000
"""The number of deleted topics that the image remembers."""


@dataclass(frozen=True, slots=True)
class BrokerImage:
    """One registered broker; `epoch` is the end of the metadata log when it registered.

    The host is empty for a node that was started alone: it tells each client the address to which
    the client connected. `listeners` has the addresses for the clients of each listener; it is
    empty if the broker has only one, and a stored record may lack it. For `features`, see
    `controller/features.py`. `directory_id` is that of its disk; empty if it is unknown.
    `has_crashed`: its previous run ended without a clean shutdown.
    """

    broker_id: int
    epoch: int
    incarnation: str = ""
    host: str = ""
    port: int = 0
    state: BrokerState = BrokerState.UNFENCED
    listeners: Mapping[str, Address] = field(default_factory=dict[str, Address])
    features: Mapping[str, int] = field(default_factory=dict[str, int])
    directory_id: str = ""
    has_crashed: bool = False

    def has_other_disk(self, directory_id: str) -> bool:
        """Return whether this broker is known to have registered with another disk."""
        return "" != self.directory_id != directory_id != ""

    def address_for(self, listener: str) -> Address:
        """Return the address at which clients of a listener reach this broker."""
        return self.listeners.get(listener, (self.host, self.port))


@dataclass(frozen=True, slots=True)
class PartitionImage:
    """One partition; `leader` is NO_NODE if no replica can lead.

    elr                 eligible leader replicas (KIP-966): they left the ISR when it was smaller
                        than min.insync.replicas, so they have every acknowledged record
    last_known_leader   the last leader if the ISR is empty and it has kept its disk, else NO_NODE
    adding, removing    those of `replicas` that a reassignment adds and removes (KIP-455)
    unclean_epoch       the leader epoch that began with the last election of a replica outside ISR
                        and ELR, else -1; it is not stored, but follows from the records
    crash_epoch         the same for an ELR member that had crashed, whose disk may have lost
                        flushed records
    replaced            replicas that have not been in sync since their disk was replaced
    last_isr_epochs     for each replica that has ever left the ISR: (its id, the leader epoch in
                        which it last did); this also follows from the records
    """

    index: int
    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    leader: int
    leader_epoch: int
    partition_epoch: int
    elr: tuple[int, ...] = ()
    last_known_leader: int = NO_NODE
    adding: tuple[int, ...] = ()
    removing: tuple[int, ...] = ()
    unclean_epoch: int = -1
    replaced: tuple[int, ...] = ()
    crash_epoch: int = -1
    last_isr_epochs: tuple[tuple[int, int], ...] = ()


_PARTITION_FIELDS = frozenset(each.name for each in fields(PartitionImage))


@dataclass(slots=True)
class TopicImage:
    """One topic: its random id of 16 bytes, the options set for it, and its partitions."""

    name: str
    topic_id: bytes
    configs: dict[str, str]
    partitions: dict[int, PartitionImage] = field(default_factory=dict[int, PartitionImage])


@dataclass(slots=True)
class Image:
    """The cluster's metadata after the records applied so far."""

    cluster_id: str = ""
    created_ms: int | None = None
    """The time of the first record."""
    format: int = 1
    """The storage format, which says what the metadata log may contain."""
    controller_id: int = NO_NODE
    former_controller_id: int = NO_NODE
    """The controller before the last election; equal to `controller_id` if it was elected again."""
    voter_ids: tuple[int, ...] = ()
    voters: dict[int, str] = field(default_factory=dict[int, str])
    """The directory id of each voter whose disk is known."""
    brokers: dict[int, BrokerImage] = field(default_factory=dict[int, BrokerImage])
    broker_configs: dict[str, dict[str, str]] = field(default_factory=dict[str, dict[str, str]])
    """Dynamic options by broker id as text; ALL_BROKERS for those of all brokers."""
    group_configs: dict[str, dict[str, str]] = field(default_factory=dict[str, dict[str, str]])
    """The options of each group that has any, by group id."""
    topics: dict[str, TopicImage] = field(default_factory=dict[str, TopicImage])
    topic_names: dict[bytes, str] = field(default_factory=dict[bytes, str])
    similar_names: dict[str, list[str]] = field(default_factory=dict[str, list[str]])
    """The names of the topics, by their `folded` form."""
    partition_count: int = 0
    """The number of partitions of all topics."""
    deleted_topics: OrderedDict[bytes, str] = field(default_factory=OrderedDict[bytes, str])
    """The names of the topics that were deleted last, by id."""
    deleted_names: Counter[str] = field(default_factory=Counter[str])
    """The names in `deleted_topics`; a new topic may have one of them."""
    next_producer_id: int = 0
    first_leader_epoch: int = 0
    """The leader epoch of a new partition; each restore raises it."""
    users: dict[str, Credentials] = field(default_factory=dict[str, Credentials])
    """The credentials of each user, by name; every user has at least one."""
    has_had_users: bool = False
    """Whether there has ever been a user; `sasl.first.user.file` counts only before that."""
    acls: AclTable = field(default_factory=AclTable)

    def topic_by_id(self, topic_id: bytes) -> TopicImage | None:
        """Return the topic with this id, None if there is none."""
        name = self.topic_names.get(topic_id)
        return None if name is None else self.topics[name]

    def has_partition(self, topic_id: bytes, index: int) -> bool:
        """Return whether the topic with this id exists, and has this partition."""
        topic = self.topic_by_id(topic_id)
        return topic is not None and index in topic.partitions

    def may_have_deleted(self, topic_id: bytes) -> bool:
        """Return whether a topic with this id was deleted, or may be one that was forgotten."""
        return topic_id in self.deleted_topics or len(self.deleted_topics) >= MAX_DELETED_TOPICS

    def is_alive(self, broker_id: int) -> bool:
        """Return whether a broker is registered and not fenced."""
        broker = self.brokers.get(broker_id)
        return broker is not None and broker.state is not BrokerState.FENCED

    def can_lead(self, broker_id: int) -> bool:
        """Return whether a broker is registered, not fenced, and not about to leave."""
        broker = self.brokers.get(broker_id)
        return broker is not None and broker.state is BrokerState.UNFENCED

    def has_crashed(self, broker_id: int) -> bool:
        """Return whether a broker is registered, and its previous run had no clean shutdown."""
        broker = self.brokers.get(broker_id)
        return broker is not None and broker.has_crashed

    def replay(self, record: LogRecord) -> MetadataRecord:
        """Apply a record of the metadata log, and return it decoded; raises UnknownRecord."""
        try:
            change = decode(record.value)
            self.apply(change)
        except (KeyError, TypeError, ValueError) as error:
            message = f"cannot apply the metadata record at offset {record.offset}: {error!r}"
            raise UnknownRecord(message) from error
        if record.offset == 0:
            self.created_ms = record.timestamp
        return change

    def apply(self, record: MetadataRecord) -> None:
        """Apply one committed record; raises KeyError, TypeError or ValueError if it does not fit.

        Raises UnknownRecord for a storage format that this release does not read.
        """
        match record:
            case PartitionCreated() | PartitionChanged():
                self._set_partition(record)
            case ClusterCreated():
                self.cluster_id, self.voter_ids = record.cluster_id, record.voter_ids
            case FormatUpgraded():
                self._upgrade(record.format)
            case VoterPinned():
                self.voters[record.voter_id] = record.directory_id
                self.voter_ids = tuple(sorted({*self.voter_ids, record.voter_id}))
            case VoterRemoved():
                self.voters.pop(record.voter_id, None)
            case ControllerElected():
                self.former_controller_id = self.controller_id
                self.controller_id = record.controller_id
            case BrokerRegistered():
                self.brokers[record.broker_id] = _registered(record)
            case BrokerChanged():
                self._change_broker(record)
            case BrokerUnregistered():
                del self.brokers[record.broker_id]
            case TopicCreated():
                self._create_topic(record)
            case TopicDeleted():
                self._delete_topic(record.topic_id)
            case TopicConfigsChanged():
                topic = self.topics[self.topic_names[record.topic_id]]
                _change_options(topic.configs, record.changes)
            case BrokerConfigsChanged():
                _change_options(self.broker_configs.setdefault(record.broker, {}), record.changes)
            case GroupConfigsChanged():
                self._change_group(record)
            case ProducerIdsReserved():
                self.next_producer_id = record.next_producer_id
                self.first_leader_epoch = record.first_leader_epoch or self.first_leader_epoch
            case UserCredentialChanged():
                self.users.setdefault(record.user, {})[record.mechanism] = record
                self.has_had_users = True
            case UserCredentialDeleted():
                del self.users[record.user][record.mechanism]
                if not self.users[record.user]:
                    del self.users[record.user]
            case AclCreated():
                self.acls.add(record.acl)
            case AclDeleted():
                self.acls.remove(record.acl)
            case _:
                raise TypeError(f"the image has no rule for {type(record).__name__}")

    def remember_deleted(self, topic_id: bytes, name: str) -> None:
        """Add a topic to `deleted_topics`, and forget the oldest one if they are too many."""
        if topic_id in self.deleted_topics:  # The test kit restores topics with their ids.
            self.deleted_topics.move_to_end(topic_id)
            return
        self.deleted_topics[topic_id] = name
        self.deleted_names[name] += 1
        if len(self.deleted_topics) > MAX_DELETED_TOPICS:
            _, oldest = self.deleted_topics.popitem(last=False)
            self.deleted_names[oldest] -= 1
            if not self.deleted_names[oldest]:
                del self.deleted_names[oldest]

    def _upgrade(self, new_format: int) -> None:
        if new_format > LATEST_FORMAT:
            raise UnknownRecord(
                f"the cluster uses storage format {new_format}, but this version reads only "
                f"formats up to {LATEST_FORMAT}: upgrade this node"
            )
        self.format = new_format

    def _change_broker(self, record: BrokerChanged) -> None:
        broker = self.brokers[record.broker_id]
        if broker.epoch != record.epoch:
            raise ValueError(
                f"a metadata record for broker {broker.broker_id} has broker epoch "
                f"{record.epoch}, expected {broker.epoch}"
            )
        self.brokers[broker.broker_id] = replace(
            broker,
            state=record.standing,
            features=broker.features if record.features is None else record.features,
            directory_id=broker.directory_id
            if record.directory_id is None
            else record.directory_id,
        )

    def _change_group(self, record: GroupConfigsChanged) -> None:
        configs = self.group_configs.setdefault(record.group_id, {})
        _change_options(configs, record.changes)
        if not configs:
            del self.group_configs[record.group_id]

    def _create_topic(self, record: TopicCreated) -> None:
        topic = TopicImage(record.name, record.topic_id, dict(record.configs))
        if topic.name in self.topics or topic.topic_id in self.topic_names:
            raise ValueError(f"topic {topic.name!r} is created twice")
        self.topics[topic.name] = topic
        self.topic_names[topic.topic_id] = topic.name
        self.similar_names.setdefault(folded(topic.name), []).append(topic.name)

    def _delete_topic(self, topic_id: bytes) -> None:
        topic = self.topics.pop(self.topic_names.pop(topic_id))
        self.partition_count -= len(topic.partitions)
        key = folded(topic.name)
        self.similar_names[key].remove(topic.name)
        if not self.similar_names[key]:
            del self.similar_names[key]
        self.remember_deleted(topic_id, topic.name)

    def _set_partition(self, record: PartitionCreated | PartitionChanged) -> None:
        partitions = self.topics[self.topic_names[record.topic_id]].partitions
        index = record.index
        changes = {name: value for name, value in vars(record).items() if name in _PARTITION_FIELDS}
        before = partitions.get(index)
        after = replace(before, **changes) if before else PartitionImage(**changes)
        if before and _is_unclean(before, after):
            after = replace(after, unclean_epoch=after.leader_epoch)
        elif before and after.leader in before.elr and self.has_crashed(after.leader):
            after = replace(after, crash_epoch=after.leader_epoch)
        if before and (left := set(before.isr).difference(after.isr)):
            epochs = dict(before.last_isr_epochs) | dict.fromkeys(left, before.leader_epoch)
            pairs = tuple((each, epochs[each]) for each in after.replicas if each in epochs)
            after = replace(after, last_isr_epochs=pairs)
        partitions[index] = after
        self.partition_count += before is None


def folded(name: str) -> str:
    """Return a form of a topic's name that it shares with all names that may collide with it."""
    return name.replace(".", "_").lower()


def _registered(record: BrokerRegistered) -> BrokerImage:
    return BrokerImage(
        record.broker_id,
        record.epoch,
        record.incarnation,
        record.host,
        record.port,
        record.standing,
        record.listeners or {},
        record.features or {},
        record.directory_id or "",
        bool(record.has_crashed),
    )


def _is_unclean(before: PartitionImage, after: PartitionImage) -> bool:
    """Return whether the new leader may lack acknowledged records that other replicas have.

    Such a leader is the only member of the ISR.
    """
    is_sole = after.isr == (after.leader,) and after.replicas == before.replicas
    return is_sole and after.leader not in before.isr + before.elr


def _change_options(configs: dict[str, str], changes: Mapping[str, str | None]) -> None:
    for name, text in changes.items():
        if text is None:
            configs.pop(name, None)
        else:
            configs[name] = text
