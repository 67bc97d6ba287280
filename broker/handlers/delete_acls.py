"""DeleteAcls: delete the ACLs that filters select; the active controller answers."""

from collections.abc import Iterable

from ...protocol.acls import (
    Acl,
    AclFilter,
    entry_fields,
    filter_in,
    resource_fields,
)
from ...protocol.api.delete_acls import (
    DeleteAclsRequest,
    DeleteAclsRequestFilter,
    DeleteAclsResponse,
    DeleteAclsResponseFilterResult,
    DeleteAclsResponseMatchingAcl,
)
from ...protocol.errors import ErrorCode
from ..controller.acls import delete_acls
from ..controller.command import CommandResult
from ..requests.context import Context
from ..requests.exchange import Exchange
from .shared import security


async def handle(
    exchange: Exchange, request: DeleteAclsRequest, context: Context
) -> DeleteAclsResponse:
    """Delete the ACLs of all valid filters together, and return them for each filter."""
    del exchange
    if not context.config.authorizer_class_name:
        refused = _answer(security.NO_AUTHORIZER)
        return DeleteAclsResponse(filter_results=[refused] * len(request.filters))
    read = [_read(each) for each in request.filters]
    valid = [each for each in read if isinstance(each, AclFilter)]
    result = await security.submit(lambda image: delete_acls(image, valid), context)
    deleted = iter(result.value or ())
    return DeleteAclsResponse(
        filter_results=[
            _answer(result, next(deleted, ())) if isinstance(each, AclFilter) else _answer(each)
            for each in read
        ]
    )


def _read(wanted: DeleteAclsRequestFilter) -> AclFilter | CommandResult:
    try:
        return filter_in(wanted)
    except ValueError as error:
        return security.invalid(error)


def _answer(result: CommandResult, deleted: Iterable[Acl] = ()) -> DeleteAclsResponseFilterResult:
    return DeleteAclsResponseFilterResult(
        error_code=result.error_code,
        error_message=result.explanation,
        matching_acls=[
            DeleteAclsResponseMatchingAcl(
                error_code=ErrorCode.NONE, **resource_fields(each), **entry_fields(each)
            )
            for each in deleted
        ],
    )
