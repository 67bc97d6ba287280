"""Topics, leaders and brokers as requests name them and responses describe them.

find_topic, look_up     a topic by name or id (KIP-516), and its replicas on this broker
leader_of                the leader of a partition, if clients can use it
auto_create              topics created because a client asked for them
change_topics            creates or deletes the topics of a request
endpoint_of              the address at which a client reaches a broker
LeaderHints              the current leader, for clients that asked the wrong broker (KIP-951)
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from ....protocol.errors import ErrorCode
from ....protocol.primitives import NO_EPOCH, ZERO_UUID
from ...controller.command import CommandResult
from ...controller.topic_batch import Change, decide_batch
from ...log.files import CorruptLog, StorageError
from ...metadata.image import BrokerImage, Image, PartitionImage, TopicImage
from ...raft.messages import NO_NODE
from ...replica.manager import ReplicaManager, Unserved
from ...replica.partition import Partition
from ...requests.context import Context
from ...requests.exchange import Exchange
from ...requests.topic_creation import create_topic
from ...runtime.step_type import Steps


def find_topic(image: Image, name: str, topic_id: bytes) -> TopicImage | ErrorCode:
    """Return the topic with this name or id; an error if it is unknown.

    The name is empty in requests with topic ids, and the id is zero in requests with names.
    """
    if name and topic_id == ZERO_UUID:
        return image.topics.get(name) or ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    return image.topic_by_id(topic_id) or ErrorCode.UNKNOWN_TOPIC_ID


def find_replica(
    found: TopicImage | ErrorCode, index: int, replicas: ReplicaManager
) -> Partition | Unserved:
    """Return this broker's replica of a partition, or the reason why there is none.

    The error NOT_LEADER_OR_FOLLOWER can also mean that this broker is about to open the replica.
    """
    if not isinstance(found, TopicImage):  # Faster than a test for an enum.
        return Unserved(found)
    name = found.name, index
    replica = replicas.partitions.get(name) or replicas.unserved.get(name)
    if replica is not None:
        return replica
    if index in found.partitions:
        return Unserved(
            ErrorCode.NOT_LEADER_OR_FOLLOWER, f"this broker has no replica of {found.name}-{index}"
        )
    return Unserved(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"partition {index} does not exist")


def look_up(topic: str, index: int, context: Context) -> Partition | Unserved:
    """Return this broker's replica of a partition, found by the topic's name."""
    found = find_topic(context.controller.image, topic, ZERO_UUID)
    return find_replica(found, index, context.replicas)


def leader_of(
    topic: str, partition: PartitionImage, context: Context
) -> tuple[ErrorCode, int, list[int]]:
    """Return (error, leader, offline replicas) of a partition.

    A partition whose leader is this broker, but whose log cannot be used, is reported without a
    leader, as Kafka does when a disk fails. Clients then avoid the partition: records without a key
    go to other partitions, and consumers continue with the others. An error in every fetch would
    stop some consumers altogether.
    """
    image, leader = context.controller.image, partition.leader
    offline = [each for each in partition.replicas if not image.is_alive(each)]
    if (topic, partition.index) in context.replicas.unserved:
        node_id = context.config.node_id
        offline += [node_id] if node_id not in offline else []
    if leader in offline or not image.is_alive(leader):
        return ErrorCode.LEADER_NOT_AVAILABLE, NO_NODE, offline
    return ErrorCode.NONE, leader, offline


def unreadable(partition: Partition, error: StorageError | CorruptLog) -> ErrorCode:
    """Report a failed read; return its error code, a retriable one if a repair may help."""
    if isinstance(error, CorruptLog):
        partition.log.report(error)
        # Until the hole is known, reads of intact batches near it fail too.
        if len(partition.replicas) == 1 and not partition.log.suspects:
            return ErrorCode.CORRUPT_MESSAGE
    return ErrorCode.KAFKA_STORAGE_ERROR


async def auto_create(names: Sequence[str], exchange: Exchange, context: Context) -> None:
    """Ask the controller to create topics, one by one while the client is still connected."""
    for name in names:
        if exchange.is_lost:
            break
        await create_topic(name, {}, context)


async def change_topics(
    changes: Sequence[Change], context: Context, is_wanted: Callable[[], bool] = lambda: True
) -> list[CommandResult]:
    """Commit changes in batches while `is_wanted`; return the result of each that was tried."""
    results: list[CommandResult] = []
    batch: list[CommandResult] = []

    def decide(image: Image) -> Steps[CommandResult]:
        limits = context.controller.replica_limits
        together = yield from decide_batch(image, changes[len(results) :], limits)
        batch[:] = together.value  # `submit` may call this again.
        return together

    while len(results) < len(changes) and is_wanted():
        batch.clear()
        outcome = await context.controller.submit(decide)
        # A batch is empty if this node is not the active controller.
        results += [outcome if outcome.error_code and each.records else each for each in batch] or [
            outcome
        ]
    return results


class Endpoint(NamedTuple):
    """The address at which a client reaches a broker."""

    node_id: int
    host: str
    port: int


def endpoint_of(broker: BrokerImage, exchange: Exchange, context: Context) -> Endpoint:
    """Return the address at which this client reaches a broker."""
    if not broker.host:  # This node, started alone.
        return Endpoint(broker.broker_id, *context.address_for(exchange))
    return Endpoint(broker.broker_id, *broker.address_for(exchange.listener))


def alive_endpoint(broker_id: int, exchange: Exchange, context: Context) -> Endpoint | None:
    """Return the address at which this client reaches a broker; None if it is fenced or unknown."""
    image = context.controller.image
    if not image.is_alive(broker_id):
        return None
    return endpoint_of(image.brokers[broker_id], exchange, context)


def alive_endpoints(exchange: Exchange, context: Context) -> list[Endpoint]:
    """Return the addresses of all brokers that are alive, sorted by id."""
    image = context.controller.image
    return [
        endpoint_of(broker, exchange, context)
        for broker_id, broker in sorted(image.brokers.items())
        if image.is_alive(broker_id)
    ]


class LeaderHints:
    """Collects the leaders that a response names, to add their addresses once (KIP-951)."""

    __slots__ = ("_context", "_exchange", "_leaders")

    def __init__(self, exchange: Exchange, context: Context) -> None:
        self._exchange = exchange
        self._context = context
        self._leaders: dict[int, None] = {}

    def leader_of(self, topic: str, topic_id: bytes, index: int) -> tuple[int, int]:
        """Return the leader of a partition and its epoch, according to the controller."""
        found = find_topic(self._context.controller.image, topic, topic_id)
        partition = None if isinstance(found, ErrorCode) else found.partitions.get(index)
        if partition is None:
            return NO_NODE, NO_EPOCH
        if (
            partition.leader == self._context.config.node_id
            and self._context.replicas.lease.is_suspended
        ):
            # With a hint at this broker, librdkafka would retry here and not ask for metadata.
            return NO_NODE, NO_EPOCH
        self._leaders[partition.leader] = None
        return partition.leader, partition.leader_epoch

    def endpoints(self) -> list[Endpoint]:
        """Return the addresses of the leaders that `leader_of` has named, except of fenced ones."""
        found = (alive_endpoint(each, self._exchange, self._context) for each in self._leaders)
        return [endpoint for endpoint in found if endpoint is not None]
