"""Lets the partitions of a ShareFetch or ShareAcknowledge fail, for the fault `error`.

Clients look for most errors in the partitions, and count such a request in their session. So the
broker's own handler runs, but finds the error in place of each partition.
"""

from typing import Final

from ...broker.handlers.share_acknowledge import ShareAcknowledge
from ...broker.handlers.shared.share_requests import ShareClient, find_session
from ...broker.requests.context import Context
from ...broker.requests.exchange import Exchange
from ...broker.share.fetch import ShareFetch
from ...broker.share.request import Request
from ...broker.share.sessions import ShareSession
from ...broker.share.state import SharePartitionKey
from ...protocol.api.share_fetch import ShareFetchRequest
from ...protocol.errors import ErrorCode

OF_WHOLE_REQUESTS: Final = (
    ErrorCode.GROUP_AUTHORIZATION_FAILED,
    ErrorCode.INVALID_REQUEST,
    ErrorCode.INVALID_SHARE_SESSION_EPOCH,
    ErrorCode.SHARE_SESSION_LIMIT_REACHED,
    ErrorCode.SHARE_SESSION_NOT_FOUND,
    ErrorCode.UNKNOWN_MEMBER_ID,
    ErrorCode.UNSUPPORTED_VERSION,
)


class _FailingClient(ShareClient):
    error: ErrorCode

    def find(self, key: SharePartitionKey) -> ErrorCode:
        return self.error


def fail_partitions(
    exchange: Exchange, request: Request, context: Context, error: ErrorCode
) -> bool:
    """Respond with the error for each partition; return False if the session is invalid."""
    session = find_session(request, exchange.client_id, context)
    if not isinstance(session, ShareSession):
        return False
    client = _FailingClient(exchange, session, context)
    client.error = error
    if isinstance(request, ShareFetchRequest):
        ShareFetch(client, request, session, context.shares).start(request)
    else:
        ShareAcknowledge(client, session, context.shares).start(request)
    return True
