"""The state machine of a consumer group (KIP-848): each partition has at most one owner. PURE.

`ModernGroup` has the epochs and the target assignment. A member reaches its target in steps:

    1. revoke    If it has partitions outside its target, the response omits them. It keeps its
                 epoch, its assignment does not change again, and its rebalance timeout runs.
    2. release   A heartbeat lists its partitions without those. They have no owner then, and the
                 member gets the assignment epoch.
    3. assign    Each heartbeat gives it those partitions of its target that have no owner.

A static member (KIP-345) that leaves with the epoch -2 keeps its partitions for the rest of its
session. The next member with its instance id takes them over, and the group epoch does not rise.

A regular expression stands for the matching topics that a member with this expression may describe.
After each change of the cluster's metadata, the first heartbeat of such a member finds them again.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import TYPE_CHECKING, Any, NamedTuple

from ....protocol.api.consumer_group_heartbeat import STATIC_LEAVE_EPOCH
from ....protocol.assignors import MemberSubscription, partitions_by_topic
from ....protocol.consumer_protocol import (
    ConsumerProtocolAssignment,
    ConsumerProtocolSubscription,
    decode_versioned,
    encode_versioned,
)
from ....protocol.errors import ErrorCode, Refusal
from ....protocol.patterns import InvalidPattern, Pattern
from ....protocol.topic_partition import TopicPartition
from ..kind import GroupDescription, Identity, MemberDescription, loggable
from ..modern.group import (
    CAUTIOUS_INTERVAL_MS,
    JOIN_EPOCH,
    Heartbeat,
    ModernGroup,
    ModernMember,
    Reply,
    Settings,
)
from ..modern.records import PartitionId, TopicPartitions, partition_ids, stored_partitions
from ..offsets import Change
from ..records import ModernKey
from . import records as stored
from .assignors import SERVER_ASSIGNORS

if TYPE_CHECKING:
    from ...metadata.image import Image

MAX_SUBSCRIPTION_BYTES = 500_000
"""A member's record must fit into a batch: a failed write makes the whole shard load again."""
MAX_CACHED_PATTERNS = 64
MAX_CACHED_NAMES = 16_384
"""Number of topic names for which each cached pattern remembers whether they match."""
NOT_REVOKED = "has not given up its partitions in time"


@dataclass(frozen=True, slots=True, kw_only=True)
class ConsumerHeartbeat(Heartbeat):
    """A ConsumerGroupHeartbeat request, or the join of a classic member."""

    instance_id: str | None = None
    rebalance_timeout_ms: int | None = None
    regex: str | None = None
    """A regular expression for topic names; "" ends such a subscription."""
    assignor: str | None = None
    owned: frozenset[PartitionId] | None = None
    may_describe: Callable[[str], bool] = bool
    """Returns whether the client may describe a topic."""
    classic: stored.ClassicMemberMetadata | None = None

    @property
    def is_full(self) -> bool:
        """Whether it has all values, as after an error: the member may have missed a response."""
        return self.rebalance_timeout_ms is not None and self.owned is not None


class Deadline(NamedTuple):
    """The end of a member's rebalance timeout, and the event for the log if it passes."""

    time_ms: int
    event: str


@dataclass(slots=True, kw_only=True)
class ConsumerMember(ModernMember):
    """A member of a consumer group; `classic` is set if it uses the classic protocol."""

    instance_id: str | None = None
    rebalance_timeout_ms: int = -1
    regex: str = ""
    assignor: str | None = None
    classic: stored.ClassicMemberMetadata | None = None
    revoking: frozenset[PartitionId] = frozenset()
    unlisted: frozenset[PartitionId] = frozenset()
    """Its partitions that none of its heartbeats has listed yet; this is not stored."""
    is_waiting: bool = False
    """Whether other members still own a part of its target."""
    waiting_since_ms: int | None = field(default=None, compare=False)
    """Since when it has waited for its first partitions, see `_waits_for_all`; not stored."""
    owned_since: dict[PartitionId, int] = field(default_factory=dict[PartitionId, int])
    """The epoch in which it got each partition of `assigned` and `revoking`."""
    deadline: Deadline | None = None
    must_revoke_all: bool = False
    """Whether its next step revokes its target too; not stored."""

    @property
    def has_partitions(self) -> bool:
        """Whether it may be reading any partition, or committing one that it gives up."""
        return bool(self.owned_since)

    def __str__(self) -> str:
        """Return the member's name for the log."""
        if self.instance_id is None:
            return ModernMember.__str__(self)
        return f"member {loggable(self.instance_id)}"


@lru_cache(MAX_CACHED_PATTERNS)
def _matcher(regex: str) -> Callable[[str], bool] | Refusal:
    """Return a function that tests a topic name, or why the expression is invalid."""
    try:
        return lru_cache(MAX_CACHED_NAMES)(Pattern(regex).matches)
    except InvalidPattern as error:
        message = f"cannot use the regular expression of the subscription: {error}"
        return Refusal(ErrorCode.INVALID_REGULAR_EXPRESSION, message)


class ConsumerGroup(ModernGroup[ConsumerMember, ConsumerHeartbeat]):
    """A consumer group. `assignors` are the names that members may choose, the default first."""

    group_type = "consumer"
    record_types = stored.RECORD_TYPES

    def __init__(
        self,
        group_id: str,
        image: Image,
        settings: Callable[[], Settings],
        assignors: Sequence[str],
    ) -> None:
        super().__init__(group_id, image, settings)
        self.matches: dict[str, frozenset[str]] = {}
        """The topics of each regular expression."""
        self._assignors = assignors
        self._owners: dict[PartitionId, ConsumerMember] = {}
        self._static: dict[str, ConsumerMember] = {}
        self._regex_counts = Counter[str]()
        self._fresh_regexes: set[str] = set()
        """The expressions whose topics were found after the last change of the metadata."""

    @property
    def state(self) -> str:
        """Kafka's name of the group's state."""
        if not self.members:
            return "Empty"
        if self.assignment_epoch != self.epoch:
            return "Assigning"
        return "Stable" if all(map(self._is_reconciled, self.members.values())) else "Reconciling"

    @property
    def assignor(self) -> str:
        """The assignor that most members have chosen."""
        votes = Counter(member.assignor for member in self.members.values())
        return max(self._assignors, key=votes.__getitem__)

    def heartbeat(self, heartbeat: ConsumerHeartbeat, now_ms: int) -> Reply | Refusal:
        """Let a member join, stay or leave. It may keep a stored regex that exceeds the limits."""
        regex, member = heartbeat.regex, self.members.get(heartbeat.member_id)
        is_new = member is None or member.regex != regex
        if regex and is_new and isinstance(refusal := _matcher(regex), Refusal):
            return refusal
        return super().heartbeat(heartbeat, now_ms)

    def refresh_topics(self) -> None:
        """Notice changes of the subscribed topics; those of regular expressions follow later."""
        self._fresh_regexes.clear()
        super().refresh_topics()

    def start(self, now_ms: int) -> None:
        """Build the indexes of the restored members, and start their timeouts."""
        for member in self.members.values():
            self._owners.update(dict.fromkeys(member.owned_since, member))
            if member.instance_id is not None:
                self._static[member.instance_id] = member
            if member.regex:
                self._regex_counts[member.regex] += 1
            if member.revoking:
                self._expect(member, NOT_REVOKED, now_ms)
        for regex, topics in self.matches.items():
            self._count((), topics)
            if isinstance(_matcher(regex), Refusal):
                self.raise_epoch(f"{loggable(regex)} is invalid now, and matches no further topics")
        super().start(now_ms)

    def revoke_all(self, reason: str) -> None:
        """Let each member give up all its partitions before it gets its next target."""
        for member in self.members.values():
            member.must_revoke_all = True
        self.raise_epoch(reason)

    def check_commit(self, identity: Identity, commits: Sequence[Change], now_ms: int) -> ErrorCode:
        """Return NONE if the sender may commit: a member, or any client if the group is empty.

        An earlier epoch is enough for partitions that the member has owned since then (KIP-1251).
        """
        del now_ms
        if identity.generation < 0 and not self.members:
            return ErrorCode.NONE
        member = self.members.get(identity.member_id)
        if member is not None and member.classic is None and identity.generation < member.epoch:
            partitions = self._ids(each.partition for each in commits)
            since = (member.owned_since.get(each, member.epoch) for each in partitions)
            if all(epoch <= identity.generation for epoch in since):
                return ErrorCode.NONE
        return self._check_epoch(identity)

    def check_transactional_commit(
        self, identity: Identity, commits: Sequence[Change]
    ) -> ErrorCode:
        """As `check_commit`; producers before Kafka 2.5 name no member, and are accepted."""
        is_unnamed = identity == Identity("")
        return ErrorCode.NONE if is_unnamed else self.check_commit(identity, commits, 0)

    def check_fetch(self, identity: Identity) -> ErrorCode:
        """Return NONE if the sender names no member, or a member with its current epoch."""
        return ErrorCode.NONE if identity == Identity("") else self._check_epoch(identity)

    def describe(self) -> GroupDescription:
        """Return the state and the members, with the formats of the classic protocol."""
        members = tuple(
            MemberDescription(
                each.member_id,
                each.instance_id,
                each.client_id,
                each.client_host,
                encode_versioned(ConsumerProtocolSubscription(topics=self._topics_of(each)), 0),
                self._classic_assignment(each),
            )
            for each in self.members.values()
        )
        kind, state = self.group_type, self.state
        is_stable = state == "Stable"
        return GroupDescription(self.group_id, kind, state, is_stable, kind, self.assignor, members)

    def _check_epoch(self, identity: Identity) -> ErrorCode:
        member = self.members.get(identity.member_id)
        if member is None:
            return ErrorCode.UNKNOWN_MEMBER_ID
        if identity.generation == member.epoch:
            return ErrorCode.NONE
        return ErrorCode.ILLEGAL_GENERATION if member.classic else ErrorCode.STALE_MEMBER_EPOCH

    def _new_member(self, member_id: str) -> ConsumerMember:
        return ConsumerMember(member_id=member_id)

    def _admit(self, heartbeat: ConsumerHeartbeat) -> ConsumerMember | Refusal:
        instance_id, known = heartbeat.instance_id, self.members.get(heartbeat.member_id)
        if known is not None and known.instance_id != instance_id:
            return Refusal(ErrorCode.FENCED_INSTANCE_ID, "the member has another instance id")
        if known is None and instance_id is not None and instance_id in self._static:
            return self._replace(self._static[instance_id], heartbeat)
        member = super()._admit(heartbeat)
        if instance_id is not None and not isinstance(member, Refusal):
            member.instance_id = instance_id
            self._static[instance_id] = member
        return member

    def _replace(
        self, member: ConsumerMember, heartbeat: ConsumerHeartbeat
    ) -> ConsumerMember | Refusal:
        """Give a static member the id of its successor; classic ones never announce their end."""
        if member.epoch != STATIC_LEAVE_EPOCH and not member.classic and not heartbeat.classic:
            message = f"the member with the instance id {member.instance_id} has not left the group"
            return Refusal(ErrorCode.UNRELEASED_INSTANCE_ID, message)
        self._touch_member(member.member_id)
        del self.members[member.member_id]
        member.member_id = heartbeat.member_id
        member.epoch = member.previous_epoch = JOIN_EPOCH
        self.members[member.member_id] = member
        self._touch_member(member.member_id)
        return member

    def _find(self, heartbeat: ConsumerHeartbeat) -> ConsumerMember | Refusal:
        return self._identify(Identity(heartbeat.member_id, heartbeat.instance_id))

    def _identify(self, identity: Identity) -> ConsumerMember | Refusal:
        member_id, instance_id, _ = identity
        member = (
            self.members.get(member_id) if instance_id is None else self._static.get(instance_id)
        )
        if member is None:
            return Refusal(ErrorCode.UNKNOWN_MEMBER_ID, "the group has no member with this id")
        if member.member_id != member_id:
            message = f"another member has taken over the instance id {instance_id}"
            return Refusal(ErrorCode.FENCED_INSTANCE_ID, message)
        return member

    def _has_missed_response(self, member: ConsumerMember, heartbeat: ConsumerHeartbeat) -> bool:
        has_only_its_own = member.owned_since.keys() >= (heartbeat.owned or frozenset())
        return has_only_its_own and super()._has_missed_response(member, heartbeat)

    def _is_unsure(self, member: ConsumerMember) -> bool:
        # librdkafka gives up on a response after one heartbeat interval. Its next heartbeat is not
        # a full one, so it would never get that assignment.
        return bool(member.unlisted or member.revoking)

    def _leave(self, heartbeat: ConsumerHeartbeat, now_ms: int) -> Reply | Refusal:
        member = self._find(heartbeat)
        if heartbeat.epoch != STATIC_LEAVE_EPOCH or isinstance(member, Refusal):
            return super()._leave(heartbeat, now_ms)
        self._release(member, member.revoking)
        member.epoch, member.previous_epoch = STATIC_LEAVE_EPOCH, JOIN_EPOCH
        self._touch(self.record_types.current, member.member_id)
        return Reply(member.member_id, member.epoch)

    def _update(self, member: ConsumerMember, heartbeat: ConsumerHeartbeat) -> None:
        member.rebalance_timeout_ms = self._merge(
            member, member.rebalance_timeout_ms, heartbeat.rebalance_timeout_ms
        )
        super()._update(member, heartbeat)
        if member.regex and self._match(member.regex, heartbeat):
            self._find_topics()
            self.raise_epoch(f"other topics match {loggable(member.regex)}")

    def _subscribe(self, member: ConsumerMember, heartbeat: ConsumerHeartbeat) -> bool:
        old_regex, old_assignor = member.regex, member.assignor
        member.regex = self._merge(member, old_regex, heartbeat.regex)
        if member.regex != old_regex:
            self._drop_regex(old_regex)
            if member.regex:
                self._regex_counts[member.regex] += 1
                self._match(member.regex, heartbeat)
        member.assignor = self._merge(member, old_assignor, heartbeat.assignor)
        has_changed = member.regex != old_regex or member.assignor != old_assignor
        return super()._subscribe(member, heartbeat) or has_changed

    def _match(self, regex: str, heartbeat: ConsumerHeartbeat) -> bool:
        """Find the topics of a regular expression, unless they are known; True if they change."""
        if regex in self._fresh_regexes:
            return False
        self._fresh_regexes.add(regex)
        before, matches = self.matches.get(regex), _matcher(regex)
        if isinstance(matches, Refusal):  # A stored expression may exceed the present limits.
            matches = (before or frozenset[str]()).__contains__
        topics = frozenset(filter(heartbeat.may_describe, filter(matches, self._image.topics)))
        if topics == before:
            return False
        self.matches[regex] = topics
        self._count(before or (), topics)
        self._touch(stored.REGEX_TYPE, regex)
        return True

    def _drop_regex(self, regex: str) -> None:
        """Count that one member less has this expression, and forget it after the last."""
        self._regex_counts[regex] -= 1
        if self._regex_counts[regex] <= 0:
            del self._regex_counts[regex]
            self._fresh_regexes.discard(regex)
            if regex in self.matches:
                self._count(self.matches.pop(regex), ())
                self._touch(stored.REGEX_TYPE, regex)

    def _remove(self, member: ConsumerMember, event: str, now_ms: int) -> None:
        self._release(member, list(member.owned_since))
        self._drop_regex(member.regex)
        if member.instance_id is not None:
            self._static.pop(member.instance_id, None)
        super()._remove(member, event, now_ms)

    def _topics_of(self, member: ConsumerMember) -> list[str]:
        """Return the existing topics of a member's subscription, sorted."""
        names = member.topic_names.union(self.matches.get(member.regex, ()))
        return sorted(self.topics.keys() & names)

    def _assign(self) -> Mapping[str, Collection[PartitionId]]:
        names = {topic.topic_id: name for name, topic in self.topics.items()}
        subscriptions = {
            member_id: MemberSubscription(
                tuple(self._topics_of(member)),
                tuple(
                    TopicPartition(names[id_], index)
                    for id_, index in member.target
                    if id_ in names
                ),
                instance_id=member.instance_id,
            )
            for member_id, member in self.members.items()
        }
        counts = {name: topic.partition_count for name, topic in self.topics.items()}
        return {
            member_id: [(self.topics[name].topic_id, index) for name, index in partitions]
            for member_id, partitions in SERVER_ASSIGNORS[self.assignor](
                counts, subscriptions
            ).items()
        }

    def _is_reconciled(self, member: ConsumerMember) -> bool:
        return member.epoch == self.assignment_epoch and not member.is_waiting

    def _reconcile(self, member: ConsumerMember, heartbeat: ConsumerHeartbeat, now_ms: int) -> None:
        def may_use(partitions: frozenset[PartitionId]) -> bool:
            owned = heartbeat.owned  # None confirms nothing.
            return bool(partitions) and (owned is None or not owned.isdisjoint(partitions))

        if member.unlisted and heartbeat.owned:
            member.unlisted -= heartbeat.owned
        if self._is_reconciled(member) or may_use(member.revoking):
            return
        has_revoked = bool(member.revoking)
        if has_revoked:
            self._release(member, member.revoking)
        lost = member.assigned if member.must_revoke_all else member.assigned - member.target
        if may_use(lost):
            member.assigned, member.revoking = member.assigned - lost, lost
            member.is_waiting = False
            self._touch(self.record_types.current, member.member_id)
            self._expect(member, NOT_REVOKED, now_ms)
        elif heartbeat.epoch != JOIN_EPOCH and self._may_be_taking(member, lost):
            if member.deadline is None:
                self._expect(member, NOT_REVOKED, now_ms)
        else:
            if lost:
                member.assigned -= lost
            member.must_revoke_all = False
            self._release(member, lost)
            self._advance(member)
            self._acquire(member, heartbeat, now_ms)
            return
        if has_revoked:  # Its old epoch must not commit for what it has just released.
            member.previous_epoch, member.epoch = member.epoch, member.epoch + 1

    def _may_be_taking(self, member: ConsumerMember, partitions: frozenset[PartitionId]) -> bool:
        """Return whether a list without these partitions may only be older than their assignment.

        librdkafka lists nothing while it looks up the topics of its first assignment, and takes
        the partitions while that heartbeat is under way.
        """
        if not (unlisted := partitions & member.unlisted):
            return False
        wanted = {self.topics[name].topic_id for name in self._topics_of(member)}
        return any(topic_id in wanted for topic_id, _ in unlisted)

    def _release(self, member: ConsumerMember, partitions: Collection[PartitionId]) -> None:
        """End a member's revocation, and its ownership of these partitions."""
        for partition in partitions:
            del member.owned_since[partition]
            if self._owners.get(partition) is member:
                del self._owners[partition]
        if partitions:
            member.unlisted = member.unlisted.difference(partitions)
            self._touch(self.record_types.current, member.member_id)
        member.revoking, member.deadline = frozenset(), None

    def _acquire(self, member: ConsumerMember, heartbeat: ConsumerHeartbeat, now_ms: int) -> None:
        """Give a member those partitions of its target that have no owner."""
        missing = member.target - member.assigned
        free = [each for each in missing if each not in self._owners]
        if len(free) < len(missing) and self._waits_for_all(member, heartbeat, now_ms):
            free = []
        else:
            member.waiting_since_ms = None
        if free:
            member.assigned = member.assigned.union(free)
            member.unlisted = member.unlisted.union(free)
            member.owned_since.update(dict.fromkeys(free, member.epoch))
            self._owners.update(dict.fromkeys(free, member))
            self._touch(self.record_types.current, member.member_id)
        member.is_waiting = len(free) < len(missing)

    def _waits_for_all(
        self, member: ConsumerMember, heartbeat: ConsumerHeartbeat, now_ms: int
    ) -> bool:
        """Return whether a member gets its first partitions only together.

        With the first one, a client that is not patient gets a long interval, and would wait that
        long for the others. After one interval, all owners have had the time to give them up.
        """
        if heartbeat.is_patient or member.classic or member.has_partitions:
            return False
        if member.waiting_since_ms is None:
            member.waiting_since_ms = now_ms
        limit_ms = self._settings().heartbeat_interval_ms + CAUTIOUS_INTERVAL_MS
        return now_ms < member.waiting_since_ms + limit_ms

    def _expect(self, member: ConsumerMember, event: str, now_ms: int) -> None:
        """Start a member's rebalance timeout."""
        member.deadline = Deadline(now_ms + member.rebalance_timeout_ms, event)
        self._tick_by(member.deadline.time_ms)

    def _deadline_of(self, member: ConsumerMember) -> int:
        deadline = member.deadline
        return member.expires_ms if deadline is None else min(member.expires_ms, deadline.time_ms)

    def _missed_timeout(self, member: ConsumerMember, now_ms: int) -> str:
        if member.deadline is not None and member.deadline.time_ms <= now_ms:
            return member.deadline.event
        return super()._missed_timeout(member, now_ms)

    def _ids(self, partitions: Iterable[tuple[str, int]]) -> frozenset[PartitionId]:
        """Return named partitions by topic id, without those of unknown topics."""
        topics = self._image.topics
        return frozenset(
            (topics[name].topic_id, index) for name, index in partitions if name in topics
        )

    def _classic_assignment(self, member: ConsumerMember) -> bytes:
        names = self._image.topic_names
        named = (
            TopicPartition(names[id_], index) for id_, index in member.assigned if id_ in names
        )
        topics = partitions_by_topic(sorted(named))
        return encode_versioned(ConsumerProtocolAssignment(assigned_partitions=topics), 0)

    def _all_records(self) -> list[tuple[int, str | None]]:
        return [*super()._all_records(), *((stored.REGEX_TYPE, each) for each in self.matches)]

    def _value(self, record_type: int, name: str | None) -> Any:
        if name is None:
            return stored.MetadataValue(epoch=self.epoch, metadata_hash=self.topics_hash)
        if record_type == stored.REGEX_TYPE:
            topics = self.matches.get(name)
            return None if topics is None else stored.RegularExpressionValue(topics=sorted(topics))
        is_current = record_type == self.record_types.current
        return (_current_value if is_current else _member_value)(self.members[name])

    def _restore(self, key: ModernKey, value: bytes) -> None:
        if key.name is None:
            metadata = decode_versioned(stored.MetadataValue, value)
            self.epoch, self.topics_hash = metadata.epoch, metadata.metadata_hash
        elif key.record_type == stored.REGEX_TYPE:
            topics = decode_versioned(stored.RegularExpressionValue, value).topics
            self.matches[key.name] = frozenset(topics)
        elif key.record_type == self.record_types.current:
            current = decode_versioned(stored.CurrentMemberAssignmentValue, value)
            _restore_current(self._restored_member(key), current)
        else:
            member = decode_versioned(stored.MemberMetadataValue, value)
            _restore_member(self._restored_member(key), member)


def _member_value(member: ConsumerMember) -> stored.MemberMetadataValue:
    return stored.MemberMetadataValue(
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=sorted(member.topic_names),
        subscribed_topic_regex=member.regex,
        rebalance_timeout_ms=member.rebalance_timeout_ms,
        server_assignor=member.assignor,
        classic_member_metadata=member.classic,
    )


def _restore_member(member: ConsumerMember, value: stored.MemberMetadataValue) -> None:
    member.instance_id, member.rack_id = value.instance_id, value.rack_id
    member.client_id, member.client_host = value.client_id, value.client_host
    member.topic_names = frozenset(value.subscribed_topic_names)
    member.regex = value.subscribed_topic_regex or ""
    member.rebalance_timeout_ms, member.assignor = value.rebalance_timeout_ms, value.server_assignor
    member.classic = value.classic_member_metadata


def _current_value(member: ConsumerMember) -> stored.CurrentMemberAssignmentValue:
    def with_epochs(partitions: frozenset[PartitionId]) -> list[TopicPartitions]:
        topics = stored_partitions(partitions)
        for topic in topics:
            epochs = (member.owned_since[topic.topic_id, index] for index in topic.partitions)
            topic.assignment_epochs = list(epochs)
        return topics

    state = stored.UNRELEASED_PARTITIONS if member.is_waiting else stored.STABLE
    return stored.CurrentMemberAssignmentValue(
        member_epoch=member.epoch,
        previous_member_epoch=member.previous_epoch,
        state=stored.UNREVOKED_PARTITIONS if member.revoking else state,
        assigned_partitions=with_epochs(member.assigned),
        partitions_pending_revocation=with_epochs(member.revoking),
    )


def _restore_current(member: ConsumerMember, value: stored.CurrentMemberAssignmentValue) -> None:
    member.epoch, member.previous_epoch = value.member_epoch, value.previous_member_epoch
    member.is_waiting = value.state == stored.UNRELEASED_PARTITIONS
    member.assigned = partition_ids(value.assigned_partitions)
    member.revoking = partition_ids(value.partitions_pending_revocation)
    for topic in (*value.assigned_partitions, *value.partitions_pending_revocation):
        epochs = dict(zip(topic.partitions, topic.assignment_epochs or (), strict=False))
        for index in topic.partitions:
            member.owned_since[topic.topic_id, index] = epochs.get(index, member.epoch)
