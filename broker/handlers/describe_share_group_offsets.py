"""DescribeShareGroupOffsets: the start offsets of share groups, and their lag.

The lag is the number of unfinished offsets up to the high watermark (KIP-1226). The share
coordinators know the start offsets and the finished records, and the leaders the high watermarks.
Start offset and lag are -1 for a partition that the group has not started, or that does not exist.
Only the lag is -1 while the leader is unavailable, or does not know its high watermark yet.

A leader that has lost records corrects a group's state only at the group's next fetch. Until then,
the response shows the state as it will be, or tools would take the new records for finished ones.
"""

import asyncio
from collections.abc import Sequence

from ...protocol.api.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsResponseGroup,
    DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
)
from ...protocol.api.list_offsets import (
    LATEST_TIMESTAMP,
    ListOffsetsRequest,
    ListOffsetsRequestPartition,
    ListOffsetsRequestTopic,
    ListOffsetsResponse,
)
from ...protocol.api.offset_for_leader_epoch import (
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochRequestPartition,
    OffsetForLeaderEpochRequestTopic,
    OffsetForLeaderEpochResponse,
)
from ...protocol.errors import ErrorCode, Refusal
from ...protocol.primitives import NO_EPOCH, ZERO_UUID
from ..group.lag import lag_of
from ..group.modern.records import PartitionId, by_topic
from ..group.share.service import ShareGroups
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import DESCRIBE, TOPIC, Access
from ..share.state import NO_OFFSET, ShareSummary
from .shared.share_groups import share_groups_for, topic_id_of

UNKNOWN = -1


async def handle(
    exchange: Exchange, request: DescribeShareGroupOffsetsRequest, context: Context
) -> DescribeShareGroupOffsetsResponse:
    """Return the requested partitions of each group; without a list, all that have a state."""
    access = exchange.session.access
    # A short request could ask for all partitions of a group thousands of times.
    wanted = {each.group_id if each.topics is None else id(each): each for each in request.groups}
    groups: list[DescribeShareGroupOffsetsResponseGroup] = []
    for each in wanted.values():
        groups.append(await _describe_group(each, access, context))
        await asyncio.sleep(0)
    return DescribeShareGroupOffsetsResponse(groups=groups)


async def _describe_group(
    wanted: DescribeShareGroupOffsetsRequestGroup, access: Access, context: Context
) -> DescribeShareGroupOffsetsResponseGroup:
    group_id, names = wanted.group_id, context.controller.image.topic_names
    groups = share_groups_for(group_id, context)
    if isinstance(groups, Refusal):
        return _refused(group_id, groups)
    if wanted.topics is not None:
        topics = [(each.topic_name, each.partitions) for each in wanted.topics]
    else:
        group = groups.find(group_id)
        if isinstance(group, Refusal) and group.error_code != ErrorCode.GROUP_ID_NOT_FOUND:
            return _refused(group_id, group)
        started = {} if isinstance(group, Refusal) else by_topic(group.initialized)
        topics = sorted((names[each], started[each]) for each in started if each in names)
        topics = await access.visible(TOPIC, topics, lambda each: each[0])
    results = [await _describe_topic(groups, group_id, *each, access, context) for each in topics]
    return DescribeShareGroupOffsetsResponseGroup(
        group_id=group_id, topics=results, error_code=ErrorCode.NONE
    )


def _refused(group_id: str, refusal: Refusal) -> DescribeShareGroupOffsetsResponseGroup:
    return DescribeShareGroupOffsetsResponseGroup(
        group_id=group_id, topics=[], error_code=refusal.error_code, error_message=refusal.message
    )


async def _describe_topic(
    groups: ShareGroups,
    group_id: str,
    name: str,
    indexes: Sequence[int],
    access: Access,
    context: Context,
) -> DescribeShareGroupOffsetsResponseTopic:
    denial, image = access.refuse(DESCRIBE, TOPIC, name), context.controller.image
    topic_id = ZERO_UUID if denial else topic_id_of(name, image)
    existing = [each for each in dict.fromkeys(indexes) if image.has_partition(topic_id, each)]
    results = await asyncio.gather(
        *(_describe_partition(groups, group_id, (topic_id, each), context) for each in existing)
    )
    found = dict(zip(existing, results, strict=True))
    partitions = [found.get(each) or _result(each, denial) for each in indexes]
    return DescribeShareGroupOffsetsResponseTopic(
        topic_name=name, topic_id=topic_id, partitions=partitions
    )


async def _describe_partition(
    groups: ShareGroups, group_id: str, partition: PartitionId, context: Context
) -> DescribeShareGroupOffsetsResponsePartition:
    summary = await _summarize(groups, group_id, partition, context)
    if isinstance(summary, ErrorCode):
        is_missing = summary is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        return _result(partition[1], ErrorCode.NONE if is_missing else summary)
    result = _result(partition[1], ErrorCode.NONE)
    result.start_offset, result.leader_epoch = summary.start_offset, summary.leader_epoch
    if summary.start_offset != NO_OFFSET:
        end_offset = await _high_watermark(partition, context)
        if end_offset is not None:
            result.lag = lag_of(summary.start_offset, end_offset, summary.delivery_complete_count)
    return result


async def _summarize(
    groups: ShareGroups, group_id: str, partition: PartitionId, context: Context
) -> ShareSummary | ErrorCode:
    """Return the progress of a group, without that in records which the leader has lost."""
    summary = await groups.summarize(group_id, partition)
    if isinstance(summary, ErrorCode):
        return summary
    common_end = await _end_of_past_epoch(partition, summary.leader_epoch, context)
    if common_end == NO_OFFSET:
        return summary
    state = await groups.read(group_id, partition)
    if isinstance(state, ErrorCode):
        was_deleted = state is ErrorCode.INVALID_REQUEST
        return ShareSummary() if was_deleted else state
    if state.end_offset <= common_end:
        return summary
    start_offset = min(summary.start_offset, common_end)
    return summary._replace(start_offset=start_offset, delivery_complete_count=0)


async def _end_of_past_epoch(partition: PartitionId, epoch: int, context: Context) -> int:
    """Return where a leader epoch has ended; NO_OFFSET if it has not, or that is unknown."""
    topic, index = context.controller.image.topic_by_id(partition[0]), partition[1]
    if topic is None or not NO_EPOCH < epoch < topic.partitions[index].leader_epoch:
        return NO_OFFSET
    if topic.partitions[index].leader == context.config.node_id:
        if (replica := context.replicas.find(topic.name, index)) is None:
            return NO_OFFSET
        return replica.epochs.end_offset_for(epoch, replica.log.log_end_offset)[1]
    asked = OffsetForLeaderEpochRequestPartition(partition=index, leader_epoch=epoch)
    topics = [OffsetForLeaderEpochRequestTopic(topic=topic.name, partitions=[asked])]
    request = OffsetForLeaderEpochRequest(replica_id=-1, topics=topics)
    brokers = context.coordinators.parts.brokers
    response = await brokers.ask_leader(topic, index, request, OffsetForLeaderEpochResponse)
    found = None if response is None else response.topics[0].partitions[0]
    return NO_OFFSET if found is None or found.error_code else found.end_offset


def _result(index: int, error: ErrorCode) -> DescribeShareGroupOffsetsResponsePartition:
    return DescribeShareGroupOffsetsResponsePartition(
        partition_index=index,
        start_offset=NO_OFFSET,
        leader_epoch=UNKNOWN,
        error_code=error,
        error_message=error.message if error else None,
    )


async def _high_watermark(partition: PartitionId, context: Context) -> int | None:
    """Return the high watermark of a partition; None if its leader does not tell it."""
    topic, index = context.controller.image.topic_by_id(partition[0]), partition[1]
    if topic is None:
        return None
    if topic.partitions[index].leader == context.config.node_id:
        replica = context.replicas.find(topic.name, index)
        return replica.high_watermark if replica and replica.is_high_watermark_known else None
    asked = ListOffsetsRequestPartition(partition_index=index, timestamp=LATEST_TIMESTAMP)
    request = ListOffsetsRequest(
        topics=[ListOffsetsRequestTopic(name=topic.name, partitions=[asked])]
    )
    brokers = context.coordinators.parts.brokers
    response = await brokers.ask_leader(topic, index, request, ListOffsetsResponse)
    found = None if response is None else response.topics[0].partitions[0]
    return None if found is None or found.error_code else found.offset
