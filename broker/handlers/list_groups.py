"""ListGroups: the groups that this broker coordinates. Filters ignore case (KIP-518)."""

from ...protocol.api.list_groups import (
    ListGroupsRequest,
    ListGroupsResponse,
    ListGroupsResponseGroup,
)
from ...protocol.errors import ErrorCode
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import CLUSTER, DESCRIBE, GROUP


async def handle(
    exchange: Exchange, request: ListGroupsRequest, context: Context
) -> ListGroupsResponse:
    """Return the groups that match the filters, and that the client may describe."""
    groups = context.groups.groups()
    if isinstance(groups, ErrorCode):
        return ListGroupsResponse(error_code=groups, groups=[])
    described, access = [each.group.summarize() for each in groups], exchange.session.access
    if not access.allows(DESCRIBE, CLUSTER):
        described = await access.visible(GROUP, described, lambda group: group.group_id)
    states = {text.lower() for text in request.states_filter}
    types = {text.lower() for text in request.types_filter}
    return ListGroupsResponse(
        error_code=ErrorCode.NONE,
        groups=[
            ListGroupsResponseGroup(
                group_id=group.group_id,
                protocol_type=group.protocol_type,
                group_state=group.state,
                group_type=group.group_type,
            )
            for group in described
            if not states or group.state.lower() in states
            if not types or group.group_type in types
        ],
    )
