"""DescribeUserScramCredentials: the mechanisms and iterations of users, never their keys."""

from collections import Counter

from ...protocol.api.alter_user_scram_credentials import MECHANISM_CODES
from ...protocol.api.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResponseCredential,
    DescribeUserScramCredentialsResponseResult,
)
from ...protocol.errors import ErrorCode
from ..config.options import shown
from ..metadata.image import Credentials
from ..requests.context import Context
from ..requests.exchange import Exchange


def handle(
    exchange: Exchange, request: DescribeUserScramCredentialsRequest, context: Context
) -> DescribeUserScramCredentialsResponse:
    """Describe each requested user, or all users if the request names none."""
    del exchange
    users = context.controller.image.users
    counts = Counter([user.name for user in request.users or ()] or sorted(users))
    return DescribeUserScramCredentialsResponse(
        error_code=ErrorCode.NONE,
        results=[_describe(name, count, users.get(name)) for name, count in counts.items()],
    )


def _describe(
    name: str, count: int, credentials: Credentials | None
) -> DescribeUserScramCredentialsResponseResult:
    result = DescribeUserScramCredentialsResponseResult(
        user=name, error_code=ErrorCode.NONE, credential_infos=[]
    )
    if count > 1:
        result.error_code = ErrorCode.DUPLICATE_RESOURCE
        result.error_message = f"user {shown(name)} appears {count} times in the request"
    elif credentials is None:
        result.error_code = ErrorCode.RESOURCE_NOT_FOUND
        result.error_message = f"user {shown(name)} has no credentials"
    else:
        result.credential_infos = [
            DescribeUserScramCredentialsResponseCredential(
                mechanism=MECHANISM_CODES[mechanism], iterations=credential.iterations
            )
            for mechanism, credential in sorted(credentials.items())
        ]
    return result
