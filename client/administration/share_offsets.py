"""The start offsets of share groups, as the AdminClient reads and changes them (KIP-932).

A share group has finished all records before its start offset. The requests for these offsets go to
the coordinator of the group. Only the share coordinator tells which later records are finished.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from ...protocol.api.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsRequestPartition,
    AlterShareGroupOffsetsRequestTopic,
    AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponseTopic,
)
from ...protocol.api.delete_share_group_offsets import (
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsRequestTopic,
    DeleteShareGroupOffsetsResponse,
)
from ...protocol.api.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic,
    DescribeShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
)
from ...protocol.api.find_coordinator import SHARE_GROUP
from ...protocol.api.read_share_group_state import (
    FINISHED_STATES,
    ReadShareGroupStateRequest,
    ReadShareGroupStateRequestPartition,
    ReadShareGroupStateRequestTopic,
    ReadShareGroupStateResponse,
    coordinator_key,
)
from ...protocol.topic_partition import TopicPartition
from ..group.coordinator import Coordinator
from ..network.network import Network
from ..network.outcome import Outcome, partition_outcome, raise_first, topic_outcome
from ..network.reactions import ADMIN_GROUP
from .groups import group_outcome


class ShareOffset(NamedTuple):
    """The progress of a share group in one partition.

    `start_offset` is the oldest record that is not finished; None until the group has a position.
    `lag` counts the unfinished records (KIP-1226); None if the broker does not know it.
    """

    start_offset: int | None
    lag: int | None


@dataclass(frozen=True, slots=True)
class FinishedOffsets:
    """The offsets that a share group has finished: those below `start`, and some `later` ones."""

    start: int
    later: set[int]

    def __contains__(self, offset: object) -> bool:
        return offset in range(self.start) or offset in self.later


async def list_offsets(
    coordinator: Coordinator, partitions: Sequence[TopicPartition] | None, timeout_ms: int
) -> dict[TopicPartition, ShareOffset]:
    """Return the offsets of these partitions, or of all for which the group has state."""
    return {
        name: ShareOffset(
            *(None if number < 0 else number for number in (each.start_offset, each.lag))
        )
        for name, each in (await describe(coordinator, partitions, timeout_ms)).items()
    }


async def describe(
    coordinator: Coordinator, partitions: Sequence[TopicPartition] | None, timeout_ms: int
) -> dict[TopicPartition, DescribeShareGroupOffsetsResponsePartition]:
    """Return the same as the broker has sent it, with the leader epoch of each state."""
    topics = [
        DescribeShareGroupOffsetsRequestTopic(topic_name=name, partitions=indexes)
        for name, indexes in _by_topic(partitions or ()).items()
    ]
    group = DescribeShareGroupOffsetsRequestGroup(
        group_id=coordinator.key, topics=None if partitions is None else topics
    )

    def outcomes(response: DescribeShareGroupOffsetsResponse) -> Iterable[Outcome]:
        for group in response.groups:
            yield group_outcome(coordinator.key, group.error_code, group.error_message)
            for topic in group.topics:
                yield from _partition_outcomes(topic)

    response = await _request(
        coordinator,
        DescribeShareGroupOffsetsRequest(groups=[group]),
        DescribeShareGroupOffsetsResponse,
        outcomes,
        timeout_ms,
    )
    return {
        TopicPartition(topic.topic_name, each.partition_index): each
        for group in response.groups
        for topic in group.topics
        for each in topic.partitions
    }


async def finished_offsets(
    network: Network, group_id: str, name: TopicPartition, topic_id: bytes, timeout_ms: int
) -> FinishedOffsets:
    """Return the finished offsets; the group's window limits those above the start offset.

    This needs the permission ClusterAction. The request has the leader epoch that is stored, so it
    fences no leader.
    """
    stored = (await describe(Coordinator(network, group_id), [name], timeout_ms))[name]
    wanted = ReadShareGroupStateRequestPartition(
        partition=name.partition, leader_epoch=stored.leader_epoch
    )
    topic = ReadShareGroupStateRequestTopic(topic_id=topic_id, partitions=[wanted])

    def outcomes(response: ReadShareGroupStateResponse) -> Iterable[Outcome]:
        for each in response.results[0].partitions:
            yield partition_outcome(*name, each.error_code, each.error_message)

    response = await _request(
        Coordinator(network, coordinator_key(group_id, topic_id, name.partition), SHARE_GROUP),
        ReadShareGroupStateRequest(group_id=group_id, topics=[topic]),
        ReadShareGroupStateResponse,
        outcomes,
        timeout_ms,
    )
    state = response.results[0].partitions[0]
    later = {
        offset
        for batch in state.state_batches
        if batch.delivery_state in FINISHED_STATES
        for offset in range(batch.first_offset, batch.last_offset + 1)
    }
    return FinishedOffsets(state.start_offset, later)


async def alter_offsets(
    coordinator: Coordinator, offsets: Mapping[TopicPartition, int], timeout_ms: int
) -> None:
    """Set start offsets; raises the first error after trying all partitions."""
    if any(offset < 0 for offset in offsets.values()):
        raise ValueError(f"a start offset cannot be negative: {dict(offsets)}")
    topics = [
        AlterShareGroupOffsetsRequestTopic(
            topic_name=name,
            partitions=[
                AlterShareGroupOffsetsRequestPartition(
                    partition_index=index, start_offset=offsets[TopicPartition(name, index)]
                )
                for index in indexes
            ],
        )
        for name, indexes in _by_topic(offsets).items()
    ]

    def outcomes(response: AlterShareGroupOffsetsResponse) -> Iterable[Outcome]:
        yield group_outcome(coordinator.key, response.error_code, response.error_message)
        for topic in response.responses:
            yield from _partition_outcomes(topic)

    if topics:
        request = AlterShareGroupOffsetsRequest(group_id=coordinator.key, topics=topics)
        await _request(coordinator, request, AlterShareGroupOffsetsResponse, outcomes, timeout_ms)


async def delete_offsets(coordinator: Coordinator, names: Sequence[str], timeout_ms: int) -> None:
    """Delete the group's state for these topics; raises the first error after trying all."""

    def outcomes(response: DeleteShareGroupOffsetsResponse) -> Iterable[Outcome]:
        yield group_outcome(coordinator.key, response.error_code, response.error_message)
        for each in response.responses:
            yield topic_outcome(each.topic_name, each.error_code, each.error_message)

    if topics := [DeleteShareGroupOffsetsRequestTopic(topic_name=name) for name in names]:
        request = DeleteShareGroupOffsetsRequest(group_id=coordinator.key, topics=topics)
        await _request(coordinator, request, DeleteShareGroupOffsetsResponse, outcomes, timeout_ms)


async def _request[T](
    coordinator: Coordinator,
    request: object,
    response_class: type[T],
    outcomes: Callable[[T], Iterable[Outcome]],
    timeout_ms: int,
) -> T:
    """Return the response to a request; raises the first error among its `outcomes`."""

    def codes_of(response: T) -> list[int]:
        return [each.error_code for each in outcomes(response)]

    response = await coordinator.request(request, response_class, timeout_ms, codes_of, ADMIN_GROUP)
    raise_first(outcomes(response))
    return response


def _partition_outcomes(
    topic: AlterShareGroupOffsetsResponseTopic | DescribeShareGroupOffsetsResponseTopic,
) -> Iterable[Outcome]:
    for each in topic.partitions:
        yield partition_outcome(
            topic.topic_name, each.partition_index, each.error_code, each.error_message
        )


def _by_topic(partitions: Iterable[TopicPartition]) -> dict[str, list[int]]:
    topics: dict[str, list[int]] = {}
    for name, index in partitions:
        topics.setdefault(name, []).append(index)
    return topics
