"""The state machine that consumer groups (KIP-848) and share groups (KIP-932) share. PURE.

Kafka calls both *modern* groups. Their members send only heartbeats, and the coordinator assigns
the partitions. Three epochs show how far a change has come:

    group epoch        rises when a member joins, leaves or changes its subscription, and when a
                       subscribed topic is created, grows or is deleted
    assignment epoch   the group epoch for which the *target assignment* was computed
    member epoch       the assignment epoch that the member has reached

Each heartbeat moves its member towards its target (*reconciliation*). No member waits for the whole
group. A subclass decides how partitions are assigned and how a member reaches its target.

The state changes at once. `take_records` returns the records for the changes, and `restore` reads
the newest record of each key, in any order. A heartbeat that changes nothing takes constant time.
"""

from abc import abstractmethod
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from hashlib import blake2b
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from ....protocol.consumer_protocol import decode_versioned
from ....protocol.errors import ErrorCode, Refusal
from ..kind import MAX_REASONS, AnyGroup, GroupSummary, loggable
from ..records import ModernKey, modern_key
from .records import (
    PartitionId,
    RecordTypes,
    TargetAssignmentMemberValue,
    TargetAssignmentMetadataValue,
    encode_value,
    partition_ids,
    stored_partitions,
)

if TYPE_CHECKING:
    from ...metadata.image import Image

JOIN_EPOCH = 0
LEAVE_EPOCH = -1
FIRST_EPOCH = 1
"""The epoch of a group before its first member; no member may have JOIN_EPOCH after its join."""
SHORT_INTERVAL_MS = 50
"""The heartbeat interval during a change; at least 1 ms for each member, to limit the load."""
CALM_DIVISOR = 4
"""After a change, the heartbeat interval is this fraction of the time since, up to the usual one.

Members often start together, and a member learns only from a heartbeat that it must give way.
"""
PATIENT_SOFTWARE = frozenset({"minikafka", "apache-kafka-java", "kgo"})
"""The clients that are known to wait longer than one interval for the response to a heartbeat.

librdkafka does not: it closes the connection, and fails the commits that are queued on it. Its
bindings have many names. So any other client gets a long interval while it has partitions.
"""
CAUTIOUS_INTERVAL_MS = 500
"""The shortest interval for such a client, while it has no partitions and so no commits."""
ASSIGNED_PER_MS = 20
"""After an assignment, the next one waits 1 ms for this many members and partitions.

So a large group does not compute one for each of its joins, and a small group never waits.
"""
MAX_MOVES = 4
"""Maximum number of members whose new partitions the log names, and of partitions for each."""


class Settings(NamedTuple):
    """The configs of one group, with the broker's defaults."""

    session_timeout_ms: int
    heartbeat_interval_ms: int
    max_size: int


class Topic(NamedTuple):
    """A subscribed topic that exists."""

    topic_id: bytes
    partition_count: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Heartbeat:
    """A heartbeat request; None stands for a value that has not changed since the last one."""

    member_id: str
    epoch: int
    client_id: str = ""
    client_host: str = ""
    software: str = ""
    """The name of the client's library (KIP-511)."""
    rack_id: str | None = None
    topic_names: frozenset[str] | None = None

    @property
    def is_full(self) -> bool:
        """Whether it has all values, as after an error: the member may have missed a response."""
        return self.topic_names is not None

    @property
    def is_patient(self) -> bool:
        """Whether the client waits longer than one interval for a response."""
        return self.software in PATIENT_SOFTWARE


class Reply(NamedTuple):
    """The response to a heartbeat; `assignment` is None if the member knows it."""

    member_id: str
    epoch: int
    interval_ms: int = 0
    assignment: frozenset[PartitionId] | None = None


@dataclass(slots=True, kw_only=True)
class ModernMember:
    """A member with its subscription, its epoch and its partitions."""

    member_id: str
    client_id: str = ""
    client_host: str = ""
    rack_id: str | None = None
    topic_names: frozenset[str] = frozenset()
    epoch: int = JOIN_EPOCH
    previous_epoch: int = LEAVE_EPOCH
    assigned: frozenset[PartitionId] = frozenset()
    """The partitions that it may read. Replace the set only to change it."""
    target: frozenset[PartitionId] = frozenset()
    session_timeout_ms: int = 0
    expires_ms: int = 0

    @property
    def has_partitions(self) -> bool:
        """Whether it may be reading any partition."""
        return bool(self.assigned)

    def __str__(self) -> str:
        """Return the member's name for the log."""
        return f"member {loggable(f'{self.client_id}-{self.member_id[:8]}')}"


class ModernGroup[MemberT: ModernMember, HeartbeatT: Heartbeat](AnyGroup):
    """The members, epochs and target assignment of a group. Times are monotonic.

    A subclass also adds the checks of commits and `describe`.
    """

    group_type: ClassVar[str]
    """Kafka's name of the kind, which is also the protocol type."""
    record_types: ClassVar[RecordTypes]

    def __init__(self, group_id: str, image: Image, settings: Callable[[], Settings]) -> None:
        self.group_id = group_id
        self.members: dict[str, MemberT] = {}
        self.epoch = self.assignment_epoch = FIRST_EPOCH
        self.topics: dict[str, Topic] = {}
        self.topics_hash = 0
        """Shows after a change of the coordinator whether `topics` is still the same."""
        self.assigned_at_ms = 0
        """The wall time of the last stored assignment, 0 if it is unknown."""
        self._image = image
        self._settings = settings
        self._subscribed = Counter[str]()
        """The number of subscriptions with each topic name."""
        self._deadline_ms: int | None = None
        self._changed_ms = 0
        self._next_assignment_ms = 0
        self._unsaved: set[tuple[int, str | None]] = set()
        """The type and the name in the key of each record that has changed."""
        self._reasons: dict[str, None] = {}
        self._log_line = ""

    @property
    @abstractmethod
    def state(self) -> str:
        """Kafka's name of the group's state."""

    @abstractmethod
    def _new_member(self, member_id: str) -> MemberT:
        """Return a member that has nothing but its id."""

    @abstractmethod
    def _assign(self) -> Mapping[str, Collection[PartitionId]]:
        """Return the next target of each member, for the partitions of `topics`."""

    @abstractmethod
    def _reconcile(self, member: MemberT, heartbeat: HeartbeatT, now_ms: int) -> None:
        """Move a member towards its target; this runs for every heartbeat."""

    @abstractmethod
    def _value(self, record_type: int, name: str | None) -> Any:
        """Return the value of a record that does not belong to the target; None deletes it."""

    @abstractmethod
    def _restore(self, key: ModernKey, value: bytes) -> None:
        """Read a record that `_value` has returned; may raise ProtocolError."""

    def heartbeat(self, heartbeat: HeartbeatT, now_ms: int) -> Reply | Refusal:
        """Let a member join, stay or leave."""
        if heartbeat.epoch < JOIN_EPOCH:
            return self._leave(heartbeat, now_ms)
        is_joining = heartbeat.epoch == JOIN_EPOCH
        member = self._admit(heartbeat) if is_joining else self._recognize(heartbeat)
        if isinstance(member, Refusal):
            return member
        before, settings = member.assigned, self._settings()
        self._update(member, heartbeat)
        self._renew_session(member, settings.session_timeout_ms, now_ms)
        self._assign_if_due(now_ms)
        self._reconcile(member, heartbeat, now_ms)
        is_news = heartbeat.is_full or heartbeat.epoch != member.epoch or self._is_unsure(member)
        assignment = member.assigned if is_news or member.assigned is not before else None
        interval_ms = self._interval_ms(member, heartbeat, settings.heartbeat_interval_ms, now_ms)
        return Reply(member.member_id, member.epoch, interval_ms, assignment)

    def refresh_topics(self) -> None:
        """Raise the group epoch if a subscribed topic was created, has grown or was deleted."""
        before, hash_before = self.topics, self.topics_hash
        self._find_topics()
        if self.topics_hash != hash_before:
            names = sorted(before.keys() | self.topics.keys())
            for name in (each for each in names if before.get(each) != self.topics.get(each)):
                self._add_reason(_topic_change(name, self.topics.get(name)))
            self.raise_epoch()

    def raise_epoch(self, reason: str = "") -> None:
        """Ask for a new target assignment; `reason` is a sentence for the log."""
        if reason:
            self._add_reason(reason)
        self.epoch += 1
        self._touch(self.record_types.group)

    def deadline_ms(self) -> int | None:
        """Return a time that is not after the next timeout, None if there is none."""
        return self._deadline_ms

    def tick(self, now_ms: int) -> None:
        """Remove the members that have missed a timeout."""
        for member in list(self.members.values()):
            if event := self._missed_timeout(member, now_ms):
                self._remove(member, event, now_ms)
        self._deadline_ms = min(map(self._deadline_of, self.members.values()), default=None)

    def take_records(self, wall_ms: int) -> list[tuple[bytes, bytes | None]]:
        """Return the keys and values of the records for all changes since the last call."""
        if (self.record_types.target_epoch, None) in self._unsaved:
            self.assigned_at_ms = wall_ms
        unsaved, self._unsaved = self._unsaved, set()
        values = [(key, self._stored_value(*key)) for key in unsaved]
        values.sort(key=lambda each: self._record_order(*each[0], is_deleted=each[1] is None))
        return [
            (modern_key(kind, self.group_id, name), None if value is None else encode_value(value))
            for (kind, name), value in values
        ]

    def take_log_line(self) -> str:
        """Return a sentence about a new assignment for the log, once; "" if there is none."""
        line, self._log_line = self._log_line, ""
        return line

    @property
    def decided_by(self) -> Callable[..., object]:
        """The function that the log line names as its source; each kind of group has its own."""
        return type(self)._assign

    def names_of(self, partitions: Collection[PartitionId]) -> str:
        """Return the first few of these partitions, for the log."""
        named = sorted(
            (self._image.topic_names.get(each, "?"), index) for each, index in partitions
        )
        names = [f"{topic}-{index}" for topic, index in named[:MAX_MOVES]]
        return ", ".join(names if len(named) <= MAX_MOVES else [*names, "..."])

    def restore(self, key: ModernKey, value: bytes) -> None:
        """Read the newest record of a key; may raise ProtocolError. Call `start` after the last."""
        if key.record_type == self.record_types.target_epoch:
            stored = decode_versioned(TargetAssignmentMetadataValue, value)
            self.assignment_epoch = stored.assignment_epoch
            self.assigned_at_ms = stored.assignment_timestamp
        elif key.record_type == self.record_types.target:
            target = decode_versioned(TargetAssignmentMemberValue, value).topic_partitions
            self._restored_member(key).target = partition_ids(target)
        else:
            self._restore(key, value)

    def start(self, now_ms: int) -> None:
        """Start the sessions of the restored members, and notice topics that have changed."""
        for member in self.members.values():
            self._subscribed.update(member.topic_names)
            self._renew_session(member, self._settings().session_timeout_ms, now_ms)
        stored_hash = self.topics_hash
        self._find_topics()
        if self.topics_hash != stored_hash:
            self.raise_epoch("the subscribed topics have changed")

    def stored_keys(self) -> list[bytes]:
        """Return the keys of all records of the group, in the order for their tombstones."""
        keys = sorted(
            self._all_records(), key=lambda key: self._record_order(*key, is_deleted=True)
        )
        return [modern_key(record_type, self.group_id, name) for record_type, name in keys]

    @property
    def is_empty(self) -> bool:
        """Whether the group has no members."""
        return not self.members

    @property
    def is_vacant(self) -> bool:
        """Whether the group has no members: clients choose their ids, so none is reserved."""
        return not self.members

    def subscribed_topics(self) -> set[str]:
        """Return the topics that the members subscribe to, also those that do not exist."""
        return set(self._subscribed)

    def summarize(self) -> GroupSummary:
        """Return the type and the state."""
        kind = self.group_type
        return GroupSummary(self.group_id, kind, self.state, kind, len(self.members))

    def extend_sessions(self, start_ms: int) -> None:
        """Let no session end sooner than one that starts at this time."""
        for member in self.members.values():
            member.expires_ms = max(member.expires_ms, start_ms + member.session_timeout_ms)

    def delete(self) -> ErrorCode:
        """Return NONE if the group may be deleted."""
        return ErrorCode.NON_EMPTY_GROUP if self.members else ErrorCode.NONE

    def _admit(self, heartbeat: HeartbeatT) -> MemberT | Refusal:
        """Return the member that joins; it may be known, if it was fenced or repeats its join."""
        member = self.members.get(heartbeat.member_id)
        if member is not None:
            return member
        if len(self.members) >= (max_size := self._settings().max_size):
            message = f"the group has reached its limit of {max_size} members"
            return Refusal(ErrorCode.GROUP_MAX_SIZE_REACHED, message)
        member = self.members[heartbeat.member_id] = self._new_member(heartbeat.member_id)
        self._touch_member(member.member_id)
        return member

    def _find(self, heartbeat: HeartbeatT) -> MemberT | Refusal:
        member = self.members.get(heartbeat.member_id)
        if member is None:
            return Refusal(ErrorCode.UNKNOWN_MEMBER_ID, "the group has no member with this id")
        return member

    def _recognize(self, heartbeat: HeartbeatT) -> MemberT | Refusal:
        """Return the member of a heartbeat, if it has the right epoch."""
        member = self._find(heartbeat)
        if isinstance(member, Refusal) or heartbeat.epoch == member.epoch:
            return member
        if self._has_missed_response(member, heartbeat):
            return member
        message = f"the member has the epoch {member.epoch}, not {heartbeat.epoch}: join again"
        return Refusal(ErrorCode.FENCED_MEMBER_EPOCH, message)

    def _has_missed_response(self, member: MemberT, heartbeat: HeartbeatT) -> bool:
        """Return whether the member has not received the response that raised its epoch."""
        return heartbeat.epoch == member.previous_epoch

    def _is_unsure(self, member: MemberT) -> bool:
        """Return whether the member may lack its assignment although it has the right epoch."""
        del member
        return False

    def _leave(self, heartbeat: HeartbeatT, now_ms: int) -> Reply | Refusal:
        member = self._find(heartbeat)
        if isinstance(member, Refusal):
            return member
        self._remove(member, "has left", now_ms)
        return Reply(member.member_id, heartbeat.epoch)

    def _update(self, member: MemberT, heartbeat: HeartbeatT) -> None:
        """Take the values of a heartbeat, and raise the group epoch if they concern the target."""
        is_new = member.previous_epoch == LEAVE_EPOCH and member.epoch == JOIN_EPOCH
        member.client_id = self._merge(member, member.client_id, heartbeat.client_id)
        member.client_host = self._merge(member, member.client_host, heartbeat.client_host)
        member.rack_id = self._merge(member, member.rack_id, heartbeat.rack_id)
        if self._subscribe(member, heartbeat) or is_new:
            self._find_topics()
            self.raise_epoch(f"{member} has {'joined' if is_new else 'subscribed to other topics'}")

    def _subscribe(self, member: MemberT, heartbeat: HeartbeatT) -> bool:
        """Take the subscription of a heartbeat, and return whether it has changed."""
        before = member.topic_names
        member.topic_names = self._merge(member, before, heartbeat.topic_names)
        if member.topic_names is before:
            return False
        self._count(before, member.topic_names)
        return True

    def _merge[T](self, member: MemberT, stored: T, sent: T | None) -> T:
        """Return the next value of a member's field, and mark its record as unsaved if it is new.

        If the heartbeat has `sent` None or an equal value, the result is the object `stored`.
        """
        if sent is None or sent == stored:
            return stored
        self._touch(self.record_types.member, member.member_id)
        return sent

    def _count(self, before: Iterable[str], after: Iterable[str]) -> None:
        """Count the topics of a subscription that has changed."""
        self._subscribed.update(after)
        for name in before:
            self._subscribed[name] -= 1
            if not self._subscribed[name]:
                del self._subscribed[name]

    def _find_topics(self) -> None:
        found = filter(None, map(self._image.topics.get, sorted(self._subscribed)))
        self.topics = {each.name: Topic(each.topic_id, len(each.partitions)) for each in found}
        data = b"".join(
            each.topic_id + each.partition_count.to_bytes(4) for each in self.topics.values()
        )
        digest = blake2b(data, digest_size=8).digest()
        self.topics_hash = int.from_bytes(digest, signed=True) if data else 0

    def _remove(self, member: MemberT, event: str, now_ms: int) -> None:
        """Remove a member; `event` completes the sentence for the log that starts with its name."""
        del self.members[member.member_id]
        self._touch_member(member.member_id)
        self._count(member.topic_names, ())
        self._find_topics()
        self.raise_epoch(f"{member} {event}")
        if not self.members:  # Otherwise the next heartbeat assigns, once for many that leave.
            self._next_assignment_ms = 0
            self._assign_if_due(now_ms)
            self._next_assignment_ms = 0

    def _assign_if_due(self, now_ms: int) -> None:
        if self.assignment_epoch == self.epoch or now_ms < self._next_assignment_ms:
            return
        targets: Mapping[str, Collection[PartitionId]] = self._assign() if self.members else {}
        gains: list[tuple[MemberT, frozenset[PartitionId]]] = []
        for member in self.members.values():
            target = frozenset(targets.get(member.member_id, ()))
            if target != member.target:
                if gained := target - member.target:
                    gains.append((member, gained))
                member.target = target
                self._touch(self.record_types.target, member.member_id)
        self.assignment_epoch = self.epoch
        self._touch(self.record_types.target_epoch)
        size = len(self.members) + sum(each.partition_count for each in self.topics.values())
        self._changed_ms, self._next_assignment_ms = now_ms, now_ms + size // ASSIGNED_PER_MS
        self._log_line = self._describe_assignment(gains)

    def _advance(self, member: MemberT) -> None:
        """Let a member reach the assignment epoch."""
        if member.epoch != self.assignment_epoch:
            member.previous_epoch, member.epoch = member.epoch, self.assignment_epoch
            self._touch(self.record_types.current, member.member_id)

    def _is_reconciled(self, member: MemberT) -> bool:
        """Return in constant time whether a member has its target."""
        return member.epoch == self.assignment_epoch

    def _interval_ms(
        self, member: MemberT, heartbeat: HeartbeatT, usual_ms: int, now_ms: int
    ) -> int:
        """Return the time until a member's next heartbeat; `usual_ms` is the configured one."""
        calm_ms = now_ms - self._changed_ms
        if not heartbeat.is_patient and member.has_partitions:
            # A little sooner, so that members that start together need less than one interval.
            return usual_ms - usual_ms // 10 if calm_ms < usual_ms else usual_ms
        least_ms = SHORT_INTERVAL_MS if heartbeat.is_patient else CAUTIOUS_INTERVAL_MS
        is_settled = self.assignment_epoch == self.epoch and self._is_reconciled(member)
        grown_ms = calm_ms // CALM_DIVISOR if is_settled else 0
        return min(usual_ms, max(least_ms, len(self.members), grown_ms))

    def _renew_session(self, member: MemberT, timeout_ms: int, now_ms: int) -> None:
        member.session_timeout_ms, member.expires_ms = timeout_ms, now_ms + timeout_ms
        self._tick_by(member.expires_ms)

    def _tick_by(self, deadline_ms: int) -> None:
        if self._deadline_ms is None or deadline_ms < self._deadline_ms:
            self._deadline_ms = deadline_ms

    def _deadline_of(self, member: MemberT) -> int:
        return member.expires_ms

    def _missed_timeout(self, member: MemberT, now_ms: int) -> str:
        """Return the timeout that a member has missed, as an event for `_remove`; or ""."""
        if member.expires_ms > now_ms:
            return ""
        return f"has not sent a heartbeat for {member.session_timeout_ms / 1000:g} s"

    def _touch(self, record_type: int, name: str | None = None) -> None:
        """Note that a record has changed; `name` is the part of its key after the group id."""
        self._unsaved.add((record_type, name))

    def _touch_member(self, member_id: str) -> None:
        self._unsaved.update(self._records_of(member_id))

    def _records_of(self, member_id: str) -> list[tuple[int, str | None]]:
        types = self.record_types
        return [(each, member_id) for each in (types.member, types.target, types.current)]

    def _all_records(self) -> list[tuple[int, str | None]]:
        of_members = [key for member_id in self.members for key in self._records_of(member_id)]
        return [
            (self.record_types.group, None),
            (self.record_types.target_epoch, None),
            *of_members,
        ]

    def _record_order(
        self, record_type: int, name: str | None, *, is_deleted: bool
    ) -> tuple[bool, int, str]:
        """Order records: tombstones first, of the parts before the whole, as Kafka needs them."""
        types = self.record_types
        if is_deleted:
            order = types.current, types.target, types.target_epoch, types.member, None, types.group
        else:  # The group epoch is first, so that any start of the records causes an assignment.
            order = types.group, types.member, None, types.target, types.target_epoch, types.current
        rank = order.index(record_type if record_type in order else None)
        return not is_deleted, rank, name or ""

    def _stored_value(self, record_type: int, name: str | None) -> Any:
        types = self.record_types
        if record_type == types.target_epoch:
            return TargetAssignmentMetadataValue(
                assignment_epoch=self.assignment_epoch, assignment_timestamp=self.assigned_at_ms
            )
        if name is not None and record_type in types:
            if name not in self.members:
                return None
            if record_type == types.target:
                partitions = stored_partitions(self.members[name].target)
                return TargetAssignmentMemberValue(topic_partitions=partitions)
        return self._value(record_type, name)

    def _restored_member(self, key: ModernKey) -> MemberT:
        """Return the member of a record; the first of its records creates it."""
        member_id = key.name or ""
        if member_id not in self.members:
            self.members[member_id] = self._new_member(member_id)
        return self.members[member_id]

    def _add_reason(self, sentence: str) -> None:
        if len(self._reasons) < MAX_REASONS:
            self._reasons[sentence] = None

    def _describe_assignment(self, gains: list[tuple[MemberT, frozenset[PartitionId]]]) -> str:
        """Return the new epoch, its reasons and the partitions that move, for the log."""
        reasons, self._reasons = ", and ".join(self._reasons), {}
        count = len(self.members)
        members = "no members" if not count else "1 member" if count == 1 else f"{count} members"
        cause = f", because {reasons}" if reasons else ""
        moves = [f"; {member} gets {self.names_of(gained)}" for member, gained in gains[:MAX_MOVES]]
        more = "; ..." if len(gains) > MAX_MOVES else ""
        return f"assignment for epoch {self.epoch} with {members}{cause}{''.join(moves)}{more}"


def _topic_change(name: str, topic: Topic | None) -> str:
    if topic is None:
        return f"topic {name} was deleted"
    count = topic.partition_count
    return f"topic {name} has {'1 partition' if count == 1 else f'{count} partitions'}"
