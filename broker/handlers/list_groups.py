"""ListGroups: the groups that this broker coordinates. Filters ignore case (KIP-518)."""

from ...protocol.api.list_groups import (
    ListGroupsRequest,
    ListGroupsResponse,
    ListGroupsResponseGroup,
)
from ...protocol.errors import ErrorCode
from ..group.shard import GroupState
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import CLUSTER, DESCRIBE, GROUP
from ..runtime.step_type import Steps
from ..runtime.steps import finish


async def handle(
    exchange: Exchange, request: ListGroupsRequest, context: Context
) -> ListGroupsResponse:
    """Return the groups that match the filters, and that the client may describe."""
    groups = context.groups.groups()
    if isinstance(groups, ErrorCode):
        return ListGroupsResponse(error_code=groups, groups=[])
    access = exchange.session.access
    if not access.allows(DESCRIBE, CLUSTER):
        groups = await access.visible(GROUP, groups, lambda state: state.group.group_id)
    listed = await finish(_list(groups, request))
    return ListGroupsResponse(error_code=ErrorCode.NONE, groups=listed)


def _list(
    groups: list[GroupState], request: ListGroupsRequest
) -> Steps[list[ListGroupsResponseGroup]]:
    states = {text.lower() for text in request.states_filter}
    types = {text.lower() for text in request.types_filter}
    listed: list[ListGroupsResponseGroup] = []
    for each in groups:
        name, kind, state, protocol, _ = each.group.summarize()
        if (not states or state.lower() in states) and (not types or kind in types):
            listed.append(
                ListGroupsResponseGroup(
                    group_id=name, protocol_type=protocol, group_state=state, group_type=kind
                )
            )
        yield 1
    return listed
