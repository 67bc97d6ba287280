"""AlterShareGroupOffsets: set the start offsets of a share group without members.

The group forgets all acknowledgements and delivery counts of these partitions. It is created if it
does not exist.
"""

from ...protocol.api.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsRequestPartition,
    AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition,
    AlterShareGroupOffsetsResponseTopic,
)
from ...protocol.errors import ErrorCode, Refusal
from ..group.modern.records import PartitionId
from ..metadata.image import Image
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..share.state import NO_OFFSET
from .shared.share_groups import share_groups_for, topic_id_of


async def handle(
    exchange: Exchange, request: AlterShareGroupOffsetsRequest, context: Context
) -> AlterShareGroupOffsetsResponse:
    """Return one error, or a result for each partition when the new states are replicated."""
    del exchange
    image = context.controller.image
    topics = [(each, topic_id_of(each.topic_name, image)) for each in request.topics]
    errors: dict[PartitionId, ErrorCode] = {}
    offsets: dict[PartitionId, int] = {}
    for topic, topic_id in topics:
        for each in topic.partitions:
            if error := _find_error(topic_id, each, image):
                errors[topic_id, each.partition_index] = error
            else:
                offsets[topic_id, each.partition_index] = each.start_offset
    groups = share_groups_for(request.group_id, context)
    altered = (
        groups
        if isinstance(groups, Refusal)
        else await groups.alter_offsets(request.group_id, offsets)
    )
    if isinstance(altered, Refusal):
        return AlterShareGroupOffsetsResponse(
            error_code=altered.error_code, error_message=altered.message, responses=[]
        )
    errors |= altered
    responses = [
        AlterShareGroupOffsetsResponseTopic(
            topic_name=topic.topic_name,
            topic_id=topic_id,
            partitions=[
                _result(each.partition_index, errors[topic_id, each.partition_index])
                for each in topic.partitions
            ],
        )
        for topic, topic_id in topics
    ]
    return AlterShareGroupOffsetsResponse(error_code=ErrorCode.NONE, responses=responses)


def _find_error(
    topic_id: bytes, wanted: AlterShareGroupOffsetsRequestPartition, image: Image
) -> ErrorCode:
    if not image.has_partition(topic_id, wanted.partition_index):
        return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    return ErrorCode.INVALID_REQUEST if wanted.start_offset < NO_OFFSET else ErrorCode.NONE


def _result(index: int, error: ErrorCode) -> AlterShareGroupOffsetsResponsePartition:
    return AlterShareGroupOffsetsResponsePartition(
        partition_index=index, error_code=error, error_message=error.message if error else None
    )
