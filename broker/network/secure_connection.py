"""A client connection of a listener with TLS or SASL.

Until the client is authenticated, and again when its session has expired or while it
re-authenticates, only ApiVersions and the two requests of SASL pass. Any other request closes the
connection before it is decoded. A stranger gets little time, few requests and little memory.
"""

import asyncio
import logging
import math
import re
from typing import Any, Final, cast

from ...protocol.api import ApiKey, api_name
from ...protocol.header import decode_request_start
from ...protocol.primitives import ProtocolError
from ...protocol.sasl import Refused
from ..requests.exchange import ANONYMOUS, Exchange, Route
from ..requests.routes import find_route
from ..security.admission import (
    AUTHENTICATION_TIMEOUT_S,
    EARLY_APIS,
    EARLY_READ_BYTES,
    MAX_EARLY_REQUESTS,
    Admission,
)
from ..security.authentication import Authentication, State
from .connection import Connection

_DETAILS: Final = re.compile(r"['\"(\d].*")
"""What a client can vary in a reason."""
_HINTS: Final = {"wrong version number": "the client does not use TLS"}

log = logging.getLogger("minikafka.security")


class SecureConnection(Connection):
    """A connection that serves its client only after `accept`."""

    def __init__(
        self, admission: Admission, listener: str, *arguments: Any, **callbacks: Any
    ) -> None:
        """The arguments after `admission` are those of Connection."""
        super().__init__(listener, *arguments, **callbacks)
        self._admission, self._listener = admission, admission.listeners[listener]
        self._deadline_s = self._loop.time() + AUTHENTICATION_TIMEOUT_S
        self._is_stranger = True
        """Whether the client has never been authenticated."""
        self._valid_until_s = -math.inf
        self._revocation = ""
        """Why the client's user no longer counts; the connection then ends."""
        self._early_requests = 0
        self._sasl: Authentication | None = None
        self._closing: asyncio.TimerHandle | None = None
        """Sends the response to a failed authentication, and then closes the connection."""
        self._receiver.limit(self._listener.config.sasl_server_max_receive_size, is_pooled=False)

    def protocol(self) -> asyncio.BufferedProtocol:
        """Return the protocol for the socket: this connection, with TLS in front if needed."""
        if self._listener.keystore is None:
            return self
        from ...transport.tls_server import TlsServer  # Imported on use: `ssl` loads slowly.

        return TlsServer(
            self,
            self._listener.keystore.server_context(),
            self._admission.buffer,
            on_handshake=self._after_handshake,
            on_error=lambda reason: self.fail(f"TLS: {_HINTS.get(reason, reason)}"),
        )

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Called by asyncio: count the connection as unauthenticated."""
        super().connection_made(transport)
        if not self.is_closing:
            self._admission.enter(self)
        if self._listener.mechanisms:
            users, host = self._admission.users, self.session.peer_host
            self._sasl = Authentication(self._listener, users, self, host)
            self.session.authentication = self._sasl

    def connection_lost(self, exc: Exception | None) -> None:
        """Called by asyncio: release everything."""
        self._admission.leave(self)
        if self._closing is not None:
            self._closing.cancel()
        # A reference cycle would keep the connection's memory.
        self._sasl = self.session.authentication = None
        self._valid_until_s = -math.inf
        super().connection_lost(exc)

    def _after_handshake(self, certificate: bytes | None) -> None:
        """Without SASL, the client's certificate decides the principal."""
        if self._listener.mechanisms:
            return
        if certificate is None:  # OpenSSL has checked that the listener requires none.
            self.accept(ANONYMOUS, 0)
            return
        try:
            self.accept(self._listener.principal_of(certificate), 0)
        except ValueError as error:
            self.fail(str(error))

    def accept(self, principal: str, lifetime_ms: int, *, is_node: bool = False) -> None:
        """Serve the client as this principal, for this time; 0: without a limit."""
        self.session.principal, self.session.is_node = principal, is_node
        self._valid_until_s = self._loop.time() + lifetime_ms / 1000 if lifetime_ms else math.inf
        self._is_stranger, self._early_requests = False, 0
        self._admission.leave(self)
        self._admission.successes[self._listener.name] += 1
        live = self._scheduler.context.live
        self._receiver.limit(live.config.socket_request_max_bytes, live.max_request_bytes)

    def reject(self, reason: str) -> None:
        """Send the response after a delay, which slows down guessing, and close the connection."""
        if self._closing is None and not self.is_closing:
            self._log_failure(reason)
            delay_s = self._listener.config.connection_failed_authentication_delay_ms / 1000
            self._closing = self._loop.call_later(delay_s, self._answer_and_close, delay_s)

    def revoke(self, reason: str) -> None:
        """Serve no further request, and close the connection; the reason is for the log."""
        self._valid_until_s, self._revocation = -math.inf, reason
        # A user that deletes itself must learn that this has succeeded.
        waiting = {each.route.api_key for each in self.flow.exchanges}
        if waiting != {ApiKey.ALTER_USER_SCRAM_CREDENTIALS}:
            self.fail(reason)

    def _answer_and_close(self, delay_s: float) -> None:
        """Wait again before closing: kafka-python drops a response that it reads with the end."""
        super().send_responses()
        self._closing = self._loop.call_later(delay_s, self.close)

    def send_responses(self) -> None:
        """Send the responses that are ready, unless the client is rejected."""
        if self._closing is None:
            super().send_responses()

    @property
    def _is_authenticated(self) -> bool:
        """Whether the requests of the last read may run."""
        sasl = self._sasl
        is_in_time = self._timeouts.last_active_at < self._valid_until_s
        return is_in_time and (sasl is None or sasl.state is State.DONE)

    def get_buffer(self, sizehint: int) -> memoryview:
        """Called by asyncio or by TLS: return the buffer for the next bytes.

        A read that does not fill it says nothing about the socket here, so `_buffer_bytes` stays 0.
        """
        buffer = self._receiver.get_buffer()
        return buffer[:EARLY_READ_BYTES] if self._is_stranger else buffer

    def _handle_request(self, frame: memoryview) -> None:
        if self._is_authenticated:
            super()._handle_request(frame)
        elif not self.flow.has_turn:
            self._receiver.put_back()
        else:
            self._handle_early_request(frame)

    def _handle_early_request(self, frame: memoryview) -> None:
        """Handle a request of a client that is not authenticated; raises ProtocolError."""
        if self._revocation:
            raise ProtocolError(self._revocation)
        self._early_requests += 1
        if self._early_requests > MAX_EARLY_REQUESTS:
            raise ProtocolError(f"more than {MAX_EARLY_REQUESTS} requests before authentication")
        if len(frame) > self._listener.config.sasl_server_max_receive_size:
            raise ProtocolError("a request during a re-authentication is too large")
        sasl = self._sasl
        if sasl is not None and sasl.is_raw and sasl.state is State.STARTED:
            exchange = Exchange(self, cast(Route, find_route(ApiKey.SASL_AUTHENTICATE, 0)), 0)
            self.flow.begin(exchange)
            self.run(_answer_raw(exchange, sasl, bytes(frame)))
            return
        api_key = decode_request_start(frame).api_key
        if api_key not in EARLY_APIS:
            has_expired = sasl is not None and sasl.state is State.DONE
            when = "after connections.max.reauth.ms" if has_expired else "before authentication"
            raise ProtocolError(f"a request {when} ({api_name(api_key)})")
        super()._handle_request(frame)

    def pause_writing(self) -> None:
        """Called by TLS when the socket is full: the encrypted bytes that wait count as memory."""
        super().pause_writing()
        self._loop.call_soon(self.flow.check)

    def close_if_overdue(self, now: float, max_idle_s: float, frame_timeout_s: float) -> None:
        """Also close the connection if the authentication takes too long, or was revoked."""
        if self._revocation and not self.flow.exchanges:
            self.fail(self._revocation)
        if self._is_stranger and now > self._deadline_s and self._closing is None:
            self.fail(f"not authenticated within {AUTHENTICATION_TIMEOUT_S:.0f} s")
        super().close_if_overdue(now, max_idle_s, frame_timeout_s)

    def fail(self, reason: str) -> None:
        """Close the connection at once, and log the reason."""
        if not self._is_stranger:
            super().fail(reason)
            return
        if self._closing is None and not self.is_closing:
            self._log_failure(reason)
        self.abort()

    def _log_failure(self, reason: str) -> None:
        name = self._listener.name
        self._admission.failures[name] += 1
        kind, message = (name, _DETAILS.sub("", reason)), "%s failed to authenticate on %s: %s"
        self._scheduler.context.refusals.warn(log, kind, message, self.name, name, reason)


async def _answer_raw(exchange: Exchange, sasl: Authentication, message: bytes) -> None:
    """Answer a message without a header. There is no way to report an error but to close."""
    try:
        answer = await sasl.answer(message)
    except Refused:
        exchange.answer_nothing()
    else:
        exchange.answer_frame(len(answer).to_bytes(4) + answer)
