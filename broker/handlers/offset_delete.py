"""OffsetDelete: delete committed offsets of a group, except of topics that it subscribes to."""

import asyncio

from ...protocol.api.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteResponse,
    OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
)
from ...protocol.errors import ErrorCode
from ..group.coordinator import GroupCoordinator
from ..log.topic_partition import TopicPartition
from ..metadata.image import Image
from ..requests.context import Context
from ..requests.exchange import Exchange


async def handle(
    exchange: Exchange, request: OffsetDeleteRequest, context: Context
) -> OffsetDeleteResponse:
    """Delete a group's committed offsets; return one error, or a result for each partition."""
    del exchange
    image = context.controller.image
    asked = [
        (topic.name, partition.partition_index)
        for topic in request.topics
        for partition in topic.partitions
    ]
    errors = {each: _find_error(image, *each) for each in asked}
    known = [each for each in errors if not errors[each]]
    if known:
        deleted = await _delete(context.groups, request.group_id, known)
        if isinstance(deleted, ErrorCode):
            return OffsetDeleteResponse(error_code=deleted, topics=[])
        errors |= deleted
    return OffsetDeleteResponse(
        error_code=ErrorCode.NONE,
        topics=[
            OffsetDeleteResponseTopic(
                name=topic.name,
                partitions=[
                    OffsetDeleteResponsePartition(
                        partition_index=partition.partition_index,
                        error_code=errors[topic.name, partition.partition_index],
                    )
                    for partition in topic.partitions
                ],
            )
            for topic in request.topics
            if topic.partitions
        ],
    )


def _find_error(image: Image, name: str, index: int) -> ErrorCode:
    topic = image.topics.get(name)
    is_known = topic is not None and index in topic.partitions
    return ErrorCode.NONE if is_known else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


async def _delete(
    groups: GroupCoordinator, group_id: str, partitions: list[TopicPartition]
) -> dict[TopicPartition, ErrorCode] | ErrorCode:
    """Delete a group's offsets; return the result of each partition, or one error for all."""
    if not group_id:
        return ErrorCode.INVALID_GROUP_ID
    found = groups.find(group_id)
    if found is None:
        return ErrorCode.GROUP_ID_NOT_FOUND
    if isinstance(found, ErrorCode):
        return found
    if found.group.summarize().group_type == "share":
        return ErrorCode.GROUP_ID_NOT_FOUND
    subscribed = found.group.subscribed_topics()
    if subscribed is None:  # The protocol hides the topics, so any may be in use.
        return ErrorCode.NON_EMPTY_GROUP
    allowed = [each for each in partitions if each[0] not in subscribed]
    done: asyncio.Future[ErrorCode] = asyncio.get_running_loop().create_future()
    groups.offsets.delete(group_id, allowed, done.set_result)
    error = await done
    if error:
        return error
    refused = ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC
    return {each: refused if each[0] in subscribed else ErrorCode.NONE for each in partitions}
