"""SaslAuthenticate: one message of the mechanism; see `security/authentication.py`.

the listener has no SASL, or there was no SaslHandshake   ILLEGAL_SASL_STATE
a malformed message, an unknown user, a wrong password    SASL_AUTHENTICATION_FAILED
"""

from collections.abc import Coroutine
from typing import Any

from ...protocol.api.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse
from ...protocol.errors import ErrorCode
from ...protocol.sasl import Refused
from ..requests.context import Context
from ..requests.exchange import Exchange


def handle(
    exchange: Exchange, request: SaslAuthenticateRequest, context: Context
) -> Coroutine[Any, Any, SaslAuthenticateResponse]:
    """Return the broker's next message, and after the last one the lifetime of the session."""
    del context
    return _answer(exchange, bytes(request.auth_bytes))  # The request's buffer is reused.


async def _answer(exchange: Exchange, message: bytes) -> SaslAuthenticateResponse:
    authentication = exchange.session.authentication
    try:
        if authentication is None:
            raise Refused(ErrorCode.ILLEGAL_SASL_STATE, "this listener does not use SASL")
        answer = await authentication.answer(message)
    except Refused as refused:
        return SaslAuthenticateResponse(
            error_code=refused.error_code, error_message=str(refused), auth_bytes=b""
        )
    return SaslAuthenticateResponse(
        error_code=ErrorCode.NONE, auth_bytes=answer, session_lifetime_ms=authentication.lifetime_ms
    )
