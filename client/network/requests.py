"""Requests that are sent again until they succeed, fail for good or time out.

    query               to any node, or to a given one; only reads
    change              to the controller; changes the cluster
    query_leaders       to the leaders of partitions, together
    list_offsets        an example of the last: offsets by timestamp
    epoch_end_offsets   another one: where leader epochs end

A query is sent again after every retriable error. A change is sent again only if the node was not
the controller: after a broken connection, the controller may already have made it.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Final, NamedTuple

from ...protocol.api.list_offsets import (
    EARLIEST_TIMESTAMP,
    LATEST_TIMESTAMP,
    ListOffsetsRequest,
    ListOffsetsRequestPartition,
    ListOffsetsRequestTopic,
    ListOffsetsResponse,
)
from ...protocol.api.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseTopic,
)
from ...protocol.api.offset_for_leader_epoch import (
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochRequestPartition,
    OffsetForLeaderEpochRequestTopic,
    OffsetForLeaderEpochResponse,
)
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ...transport.connection import Connection
from ..errors import KafkaTimeout, last_error, reason_of
from .metadata import MAX_TRACKED_TOPICS, Metadata, error_code_of
from .network import ANY_NODE, CONNECT_MS, CONTROLLER, Network
from .outcome import Outcome
from .reactions import ADMIN, ADMIN_CHANGE, LIST_OFFSETS, OFFSET_FOR_LEADER_EPOCH, Reactions
from .watch import Watch

EARLIEST: Final = EARLIEST_TIMESTAMP
LATEST: Final = LATEST_TIMESTAMP
NO_OFFSET: Final = -1
CONSUMER_REPLICA_ID: Final = -1
PRESENT_EPOCH: Final = -2
"""Stands for the epoch of the present leader; it is never sent."""

type SendChange = Callable[[Connection, int], Awaitable[list[Outcome]]]
"""Sends a change over a connection, and waits for its outcomes; the int is the timeout in ms."""

type PartitionResults[T] = dict[TopicPartition, T | KafkaError]
"""The result of each partition, or the error after which its leader gets the request again."""

type QueryLeader[T] = Callable[
    [int, dict[TopicPartition, int], int], Awaitable[PartitionResults[T]]
]
"""Sends one request to a leader: its node id, a number for each partition, the timeout in ms."""


async def query[T](
    network: Network,
    request: object,
    response_class: type[T],
    timeout_ms: int,
    node_id: int = ANY_NODE,
) -> T:
    """Return a node's response to a request that only reads.

    Raises KafkaTimeout, or an error that is not retriable.
    """

    async def attempt(left_ms: int) -> T:
        return await network.request(request, response_class, left_ms, node_id)

    return await retry(network, attempt, timeout_ms)


async def query_topics(
    network: Network, names: Iterable[str], timeout_ms: int, *, with_operations: bool = False
) -> list[MetadataResponseTopic]:
    """Return the metadata or the error of each topic, without creating it; raises as `query` does.

    Many topics take several requests, because minikafka's brokers limit their number in one.
    """
    topics = [MetadataRequestTopic(name=name) for name in dict.fromkeys(names)]
    found: list[MetadataResponseTopic] = []
    for start in range(0, max(len(topics), 1), MAX_TRACKED_TOPICS):
        request = MetadataRequest(
            topics=topics[start : start + MAX_TRACKED_TOPICS],
            allow_auto_topic_creation=False,
            include_topic_authorized_operations=with_operations,
        )
        found += (await query(network, request, MetadataResponse, timeout_ms)).topics
    return found


async def retry[T](network: Network, attempt: Callable[[int], Awaitable[T]], timeout_ms: int) -> T:
    """Call `attempt` with the remaining ms until it succeeds; raises as `query` does."""
    deadline_ms = network.now_ms() + timeout_ms
    reason: KafkaError | None = None
    while True:
        left_ms = max(deadline_ms - network.now_ms(), 1)
        try:
            return await attempt(left_ms)
        except KafkaError as error:
            if not ADMIN[error.code].asks_again:
                raise
            reason = reason_of(reason, error, left_ms)
            if network.now_ms() >= deadline_ms:
                if reason is error:
                    raise
                message = f"no result within {timeout_ms} ms{last_error(reason)}"
                raise KafkaTimeout(message) from error
            network.retry_log.note("Admin request", "the cluster", error)
        await network.pause(deadline_ms)


async def change(
    network: Network, send_change: SendChange, timeout_ms: int, node_id: int = CONTROLLER
) -> list[Outcome]:
    """Send a change to the controller, or its successor if it has moved; or to another node."""
    deadline_ms = network.now_ms() + timeout_ms
    while True:
        connection = await network.live_connection(node_id, max(deadline_ms - network.now_ms(), 1))
        with Watch(network.loop, network.retry_log.note_delay):
            outcomes = await send_change(connection, max(deadline_ms - network.now_ms(), 1))
        codes = {error_code_of(outcome.error_code) for outcome in outcomes}
        has_moved = any(ADMIN_CHANGE[code].asks_again for code in codes)
        if has_moved or ErrorCode.REQUEST_TIMED_OUT in codes:
            network.avoid(connection.address)  # It may be cut off, and name itself as controller.
        if not has_moved or network.now_ms() >= deadline_ms:
            return outcomes
        await network.pause(deadline_ms)


class OffsetAndTimestamp(NamedTuple):
    """An offset and the timestamp of its record in ms; -1 for none."""

    offset: int
    timestamp: int
    leader_epoch: int


async def list_offsets(
    network: Network,
    times: Mapping[TopicPartition, int],
    timeout_ms: int,
    isolation_level: int = 0,
    reactions: Reactions = LIST_OFFSETS,
    leader_wait_ms: int | None = None,
) -> dict[TopicPartition, OffsetAndTimestamp]:
    """Return the first offset at or after each time: ms since 1970, EARLIEST or LATEST.

    With isolation level 1, LATEST is the last stable offset. The offset is -1 if all records are
    older. `reactions` says which errors are retried; raises the others, and KafkaTimeout. For
    `leader_wait_ms` see `query_leaders`.
    """

    async def query_leader(
        leader: int, part: dict[TopicPartition, int], left_ms: int
    ) -> PartitionResults[OffsetAndTimestamp]:
        attempt_ms = min(left_ms, network.settings.request_timeout_ms)
        request = _list_offsets_request(part, attempt_ms, isolation_level)
        response = await network.request(request, ListOffsetsResponse, attempt_ms, leader)
        results = (
            (
                TopicPartition(topic.name, each.partition_index),
                each.error_code,
                OffsetAndTimestamp(each.offset, each.timestamp, each.leader_epoch),
            )
            for topic in response.topics
            for each in topic.partitions
        )
        return partition_results(results, reactions)

    return await query_leaders(
        network, "ListOffsets", times, timeout_ms, query_leader, leader_wait_ms
    )


def _list_offsets_request(
    times: Mapping[TopicPartition, int], timeout_ms: int, isolation_level: int
) -> ListOffsetsRequest:
    topics: dict[str, ListOffsetsRequestTopic] = {}
    for (name, index), time in times.items():
        topic = topics.setdefault(name, ListOffsetsRequestTopic(name=name, partitions=[]))
        topic.partitions.append(ListOffsetsRequestPartition(partition_index=index, timestamp=time))
    return ListOffsetsRequest(
        topics=list(topics.values()), timeout_ms=timeout_ms, isolation_level=isolation_level
    )


async def epoch_end_offsets(
    network: Network, epochs: Mapping[TopicPartition, int], timeout_ms: int
) -> dict[TopicPartition, int]:
    """Return the offset at which each leader epoch ends in the leader's log (KIP-320).

    PRESENT_EPOCH ends where the log does, with the records that still wait for a follower. The
    offset is NO_OFFSET if the leader does not know the epoch. Raises as `list_offsets` does.
    """

    async def query_leader(
        leader: int, part: dict[TopicPartition, int], left_ms: int
    ) -> PartitionResults[int]:
        request = epoch_request(network.metadata, part)
        response = await network.request(request, OffsetForLeaderEpochResponse, left_ms, leader)
        results = (
            (TopicPartition(topic.topic, each.partition), each.error_code, each.end_offset)
            for topic in response.topics
            for each in topic.partitions
        )
        return partition_results(results, OFFSET_FOR_LEADER_EPOCH)

    return await query_leaders(network, "OffsetForLeaderEpoch", epochs, timeout_ms, query_leader)


def epoch_request(
    metadata: Metadata, epochs: Mapping[TopicPartition, int]
) -> OffsetForLeaderEpochRequest:
    """Make the request for the end offsets of these leader epochs, or of PRESENT_EPOCH."""
    topics: dict[str, OffsetForLeaderEpochRequestTopic] = {}
    for (name, index), epoch in epochs.items():
        present = metadata.leader_epoch(name, index)
        topic = topics.setdefault(name, OffsetForLeaderEpochRequestTopic(topic=name, partitions=[]))
        topic.partitions.append(
            OffsetForLeaderEpochRequestPartition(
                partition=index,
                current_leader_epoch=present,
                leader_epoch=present if epoch == PRESENT_EPOCH else epoch,
            )
        )
    return OffsetForLeaderEpochRequest(replica_id=CONSUMER_REPLICA_ID, topics=list(topics.values()))


async def query_leaders[T](
    network: Network,
    api: str,
    numbers: Mapping[TopicPartition, int],
    timeout_ms: int,
    query_leader: QueryLeader[T],
    leader_wait_ms: int | None = None,
) -> dict[TopicPartition, T]:
    """Return the result of each partition from its leader; `api` is the name for log lines.

    Raises errors that are not retried, and KafkaTimeout, whose message has the last retried error.
    With `leader_wait_ms`, leaves out the partitions that have no leader after this time, if there
    are results for others.
    """
    deadline_ms = network.now_ms() + timeout_ms
    least_left_ms = -math.inf if leader_wait_ms is None else max(timeout_ms - leader_wait_ms, 0)
    found: dict[TopicPartition, T] = {}
    error: KafkaError | None = None
    while left := {each: number for each, number in numbers.items() if each not in found}:
        await _find_partitions(network, left, deadline_ms)
        left_ms = deadline_ms - network.now_ms()
        by_leader = _by_leader(network, left)
        if found and not by_leader and left_ms <= least_left_ms:
            break
        if left_ms <= 0:
            names = ", ".join(f"{each.topic}-{each.partition}" for each in left)
            message = f"no leader of {names} answered within {timeout_ms} ms{last_error(error)}"
            raise KafkaTimeout(message)
        requests = [
            _query_once(network, query_leader, leader, part, left_ms) for leader, part in by_leader
        ]
        for results in await asyncio.gather(*requests):
            for partition, result in results.items():
                if isinstance(result, KafkaError):
                    error = reason_of(error, result, left_ms)
                    network.retry_log.note(api, f"{partition.topic}-{partition.partition}", result)
                else:
                    found[partition] = result
        if len(found) < len(numbers):
            network.request_refresh()
            await network.pause(deadline_ms)
    return found


def partition_results[T](
    results: Iterable[tuple[TopicPartition, int, T]], reactions: Reactions
) -> PartitionResults[T]:
    """Collect (partition, error code, result) triples; raises an error that is not retried."""
    found: PartitionResults[T] = {}
    for partition, error_code, result in results:
        found[partition] = result
        if error_code:
            message = f"{partition.topic}-{partition.partition}: {KafkaError.of(error_code)}"
            found[partition] = error = KafkaError.of(error_code, message)
            if not reactions[error_code].asks_again:
                raise error
    return found


async def _find_partitions(
    network: Network, partitions: Iterable[TopicPartition], deadline_ms: int
) -> None:
    """Wait for the metadata of these partitions; raises as `Network.topic_with` does."""
    # One refresh finds all unknown topics.
    unknown = {each.topic for each in partitions} - network.metadata.topics.keys()
    network.metadata.use(unknown, network.now_ms())
    for each in partitions:
        await network.topic_with(*each, max(deadline_ms - network.now_ms(), 1))


def _by_leader(
    network: Network, numbers: Mapping[TopicPartition, int]
) -> list[tuple[int, dict[TopicPartition, int]]]:
    """Group the partitions by the node id of their leader, without those that have none."""
    leaders: dict[int, dict[TopicPartition, int]] = {}
    for partition, number in numbers.items():
        leader = network.metadata.leader(*partition)
        if leader is not None:
            leaders.setdefault(leader, {})[partition] = number
    return list(leaders.items())


async def _query_once[T](
    network: Network,
    query_leader: QueryLeader[T],
    leader: int,
    numbers: dict[TopicPartition, int],
    timeout_ms: int,
) -> PartitionResults[T]:
    """Return the results of one leader; a retriable error counts for each of its partitions."""
    deadline_ms = network.now_ms() + timeout_ms
    try:
        # A dead leader must not use up the time: another one may have replaced it.
        connection = await network.connection(leader, min(timeout_ms, CONNECT_MS))
        with network.watch(connection, numbers):
            return await query_leader(leader, numbers, max(deadline_ms - network.now_ms(), 1))
    except KafkaError as error:
        if not error.retriable:
            raise
        return dict.fromkeys(numbers, error)
