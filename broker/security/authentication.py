"""SASL on one connection (KIP-43, KIP-152), and re-authentication (KIP-368).

    NEW ──SaslHandshake──> STARTED ──SaslAuthenticate, once or twice──> DONE
                              ^─────────────SaslHandshake────────────────┘

Everything else leads to FAILED, for good. `_succeed` is the only way to DONE. A re-authentication
must have the same mechanism and the same user.
"""

import hmac
import secrets
from enum import Enum, auto
from typing import Final, NoReturn, Protocol

from ...protocol.errors import ErrorCode
from ...protocol.sasl import PLAIN, Refused, SaslError, read_plain_message
from ...protocol.scram import HASHES, Credential, ScramServer, WrongProof
from ..config.broker import NODE_USER
from ..config.options import shown
from .listeners import ListenerSecurity
from .users import Revocable, Users

NONCE_BYTES: Final = 24
WRONG_PASSWORD: Final = "Authentication failed: Invalid username or password"
"""Kafka's words, which people search for."""


class State(Enum):
    """See the diagram above."""

    NEW = auto()
    STARTED = auto()
    DONE = auto()
    FAILED = auto()


class Client(Revocable, Protocol):
    """The connection that authenticates."""

    @property
    def is_closing(self) -> bool:
        """Whether the client has left."""
        ...

    def accept(self, principal: str, lifetime_ms: int, *, is_node: bool = False) -> None:
        """Serve the client as this principal, for this time; 0: without a limit."""
        ...

    def reject(self, reason: str) -> None:
        """Close the connection after the response; the reason is for the log."""
        ...


class Authentication:
    """The broker's side of SASL on one connection."""

    def __init__(self, listener: ListenerSecurity, users: Users, client: Client, host: str) -> None:
        self.mechanisms = listener.mechanisms
        self.state = State.NEW
        self.is_raw = False
        """Whether the messages are frames without a header, as after SaslHandshake version 0."""
        self.lifetime_ms = 0
        self._listener, self._users, self._client, self._host = listener, users, client, host
        self._mechanism = ""
        self._scram: ScramServer | None = None
        self._claimed_user = ""
        self._credential: Credential | None = None
        self._proven_user: str | None = None

    def start(self, mechanism: str, *, is_raw: bool) -> None:
        """Begin an exchange; raises Refused."""
        if self.state not in (State.NEW, State.DONE):
            self._refuse("a SaslHandshake is out of order", ErrorCode.ILLEGAL_SASL_STATE)
        if mechanism not in self.mechanisms:
            problem = f"the mechanism {shown(mechanism)} is not in sasl.enabled.mechanisms"
            self._refuse(problem, ErrorCode.UNSUPPORTED_SASL_MECHANISM)
        if self.state is State.DONE and mechanism != self._mechanism:
            self._refuse("a re-authentication cannot change the mechanism")
        self.state, self._mechanism, self.is_raw = State.STARTED, mechanism, is_raw
        self._scram = None

    async def answer(self, message: bytes) -> bytes:
        """Return the answer to the client's next message; raises Refused."""
        if self.state is not State.STARTED:
            self._refuse("a SaslAuthenticate is out of order", ErrorCode.ILLEGAL_SASL_STATE)
        try:
            if self._mechanism == PLAIN:
                return await self._answer_plain(message)
            return self._answer_scram(message)
        except WrongProof:
            self._refuse_password(self._claimed_user)
        except SaslError as error:
            self._refuse(str(error))

    async def _answer_plain(self, message: bytes) -> bytes:
        user, password = read_plain_message(message)
        own = self._listener.plain_users.get(user)
        is_correct = own is not None and hmac.compare_digest(password.encode(), own.text.encode())
        if not is_correct:
            self._users.track(self._client, user)
            is_correct = await self._users.has_password(
                user, password, self._host, lambda: self._client.is_closing
            )
        if not is_correct:
            self._refuse_password(user)
        self._succeed(user)
        return b""

    def _answer_scram(self, message: bytes) -> bytes:
        if self._scram is not None:
            signature = self._scram.verify(message)
            current = self._users.credential(self._claimed_user, self._mechanism)
            # A re-authentication has no time limit, so its challenge may be long out of date.
            if self._proven_user and current != self._credential:
                self._refuse_password(self._claimed_user)
            self._succeed(self._claimed_user)
            return signature
        self._scram = ScramServer(self._mechanism, secrets.token_hex(NONCE_BYTES))
        self._claimed_user = user = self._scram.read_first(message)
        self._users.track(self._client, user)
        decoy = self._users.decoy(user, self._mechanism)
        self._credential = self._users.credential(user, self._mechanism)
        return self._scram.challenge(self._credential or decoy)

    def _succeed(self, user: str) -> None:
        if self._proven_user not in (None, user):
            self._refuse("a re-authentication cannot change the user")
        self.state, self._proven_user, self._scram = State.DONE, user, None
        self.lifetime_ms = self._listener.lifetimes_ms[self._mechanism]
        self._client.accept(f"User:{user}", self.lifetime_ms, is_node=user == NODE_USER)

    def _refuse_password(self, user: str) -> NoReturn:
        """Only the log tells the two causes apart. An unknown name may be a mistyped password."""
        reason = f"unknown user for {self._mechanism}"
        usable = HASHES if self._mechanism == PLAIN else [self._mechanism]
        is_stored = any(self._users.credential(user, each) for each in usable)
        if is_stored or (self._mechanism == PLAIN and user in self._listener.plain_users):
            reason = f"wrong password of user {shown(user)} for {self._mechanism}"
        self._refuse(reason, message=WRONG_PASSWORD)

    def _refuse(
        self,
        reason: str,
        error_code: ErrorCode = ErrorCode.SASL_AUTHENTICATION_FAILED,
        message: str = "",
    ) -> NoReturn:
        self.state = State.FAILED
        self._client.reject(reason)
        raise Refused(error_code, message or f"Authentication failed: {reason}") from None
