"""CreateAcls: SECURITY_DISABLED for each ACL, since there is no authorizer."""

from ...protocol.api.create_acls import (
    CreateAclsRequest,
    CreateAclsResponse,
    CreateAclsResponseResult,
)
from ...protocol.errors import ErrorCode
from .context import Context
from .describe_acls import NO_AUTHORIZER
from .exchange import Exchange


def handle(exchange: Exchange, request: CreateAclsRequest, context: Context) -> CreateAclsResponse:
    """Return SECURITY_DISABLED for each ACL that the client wants to create."""
    del exchange, context
    refused = CreateAclsResponseResult(
        error_code=ErrorCode.SECURITY_DISABLED, error_message=NO_AUTHORIZER
    )
    return CreateAclsResponse(results=[refused for _ in request.creations])
