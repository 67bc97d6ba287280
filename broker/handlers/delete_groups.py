"""DeleteGroups: delete groups without members, and their committed offsets."""

import asyncio

from ...protocol.api.delete_groups import (
    DeleteGroupsRequest,
    DeleteGroupsResponse,
    DeleteGroupsResponseResult,
)
from ...protocol.errors import ErrorCode
from .context import Context
from .exchange import Exchange


async def handle(
    exchange: Exchange, request: DeleteGroupsRequest, context: Context
) -> DeleteGroupsResponse:
    """Delete the groups; return one result per group when the deletions are replicated.

    A group that is named twice is deleted once.
    """
    del exchange
    loop = asyncio.get_running_loop()
    ends: dict[str, asyncio.Future[ErrorCode]] = {}
    for group_id in request.groups_names:
        if group_id not in ends:
            ends[group_id] = loop.create_future()
            context.groups.offsets.delete_group(group_id, ends[group_id].set_result)
    return DeleteGroupsResponse(
        results=[_result(group_id, await end) for group_id, end in ends.items()]
    )


def _result(group_id: str, error: ErrorCode) -> DeleteGroupsResponseResult:
    message = error.message if error else None
    return DeleteGroupsResponseResult(group_id=group_id, error_code=error, error_message=message)
