"""CreateAcls: add ACLs; the active controller answers. An ACL that exists is not an error."""

from ...protocol.acls import Acl, acl_in
from ...protocol.api.create_acls import (
    CreateAclsRequest,
    CreateAclsRequestCreation,
    CreateAclsResponse,
    CreateAclsResponseResult,
)
from ..controller.acls import check_acl, create_acls
from ..controller.command import CommandResult
from ..requests.context import Context
from ..requests.exchange import Exchange
from .shared import security


async def handle(
    exchange: Exchange, request: CreateAclsRequest, context: Context
) -> CreateAclsResponse:
    """Create the valid ACLs together, and return a result for each ACL."""
    del exchange
    if not context.config.authorizer_class_name:
        return _response([security.NO_AUTHORIZER] * len(request.creations))
    read = [_read(each) for each in request.creations]
    valid = [each for each in read if isinstance(each, Acl)]
    result = await security.submit(lambda image: create_acls(image, valid), context)
    return _response([result if isinstance(each, Acl) else each for each in read])


def _read(creation: CreateAclsRequestCreation) -> Acl | CommandResult:
    try:
        acl = acl_in(creation, creation.resource_pattern_type, creation)
        check_acl(acl)
    except ValueError as error:
        return security.invalid(error)
    return acl


def _response(results: list[CommandResult]) -> CreateAclsResponse:
    return CreateAclsResponse(
        results=[
            CreateAclsResponseResult(error_code=each.error_code, error_message=each.explanation)
            for each in results
        ]
    )
