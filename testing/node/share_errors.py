"""Lets the partitions of a ShareFetch or ShareAcknowledge fail, for the fault `error`.

Clients look for most errors in the partitions, and count such a request in their session. So the
broker's own handler runs, but finds the error in place of each partition.
"""

from typing import Final

from ...broker.handlers.share_acknowledge import ShareAcknowledge
from ...broker.handlers.share_fetch import ShareFetch
from ...broker.handlers.shared.share_requests import Request, find_session
from ...broker.requests.context import Context
from ...broker.requests.exchange import Exchange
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


class _Failing:
    error: ErrorCode

    def _find(self, key: SharePartitionKey) -> ErrorCode:
        return self.error


class _FailingFetch(_Failing, ShareFetch): ...


class _FailingAcknowledge(_Failing, ShareAcknowledge): ...


def fail_partitions(
    exchange: Exchange, request: Request, context: Context, error: ErrorCode
) -> bool:
    """Respond with the error for each partition; return False if the session is invalid."""
    session = find_session(request, exchange.client_id, context)
    if not isinstance(session, ShareSession):
        return False
    if isinstance(request, ShareFetchRequest):
        failing = _FailingFetch(exchange, request, session, context)
    else:
        failing = _FailingAcknowledge(exchange, session, context)
    failing.error = error
    failing.start(request)
    return True
