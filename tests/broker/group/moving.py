"""A node that gains and loses the partition of a group, beside an imaginary other broker."""

from minikafka.broker.group.coordinator import GroupCoordinator
from minikafka.broker.group.kind import Identity
from minikafka.broker.group.offsets import Change, CommittedOffset
from minikafka.broker.peers.leaders import partition_of
from minikafka.broker.replica import leading
from minikafka.broker.replica.partition import Partition
from minikafka.broker.transaction.transaction import ProducerEpoch
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ...support.waiting import DEADLINE_MS
from ..handlers.group_member import GROUP, RawMember
from ..handlers.other_brokers import OTHER, change, register
from ..in_process import ServedNode

OFFSETS_TOPIC = "__consumer_offsets"
INDEX = partition_of(GROUP, 8)
NOT_COORDINATOR = ErrorCode.NOT_COORDINATOR
LOADING = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
OUTSIDER = Identity("", None, -1)
PRODUCER = ProducerEpoch(7, 0)


def groups_of(node: ServedNode) -> GroupCoordinator:
    coordinator = parts_of(node.node).server.context.groups
    assert coordinator is not None
    return coordinator


def offsets_partition(node: ServedNode) -> Partition:
    return node.partition(OFFSETS_TOPIC, INDEX)


def lose(node: ServedNode) -> None:
    """Let another broker become the leader."""
    change(node, OFFSETS_TOPIC, INDEX, leader=OTHER, replicas=[1, OTHER], isr=[1, OTHER])
    groups_of(node).resign_partition(INDEX)


def take_over(node: ServedNode, isr: list[int]) -> None:
    """Let this broker lead in a new leader epoch."""
    change(node, OFFSETS_TOPIC, INDEX, leader=1, replicas=[1, OTHER], isr=isr)
    groups_of(node).lead(offsets_partition(node), 8)


def replicate(node: ServedNode) -> None:
    """Let the other broker fetch all records."""
    partition, replicas = offsets_partition(node), parts_of(node.node).replicas
    epoch = parts_of(node.node).controller.image.brokers[OTHER].epoch
    end_offset = partition.log.log_end_offset
    assert not leading.follower_fetched(partition, OTHER, epoch, end_offset, replicas.now_ms())
    replicas._advance(partition)


def commits_of(node: ServedNode, offset: int) -> list[Change]:
    topic_id = node.partition("orders").topic_id
    return [Change(("orders", 0), CommittedOffset(offset, -1, "", 0, topic_id))]


def commit(node: ServedNode, offset: int) -> list[ErrorCode]:
    """Start a commit from outside the group; the list gets the response."""
    answers: list[ErrorCode] = []
    commits = commits_of(node, offset)
    groups_of(node).offsets.commit(GROUP, OUTSIDER, commits, answers.append)
    return answers


def offset_of(node: ServedNode) -> int | ErrorCode | None:
    """Return the committed offset that the coordinator has."""
    found = groups_of(node).find(GROUP)
    if found is None or isinstance(found, ErrorCode):
        return found
    held = found.offsets.find("orders", 0)
    return None if held is None else held.offset


async def begin(node: ServedNode) -> RawMember:
    """Create a topic, another broker, and a client that has not joined yet."""
    await node.create("orders")
    member = await RawMember.of(node)
    register(node)
    return member


async def recreate(node: ServedNode, name: str = "orders") -> None:
    await node.call(DeleteTopicsRequest(topic_names=[name], timeout_ms=DEADLINE_MS), 5)
    await node.create(name)
