"""DescribeUserScramCredentials: reports no users, since clients do not authenticate."""

from collections import Counter

from ...protocol.api.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResponseResult,
)
from ...protocol.errors import ErrorCode
from ..options import shown
from .context import Context
from .exchange import Exchange


def handle(
    exchange: Exchange, request: DescribeUserScramCredentialsRequest, context: Context
) -> DescribeUserScramCredentialsResponse:
    """Return an error for each requested user, or an empty list if all users are requested."""
    del exchange, context
    count = Counter(user.name for user in request.users or ())
    return DescribeUserScramCredentialsResponse(
        error_code=ErrorCode.NONE, results=[_missing(name, count[name]) for name in count]
    )


def _missing(name: str, count: int) -> DescribeUserScramCredentialsResponseResult:
    error_code, message = ErrorCode.RESOURCE_NOT_FOUND, f"user {shown(name)} has no credentials"
    if count > 1:
        error_code = ErrorCode.DUPLICATE_RESOURCE
        message = f"user {shown(name)} appears {count} times in the request"
    return DescribeUserScramCredentialsResponseResult(
        user=name, error_code=error_code, error_message=message, credential_infos=[]
    )
