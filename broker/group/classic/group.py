"""The state machine of one classic group: members, generations, rebalances and timeouts. PURE.

    Empty                 no members; committed offsets stay
    PreparingRebalance    members join; their responses wait for the other members or the timeout
    CompletingRebalance   every member knows the generation; the leader has yet to assign partitions
    Stable                every member knows its partitions
    Dead                  another node coordinates the group: clients must find the coordinator

    from                  by                                                    to
    Empty                 a member joins                                        PreparingRebalance
    PreparingRebalance    all members have joined, or the timeout has passed    CompletingRebalance
                          the last member leaves                                Empty
    CompletingRebalance   the leader's assignment is in the log                 Stable
                          a member joins, leaves or misses a timeout            PreparingRebalance
    Stable                a new or changed member, a leave, a missed timeout    PreparingRebalance
    any                   another node becomes the coordinator                  Dead

`ClassicGroup` takes requests and the monotonic time, and returns effects: responses, and records to
write.
Each `Join` and `Sync` leads to exactly one response, at once or later. Its `handle` identifies the
request: the group keeps the handle of a waiting request with the member, never looks into it, and
returns it with the response. State that must survive this process is saved before members learn of
it; `replay` restores it.

`Roster` is the table of members. It also knows the group's leader, which is the first member that
joined (if it leaves: the member that has been there longest), and the protocol (assignment
strategy) that all members support.

The rules are those of Kafka's classic protocol (KIP-62, KIP-134, KIP-345, KIP-394, KIP-559,
KIP-814), which eager and cooperative members share: subscriptions and assignments are opaque bytes
to the broker. The main differences from Kafka are these (docs/protocol-differences.md has more):

- A static member that restarts with other topics causes a rebalance. Kafka ignores the change.
- If the new id of a static member cannot be saved, the group rebalances. Kafka restores the old id.
- If a client repeats a waiting join or sync, the first request is answered with
  REBALANCE_IN_PROGRESS. Kafka never answers it.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, NamedTuple

from ....protocol.consumer_protocol import (
    CONSUMER_PROTOCOL_TYPE,
    ConsumerProtocolAssignment,
    ConsumerProtocolSubscription,
    decode_versioned,
)
from ....protocol.errors import ErrorCode
from ....protocol.primitives import ProtocolError
from ....protocol.prompt_members import GRACE_MS
from ..kind import (
    MAX_REASONS,
    NO_GENERATION,
    GroupDescription,
    GroupSummary,
    Identity,
    MemberDescription,
    loggable,
)
from ..offsets import Change
from ..records import group_key
from .records import GroupMetadataValue, MemberMetadata

NEW_MEMBER_TIMEOUT_MS = 300_000
"""How long a member may wait for its first response before the group removes it."""
GROUP_TYPE = "classic"
RANDOM_PART = re.compile(r"-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$")
"""The end of a member id, which the log omits: the rest identifies the member."""


class State(Enum):
    """The state of a group, with Kafka's names; the module describes them."""

    EMPTY = "Empty"
    PREPARING = "PreparingRebalance"
    COMPLETING = "CompletingRebalance"
    STABLE = "Stable"
    DEAD = "Dead"


@dataclass(frozen=True, slots=True)
class GroupLimits:
    """The broker options that concern a single consumer group."""

    max_size: int
    initial_rebalance_delay_ms: int


type Protocols = tuple[tuple[str, bytes], ...]
"""Names of assignment strategies, preferred ones first, with the member's subscription for each."""


@dataclass(frozen=True, slots=True)
class Join:
    """A JoinGroup request, with which a member joins a group or its next generation."""

    handle: Any
    member_id: str
    instance_id: str | None
    client_id: str
    client_host: str
    session_timeout_ms: int
    rebalance_timeout_ms: int
    protocol_type: str
    protocols: Protocols
    needs_id_first: bool = False
    can_skip_assignment: bool = False
    partition_count: Callable[[str], int] = lambda _: 0
    """Returns the number of partitions that a topic has now."""


class MemberView(NamedTuple):
    """A member as the group's leader sees it, with its subscription for the chosen protocol."""

    member_id: str
    instance_id: str | None
    subscription: bytes


@dataclass(frozen=True, slots=True)
class Joined:
    """The response to a `Join`: an error, or the generation. Only the leader gets `members`."""

    handle: Any
    error_code: ErrorCode
    member_id: str
    generation: int = NO_GENERATION
    protocol_type: str | None = None
    protocol_name: str | None = None
    leader: str = ""
    members: tuple[MemberView, ...] = ()
    skips_assignment: bool = False


@dataclass(frozen=True, slots=True)
class Sync:
    """A SyncGroup request for a member's partitions.

    Only the leader's has `assignments`, by member id.
    """

    handle: Any
    identity: Identity
    protocol_type: str | None
    protocol_name: str | None
    assignments: Mapping[str, bytes]


@dataclass(frozen=True, slots=True)
class Synced:
    """The response to a `Sync`: an error, or the member's assignment."""

    handle: Any
    error_code: ErrorCode
    protocol_type: str | None = None
    protocol_name: str | None = None
    assignment: bytes = b""


@dataclass(frozen=True, slots=True)
class Save:
    """Effect: write `group` to the log; then call `then` with the error or NONE, and the time."""

    group: GroupMetadataValue
    then: Callable[[ErrorCode, int], list[Effect]]


type Effect = Joined | Synced | Save


@dataclass(slots=True)
class Member:
    """One member of a consumer group, with its subscriptions, timeouts and waiting requests."""

    member_id: str
    instance_id: str | None
    client_id: str
    client_host: str
    session_timeout_ms: int
    rebalance_timeout_ms: int
    protocols: Protocols
    expires_ms: int
    assignment: bytes = b""
    joining: Any = None
    syncing: Any = None
    is_new: bool = field(default=True)
    """Whether the member still waits for its first response, and so sends no heartbeats yet."""
    is_disconnected: bool = False
    """Whether a prompt member has lost a connection since its last heartbeat."""

    def __str__(self) -> str:
        """Return the member's name for the log."""
        return member_name(self.member_id, self.instance_id)

    @property
    def can_expire(self) -> bool:
        """Whether the session can expire: not while an existing member waits for a response."""
        # A waiting member cannot send heartbeats, because its request blocks the connection. A new
        # one still expires, or the joins that clients have abandoned would pile up as members.
        return self.is_new or (self.joining is None and self.syncing is None)

    @property
    def patience_ms(self) -> int:
        """How long the group waits for the member's next heartbeat."""
        return GRACE_MS if self.is_disconnected else self.session_timeout_ms

    def subscription(self, protocol_name: str | None) -> bytes:
        """Return the subscription for this assignment strategy, empty if there is none."""
        return next((data for name, data in self.protocols if name == protocol_name), b"")

    def update(self, join: Join) -> None:
        """Take the subscriptions, timeouts and handle of a member's new join request."""
        self.protocols = join.protocols
        self.session_timeout_ms = join.session_timeout_ms
        self.rebalance_timeout_ms = join.rebalance_timeout_ms
        self.client_id, self.client_host = join.client_id, join.client_host
        self.joining = join.handle


class ClassicGroup:
    """The state machine of the group `group_id`. `new_id(prefix)` returns a unique member id."""

    def __init__(self, group_id: str, limits: GroupLimits, new_id: Callable[[str], str]) -> None:
        self.group_id = group_id
        self.state = State.EMPTY
        self.generation = 0
        self.roster = Roster()
        self._limits = limits
        self._new_id = new_id
        self._pending: dict[str, int] = {}
        """Member ids returned with MEMBER_ID_REQUIRED and not used yet, with their expiry times."""
        self._awaiting_sync: set[str] = set()
        self._join_deadline_ms: int | None = None
        self._sync_deadline_ms: int | None = None
        self._initial_wait: _InitialWait | None = None
        self._reasons: dict[str, None] = {}
        """The first reasons for the present rebalance, as sentences."""
        self._log_line = ""

    def take_log_line(self) -> str:
        """Return a sentence about a new generation for the log, once; "" if there is none."""
        line, self._log_line = self._log_line, ""
        return line

    def join(self, join: Join, now_ms: int) -> list[Effect]:
        """Add a member, or let an existing member rejoin (JoinGroup)."""
        error = self._check_join(join)
        if error:
            return [Joined(join.handle, error, join.member_id)]
        if not join.member_id:
            return self._join_without_id(join, now_ms)
        # Only dynamic members get their id in advance. A static one that used such an id could
        # become a second member with the same instance id.
        if join.member_id in self._pending and join.instance_id is None:
            del self._pending[join.member_id]
            return self._add(join, join.member_id, now_ms)
        error = self.roster.check(join.member_id, join.instance_id)
        if error:
            return [Joined(join.handle, error, join.member_id)]
        return self._rejoin(self.roster.members[join.member_id], join, now_ms)

    def sync(self, sync: Sync, now_ms: int) -> list[Effect]:
        """Return the member's assignment once the leader has sent it (SyncGroup)."""
        error = self._check_sync(sync)
        if error:
            return [Synced(sync.handle, error)]
        member = self.roster.members[sync.identity.member_id]
        self._awaiting_sync.discard(member.member_id)
        # The deadline also applies in a stable group, because the partitions of a member that never
        # asks for them would have no reader.
        if not self._awaiting_sync:
            self._sync_deadline_ms = None
        self._renew_session(member, now_ms)
        # Members sync in any order. One that comes after the leader gets its partitions at once,
        # and one that comes before it waits.
        if self.state is State.STABLE:
            return [self._synced(member, sync.handle)]
        effects = self._answer_replaced(member)
        member.syncing = sync.handle
        # The syncs of the other members have no assignments, and would save an empty one.
        if member.member_id == self.roster.leader:
            effects.append(self._save_assignment(sync.assignments))
        return effects

    def heartbeat(self, identity: Identity, now_ms: int) -> ErrorCode:
        """Extend a member's session; REBALANCE_IN_PROGRESS asks it to rejoin (Heartbeat)."""
        error = self._check_identity(identity)
        if error:
            return error
        member = self.roster.members[identity.member_id]
        member.is_disconnected = False
        self._renew_session(member, now_ms)
        # The broker cannot call a client, so the response to a heartbeat is how a member learns
        # that it must give up its partitions and join again (chapter 7).
        is_preparing = self.state is State.PREPARING
        return ErrorCode.REBALANCE_IN_PROGRESS if is_preparing else ErrorCode.NONE

    def leave(self, leaving: Identity, now_ms: int) -> tuple[ErrorCode, list[Effect]]:
        """Remove a member by id, or a static member by instance id alone (LeaveGroup, KIP-345)."""
        if self.state is State.DEAD:
            return ErrorCode.COORDINATOR_NOT_AVAILABLE, []
        member_id = leaving.member_id
        # A client that has only its id owns no partitions, so it needs no rebalance. But the join
        # phase may be waiting for it.
        if self._pending.pop(member_id, None) is not None:
            return ErrorCode.NONE, self._complete_join_if_all(now_ms)
        # An operator knows only the instance id. A member id that is given has to match, so that a
        # replaced process cannot remove its successor.
        if not member_id and leaving.instance_id is not None:
            member_id = self.roster.id_of(leaving.instance_id) or ""
        error = self.roster.check(member_id, leaving.instance_id)
        if error:
            return error, []
        self._add_reason(self.roster.members[member_id], "has left")
        return ErrorCode.NONE, [*self._remove([member_id]), *self._rebalance(now_ms)]

    def connection_lost(self, handle: object, now_ms: int) -> None:
        """Start the session of a new member if the connection of its waiting join is closed.

        Kafka keeps such a member for five minutes, and the other members wait for it.
        """
        for member in self.roster.members.values():
            # An existing member keeps its place, because it may repeat the join with its id.
            if member.joining is handle and member.is_new:
                self._renew_session(member, now_ms)

    def keep_waiting_members(self, member_ids: Iterable[str], now_ms: int) -> None:
        """Renew the sessions of members whose heartbeats wait behind a slow commit."""
        for member in filter(None, map(self.roster.members.get, member_ids)):
            if not member.is_disconnected:
                self._renew_session(member, now_ms)

    def disconnected(self, member_id: str, now_ms: int) -> None:
        """Shorten the session of a prompt member until its next heartbeat."""
        if (member := self.roster.members.get(member_id)) is not None:
            member.is_disconnected = True
            member.expires_ms = min(member.expires_ms, now_ms + GRACE_MS)
        elif member_id in self._pending:
            self._pending[member_id] = min(self._pending[member_id], now_ms + GRACE_MS)

    def check_commit(self, identity: Identity, commits: Sequence[Change], now_ms: int) -> ErrorCode:
        """Return NONE if the sender may commit: a member, or any client if the group is empty."""
        del commits  # The broker does not know which partitions a member has.
        if self.state is State.DEAD:
            return ErrorCode.COORDINATOR_NOT_AVAILABLE
        # A tool or a consumer that assigns its own partitions may commit only while the group is
        # empty. Otherwise it would overwrite the position of a member that is reading.
        is_outsider = identity.generation < 0 and not identity.member_id
        if is_outsider and identity.instance_id is None:
            is_empty = self.state is State.EMPTY
            return ErrorCode.NONE if is_empty else ErrorCode.UNKNOWN_MEMBER_ID
        # Such a consumer may still send an id, for example if it has `group.instance.id` set.
        if identity.generation < 0 and self.state is State.EMPTY:
            return ErrorCode.NONE
        error = self._check_identity(identity)
        if error:
            return error
        self._renew_session(self.roster.members[identity.member_id], now_ms)
        # While a rebalance is being prepared, members still own their partitions, and commit before
        # they give them up. Once the new generation exists, no member knows its partitions yet.
        is_completing = self.state is State.COMPLETING
        return ErrorCode.REBALANCE_IN_PROGRESS if is_completing else ErrorCode.NONE

    def check_transactional_commit(
        self, identity: Identity, commits: Sequence[Change]
    ) -> ErrorCode:
        """Return NONE if a producer may commit offsets for this member (TxnOffsetCommit, KIP-447).

        A member of an earlier generation is refused: its partitions have another owner, which reads
        the same records. During a rebalance, members may still finish their transactions. Producers
        before Kafka 2.5 do not name the member, and are always accepted.
        """
        del commits
        if self.state is State.DEAD:
            return ErrorCode.COORDINATOR_NOT_AVAILABLE
        is_unnamed = identity == Identity("")
        if is_unnamed or (identity.generation < 0 and self.state is State.EMPTY):
            return ErrorCode.NONE
        return self._check_identity(identity)

    def check_fetch(self, identity: Identity) -> ErrorCode:
        """Return NONE: any client may read the offsets of a classic group."""
        del identity
        return ErrorCode.NONE

    def subscribed_topics(self) -> set[str] | None:
        """Return the topics that the members subscribe to; None if they are not consumers.

        None also stands for subscriptions in an unknown format.
        """
        # A wrong guess would let the offsets of a topic that is being read expire or be deleted.
        if not self.is_empty and self.roster.protocol_type != CONSUMER_PROTOCOL_TYPE:
            return None
        topics: set[str] = set()
        for view in self.roster.views():
            wanted = topics_of(view.subscription)
            if wanted is None:
                return None
            topics |= wanted
        return topics

    def summarize(self) -> GroupSummary:
        """Return the type and the state."""
        protocol_type, count = self.roster.protocol_type or "", len(self.roster.members)
        return GroupSummary(self.group_id, GROUP_TYPE, self.state.value, protocol_type, count)

    def stored_keys(self) -> list[bytes]:
        """Return the key of the group's only record."""
        return [group_key(self.group_id)]

    def describe(self) -> GroupDescription:
        """Return the state and the members."""
        roster = self.roster
        members = tuple(
            MemberDescription(
                each.member_id,
                each.instance_id,
                each.client_id,
                each.client_host,
                each.subscription(roster.protocol_name),
                each.assignment,
            )
            for each in roster.members.values()
        )
        return GroupDescription(
            self.group_id,
            GROUP_TYPE,
            self.state.value,
            self.state is State.STABLE,
            roster.protocol_type or "",
            roster.protocol_name or "",
            members,
        )

    def has_assigned(self, identity: Identity) -> bool:
        """Whether this is a member of the current generation, and that has its assignment."""
        return self.state is not State.COMPLETING and not self._check_identity(identity)

    def awaits_assignment_from(self, member_id: str, generation: int) -> bool:
        """Whether this is the leader of the current generation, which has no assignment yet."""
        is_leader = (member_id, generation) == (self.roster.leader, self.generation)
        return is_leader and self.state is State.COMPLETING

    def join_like_others(self, handle: object, client_id: str) -> Join | None:
        """Return a first join with the protocols and timeouts of a member; None without members."""
        member = next(iter(self.roster.members.values()), None)
        if member is None:
            return None
        timeouts_ms = member.session_timeout_ms, member.rebalance_timeout_ms
        protocols = self.roster.protocol_type or "", member.protocols
        return Join(handle, "", None, client_id, "", *timeouts_ms, *protocols, needs_id_first=True)

    def extend_sessions(self, start_ms: int) -> None:
        """Let no session end sooner than one that starts at this time."""
        for member in self.roster.members.values():
            member.expires_ms = max(member.expires_ms, start_ms + member.session_timeout_ms)

    @property
    def is_empty(self) -> bool:
        """Whether the group has no members."""
        return self.state is State.EMPTY

    @property
    def is_vacant(self) -> bool:
        """Whether the group has no members, and no client holds a new member id."""
        return self.state is State.EMPTY and not self._pending

    def delete(self) -> ErrorCode:
        """Check that the group is empty, and invalidate member ids not used yet (DeleteGroups).

        The group stays usable: it may be joined before its deletion is in the log.
        """
        # Members would lose their committed offsets, and skip or repeat records after a rebalance.
        if self.state is not State.EMPTY:
            return ErrorCode.NON_EMPTY_GROUP
        self._pending.clear()
        return ErrorCode.NONE

    def elect_leader(self, now_ms: int) -> list[Effect]:
        """Rebalance a former consumer group: only a leader that has assigned watches the topics."""
        self._add_reason("the group", "has only classic members")
        return self._rebalance(now_ms)

    def resign(self, error: ErrorCode = ErrorCode.NOT_COORDINATOR) -> list[Effect]:
        """Stop serving the group, and answer all waiting requests with an error."""
        members = self.roster.members.values()
        effects = [self._answer_waiting(member, error) for member in members]
        self.state = State.DEAD
        return [effect for each in effects for effect in each]

    def deadline_ms(self) -> int | None:
        """Return when `tick` must be called next, None if not at all.

        Heartbeats only postpone this time.
        """
        deadlines = [
            member.expires_ms for member in self.roster.members.values() if member.can_expire
        ]
        deadlines += self._pending.values()
        deadlines += (
            each for each in (self._join_deadline_ms, self._sync_deadline_ms) if each is not None
        )
        return min(deadlines, default=None)

    def tick(self, now_ms: int) -> list[Effect]:
        """Remove members whose session has expired, and end a join or sync phase that timed out."""
        effects: list[Effect] = []
        overdue = [member_id for member_id, until_ms in self._pending.items() if until_ms <= now_ms]
        for member_id in overdue:
            del self._pending[member_id]
        expired = [
            member
            for member in self.roster.members.values()
            if member.can_expire and member.expires_ms <= now_ms
        ]
        dead = [member.member_id for member in expired]
        for member in expired:
            silent_s = member.patience_ms / 1000
            self._add_reason(member, f"has not sent a heartbeat for {silent_s:g} s")
        if self._sync_deadline_ms is not None and self._sync_deadline_ms <= now_ms:
            self._sync_deadline_ms = None
            late = sorted(self._awaiting_sync - set(dead))
            dead += late
            for member_id in late:
                member = self.roster.members[member_id]
                self._add_reason(member, "has not requested its partitions in time")
        if dead:
            effects += self._remove(dead)
            effects += self._rebalance(now_ms)
        elif overdue:
            # The join phase may have been waiting only for the ids that have just expired.
            effects += self._complete_join_if_all(now_ms)
        if self._join_deadline_ms is not None and self._join_deadline_ms <= now_ms:
            effects += self._end_join_phase(now_ms)
        return effects

    def replay(self, saved: GroupMetadataValue, now_ms: int) -> None:
        """Restore the group from the log after a start or a change of the coordinator."""
        self.generation = saved.generation
        self.roster.replay(saved, now_ms)
        self.state = State.STABLE if self.roster.members else State.EMPTY

    def _check_join(self, join: Join) -> ErrorCode:
        # The client has to find the new coordinator, or two nodes would assign the same partitions.
        if self.state is State.DEAD:
            return ErrorCode.COORDINATOR_NOT_AVAILABLE
        # A full group still accepts its own members, or it could never rebalance. Unused ids count
        # towards the limit, because each of them can become a member without a further check.
        is_known = join.member_id in self.roster.members or join.member_id in self._pending
        is_known |= self.roster.id_of(join.instance_id) is not None
        if not is_known and len(self.roster.members) + len(self._pending) >= self._limits.max_size:
            return ErrorCode.GROUP_MAX_SIZE_REACHED
        # Any member may become the leader, so one strategy has to be known to all of them.
        if not self.roster.supports(join):
            return ErrorCode.INCONSISTENT_GROUP_PROTOCOL
        return ErrorCode.NONE

    def _join_without_id(self, join: Join, now_ms: int) -> list[Effect]:
        # A static member needs no id in advance: a repeated join finds it by its instance id.
        if join.instance_id is not None:
            member_id = self._new_id(join.instance_id)
            if self.roster.id_of(join.instance_id) is not None:
                return self._replace_static(join, member_id, now_ms)
            return self._add(join, member_id, now_ms)
        member_id = self._new_id(join.client_id)
        # Before version 4 of JoinGroup, clients do not understand MEMBER_ID_REQUIRED.
        if not join.needs_id_first:
            return self._add(join, member_id, now_ms)
        # A first join may wait for minutes. If the client timed out and tried again without an id,
        # each try would add a member. So it gets its id first, and joins with that (KIP-394).
        self._pending[member_id] = now_ms + join.session_timeout_ms
        return [Joined(join.handle, ErrorCode.MEMBER_ID_REQUIRED, member_id)]

    def _add(self, join: Join, member_id: str, now_ms: int) -> list[Effect]:
        member = new_member(join, member_id, now_ms + NEW_MEMBER_TIMEOUT_MS)
        self.roster.add(member, join.protocol_type)
        self._add_reason(member, "has joined")
        if self._initial_wait is not None:
            self._initial_wait.has_new_members = True
        return self._rebalance(now_ms)

    def _rejoin(self, member: Member, join: Join, now_ms: int) -> list[Effect]:
        """Handle the join of an existing member: a retry, a rebalance, or a new subscription."""
        has_changed = member.protocols != join.protocols
        reason = "has joined again with other partitions"
        if self.state is State.STABLE and not has_changed:
            # The leader rejoins when it sees a change that no subscription shows, such as new
            # partitions. Without a rebalance, these would have no reader. Before the group is
            # stable, its join is only a retry, because it has yet to assign.
            has_changed = member.member_id == self.roster.leader
            reason = "has requested it as the leader of the group"
        if self.state is State.PREPARING or has_changed:
            effects = self._answer_replaced(member)
            before = self.roster.comparable_subscription(member)
            member.update(join)
            if before != self.roster.comparable_subscription(member):
                reason = "has subscribed to other topics"
            if self.state is not State.PREPARING:
                self._add_reason(member, reason)
            return [*effects, *self._rebalance(now_ms)]
        # Nothing has changed, so the member has probably missed its response. It gets that again,
        # because a rebalance for each retry would interrupt all other members.
        self._renew_session(member, now_ms)
        return [self._joined(member, join.handle)]

    def _replace_static(self, join: Join, member_id: str, now_ms: int) -> list[Effect]:
        """Give a restarted static member a new id. It keeps its place; its old id is fenced."""
        roster, instance_id = self.roster, join.instance_id or ""
        old_id, old_leader = roster.id_of(instance_id) or "", roster.leader
        effects = self._answer_waiting(roster.members[old_id], ErrorCode.FENCED_INSTANCE_ID)
        member = roster.rename(instance_id, member_id)
        # The new process has to sync in place of the old one, whose id is no longer in the roster.
        if old_id in self._awaiting_sync:
            self._awaiting_sync.remove(old_id)
            self._awaiting_sync.add(member_id)
        before = roster.comparable_subscription(member)
        member.update(join)
        self._renew_session(member, now_ms)
        has_changed = before != roster.comparable_subscription(member)
        # A restart normally needs no rebalance (KIP-345), with four exceptions:
        # - The group is not stable. Its leader may be assigning partitions to the old id, so the
        #   new id would get none, and these partitions would have no reader.
        # - The member wants other topics than those in its assignment.
        # - The members would now choose another strategy than the one that made the assignment.
        # - Partitions were added while the leader, which watches for them, was away.
        has_changed |= old_id == old_leader and self._has_unassigned(join.partition_count)
        if self.state is not State.STABLE or has_changed or roster.vote() != roster.protocol_name:
            self._add_reason(member, "has started again")
            return [*effects, *self._rebalance(now_ms)]
        # A restarted leader must not assign, because a stable group would ignore the result. It
        # should still know its role, because only the leader watches all topics for new partitions
        # (KIP-814). A client that cannot be told to skip the assignment gets its old id as that of
        # the leader, and so acts as an ordinary member.
        leader = (roster.leader if join.can_skip_assignment else old_leader) or ""

        def then(error: ErrorCode, now_ms: int) -> list[Effect]:
            # During the write, another request may have replaced this join and answered it. Or a
            # rebalance may have begun, which will answer it with the next generation.
            if member.joining is not join.handle or self.state is not State.STABLE:
                return []
            return self._static_saved(member, leader, error, now_ms)

        # The response waits until the new id is in the log. Otherwise a new coordinator could load
        # the old id, and fence the running process.
        return [*effects, Save(roster.saved(self.generation), then)]

    def _has_unassigned(self, partition_count: Callable[[str], int]) -> bool:
        """Return whether the last partition of a subscribed topic is in no member's assignment."""
        counts = {topic: partition_count(topic) for topic in self.subscribed_topics() or ()}
        last = {f"{topic}-{count - 1}" for topic, count in counts.items() if count}
        for member in self.roster.members.values():
            owned = partitions_of(member.assignment)
            if owned is None and member.assignment:  # The format is unknown.
                return False
            last.difference_update(owned or ())
        return bool(last)

    def _static_saved(
        self, member: Member, leader: str, error: ErrorCode, now_ms: int
    ) -> list[Effect]:
        """Answer the join of a restarted static member, whose new id is in the log now."""
        handle, member.joining = member.joining, None
        if error:
            # The log may still have the old id. A rebalance ends by saving the whole group again.
            self._add_reason(member, f"could not be stored ({error.name})")
            return [Joined(handle, error, member.member_id), *self._rebalance(now_ms)]
        member.is_new = False
        self._renew_session(member, now_ms)
        return [self._joined(member, handle, leader)]

    def _rebalance(self, now_ms: int) -> list[Effect]:
        """Start a rebalance, or complete the join phase if every member has joined."""
        # A running join phase keeps its deadline, or a series of joins could prolong it for ever.
        if self.state is State.PREPARING:
            return self._complete_join_if_all(now_ms)
        effects: list[Effect] = []
        # The assignment that members are waiting for was made for the old set of members.
        if self.state is State.COMPLETING:
            for member in self.roster.members.values():
                member.assignment = b""
                effects += self._fail_sync(member, ErrorCode.REBALANCE_IN_PROGRESS, now_ms)
        # Members can no longer sync with the old generation, and must not be removed for that.
        self._sync_deadline_ms = None
        self._awaiting_sync.clear()
        is_first = self.state is State.EMPTY
        self.state = State.PREPARING
        if is_first:
            # Consumers often start together. Waiting a moment for the others saves a rebalance for
            # each of them (KIP-134).
            delay_ms = self._limits.initial_rebalance_delay_ms
            self._initial_wait = _InitialWait(max(self.roster.rebalance_timeout_ms() - delay_ms, 0))
            self._join_deadline_ms = now_ms + delay_ms
            return effects
        self._join_deadline_ms = now_ms + self.roster.rebalance_timeout_ms()
        return [*effects, *self._complete_join_if_all(now_ms)]

    def _complete_join_if_all(self, now_ms: int) -> list[Effect]:
        # During the initial delay all known members have joined, but more are expected. So is a
        # client that has just received its id. Going on without them would cost another rebalance.
        if self.state is not State.PREPARING or self._initial_wait is not None or self._pending:
            return []
        # A member that has not joined again may still be working on its partitions. If these were
        # assigned now, two members would process the same records (chapter 7).
        if any(member.joining is None for member in self.roster.members.values()):
            return []
        return self._complete_join(now_ms)

    def _end_join_phase(self, now_ms: int) -> list[Effect]:
        """End the join phase, or extend the initial delay while new members keep joining."""
        wait = self._initial_wait
        if wait is not None and wait.has_new_members:
            delay_ms = min(self._limits.initial_rebalance_delay_ms, wait.left_ms)
            # The delays add up to the rebalance timeout at most, so the first join does not time
            # out.
            if delay_ms > 0:
                self._initial_wait = _InitialWait(wait.left_ms - delay_ms)
                self._join_deadline_ms = now_ms + delay_ms
                return []
        self._initial_wait = None
        return self._complete_join(now_ms)

    def _complete_join(self, now_ms: int) -> list[Effect]:
        """Start the next generation with the members that joined, and with late static members."""
        # One stuck member must not block the group for ever, so it is removed after the rebalance
        # timeout (KIP-62). A static member stays until its session expires, because it may only be
        # restarting (KIP-345).
        overdue = [
            member.member_id
            for member in self.roster.members.values()
            if member.joining is None and member.instance_id is None
        ]
        for member_id in overdue:
            self._add_reason(self.roster.members[member_id], "has not joined again in time")
        effects = self._remove(overdue)
        self._join_deadline_ms = None
        joined = [member for member in self.roster.members.values() if member.joining is not None]
        # Only absent static members are left, so a new generation would have no leader to assign
        # partitions. The group waits until one of them joins, or their sessions expire.
        if self.roster.members and not joined:
            self._join_deadline_ms = now_ms + max(self.roster.rebalance_timeout_ms(), 1)
            return effects
        self.generation += 1
        self._log_line = self._describe_generation()
        if not joined:
            self.state = State.EMPTY
            self.roster.protocol_name = self.roster.leader = None
            # Without this record, a new coordinator would load the former members and wait for
            # them.
            return [*effects, Save(self.roster.saved(self.generation), _no_effects)]
        # An absent static leader gets no response, so all members would wait for it in vain.
        if self.roster.leader is None or self.roster.members[self.roster.leader].joining is None:
            self.roster.leader = joined[0].member_id
        self.roster.protocol_name = self.roster.vote()
        self.state = State.COMPLETING
        self._awaiting_sync = set(self.roster.members)
        # Without a deadline, a leader that sends heartbeats but no assignment blocks all members.
        self._sync_deadline_ms = now_ms + self.roster.rebalance_timeout_ms()
        for member in joined:
            handle, member.joining, member.is_new = member.joining, None, False
            self._renew_session(member, now_ms)
            effects.append(self._joined(member, handle))
        return effects

    def _add_reason(self, subject: Member | str, event: str) -> None:
        """Remember a reason for the next generation, unless there are enough for the log."""
        if len(self._reasons) < MAX_REASONS:
            self._reasons[f"{subject} {event}"] = None

    def _describe_generation(self) -> str:
        """Return the new generation with the reasons for it, for the log."""
        reasons, self._reasons = ", and ".join(self._reasons), {}
        count = len(self.roster.members)
        members = "no members" if not count else "1 member" if count == 1 else f"{count} members"
        cause = f", because {reasons}" if reasons else ""
        return f"rebalance to generation {self.generation} with {members}{cause}"

    def _joined(self, member: Member, handle: object, leader: str | None = None) -> Joined:
        """Build the response to a join. `leader` replaces the id of the group's leader."""
        leader = self.roster.leader or "" if leader is None else leader
        leads = member.member_id == leader
        return Joined(
            handle,
            ErrorCode.NONE,
            member.member_id,
            self.generation,
            self.roster.protocol_type,
            self.roster.protocol_name,
            leader,
            self.roster.views() if leads else (),
            skips_assignment=leads and self.state is State.STABLE,
        )

    def _check_sync(self, sync: Sync) -> ErrorCode:
        error = self._check_identity(sync.identity)
        if error:
            return error
        # A member that assumes another protocol could misread its assignment. Before version 5 of
        # SyncGroup, clients do not name the protocol (KIP-559).
        if sync.protocol_type not in (None, self.roster.protocol_type):
            return ErrorCode.INCONSISTENT_GROUP_PROTOCOL
        if sync.protocol_name not in (None, self.roster.protocol_name):
            return ErrorCode.INCONSISTENT_GROUP_PROTOCOL
        # The generation is about to be replaced. A member that waited for its assignment would not
        # join again, and so would hold up the rebalance.
        if self.state is State.PREPARING:
            return ErrorCode.REBALANCE_IN_PROGRESS
        return ErrorCode.NONE

    def _save_assignment(self, assignments: Mapping[str, bytes]) -> Save:
        generation = self.generation

        def then(error: ErrorCode, now_ms: int) -> list[Effect]:
            # A rebalance during the write has made this assignment obsolete, and answered the
            # waiting members. The state alone may not show that: the next generation can be
            # completing by now.
            if self.state is not State.COMPLETING or self.generation != generation:
                return []
            return self._assignment_saved(assignments, error, now_ms)

        # Members get their partitions only when the assignment is in the log. Otherwise a new
        # coordinator could load the previous generation, and accept commits of former owners.
        return Save(self.roster.saved(self.generation, assignments), then)

    def _assignment_saved(
        self, assignments: Mapping[str, bytes], error: ErrorCode, now_ms: int
    ) -> list[Effect]:
        """Answer the waiting syncs when the leader's assignment is written or cannot be written."""
        effects: list[Effect] = []
        if error:
            # Members must not use an assignment that a new coordinator might not find.
            for member in self.roster.members.values():
                effects += self._fail_sync(member, error, now_ms)
            self._add_reason("the assignment", f"could not be stored ({error.name})")
            return [*effects, *self._rebalance(now_ms)]
        self.state = State.STABLE
        for member in self.roster.members.values():
            member.assignment = assignments.get(member.member_id, b"")
            if member.syncing is not None:
                handle, member.syncing = member.syncing, None
                self._renew_session(member, now_ms)
                effects.append(self._synced(member, handle))
        return effects

    def _synced(self, member: Member, handle: object) -> Synced:
        return Synced(
            handle,
            ErrorCode.NONE,
            self.roster.protocol_type,
            self.roster.protocol_name,
            member.assignment,
        )

    def _check_identity(self, identity: Identity) -> ErrorCode:
        """Return an error unless the sender is a member of the current generation."""
        # The new coordinator may have given this member's partitions to another one.
        if self.state is State.DEAD:
            return ErrorCode.COORDINATOR_NOT_AVAILABLE
        error = self.roster.check(identity.member_id, identity.instance_id)
        if error:
            return error
        # A member that has missed a rebalance may think that it owns partitions which another one
        # has now. Its commit would move the new owner's position (chapter 7).
        if identity.generation != self.generation:
            return ErrorCode.ILLEGAL_GENERATION
        return ErrorCode.NONE

    def _renew_session(self, member: Member, now_ms: int) -> None:
        member.expires_ms = now_ms + member.patience_ms

    def _remove(self, member_ids: Iterable[str]) -> list[Effect]:
        """Remove members, and answer their waiting requests with UNKNOWN_MEMBER_ID."""
        effects: list[Effect] = []
        for member_id in member_ids:
            member = self.roster.remove(member_id)
            effects += self._answer_waiting(member, ErrorCode.UNKNOWN_MEMBER_ID)
            self._awaiting_sync.discard(member_id)
        return effects

    def _answer_replaced(self, member: Member) -> list[Effect]:
        """Answer the member's waiting requests with an error: a new request replaces them."""
        return self._answer_waiting(member, ErrorCode.REBALANCE_IN_PROGRESS)

    def _answer_waiting(self, member: Member, error: ErrorCode) -> list[Effect]:
        effects = self._answer_sync(member, error)
        if member.joining is not None:
            effects.append(Joined(member.joining, error, member.member_id))
            member.joining = None
        return effects

    def _fail_sync(self, member: Member, error: ErrorCode, now_ms: int) -> list[Effect]:
        """Answer a waiting sync with an error, and give the member time to join again."""
        # It could send no heartbeats while it waited, so its session might otherwise end at once.
        if member.syncing is not None:
            self._renew_session(member, now_ms)
        return self._answer_sync(member, error)

    def _answer_sync(self, member: Member, error: ErrorCode) -> list[Effect]:
        if member.syncing is None:
            return []
        handle, member.syncing = member.syncing, None
        return [Synced(handle, error)]


@dataclass(slots=True)
class _InitialWait:
    """How long a group's first rebalance may still wait for members, and whether some joined."""

    left_ms: int
    has_new_members: bool = False


def _no_effects(error: ErrorCode, now_ms: int) -> list[Effect]:
    """Do nothing after saving an empty group: after an error, the next generation replaces it."""
    del error, now_ms
    return []


class Roster:
    """The members of a group in the order in which they joined; static ones also by instance id."""

    def __init__(self) -> None:
        self.members: dict[str, Member] = {}
        self.protocol_type: str | None = None
        self.protocol_name: str | None = None
        self.leader: str | None = None
        self._static_ids: dict[str, str] = {}

    def add(self, member: Member, protocol_type: str) -> None:
        """Add a member. The first member determines the group's protocol type."""
        if not self.members:
            self.protocol_type = protocol_type
        self.members[member.member_id] = member
        if member.instance_id is not None:
            self._static_ids[member.instance_id] = member.member_id
        if self.leader is None:
            self.leader = member.member_id

    def remove(self, member_id: str) -> Member:
        """Remove a member from the table, and return it."""
        member = self.members.pop(member_id)
        if member.instance_id is not None:
            del self._static_ids[member.instance_id]
        if self.leader == member_id:
            self.leader = next(iter(self.members), None)
        return member

    def rename(self, instance_id: str, member_id: str) -> Member:
        """Give a restarted static member a new id, and return it; it keeps its place."""
        old_id = self._static_ids[instance_id]
        self.members = {
            member_id if each == old_id else each: member for each, member in self.members.items()
        }
        self._static_ids[instance_id] = member_id
        if self.leader == old_id:
            self.leader = member_id
        member = self.members[member_id]
        member.member_id = member_id
        return member

    def comparable_subscription(self, member: Member) -> object:
        """Return a member's subscription in a form that can be compared.

        For consumers these are the topics: the subscription also contains the partitions owned so
        far, which a restarted member does not know.
        """
        subscription = member.subscription(self.protocol_name)
        is_consumer = self.protocol_type == CONSUMER_PROTOCOL_TYPE
        topics = topics_of(subscription) if is_consumer else None
        return subscription if topics is None else topics

    def id_of(self, instance_id: str | None) -> str | None:
        """Return the current member id of a static member, None if there is none."""
        return None if instance_id is None else self._static_ids.get(instance_id)

    def check(self, member_id: str, instance_id: str | None) -> ErrorCode:
        """Return an error unless this is a member.

        FENCED_INSTANCE_ID means that the instance id belongs to another member id.
        """
        if instance_id is not None:
            owner = self._static_ids.get(instance_id)
            if owner is None:
                return ErrorCode.UNKNOWN_MEMBER_ID
            # Two processes have the same instance id. UNKNOWN_MEMBER_ID would make the older one
            # join again, and they would keep replacing each other. This error stops it (KIP-345).
            if owner != member_id:
                return ErrorCode.FENCED_INSTANCE_ID
        return ErrorCode.NONE if member_id in self.members else ErrorCode.UNKNOWN_MEMBER_ID

    def supports(self, join: Join) -> bool:
        """Whether a joining member supports at least one protocol that all members support."""
        # If the first member had no protocol, `vote` would have nothing to choose from.
        if not self.members:
            return bool(join.protocol_type and join.protocols)
        # Other kinds of client, such as Kafka Connect, cannot read the subscriptions of consumers.
        if join.protocol_type != self.protocol_type:
            return False
        return not self._common_protocols().isdisjoint(name for name, _ in join.protocols)

    def vote(self) -> str:
        """Return the assignment strategy that most members prefer, among those that all support."""
        common = self._common_protocols()
        votes = Counter(
            next(name for name, _ in member.protocols if name in common)
            for member in self.members.values()
        )
        return max(votes, key=lambda name: votes[name])

    def rebalance_timeout_ms(self) -> int:
        """Return the longest rebalance timeout of all members."""
        return max((member.rebalance_timeout_ms for member in self.members.values()), default=0)

    def views(self) -> tuple[MemberView, ...]:
        """Return all members with their subscriptions, for the group's leader."""
        return tuple(
            MemberView(
                member.member_id, member.instance_id, member.subscription(self.protocol_name)
            )
            for member in self.members.values()
        )

    def saved(
        self, generation: int, assignments: Mapping[str, bytes] | None = None
    ) -> GroupMetadataValue:
        """Return the group as `__consumer_offsets` stores it, with new `assignments` if given."""
        members = [
            MemberMetadata(
                member_id=member.member_id,
                group_instance_id=member.instance_id,
                client_id=member.client_id,
                client_host=member.client_host,
                rebalance_timeout=member.rebalance_timeout_ms,
                session_timeout=member.session_timeout_ms,
                subscription=member.subscription(self.protocol_name),
                assignment=(
                    member.assignment
                    if assignments is None
                    else assignments.get(member.member_id, b"")
                ),
            )
            for member in self.members.values()
        ]
        return GroupMetadataValue(
            protocol_type=self.protocol_type or "",
            generation=generation,
            protocol=self.protocol_name,
            leader=self.leader,
            members=members,
        )

    def replay(self, saved: GroupMetadataValue, now_ms: int) -> None:
        """Restore the members from the log; their sessions start at `now_ms`."""
        self.protocol_type = saved.protocol_type or None
        self.protocol_name, self.leader = saved.protocol, saved.leader
        name = saved.protocol or ""
        self.members = {
            each.member_id: restore_member(each, name, now_ms) for each in saved.members
        }
        self._static_ids = {
            each.group_instance_id: each.member_id
            for each in saved.members
            if each.group_instance_id
        }

    def _common_protocols(self) -> set[str]:
        names = [{name for name, _ in member.protocols} for member in self.members.values()]
        return set[str].intersection(*names) if names else set()


def member_name(member_id: str, instance_id: str | None) -> str:
    """Return the name of a member for the log."""
    return f"member {loggable(instance_id or RANDOM_PART.sub('', member_id))}"


def new_member(join: Join, member_id: str, expires_ms: int) -> Member:
    """Create a member that waits for the response to `join`."""
    return Member(
        member_id=member_id,
        instance_id=join.instance_id,
        client_id=join.client_id,
        client_host=join.client_host,
        session_timeout_ms=join.session_timeout_ms,
        rebalance_timeout_ms=join.rebalance_timeout_ms,
        protocols=join.protocols,
        expires_ms=expires_ms,
        joining=join.handle,
    )


def restore_member(saved: MemberMetadata, protocol_name: str, now_ms: int) -> Member:
    """Create a member from its data in the log, with a new session."""
    has_rebalance_timeout = saved.rebalance_timeout >= 0  # Version 0 of the record has none.
    return Member(
        member_id=saved.member_id,
        instance_id=saved.group_instance_id,
        client_id=saved.client_id,
        client_host=saved.client_host,
        session_timeout_ms=saved.session_timeout,
        rebalance_timeout_ms=(
            saved.rebalance_timeout if has_rebalance_timeout else saved.session_timeout
        ),
        protocols=((protocol_name, bytes(saved.subscription)),),
        expires_ms=now_ms + saved.session_timeout,
        assignment=bytes(saved.assignment),
        is_new=False,
    )


def topics_of(subscription: bytes) -> set[str] | None:
    """Return the topics of a consumer's subscription, None if it is not in Kafka's format."""
    try:
        return set(decode_versioned(ConsumerProtocolSubscription, subscription).topics)
    except ProtocolError:
        return None


def partitions_of(assignment: bytes) -> list[str] | None:
    """Return the names of a consumer's partitions, None if they are not in Kafka's format."""
    try:
        found = decode_versioned(ConsumerProtocolAssignment, assignment).assigned_partitions
    except ProtocolError:
        return None
    return [f"{each.topic}-{index}" for each in found for index in each.partitions]
