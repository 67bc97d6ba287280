"""The brokers and controllers of a cluster, as the AdminClient describes them.

    describe_cluster     registered brokers, including those that are down (KIP-1073)
    describe_quorum      voters and observers of the metadata log: who leads, who lags (KIP-836)
    describe_log_dirs    data directories of a broker, with the partitions in them
    describe_producers   producers that the leaders of partitions remember (KIP-664)
    unregister_broker    removes a broker that will not return

Voters are the controllers: a metadata record is committed when most voters have it. Observers are
brokers without a vote, which only read the log.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from ...protocol.api.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from ...protocol.api.describe_log_dirs import (
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
    DescribeLogDirsResult,
)
from ...protocol.api.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    TopicRequest,
)
from ...protocol.api.describe_producers import ProducerState as ActiveProducer
from ...protocol.api.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    PartitionData,
    ReplicaState,
    RequestPartitionData,
    RequestTopicData,
    missing_votes,
)
from ...protocol.api.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_names import METADATA_TOPIC
from ...protocol.topic_partition import TopicPartition
from ...transport.connection import Connection
from ..errors import UnsupportedByCluster
from ..network import requests
from ..network.metadata import by_topic, error_code_of
from ..network.network import ANY_NODE, Network
from ..network.outcome import Outcome, raise_error, raise_first
from ..network.reactions import ADMIN
from ..network.requests import PartitionResults, partition_results, query_leaders

_UNKNOWN: Final = -1
_FIRST_WITH_FENCED: Final = 2
"""The first version of DescribeCluster that can include fenced brokers."""
type Endpoint = tuple[str, int]


@dataclass(frozen=True, slots=True)
class QuorumReplica:
    """A voter or an observer, as the leader describes it; None for unknown values.

    Times are in ms since 1970, by the leader's clock. `endpoints` has the listeners of a voter, if
    the cluster reports them (KIP-853).
    """

    id: int
    log_end_offset: int | None
    lag: int | None
    """The number of offsets by which it is behind the leader."""
    last_fetch_ms: int | None
    last_caught_up_ms: int | None
    endpoints: tuple[Endpoint, ...] = ()


@dataclass(frozen=True, slots=True)
class QuorumInfo:
    """The quorum of the metadata log; `leader_id` is None while there is no leader."""

    leader_id: int | None
    leader_epoch: int
    high_watermark: int
    voters: tuple[QuorumReplica, ...]
    observers: tuple[QuorumReplica, ...]

    @property
    def missing_votes(self) -> tuple[int, ...]:
        """The ids of the voters that cannot vote, because they run with a new disk (KIP-853)."""
        return missing_votes(
            {each.id: each.last_fetch_ms or 0 for each in self.voters},
            ((each.id, each.last_fetch_ms or 0) for each in self.observers),
        )


async def describe_cluster(network: Network, timeout_ms: int) -> DescribeClusterResponse:
    """Return all registered brokers; raises UnsupportedByCluster if the broker is too old."""

    async def attempt(timeout_ms: int) -> DescribeClusterResponse:
        deadline_ms = network.now_ms() + timeout_ms
        connection = await network.connection(ANY_NODE, timeout_ms)
        if connection.version_of(DescribeClusterRequest) < _FIRST_WITH_FENCED:
            raise UnsupportedByCluster(
                f"{connection.address} cannot list the brokers that are down: omit "
                "include_fenced_brokers"
            )
        request = DescribeClusterRequest(include_fenced_brokers=True)
        left_ms = max(deadline_ms - network.now_ms(), 1)
        with network.watch(connection):
            response = await connection.request(request, DescribeClusterResponse, left_ms)
        raise_error(response.error_code, response.error_message)
        return response

    return await requests.retry(network, attempt, timeout_ms)


async def describe_quorum(
    network: Network, timeout_ms: int, broker: int | None = None
) -> QuorumInfo:
    """Return the current state of the quorum (KIP-836), through this broker or any."""
    attempt = partial(_describe_quorum_once, network, ANY_NODE if broker is None else broker)
    return await requests.retry(network, attempt, timeout_ms)


async def _describe_quorum_once(network: Network, node_id: int, timeout_ms: int) -> QuorumInfo:
    topic = RequestTopicData(
        topic_name=METADATA_TOPIC, partitions=[RequestPartitionData(partition_index=0)]
    )
    request = DescribeQuorumRequest(topics=[topic])
    response = await network.request(request, DescribeQuorumResponse, timeout_ms, node_id)
    raise_error(response.error_code, response.error_message)
    for topic in response.topics:
        for each in topic.partitions:
            raise_error(each.error_code, each.error_message)
            endpoints = {
                node.node_id: tuple((each.host, each.port) for each in node.listeners)
                for node in response.nodes
            }
            return _quorum(each, endpoints)
    raise KafkaError.of(
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "the broker returned no information about the quorum"
    )


def _quorum(data: PartitionData, endpoints: Mapping[int, Sequence[Endpoint]]) -> QuorumInfo:
    states = [*data.current_voters, *data.observers]
    ends = {each.replica_id: each.log_end_offset for each in states}
    leader_end = ends.get(data.leader_id, _UNKNOWN)

    def replica(state: ReplicaState) -> QuorumReplica:
        end = _known(state.log_end_offset)
        return QuorumReplica(
            id=state.replica_id,
            log_end_offset=end,
            lag=None if end is None or leader_end == _UNKNOWN else max(leader_end - end, 0),
            last_fetch_ms=_known(state.last_fetch_timestamp),
            last_caught_up_ms=_known(state.last_caught_up_timestamp),
            endpoints=tuple(endpoints.get(state.replica_id, ())),
        )

    return QuorumInfo(
        leader_id=_known(data.leader_id),
        leader_epoch=data.leader_epoch,
        high_watermark=data.high_watermark,
        voters=tuple(map(replica, data.current_voters)),
        observers=tuple(map(replica, data.observers)),
    )


def _known(number: int) -> int | None:
    return None if number == _UNKNOWN else number


@dataclass(frozen=True, slots=True)
class ReplicaInfo:
    """The replica of a partition on disk; `offset_lag` is its distance to the high watermark."""

    size_bytes: int
    offset_lag: int
    is_future: bool
    """Whether the replica is being moved here from another directory of the broker."""


@dataclass(frozen=True, slots=True)
class LogDirInfo:
    """A data directory; `error` is None if it works.

    `total_bytes` and `usable_bytes` are those of its volume, None if the broker does not report
    them.
    """

    path: str
    error: str | None
    replicas: dict[TopicPartition, ReplicaInfo]
    total_bytes: int | None
    usable_bytes: int | None


async def describe_log_dirs(
    network: Network, node_id: int, timeout_ms: int
) -> tuple[LogDirInfo, ...]:
    """Return the data directories of a broker."""
    request = DescribeLogDirsRequest(topics=None)
    response = await requests.query(network, request, DescribeLogDirsResponse, timeout_ms, node_id)
    raise_first([Outcome(f"broker {node_id}", response.error_code, None)])
    return tuple(_log_dir(result) for result in response.results)


def _log_dir(result: DescribeLogDirsResult) -> LogDirInfo:
    return LogDirInfo(
        path=result.log_dir,
        error=error_code_of(result.error_code).message if result.error_code else None,
        replicas={
            TopicPartition(topic.name, each.partition_index): ReplicaInfo(
                each.partition_size, each.offset_lag, each.is_future_key
            )
            for topic in result.topics
            for each in topic.partitions
        },
        total_bytes=None if result.total_bytes < 0 else result.total_bytes,
        usable_bytes=None if result.usable_bytes < 0 else result.usable_bytes,
    )


@dataclass(frozen=True, slots=True)
class ProducerState:
    """A producer in a partition; `transaction_start_offset` is None without an open transaction."""

    producer_id: int
    producer_epoch: int
    last_sequence: int
    last_timestamp_ms: int
    coordinator_epoch: int
    transaction_start_offset: int | None


async def describe_producers(
    network: Network, partitions: Sequence[TopicPartition], timeout_ms: int
) -> dict[TopicPartition, tuple[ProducerState, ...]]:
    """Return the producers of each partition, in order of id."""

    async def query_leader(
        leader: int, part: dict[TopicPartition, int], left_ms: int
    ) -> PartitionResults[tuple[ProducerState, ...]]:
        topics = [
            TopicRequest(name=name, partition_indexes=indexes)
            for name, indexes in by_topic(part).items()
        ]
        request = DescribeProducersRequest(topics=topics)
        response = await network.request(request, DescribeProducersResponse, left_ms, leader)
        results = (
            (
                TopicPartition(topic.name, each.partition_index),
                each.error_code,
                _producer_states(each.active_producers),
            )
            for topic in response.topics
            for each in topic.partitions
        )
        return partition_results(results, ADMIN)

    return await query_leaders(
        network, "DescribeProducers", dict.fromkeys(partitions, 0), timeout_ms, query_leader
    )


def _producer_states(producers: Iterable[ActiveProducer]) -> tuple[ProducerState, ...]:
    return tuple(
        ProducerState(
            each.producer_id,
            each.producer_epoch,
            each.last_sequence,
            each.last_timestamp,
            each.coordinator_epoch,
            None if each.current_txn_start_offset < 0 else each.current_txn_start_offset,
        )
        for each in sorted(producers, key=lambda each: each.producer_id)
    )


async def unregister_broker(network: Network, broker_id: int, timeout_ms: int) -> list[Outcome]:
    """Remove a broker from the cluster."""
    request = UnregisterBrokerRequest(broker_id=broker_id)

    async def send(connection: Connection, left_ms: int) -> list[Outcome]:
        response = await connection.request(request, UnregisterBrokerResponse, left_ms)
        return [Outcome(f"broker {broker_id}", response.error_code, response.error_message)]

    return await requests.change(network, send, timeout_ms)
