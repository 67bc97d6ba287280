"""SaslAuthenticate (key 36): one message of a SASL mechanism, and the broker's answer.

v0  the messages (KIP-152)
v1  `session_lifetime_ms`: when to authenticate again (KIP-368)
v2  flexible (KIP-482)
"""

from ..codec import field, message
from ..primitives import BYTES, INT16, INT64, STRING


@message(key=36, versions="0-2", flexible="2+")
class SaslAuthenticateRequest:
    """The client's next message, which may contain a password."""

    auth_bytes: bytes = field(BYTES)

    def __repr__(self) -> str:
        return "SaslAuthenticateRequest(auth_bytes=[hidden])"


@message(key=36, versions="0-2", flexible="2+")
class SaslAuthenticateResponse:
    """The broker's next message; a `session_lifetime_ms` of 0 means that there is no limit."""

    error_code: int = field(INT16)
    error_message: str | None = field(STRING, nullable="0+", default=None)
    auth_bytes: bytes = field(BYTES)
    session_lifetime_ms: int = field(INT64, "1+", default=0, ignorable=True)
