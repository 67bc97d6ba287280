"""DescribeAcls: list the ACLs that a filter selects, as far as this broker has applied them."""

from ...protocol.acls import PatternType, ResourceType, entry_fields, filter_in, resource_fields
from ...protocol.api.describe_acls import (
    DescribeAclsRequest,
    DescribeAclsResponse,
    DescribeAclsResponseAcl,
    DescribeAclsResponseResource,
)
from ...protocol.errors import ErrorCode
from ..controller.command import CommandResult
from ..requests.context import Context
from ..requests.exchange import Exchange
from .shared import security


def handle(
    exchange: Exchange, request: DescribeAclsRequest, context: Context
) -> DescribeAclsResponse:
    """Return the selected ACLs, grouped by the resources to which they apply."""
    del exchange
    if not context.config.authorizer_class_name:
        return _refuse(security.NO_AUTHORIZER)
    try:
        wanted = filter_in(request)
    except ValueError as error:
        return _refuse(security.invalid(error))
    resources: dict[tuple[ResourceType, PatternType, str], DescribeAclsResponseResource] = {}
    for acl in context.controller.image.acls.select(wanted):
        key = acl.resource_type, acl.pattern_type, acl.resource_name
        if key not in resources:
            resources[key] = DescribeAclsResponseResource(**resource_fields(acl), acls=[])
        resources[key].acls.append(DescribeAclsResponseAcl(**entry_fields(acl)))
    return DescribeAclsResponse(error_code=ErrorCode.NONE, resources=list(resources.values()))


def _refuse(result: CommandResult) -> DescribeAclsResponse:
    return DescribeAclsResponse(
        error_code=result.error_code, error_message=result.message, resources=[]
    )
