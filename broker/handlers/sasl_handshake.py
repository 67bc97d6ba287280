"""SaslHandshake: start to authenticate, or to re-authenticate; see `security/authentication.py`.

the listener has no SASL, or an exchange is in progress   ILLEGAL_SASL_STATE
the mechanism is not enabled                              UNSUPPORTED_SASL_MECHANISM
a re-authentication with another mechanism                SASL_AUTHENTICATION_FAILED
"""

from ...protocol.api.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from ...protocol.errors import ErrorCode
from ...protocol.sasl import Refused
from ..requests.context import Context
from ..requests.exchange import Exchange


def handle(
    exchange: Exchange, request: SaslHandshakeRequest, context: Context
) -> SaslHandshakeResponse:
    """Return the mechanisms of the client's listener."""
    del context
    if exchange.session.end_share_fetch is not None:
        # The client holds back its acknowledgements until it has this response.
        exchange.session.end_share_fetch()
    authentication = exchange.session.authentication
    if authentication is None:
        return SaslHandshakeResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE, mechanisms=[])
    error_code = ErrorCode.NONE
    try:
        authentication.start(request.mechanism, is_raw=exchange.version == 0)
    except Refused as refused:
        error_code = refused.error_code
    return SaslHandshakeResponse(error_code=error_code, mechanisms=list(authentication.mechanisms))
