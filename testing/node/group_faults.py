"""Faults of groups: their coordinator is lost, or they have to rebalance."""

from dataclasses import dataclass, replace

from ...broker.coordinator.registry import OFFSETS_TOPIC
from ...broker.group.classic.group import ClassicGroup, Joined
from ...broker.group.consumer.group import ConsumerGroup
from ...broker.group.coordinator import GroupCoordinator
from ...broker.group.kind import AnyGroup, Identity
from ...broker.group.share.group import ShareGroup
from ...protocol.api.find_coordinator import GROUP
from ...protocol.errors import ErrorCode
from .fault import Fault
from .node import TestedNode
from .request_faults import ErrorFault, Request

CLIENT_ID = "minikafka-test"
REASON = "a test has requested a rebalance"


class GroupCoordinatorNotFound(ErrorFault):
    """Requests for the coordinator of a group fail, but not those for that of a transaction."""

    def apply(self, request: Request) -> bool:
        """Answer with the error if the request concerns groups."""
        return request.message.key_type == GROUP and super().apply(request)


@dataclass(kw_only=True, eq=False)
class LoseCoordinatorFault(Fault):
    """No node coordinates groups.

    Members learn from their next request that this node is not the coordinator any more, and do not
    find another one until the fault ends. Then the node reads the groups from its log again.
    """

    name = "lose_coordinator"

    def start(self, node: TestedNode) -> None:
        """Resign as the coordinator of all groups."""
        self._not_found = GroupCoordinatorNotFound(
            api="FindCoordinator", error="COORDINATOR_NOT_AVAILABLE"
        )
        self._not_found.start(node)
        if node.groups is not None:
            node.groups.resign()
        self.fire()

    def end(self, node: TestedNode) -> None:
        """Coordinate the groups of the partitions that this node leads."""
        self._not_found.end(node)
        context = node.server.context
        topic = context.controller.image.topics.get(OFFSETS_TOPIC)
        for partition in context.replicas.partitions.values():
            if topic is not None and partition.topic == OFFSETS_TOPIC and partition.is_led_here:
                context.groups.lead(partition, len(topic.partitions))


@dataclass(kw_only=True, eq=False)
class RebalanceFault(Fault):
    """A group, or every group with members, rebalances once."""

    name = "rebalance"
    is_exclusive = False
    group: str | None = None

    def start(self, node: TestedNode) -> None:
        """Start the rebalance."""
        coordinator = node.groups
        states = ErrorCode.NOT_COORDINATOR if coordinator is None else coordinator.groups()
        if coordinator is None or isinstance(states, ErrorCode):
            return
        for group in [state.group for state in states]:
            if self.group in (None, group.group_id) and rebalance(coordinator, group):
                self.fire()


def rebalance(coordinator: GroupCoordinator, group: AnyGroup) -> bool:
    """Start a rebalance; return False if the group has no members.

    A new epoch alone would be invisible to the members of a consumer group (KIP-848), so they give
    up their partitions. The next heartbeat stores the epoch.
    """
    if isinstance(group, ClassicGroup):
        return _join_and_leave(coordinator, group)
    if group.is_empty:
        return False
    if isinstance(group, ConsumerGroup):
        group.revoke_all(REASON)
    elif isinstance(group, ShareGroup):
        group.raise_epoch(REASON)
    return True


def _join_and_leave(coordinator: GroupCoordinator, group: ClassicGroup) -> bool:
    """Let a member like the others join and leave at once; return False if there are no others."""
    answers: list[Joined] = []
    join = group.join_like_others(answers.append, CLIENT_ID)
    if join is None:
        return False
    coordinator.classic.join(group.group_id, join)
    member_id = answers[0].member_id
    coordinator.classic.join(group.group_id, replace(join, member_id=member_id))
    coordinator.classic.leave(group.group_id, [Identity(member_id)])
    return True
