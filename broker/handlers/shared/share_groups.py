"""The way from a handler to the share groups."""

from ....protocol.errors import ErrorCode, Refusal
from ....protocol.primitives import ZERO_UUID
from ...group.share.service import ShareGroups
from ...metadata.image import Image
from ...requests.context import Context


def share_groups_for(
    group_id: str, context: Context, if_empty: ErrorCode = ErrorCode.INVALID_GROUP_ID
) -> ShareGroups | Refusal:
    """Return the share groups of this node, or why a request for this group is refused."""
    if not group_id:
        return Refusal(if_empty, "the group id is empty")
    return context.groups.share


def topic_id_of(name: str, image: Image) -> bytes:
    """Return the id of a topic; ZERO_UUID if it does not exist."""
    topic = image.topics.get(name)
    return ZERO_UUID if topic is None else topic.topic_id
