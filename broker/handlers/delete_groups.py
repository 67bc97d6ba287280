"""DeleteGroups: delete groups without members, and their committed offsets or share state."""

import asyncio

from ...protocol.api.delete_groups import (
    DeleteGroupsRequest,
    DeleteGroupsResponse,
    DeleteGroupsResponseResult,
)
from ...protocol.errors import ErrorCode
from ..requests.context import Context
from ..requests.exchange import Exchange


async def handle(
    exchange: Exchange, request: DeleteGroupsRequest, context: Context
) -> DeleteGroupsResponse:
    """Delete the groups; return one result per group when the deletions are replicated.

    A group that is named twice is deleted once.
    """
    del exchange
    group_ids = dict.fromkeys(request.groups_names)
    errors = await asyncio.gather(*map(context.groups.delete, group_ids))
    return DeleteGroupsResponse(results=list(map(_result, group_ids, errors)))


def _result(group_id: str, error: ErrorCode) -> DeleteGroupsResponseResult:
    message = error.message if error else None
    return DeleteGroupsResponseResult(group_id=group_id, error_code=error, error_message=message)
