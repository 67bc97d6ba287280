"""DeleteAcls: SECURITY_DISABLED for each filter, since there is no authorizer."""

from ...protocol.api.delete_acls import (
    DeleteAclsRequest,
    DeleteAclsResponse,
    DeleteAclsResponseFilterResult,
)
from ...protocol.errors import ErrorCode
from .context import Context
from .describe_acls import NO_AUTHORIZER
from .exchange import Exchange


def handle(exchange: Exchange, request: DeleteAclsRequest, context: Context) -> DeleteAclsResponse:
    """Return SECURITY_DISABLED for each filter of ACLs to delete."""
    del exchange, context
    refused = DeleteAclsResponseFilterResult(
        error_code=ErrorCode.SECURITY_DISABLED, error_message=NO_AUTHORIZER, matching_acls=[]
    )
    return DeleteAclsResponse(filter_results=[refused for _ in request.filters])
