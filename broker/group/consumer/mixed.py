"""A consumer group that may have classic members, and its conversion from and to classic. PURE.

This lets a group change its protocol while its members restart one by one (KIP-848):

    classic group ── a member with the consumer protocol joins ──> consumer group
                  <── all members are classic and have their partitions ──

The coordinator takes the role of the classic members' leader, and translates their requests:

    JoinGroup   a heartbeat with the subscription and the owned partitions; the generation in the
                response is the member epoch
    SyncGroup   returns the member's current assignment
    Heartbeat   returns REBALANCE_IN_PROGRESS if the member can take a step towards its target
"""

from collections import deque
from collections.abc import Callable, Iterable
from functools import cached_property

from ....protocol.assignors import ASSIGNORS, partitions_of
from ....protocol.consumer_protocol import (
    CONSUMER_PROTOCOL_TYPE,
    ConsumerProtocolAssignment,
    ConsumerProtocolSubscription,
    decode_versioned,
)
from ....protocol.errors import ErrorCode, Refusal
from ....protocol.primitives import ProtocolError
from ..classic.group import ClassicGroup, Join, Joined, Member, Sync, Synced
from ..classic.records import GroupMetadataValue, MemberMetadata
from ..kind import Identity
from ..modern.group import FIRST_EPOCH, JOIN_EPOCH
from ..modern.records import PartitionId
from ..records import group_key
from .group import MAX_SUBSCRIPTION_BYTES, ConsumerGroup, ConsumerHeartbeat, ConsumerMember
from .records import ClassicMemberMetadata, ClassicProtocol

NOT_JOINED = "has not joined again in time"
NOT_SYNCED = "has not requested its partitions in time"
MAX_OFFERED_IDS = 1000


class MixedGroup(ConsumerGroup):
    """A consumer group that also serves the classic protocol."""

    _classic_count = 0

    def stored_keys(self) -> list[bytes]:
        """Return the keys of all records of the group, in the order for their tombstones.

        A stored consumer group may begin with the record of an empty classic group.
        """
        return [*super().stored_keys(), group_key(self.group_id)]

    @cached_property
    def _offered_ids(self) -> deque[str]:
        """The member ids that clients have got, and have not joined with yet."""
        return deque(maxlen=MAX_OFFERED_IDS)

    def upgrade(self, classic: ClassicGroup, now_ms: int) -> Refusal | None:
        """Take over the members of a classic group with their partitions, if that is possible.

        Members that still wait for their first response own nothing, and join again.
        """
        roster = classic.roster
        if roster.members and roster.protocol_type != CONSUMER_PROTOCOL_TYPE:
            return _no_upgrade("its members are not consumers")
        self._offered_ids.extend(each.member_id for each in roster.members.values() if each.is_new)
        self.epoch = self.assignment_epoch = max(classic.generation, FIRST_EPOCH)
        claims: list[tuple[ConsumerMember, frozenset[PartitionId]]] = []
        for old in (each for each in roster.members.values() if not each.is_new):
            try:
                heartbeat, assignment = self._heartbeat_of(old, old.member_id), _assignment_of(old)
            except ProtocolError:
                return _no_upgrade("a subscription or assignment is not in Kafka's format")
            if assignment.user_data and roster.protocol_name not in ASSIGNORS:
                return _no_upgrade("its assignment strategy sends its own data to the members")
            member = self._adopt(heartbeat)
            member.target = self._ids(partitions_of(assignment.assigned_partitions))
            claims.append((member, heartbeat.owned or frozenset()))
        # During a rebalance, cooperative members also own what they reported in their last join.
        taken: set[PartitionId] = set()
        for member, partitions in (*((each, each.target) for each, _ in claims), *claims):
            member.assigned |= partitions - taken
            member.owned_since = dict.fromkeys(member.assigned, self.epoch)
            taken |= partitions
        self._unsaved.update(self._all_records())
        self.start(now_ms)
        self._reasons.clear()  # The topics are new to this group, but have not changed.
        return None

    def can_downgrade(self) -> bool:
        """Return whether all members are classic, and their assignment is complete.

        A classic group is loaded as stable. It would never assign partitions that its record lacks.
        """
        return 0 < self._classic_count == len(self.members) and self.state == "Stable"

    def downgraded(self) -> GroupMetadataValue:
        """Return the record of a classic group with the members, which must all be classic."""
        protocol = next(iter(self._common_protocols()), None)
        members = [
            MemberMetadata(
                member_id=member.member_id,
                group_instance_id=member.instance_id,
                client_id=member.client_id,
                client_host=member.client_host,
                rebalance_timeout=member.rebalance_timeout_ms,
                session_timeout=member.session_timeout_ms,
                subscription=protocols_of(member).get(protocol or "", b""),
                assignment=self._classic_assignment(member),
            )
            for member in self.members.values()
        ]
        return GroupMetadataValue(
            protocol_type=CONSUMER_PROTOCOL_TYPE,
            generation=self.epoch,
            protocol=protocol,
            leader=next(iter(self.members), None),
            members=members,
        )

    def start(self, now_ms: int) -> None:
        """Build the indexes of the restored members, and start their timeouts."""
        self._classic_count = sum(each.classic is not None for each in self.members.values())
        super().start(now_ms)

    def knows(self, join: Join) -> bool:
        """Return whether a join comes from a classic member, or from its static successor."""
        member = self.members.get(join.member_id) or self._static.get(join.instance_id or "")
        return member is not None and member.classic is not None

    def join(self, join: Join, new_id: Callable[[str], str], now_ms: int) -> Joined:
        """Let a classic member join, or take its next step (JoinGroup)."""
        member_id = join.member_id or new_id(join.instance_id or join.client_id)
        if error := self._check_join(join):
            return Joined(join.handle, error, join.member_id)
        if not join.member_id and join.instance_id is None and join.needs_id_first:
            self._offered_ids.append(member_id)
            return Joined(join.handle, ErrorCode.MEMBER_ID_REQUIRED, member_id)
        if join.member_id and member_id not in self.members:
            # Kafka accepts any id. But so a removed member would never learn that others have its
            # partitions, and could commit them.
            if member_id not in self._offered_ids:
                return Joined(join.handle, ErrorCode.UNKNOWN_MEMBER_ID, member_id)
            self._offered_ids.remove(member_id)
        try:
            reply = self.heartbeat(self._heartbeat_of(join, member_id), now_ms)
        except ProtocolError:
            reply = Refusal(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        if isinstance(reply, Refusal):
            return Joined(join.handle, reply.error_code, join.member_id)
        self._expect(self.members[member_id], NOT_SYNCED, now_ms)
        protocol = join.protocol_type, join.protocols[0][0]
        return Joined(join.handle, ErrorCode.NONE, member_id, reply.epoch, *protocol)

    def sync(self, sync: Sync, now_ms: int) -> Synced:
        """Return the partitions of a classic member (SyncGroup)."""
        member = self._visit(sync.identity, now_ms)
        if isinstance(member, ErrorCode):
            return Synced(sync.handle, member)
        name = next(iter(protocols_of(member)))
        is_consumer = sync.protocol_type in (None, CONSUMER_PROTOCOL_TYPE)
        if not is_consumer or sync.protocol_name not in (None, name):
            return Synced(sync.handle, ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        if member.deadline is not None and member.deadline.event == NOT_SYNCED:
            member.deadline = None
        if member.epoch < self.epoch and not member.revoking:
            return Synced(sync.handle, self._ask_to_join(member, now_ms))
        assignment = self._classic_assignment(member)
        return Synced(sync.handle, ErrorCode.NONE, CONSUMER_PROTOCOL_TYPE, name, assignment)

    def classic_heartbeat(self, identity: Identity, now_ms: int) -> ErrorCode:
        """Extend a classic member's session; REBALANCE_IN_PROGRESS asks it to join (Heartbeat)."""
        member = self._visit(identity, now_ms)
        if isinstance(member, ErrorCode):
            return member
        are_free = member.is_waiting and self._owners.keys().isdisjoint(
            member.target - member.assigned
        )
        if member.epoch < self.epoch or are_free:
            return self._ask_to_join(member, now_ms)
        return ErrorCode.NONE

    def leave(self, leaving: Identity, now_ms: int) -> ErrorCode:
        """Remove a member of any protocol; a static one also by instance id alone (LeaveGroup)."""
        by_instance = None if leaving.member_id else self._static.get(leaving.instance_id or "")
        member = by_instance or self._identify(leaving)
        if isinstance(member, Refusal):
            return member.error_code
        self._remove(member, "has left", now_ms)
        return ErrorCode.NONE

    def _heartbeat_of(self, source: Join | Member, member_id: str) -> ConsumerHeartbeat:
        """Translate the join of a classic member; raises ProtocolError."""
        subscription = decode_versioned(ConsumerProtocolSubscription, source.protocols[0][1])
        protocols = [ClassicProtocol(name=name, metadata=data) for name, data in source.protocols]
        return ConsumerHeartbeat(
            member_id=member_id,
            epoch=JOIN_EPOCH,
            client_id=source.client_id,
            client_host=source.client_host,
            rack_id=subscription.rack_id,
            topic_names=frozenset(subscription.topics),
            regex="",
            instance_id=source.instance_id,
            rebalance_timeout_ms=source.rebalance_timeout_ms,
            owned=self._ids(partitions_of(subscription.owned_partitions)),
            classic=ClassicMemberMetadata(
                session_timeout_ms=source.session_timeout_ms, supported_protocols=protocols
            ),
        )

    def _adopt(self, heartbeat: ConsumerHeartbeat) -> ConsumerMember:
        """Add a member of the classic group, with its generation as the epoch."""
        member = self.members[heartbeat.member_id] = self._new_member(heartbeat.member_id)
        member.epoch = member.previous_epoch = self.epoch
        member.client_id, member.client_host = heartbeat.client_id, heartbeat.client_host
        member.instance_id, member.rack_id = heartbeat.instance_id, heartbeat.rack_id
        member.topic_names, member.classic = heartbeat.topic_names or frozenset(), heartbeat.classic
        member.rebalance_timeout_ms = heartbeat.rebalance_timeout_ms or 0
        return member

    def _check_join(self, join: Join) -> ErrorCode:
        names = [name for name, _ in join.protocols]
        if join.protocol_type != CONSUMER_PROTOCOL_TYPE or not self._common_protocols(names):
            return ErrorCode.INCONSISTENT_GROUP_PROTOCOL
        if sum(len(name) + len(data) for name, data in join.protocols) > MAX_SUBSCRIPTION_BYTES:
            return ErrorCode.INVALID_REQUEST
        if join.member_id and join.instance_id is not None:
            member = self._identify(Identity(join.member_id, join.instance_id))
            if isinstance(member, Refusal):
                return member.error_code
        return ErrorCode.NONE

    def _common_protocols(self, among: Iterable[str] | None = None) -> list[str]:
        """Return the assignment strategies that all classic members support."""
        supported = [protocols_of(each) for each in self.members.values() if each.classic]
        names = next(iter(supported), ()) if among is None else among
        return [name for name in names if all(name in each for each in supported)]

    def _visit(self, identity: Identity, now_ms: int) -> ConsumerMember | ErrorCode:
        """Return the classic member of a request, and extend its session."""
        member = self._identify(identity)
        if isinstance(member, Refusal):
            return member.error_code
        if member.classic is None:
            return ErrorCode.UNKNOWN_MEMBER_ID
        if identity.generation != member.epoch:
            return ErrorCode.ILLEGAL_GENERATION
        self._renew_session(member, member.session_timeout_ms, now_ms)
        return member

    def _ask_to_join(self, member: ConsumerMember, now_ms: int) -> ErrorCode:
        if member.deadline is None:
            self._expect(member, NOT_JOINED, now_ms)
        return ErrorCode.REBALANCE_IN_PROGRESS

    def _update(self, member: ConsumerMember, heartbeat: ConsumerHeartbeat) -> None:
        if member.classic != heartbeat.classic:
            self._classic_count += (member.classic is None) - (heartbeat.classic is None)
            member.classic = heartbeat.classic
            if not member.revoking:
                member.deadline = None
            self._touch(self.record_types.member, member.member_id)
        super()._update(member, heartbeat)

    def _remove(self, member: ConsumerMember, event: str, now_ms: int) -> None:
        self._classic_count -= member.classic is not None
        super()._remove(member, event, now_ms)

    def _renew_session(self, member: ConsumerMember, timeout_ms: int, now_ms: int) -> None:
        """Classic members choose their own session timeout."""
        own_ms = timeout_ms if member.classic is None else member.classic.session_timeout_ms
        super()._renew_session(member, own_ms, now_ms)


def protocols_of(member: ConsumerMember) -> dict[str, bytes]:
    """Return a member's subscription for each classic strategy, the preferred one first."""
    protocols = () if member.classic is None else member.classic.supported_protocols
    return {each.name: bytes(each.metadata) for each in protocols}


def _assignment_of(member: Member) -> ConsumerProtocolAssignment:
    if not member.assignment:
        return ConsumerProtocolAssignment(assigned_partitions=[])
    return decode_versioned(ConsumerProtocolAssignment, member.assignment)


def _no_upgrade(reason: str) -> Refusal:
    message = f"the classic group cannot become a consumer group: {reason}"
    return Refusal(ErrorCode.GROUP_ID_NOT_FOUND, message)
