"""Changes to topics and their partitions, as the AdminClient requests them.

    to the controller   create and delete topics, add partitions, elect leaders, reassign replicas
    to the leaders      delete records

One request can name several topics or partitions; the response has an outcome for each. Topics that
are refused because of a quota get the request again.

A reassignment continues in the background after its request (KIP-455). Meanwhile, the partition's
replicas are the old and the new ones; when all new ones are in sync, the old ones are removed.
"""

from asyncio.tasks import sleep
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field
from typing import Final

from ...protocol.api.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartition,
    ReassignableTopic,
)
from ...protocol.api.create_partitions import (
    CreatePartitionsAssignment,
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
    CreatePartitionsTopicResult,
)
from ...protocol.api.create_topics import (
    BROKER_DEFAULT,
    CreateTopicsRequest,
    CreateTopicsRequestAssignment,
    CreateTopicsRequestConfig,
    CreateTopicsRequestTopic,
    CreateTopicsResponse,
    CreateTopicsResponseTopic,
)
from ...protocol.api.delete_records import (
    DeleteRecordsRequest,
    DeleteRecordsRequestPartition,
    DeleteRecordsRequestTopic,
    DeleteRecordsResponse,
)
from ...protocol.api.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicsResponseTopic,
)
from ...protocol.api.elect_leaders import (
    ElectLeadersRequest,
    ElectLeadersResponse,
    TopicPartitions,
)
from ...protocol.api.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    ListPartitionReassignmentsTopics,
)
from ...protocol.errors import ErrorCode
from ...protocol.topic_partition import TopicPartition
from ...transport.connection import Connection
from ..network import requests
from ..network.metadata import by_topic
from ..network.network import CONTROLLER, Network
from ..network.outcome import Outcome, partition_outcome, raise_error, raise_first, topic_outcome
from ..network.reactions import ADMIN
from ..network.requests import PartitionResults, partition_results, query_leaders

_LAST_DELETE_BY_NAME: Final = 5
"""The last version of DeleteTopics that identifies topics by name only."""
_ELECTION_NOT_NEEDED: Final = int(ErrorCode.ELECTION_NOT_NEEDED)
_QUOTA_EXCEEDED: Final = int(ErrorCode.THROTTLING_QUOTA_EXCEEDED)

type _TopicResults = Sequence[
    CreateTopicsResponseTopic | CreatePartitionsTopicResult | DeleteTopicsResponseTopic
]
type _ChangeTopics = Callable[
    [Connection, int, Set[str | None]], Awaitable[tuple[int, _TopicResults]]
]
"""Sends the change of some topics; returns the throttle time in ms, and the result of each."""

HIGH_WATERMARK: Final = -1
"""The offset that deletes all records."""


@dataclass(frozen=True, slots=True)
class NewTopic:
    """A topic to create; counts of -1 stand for the broker's defaults.

    `replica_assignments` gives the brokers of each partition, with the preferred leader first. It
    replaces both counts.
    """

    name: str
    num_partitions: int = BROKER_DEFAULT
    replication_factor: int = BROKER_DEFAULT
    configs: Mapping[str, str | None] = field(default_factory=dict[str, str | None])
    replica_assignments: Mapping[int, Sequence[int]] = field(
        default_factory=dict[int, Sequence[int]]
    )


async def create_topics(
    network: Network, new_topics: Sequence[NewTopic], timeout_ms: int, validate_only: bool
) -> list[Outcome]:
    """Create topics, or check the request without effect if `validate_only` is set."""
    topics = [_creatable_topic(topic) for topic in new_topics]

    async def send(
        connection: Connection, left_ms: int, names: Set[str | None]
    ) -> tuple[int, _TopicResults]:
        request = CreateTopicsRequest(
            topics=[topic for topic in topics if topic.name in names],
            timeout_ms=timeout_ms,
            validate_only=validate_only,
        )
        response = await connection.request(request, CreateTopicsResponse, left_ms)
        return response.throttle_time_ms, response.topics

    return await _change_topics(network, [topic.name for topic in topics], send, timeout_ms)


async def _change_topics(
    network: Network, names: Iterable[str | None], send: _ChangeTopics, timeout_ms: int
) -> list[Outcome]:
    """Change topics; repeat this for those that exceed the controller's quota (KIP-599).

    Gives up if the throttle time is longer than the time left.
    """
    deadline_ms = network.now_ms() + timeout_ms
    left = set(names)
    outcomes: dict[str | None, Outcome] = {}
    throttle_ms = 0

    async def send_left(connection: Connection, left_ms: int) -> list[Outcome]:
        nonlocal throttle_ms
        throttle_ms, results = await send(connection, left_ms, left)
        new = {
            each.name: topic_outcome(each.name, each.error_code, each.error_message)
            for each in results
        }
        outcomes.update(new)
        return list(new.values())

    while True:
        await requests.change(network, send_left, max(deadline_ms - network.now_ms(), 1))
        left = {name for name, each in outcomes.items() if each.error_code == _QUOTA_EXCEEDED}
        pause_ms = max(throttle_ms, network.settings.retry_backoff_ms)
        if not left or network.now_ms() + pause_ms >= deadline_ms:
            return list(outcomes.values())
        await sleep(pause_ms / 1000)


def _creatable_topic(topic: NewTopic) -> CreateTopicsRequestTopic:
    if not isinstance(topic, NewTopic):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"expected a NewTopic, not {topic!r}")
    for name, value in topic.configs.items():
        if not isinstance(value, str | None):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(f"the value of {name} must be a str, such as '{value}', not {value!r}")
    is_assigned = bool(topic.replica_assignments)
    return CreateTopicsRequestTopic(
        name=topic.name,
        num_partitions=BROKER_DEFAULT if is_assigned else topic.num_partitions,
        replication_factor=BROKER_DEFAULT if is_assigned else topic.replication_factor,
        assignments=[
            CreateTopicsRequestAssignment(partition_index=index, broker_ids=list(brokers))
            for index, brokers in sorted(topic.replica_assignments.items())
        ],
        configs=[
            CreateTopicsRequestConfig(name=name, value=value)
            for name, value in sorted(topic.configs.items())
        ],
    )


@dataclass(frozen=True, slots=True)
class NewPartitions:
    """The new number of partitions of a topic, including the existing ones.

    `new_assignments` gives the brokers of each added partition, with the preferred leader first.
    Without it, the cluster chooses them.
    """

    total_count: int
    new_assignments: Sequence[Sequence[int]] | None = None


async def create_partitions(
    network: Network,
    topics: Mapping[str, NewPartitions | int],
    timeout_ms: int,
    validate_only: bool,
) -> list[Outcome]:
    """Add partitions to topics, or check the request without effect if `validate_only` is set."""
    extended = [_extended_topic(name, wanted) for name, wanted in topics.items()]

    async def send(
        connection: Connection, left_ms: int, names: Set[str | None]
    ) -> tuple[int, _TopicResults]:
        request = CreatePartitionsRequest(
            topics=[topic for topic in extended if topic.name in names],
            timeout_ms=timeout_ms,
            validate_only=validate_only,
        )
        response = await connection.request(request, CreatePartitionsResponse, left_ms)
        return response.throttle_time_ms, response.results

    return await _change_topics(network, topics, send, timeout_ms)


def _extended_topic(name: str, wanted: NewPartitions | int) -> CreatePartitionsTopic:
    new = NewPartitions(wanted) if isinstance(wanted, int) else wanted
    if not isinstance(new, NewPartitions):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(
            f"the value for topic {name!r} must be a NewPartitions or an int, not {wanted!r}"
        )
    assignments = None
    if new.new_assignments is not None:
        assignments = [
            CreatePartitionsAssignment(broker_ids=list(brokers)) for brokers in new.new_assignments
        ]
    return CreatePartitionsTopic(name=name, count=new.total_count, assignments=assignments)


async def delete_topics(network: Network, names: Sequence[str], timeout_ms: int) -> list[Outcome]:
    """Delete topics with all their records."""

    async def send(
        connection: Connection, left_ms: int, left: Set[str | None]
    ) -> tuple[int, _TopicResults]:
        request = DeleteTopicsRequest(
            topic_names=[name for name in names if name in left], timeout_ms=timeout_ms
        )
        version = connection.version_of(DeleteTopicsRequest, _LAST_DELETE_BY_NAME)
        response = await connection.request(request, DeleteTopicsResponse, left_ms, version)
        return response.throttle_time_ms, response.responses

    return await _change_topics(network, names, send, timeout_ms)


async def elect_leaders(
    network: Network,
    election_type: int,
    partitions: Sequence[TopicPartition] | None,
    timeout_ms: int,
) -> list[TopicPartition]:
    """Elect leaders for these partitions, or for all; return those with a new leader, in order.

    It is not an error if a partition already has the right leader (KIP-460).
    """
    topics = None
    if partitions is not None:
        indexes = by_topic(partitions).items()
        topics = [TopicPartitions(topic=name, partitions=each) for name, each in indexes]
    request = ElectLeadersRequest(
        election_type=election_type, topic_partitions=topics, timeout_ms=timeout_ms
    )
    results: dict[TopicPartition, Outcome] = {}

    async def send(connection: Connection, left_ms: int) -> list[Outcome]:
        nonlocal results
        response = await connection.request(request, ElectLeadersResponse, left_ms)
        results = _election_results(response)
        return [Outcome("election", response.error_code, None), *results.values()]

    outcomes = await requests.change(network, send, timeout_ms)
    raise_first(each for each in outcomes if each.error_code != _ELECTION_NOT_NEEDED)
    return sorted(each for each, outcome in results.items() if not outcome.error_code)


def _election_results(response: ElectLeadersResponse) -> dict[TopicPartition, Outcome]:
    return {
        TopicPartition(topic.topic, each.partition_id): partition_outcome(
            topic.topic, each.partition_id, each.error_code, each.error_message
        )
        for topic in response.replica_election_results
        for each in topic.partition_result
    }


@dataclass(frozen=True, slots=True)
class PartitionReassignment:
    """A reassignment in progress: the current replicas, and those being added and removed."""

    replicas: tuple[int, ...]
    adding_replicas: tuple[int, ...]
    removing_replicas: tuple[int, ...]


async def alter_reassignments(
    network: Network,
    targets: Mapping[TopicPartition, Sequence[int] | None],
    allow_replication_factor_change: bool,
    timeout_ms: int,
) -> list[Outcome]:
    """Start to move each partition to its target replicas; None cancels a reassignment."""
    request = AlterPartitionReassignmentsRequest(
        timeout_ms=timeout_ms,
        allow_replication_factor_change=allow_replication_factor_change,
        topics=[
            ReassignableTopic(
                name=name,
                partitions=[
                    ReassignablePartition(
                        partition_index=index, replicas=None if target is None else list(target)
                    )
                    for (topic, index), target in sorted(targets.items())
                    if topic == name
                ],
            )
            for name in sorted({topic for topic, _ in targets})
        ],
    )

    async def send(connection: Connection, left_ms: int) -> list[Outcome]:
        response = await connection.request(request, AlterPartitionReassignmentsResponse, left_ms)
        return [
            Outcome("reassignment", response.error_code, response.error_message),
            *(
                partition_outcome(
                    topic.name, each.partition_index, each.error_code, each.error_message
                )
                for topic in response.responses
                for each in topic.partitions
            ),
        ]

    return await requests.change(network, send, timeout_ms)


async def list_reassignments(
    network: Network, partitions: Sequence[TopicPartition] | None, timeout_ms: int
) -> dict[TopicPartition, PartitionReassignment]:
    """Return the reassignments in progress of these partitions, or of all."""
    topics = None
    if partitions is not None:
        topics = [
            ListPartitionReassignmentsTopics(name=name, partition_indexes=indexes)
            for name, indexes in by_topic(partitions).items()
        ]
    request = ListPartitionReassignmentsRequest(timeout_ms=timeout_ms, topics=topics)

    async def attempt(left_ms: int) -> ListPartitionReassignmentsResponse:
        response = await network.request(
            request, ListPartitionReassignmentsResponse, left_ms, CONTROLLER
        )
        if response.error_code:
            network.request_refresh()
            raise_error(response.error_code, response.error_message)
        return response

    response = await requests.retry(network, attempt, timeout_ms)
    return {
        TopicPartition(topic.name, each.partition_index): PartitionReassignment(
            tuple(each.replicas), tuple(each.adding_replicas), tuple(each.removing_replicas)
        )
        for topic in response.topics
        for each in topic.partitions
    }


async def delete_records(
    network: Network, offsets: Mapping[TopicPartition, int], timeout_ms: int
) -> dict[TopicPartition, int]:
    """Delete the records of each partition below its offset; return each log start offset.

    HIGH_WATERMARK as the offset deletes all records. A leader that does not respond gets the
    request again, because deleting the same records twice has no effect (KIP-107).
    """

    async def query_leader(
        leader: int, part: dict[TopicPartition, int], left_ms: int
    ) -> PartitionResults[int]:
        request = delete_records_request(part, left_ms)
        response = await network.request(request, DeleteRecordsResponse, left_ms, leader)
        results = (
            (
                TopicPartition(topic.name, each.partition_index),
                each.error_code,
                each.low_watermark,
            )
            for topic in response.topics
            for each in topic.partitions
        )
        return partition_results(results, ADMIN)

    return await query_leaders(network, "DeleteRecords", offsets, timeout_ms, query_leader)


def delete_records_request(
    offsets: Mapping[TopicPartition, int], timeout_ms: int
) -> DeleteRecordsRequest:
    """Return the request for partitions that have the same leader."""
    topics: dict[str, DeleteRecordsRequestTopic] = {}
    for (name, index), offset in offsets.items():
        topic = topics.setdefault(name, DeleteRecordsRequestTopic(name=name, partitions=[]))
        topic.partitions.append(DeleteRecordsRequestPartition(partition_index=index, offset=offset))
    return DeleteRecordsRequest(topics=list(topics.values()), timeout_ms=timeout_ms)
