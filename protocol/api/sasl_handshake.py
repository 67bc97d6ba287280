"""SaslHandshake (key 17): choose the SASL mechanism, before the first SaslAuthenticate.

A second handshake on a connection starts a re-authentication (KIP-368).

    v0   the mechanism; its messages follow as frames without a header (KIP-43)
    v1   same fields; its messages follow in SaslAuthenticate (KIP-152)
"""

from ..codec import array, field, message
from ..primitives import INT16, STRING


@message(key=17, versions="0-1", flexible="none")
class SaslHandshakeRequest:
    """Authenticate with this mechanism, such as "SCRAM-SHA-512"."""

    mechanism: str = field(STRING)


@message(key=17, versions="0-1", flexible="none")
class SaslHandshakeResponse:
    """The mechanisms of the listener; one without SASL answers ILLEGAL_SASL_STATE."""

    error_code: int = field(INT16)
    mechanisms: list[str] = field(array(STRING))
