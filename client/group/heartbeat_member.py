"""A member of a group whose coordinator assigns the partitions (KIP-848, KIP-932). PURE.

One request, the heartbeat, joins the group (member epoch 0), keeps the member in it, and leaves it
(a negative epoch). Its response brings the epoch, the time until the next heartbeat, and the
*target*: the partitions that the member may use.

    from       event                                        to
    outside    topics; the user knows of lost partitions    joining
    joining    response                                     member
    member     another target, subscription or topic id     member, with a change for the user
    any        the coordinator refuses the member's epoch   outside, without partitions
               no poll within max_poll_interval_ms          outside until the next poll, likewise
               any other error that is not retriable        failed, likewise
    failed     a poll after the one that raised the error   outside

At most one heartbeat is in flight. It is *full* if the coordinator may not know the member's state:
to join, after a change of that state, and after an error or a lost response. A full heartbeat does
not wait for the interval, and its response repeats the target. All others carry only the epoch.

The target names topics by id. The user gets a partition as soon as the metadata knows its id.
"""

from abc import abstractmethod
from base64 import urlsafe_b64encode
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, ClassVar, Final

from ...protocol.assignors import NO_GENERATION
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ..errors import UnsupportedByCluster
from ..network.metadata import TopicInfo
from ..network.outcome import error_of
from ..network.reactions import GROUP_HEARTBEAT, Reaction
from .member import Change, Effect, Member, MemberSettings, Notify, RefreshMetadata, SendRequest

if TYPE_CHECKING:  # No client needs both modules.
    from ...protocol.api.consumer_group_heartbeat import ConsumerGroupHeartbeatResponse
    from ...protocol.api.share_group_heartbeat import ShareGroupHeartbeatResponse

    type Response = ConsumerGroupHeartbeatResponse | ShareGroupHeartbeatResponse

JOIN_EPOCH: Final = 0
LEAVE_EPOCH: Final = -1

type PartitionId = tuple[bytes, int]
"""A topic id and a partition index. A topic that is created again has another id."""
type Assignment = dict[PartitionId, TopicPartition]


class HeartbeatMember(Member):
    """One member of a consumer group or a share group; a subclass makes its requests."""

    UNSUPPORTED: ClassVar[str]
    """The message for a cluster that lacks this kind of group."""

    def __init__(self, settings: MemberSettings, uuid: bytes) -> None:
        """Start outside the group; `uuid` is 16 random bytes, for the member id (KIP-1082)."""
        super().__init__(settings)
        self.member_id = urlsafe_b64encode(uuid).decode().rstrip("=")
        self.loss_count = 0
        """How often this member has been out of its group since it first joined."""
        self._target: frozenset[PartitionId] = frozenset()
        self._names: dict[bytes, str] = {}
        self._owned: Assignment = {}
        self._next: Assignment | None = None
        """What the user owns after the next change; None if no change is due."""
        self._changing: Assignment | None = None
        """What the user owns after the change that has begun."""
        self._is_new = False
        """Whether the user has yet to get the first assignment after a join, even an empty one."""
        self._reported: object = None
        """The `_state` in the last heartbeat; None if that may not have arrived."""
        self._may_be_known = False
        """Whether the coordinator may count this member, which then has to leave."""
        self._has_left = False

    @abstractmethod
    def _request(self, epoch: int, *, is_full: bool) -> object:
        """Return a heartbeat with this member epoch, which is LEAVE_EPOCH to leave."""

    def _state(self) -> object:
        """Return a value that changes whenever the coordinator needs a full heartbeat."""
        return self._topics

    @property
    def has_update(self) -> bool:
        """Return whether there is a change or an error for the user."""
        return self._next is not None or self._has_lost or self.error is not None

    @property
    def is_member(self) -> bool:
        """Return whether the partitions in `owned` are this member's, as far as it knows."""
        return self.generation != NO_GENERATION

    def subscribe(self, topics: Sequence[str], now_ms: int) -> list[Effect]:
        """Set the topics of this member."""
        wanted = tuple(sorted(set(topics)))
        if wanted == self._topics:
            return []
        self._topics = wanted
        if not self._may_be_known:
            self.made_progress(now_ms)
        return self._reconcile()

    def metadata_changed(self, topics: Mapping[str, TopicInfo], now_ms: int) -> list[Effect]:
        """Learn the names of topic ids."""
        self._names = {topic.id: name for name, topic in topics.items()}
        return self._reconcile()

    def begin_change(self) -> Change | None:
        """Return the pending change, None without one. Call `end_change` once it is applied."""
        if self._has_lost:
            self._has_lost, self._changing = False, {}
            return Change(self.owned, (), (), (), is_assignment=False)
        if self._next is None:
            return None
        self._changing, self._next, self._is_new = self._next, None, False
        before, after = set(self.owned), set(self._changing.values())
        revoked, assigned = tuple(sorted(before - after)), tuple(sorted(after - before))
        return Change((), revoked, assigned, tuple(sorted(after)), is_assignment=True)

    def end_change(self, now_ms: int) -> list[Effect]:
        """Continue after the user has applied the change that `begin_change` returned."""
        if self._changing is None:
            return []
        self._owned, self._changing = self._changing, None
        self.owned = tuple(sorted(self._owned.values()))
        self._has_lost &= bool(self.owned)
        return self._reconcile()

    def responded(self, number: int, response: Response | KafkaError, now_ms: int) -> list[Effect]:
        """Process the response to a heartbeat, or the error; ignore outdated responses."""
        if number != self._in_flight:
            return []
        self._in_flight = None
        if isinstance(response, KafkaError):
            return self._refused(response, now_ms)
        if response.error_code:
            return self._refused(error_of(response.error_code, response.error_message), now_ms)
        if not self._may_be_known:  # The heartbeat has left the group.
            return []
        self._heartbeat_at_ms = now_ms + response.heartbeat_interval_ms
        self._is_new |= not self.is_member
        self.member_id = response.member_id or self.member_id
        self.generation, self.problem = response.member_epoch, None
        if response.assignment is not None:
            topics = response.assignment.topic_partitions
            self._target = frozenset((each.topic_id, n) for each in topics for n in each.partitions)
        return self._reconcile() if response.assignment is not None or self._is_new else []

    def deadline_ms(self) -> int | None:
        """Return when to call `tick` next; None if it has nothing to do."""
        due_ms = [self._send_at_ms(), self._poll_until_ms if self._is_active() else None]
        return min((each for each in due_ms if each is not None), default=None)

    def tick(self, now_ms: int) -> list[Effect]:
        """Send the heartbeat that is due, and leave after a poll timeout."""
        if self._is_polling:  # The poll may end at any time, and that does not set the timer.
            self._poll_until_ms = now_ms + max(self.settings.max_poll_interval_ms, 1)
        if self._is_active() and now_ms >= self._poll_until_ms:
            return [self._wait_for_poll(), *self._forget_epoch(), *self._send_leave()]
        send_at_ms = self._send_at_ms()
        if send_at_ms is None or now_ms < send_at_ms:
            return []
        if self._must_leave():
            return self._send_leave()
        state = self._state()
        epoch = self.generation if self.is_member else JOIN_EPOCH
        request = self._request(epoch, is_full=state != self._reported)
        self._reported, self._may_be_known = state, True
        return self._send(request)

    def leave(self) -> list[Effect]:
        """Leave the group for good."""
        self._has_left = True
        self._forget_epoch()
        return self._send_leave()

    def fail(self, error: KafkaError, *, for_good: bool = False) -> list[Effect]:
        """Stop with an error, which the next poll raises; if `for_good`, each poll raises it."""
        self._is_broken |= for_good
        if self.error is not None or self._has_left:
            return []
        self._set_error(error)
        return [*self._forget_epoch(), Notify()]

    def _is_active(self) -> bool:
        """Return whether the member is in the group or joins it: max_poll_interval_ms applies."""
        return self._may_be_known and self.error is None and not self._waits_for_poll

    def _must_leave(self) -> bool:
        """Return whether the coordinator has to remove the member before it joins again.

        It refuses a join with an instance id that is in use, even by the same member.
        """
        is_static = self.settings.instance_id is not None
        return self._may_be_known and not self.is_member and (is_static or self._waits_for_poll)

    def _send_at_ms(self) -> int | None:
        """Return when the next heartbeat is due; None if it has to wait for an event."""
        if self._in_flight is not None or self.error is not None or self._has_left:
            return None
        if self.is_member:
            return self._heartbeat_at_ms if self._state() == self._reported else self._retry_at_ms
        if self._must_leave():
            return self._retry_at_ms
        # A join says that the member owns nothing, so the user has to stop first.
        owns = self._owned or self._changing is not None
        return None if owns or self._waits_for_poll or not self._topics else self._retry_at_ms

    def _send(self, request: object) -> list[Effect]:
        self._in_flight = self._next_number()
        return [SendRequest(self._in_flight, request)]

    def _send_leave(self) -> list[Effect]:
        was_known, self._may_be_known = self._may_be_known, False
        return self._send(self._request(LEAVE_EPOCH, is_full=False)) if was_known else []

    def _refused(self, error: KafkaError, now_ms: int) -> list[Effect]:
        self.problem, self._reported = error, None
        self._retry_at_ms = now_ms + self.settings.retry_backoff_ms
        reaction = GROUP_HEARTBEAT[error.code]
        if not self._may_be_known:  # The heartbeat was to leave the group.
            self._may_be_known = reaction.asks_again
            return []
        match reaction:
            case _ if error.code is ErrorCode.UNSUPPORTED_VERSION:
                return self.fail(UnsupportedByCluster(self.UNSUPPORTED))
            case Reaction.START_OVER if self.is_member:
                return self._forget_epoch()
            case Reaction.START_OVER | Reaction.RAISE:
                return self.fail(error)
            case _:
                return []

    def _forget_epoch(self) -> list[Effect]:
        """Drop the epoch and the target; the next poll reports the partitions as lost."""
        self.loss_count += self.is_member
        self.generation = NO_GENERATION
        self._in_flight = self._reported = self._next = None
        self._target, self._is_new = frozenset(), False
        self._has_lost = bool(self._owned if self._changing is None else self._changing)
        return [Notify()] if self._has_lost else []

    def _reconcile(self) -> list[Effect]:
        """Work out the next change, and ask for the topics that the metadata lacks."""
        if not self.is_member or self._changing is not None:
            return []
        wanted = self._wanted()
        self._next = wanted if wanted != self._owned or self._is_new else None
        effects: list[Effect] = [] if self._next is None else [Notify()]
        if any(topic_id not in self._names for topic_id, _ in self._target - self._owned.keys()):
            effects.append(RefreshMetadata())
        return effects

    def _wanted(self) -> Assignment:
        """Return the partitions of the target that the user can own after the next change."""
        topics, taken = set(self._topics), set(self.owned)
        wanted = {id: name for id, name in self._owned.items() if id in self._target}
        for topic_id, index in self._target - wanted.keys():
            name = TopicPartition(self._names.get(topic_id, ""), index)
            if name not in taken:  # else by a deleted topic, whose position must be dropped first
                wanted[topic_id, index] = name
        return {id: name for id, name in wanted.items() if name.topic in topics}
