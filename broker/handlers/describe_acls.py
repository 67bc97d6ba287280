"""DescribeAcls: SECURITY_DISABLED, since there is no authorizer and so there are no ACLs."""

from ...protocol.api.describe_acls import DescribeAclsRequest, DescribeAclsResponse
from ...protocol.errors import ErrorCode
from .context import Context
from .exchange import Exchange

NO_AUTHORIZER = "ACLs are not supported: the broker has no authorizer"


def handle(
    exchange: Exchange, request: DescribeAclsRequest, context: Context
) -> DescribeAclsResponse:
    """Return SECURITY_DISABLED, whatever the filter is."""
    del exchange, request, context
    return DescribeAclsResponse(
        error_code=ErrorCode.SECURITY_DISABLED, error_message=NO_AUTHORIZER, resources=[]
    )
