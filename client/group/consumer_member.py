"""A member of a consumer group with the consumer protocol (KIP-848). PURE.

The coordinator gives a partition to its next owner only after a heartbeat of the previous owner has
listed that member's partitions without it. Partitions that do not move are not affected.

    target without P ──> change: commit, call the listener ──> heartbeat without P

So a heartbeat *claims* every partition that the user owns or may still get: those of the running
change and of the target as well. Otherwise the user could accept a partition while the response
that withdraws it is on its way.

With `holds_partitions`, the user keeps withdrawn partitions (`leaving`) until it calls `release`. A
static member (KIP-345) leaves with an epoch of its own; its partitions wait for its successor until
the session ends.
"""

from collections.abc import Collection, Iterable
from typing import ClassVar, Final

from ...protocol.api.consumer_group_heartbeat import (
    STATIC_LEAVE_EPOCH,
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatRequestTopic,
    ConsumerGroupHeartbeatResponse,
)
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ..network.reactions import GROUP_HEARTBEAT
from .heartbeat_member import LEAVE_EPOCH, Assignment, HeartbeatMember, PartitionId
from .member import Effect, MemberSettings, Partitions

MAX_REBALANCE_TIMEOUT_MS: Final = 2**31 - 1


class ConsumerMember(HeartbeatMember):
    """One member of a consumer group whose coordinator assigns the partitions."""

    APIS: ClassVar = {
        ConsumerGroupHeartbeatRequest: (ConsumerGroupHeartbeatResponse, GROUP_HEARTBEAT)
    }
    UNSUPPORTED: ClassVar = (
        'the cluster does not support the group protocol "consumer" (KIP-848), which needs '
        'Kafka 4.0 on all brokers: use the group protocol "classic"'
    )

    def __init__(self, settings: MemberSettings, uuid: bytes, assignor: str | None = None) -> None:
        """Start outside the group; without `assignor`, the coordinator chooses one."""
        super().__init__(settings, uuid)
        self._assignor = assignor
        self._released: set[PartitionId] = set()
        self._busy_topics: set[str] = set()
        """The only topics that a retiring member subscribes to."""

    @property
    def leaving(self) -> Partitions:
        """Return the owned partitions that the coordinator has withdrawn; see `release`."""
        withdrawn = self._owned.keys() - self._target if self.is_member else ()
        return tuple(self._owned[each] for each in withdrawn)

    def release(self, partitions: Iterable[TopicPartition], now_ms: int) -> list[Effect]:
        """Give up these of the `leaving` partitions."""
        names = set(partitions)
        self._released.update(id for id, name in self._owned.items() if name in names)
        return self._reconcile()

    @property
    def can_retire(self) -> bool:
        """Return whether `retire` may be called."""
        return self.settings.instance_id is None

    def retire(self, busy: Collection[TopicPartition] | None, now_ms: int) -> list[Effect]:
        """Give up the topics without `busy` partitions, and idle `leaving` ones; None ends that."""
        self._busy_topics = {name.topic for name in busy or ()}
        return [] if busy is None else self.release(set(self.leaving).difference(busy), now_ms)

    def owns_other(self, name: TopicPartition, topic_id: bytes) -> bool:
        """Return whether the member owns this partition of another topic with the same name."""
        is_owned = (topic_id, name.partition) in self._owned
        return self.is_member and not is_owned and name in self.owned

    def keeps(self, partitions: Iterable[TopicPartition], generation: int) -> bool:
        """Return whether the member still owns these partitions, whatever its next epoch is."""
        return self.is_member and set(partitions) <= set(self.owned)

    def commit_refused(self, code: ErrorCode, generation: int, now_ms: int) -> list[Effect]:
        """Process the error of a commit with this epoch; ILLEGAL_GENERATION means a stale one."""
        if generation != self.generation:
            return []
        if code is ErrorCode.FENCED_INSTANCE_ID:
            return self.fail(KafkaError.of(code))
        if code is ErrorCode.UNKNOWN_MEMBER_ID:
            return self._forget_epoch()
        self._reported = None  # The next heartbeat brings the epoch, or the news of its loss.
        return []

    def _wanted(self) -> Assignment:
        wanted = super()._wanted()
        self._released &= self._owned.keys() - self._target
        if self.settings.holds_partitions:
            for id, name in self._owned.items():
                if id not in self._released and name.topic in self._topics:
                    wanted[id] = name
        return wanted

    def _state(self) -> object:
        return self._subscribed(), self._claimed()

    def _subscribed(self) -> list[str]:
        return [name for name in self._topics if name in self._busy_topics] or list(self._topics)

    def _claimed(self) -> frozenset[PartitionId]:
        return self._target.union(self._owned, self._changing or ())

    def _request(self, epoch: int, *, is_full: bool) -> ConsumerGroupHeartbeatRequest:
        settings = self.settings
        is_static = settings.instance_id is not None
        request = ConsumerGroupHeartbeatRequest(
            group_id=self._group_id,
            member_id=self.member_id,
            member_epoch=STATIC_LEAVE_EPOCH if is_static and epoch == LEAVE_EPOCH else epoch,
            instance_id=settings.instance_id,
        )
        if is_full:
            timeout_ms = settings.max_poll_interval_ms + settings.hold_ms
            request.rebalance_timeout_ms = min(timeout_ms, MAX_REBALANCE_TIMEOUT_MS)
            request.subscribed_topic_names = self._subscribed()
            request.server_assignor = self._assignor
            request.topic_partitions = _by_topic_id(self._claimed())
        return request


def _by_topic_id(partitions: Iterable[PartitionId]) -> list[ConsumerGroupHeartbeatRequestTopic]:
    topics: dict[bytes, list[int]] = {}
    for topic_id, index in sorted(partitions):
        topics.setdefault(topic_id, []).append(index)
    return [
        ConsumerGroupHeartbeatRequestTopic(topic_id=topic_id, partitions=indexes)
        for topic_id, indexes in topics.items()
    ]
