"""A member of a classic consumer group, and the bytes that such members exchange. PURE.

    outside      not in the group: without topics, or after a poll timeout
    joining      JoinGroup is in flight or due; the response comes when all members have joined
    counting     this member leads the group, and waits for the partition counts of the topics
    syncing      SyncGroup is in flight; its response brings this member's assignment
    assigned     the user has to accept the assignment, at the next poll
    stable       the user has accepted the assignment
    revoking     the group rebalances: the user has to give up partitions, at the next poll
    failed       the coordinator refuses the member: a poll raises the error, the next one rejoins
    left         the consumer has left the group

    from            event                                                to
    outside         topics, a poll                                       joining
    joining         response                                             syncing, counting
    counting        partition counts                                     syncing
    syncing         assignment                                           assigned
                    the group rebalances again                           joining
    assigned        accepted                                             stable
                    accepted, after giving up partitions (cooperative)   joining
    stable          rebalance, if it has to give up partitions first     revoking
                    any other rebalance                                  joining
    revoking        given up                                             joining
    any of these    the coordinator does not know member or generation   joining, without partitions
                    no poll within max_poll_interval_ms                  outside, without partitions
                    any other error that is not retriable                failed, without partitions
    failed          a poll after the one that raised the error           joining

In an *eager* rebalance members give up all partitions before they join again. In a *cooperative*
one (KIP-429) they keep those of their topics; the leader withdraws those that have to move, and
their owners join once more without them. A member is cooperative if all its assignors are. With
`holds_partitions`, it keeps withdrawn partitions (`leaving`) until the user calls `release`. It
claims them in further rebalances, so the leader gives them to no other member.

JoinGroup carries a subscription for each assignor of the member. SyncGroup carries an assignment
for each member from the leader, and returns each member its own. The coordinator does not read
these bytes. A member whose subscription cannot be decoded gets no partitions; the others are
unaffected.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from enum import Enum
from typing import ClassVar

from ...protocol.api.heartbeat import HeartbeatRequest, HeartbeatResponse
from ...protocol.api.join_group import (
    JoinGroupRequest,
    JoinGroupRequestProtocol,
    JoinGroupResponse,
    JoinGroupResponseMember,
)
from ...protocol.api.leave_group import (
    LeaveGroupRequest,
    LeaveGroupRequestMember,
    LeaveGroupResponse,
)
from ...protocol.api.sync_group import (
    SyncGroupRequest,
    SyncGroupRequestAssignment,
    SyncGroupResponse,
)
from ...protocol.assignors import (
    NO_GENERATION,
    Assignor,
    MemberSubscription,
    partitions_by_topic,
    partitions_of,
)
from ...protocol.consumer_protocol import (
    CONSUMER_PROTOCOL_TYPE,
    ConsumerProtocolAssignment,
    ConsumerProtocolSubscription,
    decode_versioned,
    encode_versioned,
)
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.primitives import ProtocolError
from ...protocol.topic_partition import TopicPartition
from ..network.metadata import TopicInfo, error_code_of
from ..network.reactions import HEARTBEAT, JOIN_GROUP, LEAVE_GROUP, SYNC_GROUP, Reaction
from .member import (
    Change,
    Effect,
    FindPartitionCounts,
    Member,
    MemberSettings,
    Notify,
    Partitions,
    SendRequest,
)


class State(Enum):
    """The states of a group member; the module's docstring explains them."""

    OUTSIDE = "outside"
    JOINING = "joining"
    COUNTING = "counting"
    SYNCING = "syncing"
    ASSIGNED = "assigned"
    STABLE = "stable"
    REVOKING = "revoking"
    FAILED = "failed"
    LEFT = "left"


_ENDED = frozenset({State.FAILED, State.LEFT})

type Response = JoinGroupResponse | SyncGroupResponse | HeartbeatResponse | LeaveGroupResponse
"""A response to a SendRequest."""


class ClassicMember(Member):
    """One member of a classic consumer group."""

    APIS: ClassVar = {
        JoinGroupRequest: (JoinGroupResponse, JOIN_GROUP),
        SyncGroupRequest: (SyncGroupResponse, SYNC_GROUP),
        HeartbeatRequest: (HeartbeatResponse, HEARTBEAT),
        LeaveGroupRequest: (LeaveGroupResponse, LEAVE_GROUP),
    }

    def __init__(self, settings: MemberSettings, assignors: Sequence[Assignor]) -> None:
        """Start outside the group; `assignors` are in the order of preference."""
        super().__init__(settings)
        self.state = State.OUTSIDE
        self.leaving: Partitions = ()
        """The owned partitions that the leader has withdrawn; see `release`."""
        self._released: frozenset[TopicPartition] = frozenset()
        self._assignors = {each.name: each for each in assignors}
        self._is_cooperative = all(each.is_cooperative for each in assignors)
        self._protocol = ""
        self._members: dict[str, MemberSubscription] = {}
        """For the leader: the subscriptions by member id. Empty for all others."""
        self._counts: dict[str, int] = {}
        """For the leader: the partition counts that the assignment is based on."""
        self._skips_assignment = False
        """For the leader: whether the group keeps its assignment (KIP-814)."""
        self._assigned: Partitions = ()
        self._assigned_generation = NO_GENERATION
        self._change: tuple[Change, State] | None = None
        self._wants_rebalance = False
        self._is_retiring = False
        self._heartbeat: int | None = None

    @property
    def is_leader(self) -> bool:
        """Return whether this member assigns the partitions of this generation."""
        return bool(self._members)

    @property
    def has_update(self) -> bool:
        """Return whether there is a change or an error for the user."""
        waits = self.state in (State.ASSIGNED, State.REVOKING)
        return waits or self._has_lost or self.error is not None

    @property
    def is_member(self) -> bool:
        """Return whether the coordinator accepts commits for the partitions in `owned`.

        False until the user knows that all partitions are lost: the member may be in the next
        generation already, in which others own them.
        """
        is_losing = self._change is not None and bool(self._change[0].lost)
        return self.generation != NO_GENERATION and not self._has_lost and not is_losing

    def keeps(self, partitions: Iterable[TopicPartition], generation: int) -> bool:
        """Return whether the member keeps these partitions after the given generation."""
        has_moved = generation != self.generation or self._is_join_in_flight()
        return self.is_member and has_moved and set(partitions) <= set(self.owned)

    def subscribe(self, topics: Sequence[str], now_ms: int) -> list[Effect]:
        """Set the topics of this member."""
        wanted = tuple(sorted(set(topics)))
        if wanted == self._topics or self.state is State.LEFT:
            return []
        self._topics = wanted
        if self.state is State.OUTSIDE:
            self._poll_until_ms = now_ms + self.settings.max_poll_interval_ms
            return self.tick(now_ms)
        return self._rebalance(now_ms, is_wanted=True)

    def poll(self, now_ms: int) -> list[Effect]:
        """Note that the user asks for records, having processed the previous ones."""
        if self._waits_for_poll and self.state is State.FAILED:
            self.state = State.OUTSIDE
        return super().poll(now_ms)

    def begin_change(self) -> Change | None:
        """Return the pending change, None without one. Call `end_change` once it is applied."""
        owned = () if self._has_lost else self.owned
        takes = self.state is State.ASSIGNED
        gives_up = self.state is State.REVOKING
        if not (takes or gives_up or self._has_lost):
            return None
        after = self._assigned if takes else self._kept() if gives_up else owned
        if takes and self.settings.holds_partitions:
            held = set(self._kept()).intersection(owned).difference(after)
            self.leaving = tuple(held)
            after = tuple(sorted((*after, *held)))
        self._released = frozenset()
        change = Change(
            lost=self.owned if self._has_lost else (),
            revoked=tuple(each for each in owned if each not in set(after)),
            assigned=tuple(each for each in after if each not in set(owned)),
            owned=after,
            is_assignment=takes,
        )
        self._has_lost = False
        self._change = change, self.state
        return change

    def release(self, partitions: Iterable[TopicPartition], now_ms: int) -> list[Effect]:
        """Give up these of the `leaving` partitions; during a rebalance, call this again later."""
        released = frozenset(partitions).intersection(self.leaving)
        if self.state is not State.STABLE or not released:
            return []
        self._released = released
        return self._rebalance(now_ms)

    @property
    def can_retire(self) -> bool:
        """Return whether `retire` may be called."""
        return self._is_cooperative and self.settings.instance_id is None

    def retire(self, busy: Collection[TopicPartition] | None, now_ms: int) -> list[Effect]:
        """Give up all but the `busy` partitions, or end that with None; repeat it as `release`.

        The member joins without topics, so the leader assigns it nothing. Its claims still keep the
        busy partitions from the others.
        """
        self._is_retiring = busy is not None
        if busy is None:
            self.leaving = ()
            return self._rebalance(now_ms, is_wanted=True)
        self.leaving = self.owned
        return self.release(set(self.owned).difference(busy), now_ms)

    def end_change(self, now_ms: int) -> list[Effect]:
        """Continue after the user has applied the change that `begin_change` returned."""
        if self._change is None:
            return []
        (change, state), self._change = self._change, None
        self.owned = change.owned
        self.leaving = () if change.lost else tuple(set(self.leaving).intersection(self.owned))
        if state is not self.state or self._has_lost:
            return []
        if self.state is State.REVOKING or (self.state is State.ASSIGNED and change.revoked):
            return self._join(now_ms)
        if self.state is State.ASSIGNED:
            self.state = State.STABLE
            if self._wants_rebalance:
                return self._rebalance(now_ms)
        return []

    def responded(self, number: int, response: Response | KafkaError, now_ms: int) -> list[Effect]:
        """Process the response to a request, or the error; ignore outdated responses."""
        if number == self._heartbeat:
            self._heartbeat = None
            is_error = isinstance(response, KafkaError)
            return self._process_result(response if is_error else response.error_code, now_ms)
        if number != self._in_flight:
            return []
        self._in_flight = None
        match response:
            case JoinGroupResponse():
                return self._joined(response, now_ms)
            case SyncGroupResponse():
                return self._synced(response, now_ms)
            case KafkaError():
                return self._refused(response, now_ms)
            case _:
                return []

    def counts_found(self, counts: Mapping[str, int], now_ms: int) -> list[Effect]:
        """Assign the partitions, as leader, now that the counts are known."""
        if self.state is not State.COUNTING:
            return []
        self._counts = dict(counts)
        if self._skips_assignment:
            return self._sync({})
        return self._sync(self._assignors[self._protocol].assign(counts, self._members))

    def metadata_changed(self, topics: Mapping[str, TopicInfo], now_ms: int) -> list[Effect]:
        """Start a rebalance, as leader, if the counts differ from those of the assignment."""
        counts = self.partition_counts(topics)
        is_assigned = self.state in (State.ASSIGNED, State.STABLE, State.REVOKING)
        if not self.is_leader or not is_assigned or counts == self._counts:
            return []
        self._counts = counts
        return self._rebalance(now_ms, is_wanted=True)

    def partition_counts(self, topics: Mapping[str, TopicInfo]) -> dict[str, int]:
        """Return the partition count of each of these topics that a member has subscribed to."""
        names = self.subscribed_topics() & topics.keys()
        return {name: len(topics[name].partitions) for name in sorted(names)}

    def subscribed_topics(self) -> set[str]:
        """Return the topics of all members, for the leader; empty for the others."""
        return {topic for member in self._members.values() for topic in member.topics}

    def commit_refused(self, code: ErrorCode, generation: int, now_ms: int) -> list[Effect]:
        """Process the error of a commit with this generation.

        While a join is in flight, the generation may just have ended, so only UNKNOWN_MEMBER_ID
        counts. The join may not show that error: Kafka lets any member id join a consumer group.
        """
        may_have_ended = self._is_join_in_flight() and code is not ErrorCode.UNKNOWN_MEMBER_ID
        is_stale = generation != self.generation or may_have_ended
        return [] if is_stale else self._process_result(code, now_ms)

    def leave(self) -> list[Effect]:
        """Leave the group; a static member sends no LeaveGroup, so it can return in its session."""
        was_in = self.member_id and self.state not in _ENDED
        self.state = State.LEFT
        return self._leave_request() if was_in else []

    def deadline_ms(self) -> int | None:
        """Return when to call `tick` next; None if it has nothing to do."""
        due_ms: list[int] = []
        if self.state in _ENDED:
            return None
        if self._must_join():
            due_ms.append(self._retry_at_ms)
        if self._can_send_heartbeat():
            due_ms.append(self._heartbeat_at_ms)
        if self._is_user_busy():
            due_ms.append(self._poll_until_ms)
        return min(due_ms, default=None)

    def tick(self, now_ms: int) -> list[Effect]:
        """Send what is due: a join, a heartbeat, or LeaveGroup after a poll timeout."""
        if self.state in _ENDED:
            return []
        if self._is_user_busy() and now_ms >= self._poll_until_ms:
            return self._leave_after_timeout()
        if self._must_join() and now_ms >= self._retry_at_ms:
            return self._join(now_ms)
        if self._can_send_heartbeat() and now_ms >= self._heartbeat_at_ms:
            self._heartbeat_at_ms = now_ms + self.settings.heartbeat_interval_ms
            self._heartbeat = self._next_number()
            return [SendRequest(self._heartbeat, self._heartbeat_request())]
        return []

    def _is_user_busy(self) -> bool:
        """Return whether max_poll_interval_ms is running."""
        return bool(self.member_id) and not self._is_polling and not self._waits_for_poll

    def _is_join_in_flight(self) -> bool:
        return self.state is State.JOINING and self._in_flight is not None

    def _must_join(self) -> bool:
        """Return whether to send JoinGroup, now or after the backoff."""
        if self.state is State.OUTSIDE:
            return bool(self._topics) and not self._waits_for_poll
        return self.state is State.JOINING and self._in_flight is None

    def _can_send_heartbeat(self) -> bool:
        """Return whether the next heartbeat can be sent."""
        waits = self.state not in (State.OUTSIDE, State.JOINING)
        return waits and self.generation != NO_GENERATION and self._heartbeat is None

    def _join(self, now_ms: int) -> list[Effect]:
        """Send JoinGroup, for the next generation."""
        settings = self.settings
        self.state = State.JOINING
        self._wants_rebalance = False
        self._in_flight = self._next_number()
        self._heartbeat = None  # a response would be about the previous generation
        claimed = () if self._has_lost or not self._is_cooperative else self.owned
        request = JoinGroupRequest(
            group_id=self._group_id,
            session_timeout_ms=settings.session_timeout_ms,
            rebalance_timeout_ms=settings.max_poll_interval_ms,
            member_id=self.member_id,
            group_instance_id=settings.instance_id,
            protocol_type=CONSUMER_PROTOCOL_TYPE,
            protocols=encode_subscriptions(
                self._assignors.values(),
                () if self._is_retiring else self._topics,
                self._assigned,
                claimed,
                self._assigned_generation,
            ),
        )
        return [SendRequest(self._in_flight, request)]

    def _joined(self, response: JoinGroupResponse, now_ms: int) -> list[Effect]:
        code = error_code_of(response.error_code)
        if code is ErrorCode.MEMBER_ID_REQUIRED and response.member_id and not self.member_id:
            self.member_id = response.member_id
            return self._join(now_ms)
        if code:
            return self._refused(KafkaError.of(response.error_code), now_ms)
        if response.protocol_name not in self._assignors:
            message = f"the group chose the unsupported strategy {response.protocol_name!r}"
            return self.fail(KafkaError.of(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, message))
        self.member_id, self.generation = response.member_id, response.generation_id
        self._protocol = response.protocol_name or ""
        self._heartbeat_at_ms = now_ms + self.settings.heartbeat_interval_ms
        self._members = {}
        if response.leader != response.member_id:
            return self._sync({})
        self._members = decode_subscriptions(response.members)
        self._skips_assignment = response.skip_assignment
        self.state = State.COUNTING
        return [FindPartitionCounts(tuple(sorted(self.subscribed_topics())))]

    def _sync(self, assigned: Mapping[str, Sequence[TopicPartition]]) -> list[Effect]:
        """Send SyncGroup; the leader includes the assignment of each member."""
        self.state = State.SYNCING
        self._in_flight = self._next_number()
        request = SyncGroupRequest(
            group_id=self._group_id,
            generation_id=self.generation,
            member_id=self.member_id,
            group_instance_id=self.settings.instance_id,
            protocol_type=CONSUMER_PROTOCOL_TYPE,
            protocol_name=self._protocol,
            assignments=encode_assignments(assigned),
        )
        return [SendRequest(self._in_flight, request)]

    def _synced(self, response: SyncGroupResponse, now_ms: int) -> list[Effect]:
        if response.error_code:
            return self._refused(KafkaError.of(response.error_code), now_ms)
        try:
            self._assigned = decode_assignment(response.assignment)
        except ProtocolError as error:
            message = f"cannot read the assignment from the group's leader: {error}"
            return self.fail(KafkaError.of(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, message))
        self._assigned_generation = self.generation
        self.problem = None
        self.state = State.ASSIGNED
        return [Notify()]

    def _refused(self, error: KafkaError, now_ms: int) -> list[Effect]:
        """Process an error of JoinGroup or SyncGroup: join again if it is retriable."""
        self.problem = error
        match JOIN_GROUP[error.code]:
            case Reaction.START_OVER:
                return self._rejoin_without_partitions(error.code, now_ms)
            case Reaction.REJOIN if self.state is State.SYNCING:
                return self._join(now_ms)
            case Reaction.RAISE:
                return self.fail(error)
            case _:
                return self._join_later(now_ms)

    def _join_later(self, now_ms: int) -> list[Effect]:
        self.state = State.JOINING
        self._retry_at_ms = now_ms + self.settings.retry_backoff_ms
        return []

    def _process_result(self, code: int | KafkaError, now_ms: int) -> list[Effect]:
        """Process the result of a heartbeat or a commit in this generation."""
        error = code if isinstance(code, KafkaError) else KafkaError.of(code) if code else None
        if error is None or self.state in _ENDED:
            return []
        match HEARTBEAT[error.code]:
            case Reaction.START_OVER:
                return self._rejoin_without_partitions(error.code, now_ms)
            case Reaction.REJOIN:
                return self._rebalance(now_ms)
            case Reaction.RAISE:
                return self.fail(error)
            case _:
                self._heartbeat_at_ms = now_ms + self.settings.retry_backoff_ms
                return []

    def _rebalance(self, now_ms: int, *, is_wanted: bool = False) -> list[Effect]:
        """Join the group again, after giving up the partitions if necessary.

        `is_wanted`: this member needs the rebalance, so do it later if it cannot start now.
        """
        match self.state:
            case State.ASSIGNED if self._change is None:
                # The user has not seen this generation: skip it.
                return self._join(now_ms)
            case State.STABLE if self._kept() == self.owned:
                return self._join(now_ms)
            case State.STABLE:
                self.state = State.REVOKING
                return [Notify()]
            case _:
                self._wants_rebalance |= is_wanted or self.state is State.ASSIGNED
                return []

    def _kept(self) -> Partitions:
        """Return the partitions that the member keeps while the group rebalances."""
        if not self._is_cooperative:
            return ()
        kept = (each for each in self.owned if each not in self._released)
        return tuple(each for each in kept if each.topic in self._topics)

    def _rejoin_without_partitions(self, code: ErrorCode, now_ms: int) -> list[Effect]:
        """Join again without partitions: the coordinator does not know the member or generation."""
        if code is ErrorCode.UNKNOWN_MEMBER_ID:
            self.member_id = ""
        return [*self._forget_generation(), *self._join_later(now_ms)]

    def _leave_after_timeout(self) -> list[Effect]:
        """Leave after max_poll_interval_ms without a poll, so that others get the partitions."""
        effects = self._leave_request() + self._forget_generation()
        self.member_id = ""
        self.state = State.OUTSIDE
        return [self._wait_for_poll(), *effects]

    def _leave_request(self) -> list[Effect]:
        if self.settings.instance_id is not None:
            return []
        member = LeaveGroupRequestMember(member_id=self.member_id)
        request = LeaveGroupRequest(group_id=self._group_id, members=[member])
        return [SendRequest(self._next_number(), request)]

    def fail(self, error: KafkaError, *, for_good: bool = False) -> list[Effect]:
        """Stop with an error, which the next poll raises; if `for_good`, each poll raises it."""
        self._is_broken |= for_good
        if self.state in _ENDED:
            return []
        effects = self._forget_generation()
        self.state = State.FAILED
        self._set_error(error)
        return [*effects, Notify()]

    def _forget_generation(self) -> list[Effect]:
        """Drop the generation and its assignment; the next poll reports the partitions as lost."""
        self.generation = NO_GENERATION
        self._in_flight = self._heartbeat = None
        self._members = {}
        self._assigned = ()
        self._assigned_generation = NO_GENERATION
        if not self.owned and self._change is None:
            return []
        self._has_lost = True
        return [Notify()]

    def _heartbeat_request(self) -> HeartbeatRequest:
        return HeartbeatRequest(
            group_id=self._group_id,
            generation_id=self.generation,
            member_id=self.member_id,
            group_instance_id=self.settings.instance_id,
        )


SUBSCRIPTION_VERSION = 2
ASSIGNMENT_VERSION = 0


def encode_subscriptions(
    assignors: Iterable[Assignor],
    topics: Sequence[str],
    owned: Sequence[TopicPartition],
    claimed: Sequence[TopicPartition],
    generation: int,
) -> list[JoinGroupRequestProtocol]:
    """Encode a subscription for each assignor, in the order of preference.

    `owned` are the member's partitions in `generation`; `claimed` are those that it keeps during
    the rebalance (KIP-429).
    """
    return [
        JoinGroupRequestProtocol(
            name=assignor.name,
            metadata=encode_versioned(
                ConsumerProtocolSubscription(
                    topics=list(topics),
                    user_data=assignor.user_data(owned, generation),
                    owned_partitions=partitions_by_topic(claimed),
                    generation_id=generation,
                ),
                SUBSCRIPTION_VERSION,
            ),
        )
        for assignor in assignors
    ]


def decode_subscriptions(
    members: Iterable[JoinGroupResponseMember],
) -> dict[str, MemberSubscription]:
    """Decode the subscription of each member, by member id."""
    return {member.member_id: _decode_subscription(member) for member in members}


def encode_assignments(
    assigned: Mapping[str, Sequence[TopicPartition]],
) -> list[SyncGroupRequestAssignment]:
    """Encode the leader's assignment, for SyncGroup."""
    return [
        SyncGroupRequestAssignment(
            member_id=member_id,
            assignment=encode_versioned(
                ConsumerProtocolAssignment(assigned_partitions=partitions_by_topic(partitions)),
                ASSIGNMENT_VERSION,
            ),
        )
        for member_id, partitions in assigned.items()
    ]


def decode_assignment(assignment: bytes) -> tuple[TopicPartition, ...]:
    """Decode a member's assignment, sorted; empty bytes mean none. Raises ProtocolError."""
    if not assignment:
        return ()
    read = decode_versioned(ConsumerProtocolAssignment, assignment)
    return tuple(sorted(partitions_of(read.assigned_partitions)))


def _decode_subscription(member: JoinGroupResponseMember) -> MemberSubscription:
    try:
        read = decode_versioned(ConsumerProtocolSubscription, member.metadata)
    except ProtocolError:
        return MemberSubscription((), instance_id=member.group_instance_id)
    return MemberSubscription(
        topics=tuple(read.topics),
        owned=tuple(partitions_of(read.owned_partitions)),
        generation=read.generation_id,
        user_data=read.user_data,
        instance_id=member.group_instance_id,
    )
