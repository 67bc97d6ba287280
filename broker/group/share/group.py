"""The state machine of a share group (KIP-932). PURE.

Members may read the same partition, so each one gets its target at once. A share group has no
committed offsets; the share coordinator has a state for each partition instead (`share/`):

    subscribed ──> initializing ──> initialized ──> deleting ──> no state
                                    (assigned)

The group stores `initializing` and `deleting` before the share coordinator gets the request. So the
next group coordinator completes both, and the deletion of a group leaves no state behind.

`share.auto.offset.reset` applies only to topics that are new to the group. A partition added
later starts at offset 0, or the group would skip its first records (KAFKA-20742).
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from ....protocol.consumer_protocol import decode_versioned
from ....protocol.errors import ErrorCode, Refusal
from ...coordinator.registry import SHARE_STATE_TOPIC
from ...share.state import NO_OFFSET
from ..kind import GroupDescription, Identity
from ..modern.group import Heartbeat, ModernGroup, ModernMember, Settings
from ..modern.records import PartitionId, by_topic, partition_ids, stored_partitions
from ..offsets import Change
from ..records import ModernKey
from . import assignors as share_assignor
from .records import (
    RECORD_TYPES,
    STATE_TOPICS,
    ShareGroupCurrentMemberAssignmentValue,
    ShareGroupMemberMetadataValue,
    ShareGroupMetadataValue,
    ShareGroupStatePartitionMetadataValue,
    TopicInfo,
    TopicPartitionsInfo,
)

if TYPE_CHECKING:
    from ...metadata.image import Image


class ShareGroup(ModernGroup[ModernMember, Heartbeat]):
    """The members of a share group, and the partitions for which it has a state."""

    group_type = "share"
    record_types = RECORD_TYPES

    def __init__(self, group_id: str, image: Image, settings: Callable[[], Settings]) -> None:
        super().__init__(group_id, image, settings)
        self.initializing: set[PartitionId] = set()
        self.initialized: set[PartitionId] = set()
        self._added: set[PartitionId] = set()
        """Those of `initializing` whose topics the group knew before; not stored."""
        self.deleting: set[bytes] = set()
        """The ids of the topics whose states must be deleted; the sets above have none of them."""
        self.unchecked: set[PartitionId] = set()
        """The initialized partitions, after the group or its share coordinators were loaded.

        They are initialized again. That restores a state that a power cut or an unclean election
        has taken, and changes no other one. A group without members waits for its first one.
        """
        self._checked_epochs: int | None = self._coordinator_epochs()
        self.is_closed = False
        """Whether an administrator is changing the states, so that no member may join yet."""

    @property
    def state(self) -> str:
        """Kafka's name of the group's state."""
        return "Stable" if self.members else "Empty"

    @property
    def is_vacant(self) -> bool:
        """Whether the group has neither members nor states. As in Kafka, states do not expire."""
        return not (self.members or self.has_work or self.state_topic_ids())

    @property
    def has_work(self) -> bool:
        """Whether states must be initialized or deleted."""
        return bool(self.initializing or self.unchecked or self.deleting)

    def state_topic_ids(self) -> set[bytes]:
        """Return the existing topics for which the share coordinator may have a state."""
        return (self._known_topic_ids() | self.deleting) & self._image.topic_names.keys()

    def start_offset(self, partition: PartitionId) -> int:
        """Return the start offset for the first state of a partition, or NO_OFFSET."""
        return 0 if partition in self._added else NO_OFFSET

    def begin_initialization(self, partitions: Iterable[PartitionId]) -> None:
        """Note that these partitions need a state, unless they have one or are being deleted."""
        new = {each for each in partitions if each[0] not in self.deleting} - self.initialized
        if new := new - self.initializing:
            known = self._known_topic_ids()
            self._added.update(each for each in new if each[0] in known)
            self.initializing |= new
            self._touch(STATE_TOPICS)

    def end_initialization(self, partitions: Collection[PartitionId]) -> None:
        """Note that these partitions have a state, so that they can be assigned."""
        self.unchecked.difference_update(partitions)
        if ready := self.initializing.intersection(partitions):
            self.initializing -= ready
            self._added -= ready
            self.initialized |= ready
            self._touch(STATE_TOPICS)
            if self.members:
                self.raise_epoch(f"the state of {self.names_of(ready)} is initialized")
        self._notice_coordinators()

    def start(self, now_ms: int) -> None:
        """Start the sessions, and check the states if the group has members."""
        super().start(now_ms)
        self._checked_epochs = None
        if self.members:
            self._notice_coordinators()

    def refresh_topics(self) -> None:
        """Notice changes of the subscribed topics, and new share coordinators."""
        super().refresh_topics()
        if not (self.initializing or self.unchecked):  # An old coordinator may answer these.
            self._notice_coordinators()

    def begin_deletion(self, topic_ids: Collection[bytes]) -> None:
        """Note that the states of these topics must be deleted; the group must be empty."""
        self._forget(topic_ids)
        self.deleting.update(topic_ids)

    def end_deletion(self, topic_ids: Collection[bytes]) -> None:
        """Note that these topics have no states; they get new ones if a member has subscribed."""
        self._forget(topic_ids)
        self._find_topics()

    def check_commit(self, identity: Identity, commits: Sequence[Change], now_ms: int) -> ErrorCode:
        """Refuse to commit offsets, with Kafka's error for a group of another kind."""
        del identity, commits, now_ms
        return ErrorCode.GROUP_ID_NOT_FOUND

    def check_transactional_commit(
        self, identity: Identity, commits: Sequence[Change]
    ) -> ErrorCode:
        """Refuse to commit offsets."""
        return self.check_commit(identity, commits, 0)

    def check_fetch(self, identity: Identity) -> ErrorCode:
        """Return NONE: as in Kafka, OffsetFetch finds no offsets and reports no error."""
        del identity
        return ErrorCode.NONE

    def describe(self) -> GroupDescription:
        """Return the state; the members have no description in the classic protocol's format."""
        kind, is_stable = self.group_type, bool(self.members)
        return GroupDescription(
            self.group_id, kind, self.state, is_stable, kind, share_assignor.NAME, ()
        )

    def _known_topic_ids(self) -> set[bytes]:
        return {topic_id for topic_id, _ in self.initializing | self.initialized}

    def _coordinator_epochs(self) -> int:
        """Return a number that rises with each new leader of a partition with states."""
        topic = self._image.topics.get(SHARE_STATE_TOPIC)
        return sum(each.leader_epoch for each in topic.partitions.values()) if topic else 0

    def _notice_coordinators(self) -> None:
        if (epochs := self._coordinator_epochs()) != self._checked_epochs:
            self._checked_epochs, self.unchecked = epochs, set(self.initialized)

    def _new_member(self, member_id: str) -> ModernMember:
        return ModernMember(member_id=member_id)

    def _admit(self, heartbeat: Heartbeat) -> ModernMember | Refusal:
        if self.is_closed:
            message = "the offsets of the group are being changed"
            return Refusal(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, message)
        return super()._admit(heartbeat)

    def _find_topics(self) -> None:
        super()._find_topics()
        self._forget(self._known_topic_ids() - self._image.topic_names.keys())
        self.begin_initialization(self._partitions_of(self.topics))

    def _forget(self, topic_ids: Collection[bytes]) -> None:
        if topic_ids:
            self.initializing = {each for each in self.initializing if each[0] not in topic_ids}
            self.initialized = {each for each in self.initialized if each[0] not in topic_ids}
            self._added &= self.initializing
            self.unchecked &= self.initialized
            self.deleting.difference_update(topic_ids)
            self._touch(STATE_TOPICS)

    def _partitions_of(self, names: Iterable[str]) -> list[PartitionId]:
        topics = filter(None, map(self.topics.get, sorted(names)))
        return [(topic_id, index) for topic_id, count in topics for index in range(count)]

    def _assign(self) -> Mapping[str, Collection[PartitionId]]:
        by_subscription: dict[frozenset[str], dict[str, frozenset[PartitionId]]] = {}
        for member in self.members.values():
            by_subscription.setdefault(member.topic_names, {})[member.member_id] = member.target
        targets: dict[str, set[PartitionId]] = {}
        for names, previous in by_subscription.items():
            ready = [each for each in self._partitions_of(names) if each in self.initialized]
            targets |= share_assignor.assign(ready, previous)
        return targets

    def _reconcile(self, member: ModernMember, heartbeat: Heartbeat, now_ms: int) -> None:
        del heartbeat, now_ms
        if member.epoch != self.assignment_epoch:
            member.assigned = member.target
            self._advance(member)

    def _all_records(self) -> list[tuple[int, str | None]]:
        return [*super()._all_records(), (STATE_TOPICS, None)]

    def _value(self, record_type: int, name: str | None) -> Any:
        if record_type == STATE_TOPICS:
            return self._state_topics()
        if name is None:
            return ShareGroupMetadataValue(epoch=self.epoch, metadata_hash=self.topics_hash)
        member = self.members[name]
        if record_type == RECORD_TYPES.member:
            return ShareGroupMemberMetadataValue(
                rack_id=member.rack_id,
                client_id=member.client_id,
                client_host=member.client_host,
                subscribed_topic_names=sorted(member.topic_names),
            )
        return ShareGroupCurrentMemberAssignmentValue(
            member_epoch=member.epoch,
            previous_member_epoch=member.previous_epoch,
            assigned_partitions=stored_partitions(member.assigned),
        )

    def _state_topics(self) -> ShareGroupStatePartitionMetadataValue:
        names = self._image.topic_names

        def stored(partitions: set[PartitionId]) -> list[TopicPartitionsInfo]:
            return [
                TopicPartitionsInfo(topic_id=each, topic_name=names[each], partitions=indexes)
                for each, indexes in by_topic(partitions).items()
                if each in names
            ]

        return ShareGroupStatePartitionMetadataValue(
            initializing_topics=stored(self.initializing),
            initialized_topics=stored(self.initialized),
            deleting_topics=[
                TopicInfo(topic_id=each, topic_name=names[each])
                for each in sorted(self.deleting & names.keys())
            ],
        )

    def _restore(self, key: ModernKey, value: bytes) -> None:
        if key.record_type == STATE_TOPICS:
            topics = decode_versioned(ShareGroupStatePartitionMetadataValue, value)
            self.initializing = set(partition_ids(topics.initializing_topics))
            self.initialized = set(partition_ids(topics.initialized_topics))
            known = {topic_id for topic_id, _ in self.initialized}
            self._added = {each for each in self.initializing if each[0] in known}
            self.deleting = {each.topic_id for each in topics.deleting_topics}
        elif key.record_type == RECORD_TYPES.group:
            group = decode_versioned(ShareGroupMetadataValue, value)
            self.epoch, self.topics_hash = group.epoch, group.metadata_hash
        elif key.record_type == RECORD_TYPES.member:
            client = decode_versioned(ShareGroupMemberMetadataValue, value)
            member = self._restored_member(key)
            member.client_id, member.client_host = client.client_id, client.client_host
            member.rack_id = client.rack_id
            member.topic_names = frozenset(client.subscribed_topic_names)
        else:
            current = decode_versioned(ShareGroupCurrentMemberAssignmentValue, value)
            member = self._restored_member(key)
            member.previous_epoch = current.previous_member_epoch
            member.epoch = current.member_epoch
            member.assigned = partition_ids(current.assigned_partitions)
