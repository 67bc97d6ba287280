"""DeleteShareGroupOffsets: delete the state that a share group without members has of topics.

The next member starts them according to `share.auto.offset.reset`.
"""

from ...protocol.api.delete_share_group_offsets import (
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsResponseTopic,
)
from ...protocol.errors import ErrorCode, Refusal
from ...protocol.primitives import ZERO_UUID
from ..requests.context import Context
from ..requests.exchange import Exchange
from .shared.share_groups import share_groups_for, topic_id_of


async def handle(
    exchange: Exchange, request: DeleteShareGroupOffsetsRequest, context: Context
) -> DeleteShareGroupOffsetsResponse:
    """Return one error, or a result for each topic when the deletions are replicated."""
    del exchange
    image, group_id = context.controller.image, request.group_id
    ids = {each.topic_name: topic_id_of(each.topic_name, image) for each in request.topics}
    groups = share_groups_for(group_id, context)
    deleted = (
        groups
        if isinstance(groups, Refusal)
        else await groups.delete_offsets(group_id, ids.values())
    )
    if isinstance(deleted, Refusal):
        return DeleteShareGroupOffsetsResponse(
            error_code=deleted.error_code, error_message=deleted.message, responses=[]
        )
    responses = [_result(name, topic_id, deleted) for name, topic_id in ids.items()]
    return DeleteShareGroupOffsetsResponse(error_code=ErrorCode.NONE, responses=responses)


def _result(
    name: str, topic_id: bytes, deleted: set[bytes]
) -> DeleteShareGroupOffsetsResponseTopic:
    error, message = ErrorCode.NONE, None
    if topic_id not in deleted:
        error = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        message = (
            error.message if topic_id == ZERO_UUID else "the group has no offsets of this topic"
        )
    return DeleteShareGroupOffsetsResponseTopic(
        topic_name=name, topic_id=topic_id, error_code=error, error_message=message
    )
