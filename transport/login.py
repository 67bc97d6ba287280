"""The client's side of SASL: credentials, and the exchange that proves them.

    SaslHandshake(mechanism) ──> SaslAuthenticate(message) ──> ... once more for SCRAM

A Login serves all connections of a client. Slow steps run in a thread: PBKDF2, whose result is kept
for each salt, and a token callback that is not async.
"""

import asyncio
import inspect
import secrets
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Any, Final, cast

from ..protocol import sasl, scram
from ..protocol.api.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse
from ..protocol.api.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from ..protocol.control import ANSWERS, Authenticate, Authenticated, Refused
from ..protocol.errors import ErrorCode, KafkaError
from .connection import Connection
from .control_connection import ControlConnection
from .errors import (
    AuthenticationFailed,
    MechanismNotEnabled,
    NoToken,
    WrongCredentials,
    WrongSecurityProtocol,
)

MECHANISMS: Final = (sasl.PLAIN, *scram.HASHES, sasl.OAUTHBEARER)
MAX_SALTS: Final = 16
NONCE_BYTES: Final = 24

type Exchange = Callable[[bytes], Awaitable[bytes]]
"""Sends a message of the mechanism and returns the server's; raises WrongCredentials."""
type InThread = Callable[[Callable[[], Any]], Awaitable[Any]]


class Login:
    """A mechanism of MECHANISMS and its credentials: user and password, or a token provider."""

    def __init__(
        self,
        mechanism: str,
        user: str = "",
        password: str = "",
        token_provider: Any = None,
        in_thread: InThread = asyncio.to_thread,
    ) -> None:
        """`token_provider` is a function, or has the methods `token` and perhaps `extensions`.

        They may be async. The token is a str, or a tuple as for confluent-kafka's `oauth_cb`.
        """
        self.mechanism = mechanism
        self.user = user
        self._password = password
        self._token_provider = token_provider
        self._in_thread = in_thread
        self._salted: dict[tuple[bytes, int], bytes] = {}

    @property
    def reveals_secret(self) -> bool:
        """Whether the server gets the password or the token; SCRAM sends only a proof."""
        return self.mechanism in (sasl.PLAIN, sasl.OAUTHBEARER)

    async def authenticate(self, connection: Connection, timeout_ms: int) -> int:
        """Authenticate a connection to a broker; return the session's lifetime in ms, or 0.

        Raises AuthenticationFailed, WrongSecurityProtocol, NoToken and the errors of a request.
        """
        address, lifetime_ms = connection.address, 0
        offered = await mechanisms_of(connection, self.mechanism, timeout_ms)
        if offered is None:
            raise WrongSecurityProtocol(
                f"{address} does not use SASL: remove SASL_ from the security protocol, or connect "
                "to the port of a SASL listener"
            )
        if self.mechanism not in offered:
            raise MechanismNotEnabled(
                f"{address} has not enabled the SASL mechanism {self.mechanism}: use "
                f"{' or '.join(offered) or 'another one'}"
            )

        async def exchange(message: bytes) -> bytes:
            nonlocal lifetime_ms
            request = SaslAuthenticateRequest(auth_bytes=message)
            response = await connection.request(request, SaslAuthenticateResponse, timeout_ms)
            if response.error_code:
                error = KafkaError.of(response.error_code, response.error_message)
                raise error if error.retriable else self.rejected(address, str(error))
            lifetime_ms = response.session_lifetime_ms
            return bytes(response.auth_bytes)

        await self.prove(address, exchange)
        return lifetime_ms

    async def authenticate_control(self, connection: ControlConnection, address: str) -> None:
        """Authenticate a connection to a control port; raises as `prove`, and ConnectionError."""

        async def exchange(message: bytes) -> bytes:
            request = Authenticate(self.mechanism, message)
            _, response = await connection.exchange(request, "", ANSWERS)
            if isinstance(response, Authenticated):
                return response.message
            reason = response.message if isinstance(response, Refused) else "nothing that fits"
            raise self.rejected(address, reason)

        await self.prove(address, exchange)

    async def prove(self, address: str, exchange: Exchange) -> None:
        """Run the mechanism, over any protocol; raises AuthenticationFailed and NoToken."""
        try:
            if self.mechanism == sasl.PLAIN:
                await exchange(sasl.plain_message(self.user, self._password))
            elif self.mechanism != sasl.OAUTHBEARER:
                await self._prove_by_scram(exchange)
            elif reason := await exchange(await self._bearer_message()):
                raise self.rejected(address, reason.decode(errors="replace"))
        except sasl.SaslError as error:
            raise AuthenticationFailed(f"{self.mechanism} with {address}: {error}") from error

    def rejected(self, address: str, reason: str) -> WrongCredentials:
        """Return the error for a server that does not accept these credentials."""
        what = f"the user name {self.user!r} or its password for {self.mechanism}"
        if self.mechanism == sasl.OAUTHBEARER:
            what = "the token"
        return WrongCredentials(f"{address} rejected {what}; it says {reason[:300]!r}")

    async def _prove_by_scram(self, exchange: Exchange) -> None:
        client = scram.ScramClient(self.mechanism, self.user, secrets.token_hex(NONCE_BYTES))
        salting = client.read_challenge(await exchange(client.first()))
        salted = self._salted.get(salting) or await self._in_thread(partial(self._salt, *salting))
        client.verify(await exchange(client.final(salted)))

    def _salt(self, salt: bytes, iterations: int) -> bytes:
        """Run PBKDF2. The thread itself stores the result, in case the login times out."""
        salted = scram.salt_password(self.mechanism, self._password, salt, iterations)
        if len(self._salted) >= MAX_SALTS:
            self._salted.clear()
        self._salted[salt, iterations] = salted
        return salted

    async def _bearer_message(self) -> bytes:
        provider = self._token_provider
        has_extensions = hasattr(provider, "extensions")
        try:
            token = await self._call(getattr(provider, "token", provider))
            extensions = await self._call(provider.extensions) if has_extensions else None
        except Exception as error:
            # Its text may contain a secret, such as a URL with a password.
            raise NoToken(f"the token callback has raised {type(error).__name__}") from error
        if isinstance(token, tuple) and token:  # token, expiry, principal, extensions
            parts = cast(tuple[Any, ...], token)
            token, extensions = parts[0], parts[3] if len(parts) > 3 else extensions
        if not isinstance(token, str) or not isinstance(extensions or {}, Mapping):
            raise sasl.SaslError("the token callback must return a str, and extensions as a dict")
        return sasl.bearer_message(token, cast(Mapping[str, str], extensions or {}))

    async def _call(self, callback: Callable[[], Any]) -> Any:
        is_async = inspect.iscoroutinefunction(callback)
        result = callback() if is_async else await self._in_thread(callback)
        return await result if inspect.isawaitable(result) else result


async def mechanisms_of(connection: Connection, wanted: str, timeout_ms: int) -> list[str] | None:
    """Start to authenticate; return the mechanisms of the listener, or None if it has no SASL."""
    if not connection.serves(SaslAuthenticateRequest):
        return None
    request = SaslHandshakeRequest(mechanism=wanted)
    response = await connection.request(request, SaslHandshakeResponse, timeout_ms)
    if response.error_code == int(ErrorCode.UNSUPPORTED_SASL_MECHANISM):
        return [each for each in response.mechanisms if each != wanted]
    return None if response.error_code else [wanted]
