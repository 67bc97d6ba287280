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

GROUPS_AT_A_TIME = 64
"""Number of groups that are deleted together; other clients wait for each stage of that."""


async def handle(
    exchange: Exchange, request: DeleteGroupsRequest, context: Context
) -> DeleteGroupsResponse:
    """Delete the groups; return one result per group when the deletions are replicated.

    A group that is named twice is deleted once.
    """
    del exchange
    group_ids = list(dict.fromkeys(request.groups_names))
    results: list[DeleteGroupsResponseResult] = []
    for first in range(0, len(group_ids), GROUPS_AT_A_TIME):
        some = group_ids[first : first + GROUPS_AT_A_TIME]
        results += map(_result, some, await asyncio.gather(*map(context.groups.delete, some)))
    return DeleteGroupsResponse(results=results)


def _result(group_id: str, error: ErrorCode) -> DeleteGroupsResponseResult:
    message = error.message if error else None
    return DeleteGroupsResponseResult(group_id=group_id, error_code=error, error_message=message)
