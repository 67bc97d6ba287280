"""The control port of a node with TLS, SASL or ACLs: who a peer is, and what it may do.

    first byte ──> TLS, or not ──> cluster secret ───────> a node
                                   certificate or SASL ──> a client; with CLUSTER_ACTION, a node
                                   nothing ──────────────> User:ANONYMOUS, or closed after 10 s

The port has one address for the clients of all listeners. So it has two entrances, with and without
TLS, and each takes its security from the listeners of its kind (`entrances.py`).

Until the node has loaded the metadata, it knows neither users nor ACLs. It then serves no clients,
and only the secret or a super user makes a peer a node.
"""

import asyncio
import secrets
from collections.abc import Callable
from typing import Any, Final, NamedTuple, cast

from ...protocol import sasl
from ...protocol.acls import CLUSTER_NAME
from ...protocol.control import (
    Authenticate,
    Authenticated,
    DescribeSegments,
    Refused,
    WatchPartition,
)
from ...protocol.node_proof import ClusterSecret, channel_binding
from ...protocol.primitives import ProtocolError
from ..metadata.image import Image
from ..requests.authorizer import Authorizer, configured_authorizer, super_users_of
from ..requests.context import Context
from ..requests.exchange import ANONYMOUS, Session
from ..requests.limited_access import Denials, LimitedAccess
from ..requests.permissions import CLUSTER, CLUSTER_ACTION, DESCRIBE, TOPIC, Access
from ..runtime.refusal_log import RefusalLog
from .admission import AUTHENTICATION_TIMEOUT_S, Admission
from .authentication import Authentication, State
from .control_access import PeerAccess, Streams, log, not_authorized
from .entrances import admits_anonymous, control_entrance, is_guarded
from .listeners import ListenerSecurity
from .users import Users

TLS_HANDSHAKE: Final = 0x16
"""The first byte of TLS. That of a frame is 0, because no frame has 16 MiB."""
READ_BYTES: Final = 64 << 10
_ALL_BUFFERED: Final = 1 << 30
_UNFINISHED: Final = "it did not finish the TLS handshake; its own log has the reason"
_NEEDS_CERTIFICATE: Final = (
    "users need a client certificate too; the control port asks for it only with ssl.client.auth"
)
_NEEDS_TLS: Final = (
    "this control port needs TLS; while a running cluster changes to TLS, its nodes need "
    "controller.accept.plaintext=true"
)


class Entrance(NamedTuple):
    """The security of the connections with TLS, or of those without."""

    tls: ListenerSecurity | None
    sasl: ListenerSecurity | None
    admits_anonymous: bool


class ControlSecurity:
    """What all connections of the control port share."""

    def __init__(self, context: Context, admission: Admission | None) -> None:
        config, acls = context.config, context.controller.image.acls
        self.now_s = asyncio.get_running_loop().time
        self.is_guarded = is_guarded(config)
        self.super_users = frozenset(super_users_of(config))
        self.failure_delay_s = config.connection_failed_authentication_delay_ms / 1000
        self.has_metadata = False
        self.users = Users(Image(), {}, secrets.token_bytes(32))
        self.refusals = RefusalLog(self.now_s)
        self.buffer = memoryview(bytearray(READ_BYTES))
        self._admission = admission
        self._authorizer = configured_authorizer(config, acls)
        self._only_by_acls = Authorizer(acls, self.super_users)
        self._denials = Denials(context.denials, self.now_s, has_acls=self._authorizer is not None)
        self.entrances: dict[bool, Entrance] = {}
        """By whether a connection has TLS."""
        known = admission.listeners if admission else {}
        for has_tls in (True, False):
            if names := control_entrance(config, has_tls=has_tls):
                listeners = [known[name] for name in names if name in known]
                self.entrances[has_tls] = Entrance(
                    listeners[0] if has_tls else None,
                    next((each for each in listeners if each.mechanisms), None),
                    admits_anonymous(config, names),
                )

    def open(self) -> None:
        """Serve clients from now on, because the node has loaded the users and the ACLs."""
        self.has_metadata = True
        if self._admission is not None:
            self.users = self._admission.users

    def new_access(
        self, secret: ClusterSecret | None, random_bytes: Callable[[int], bytes], host: str
    ) -> PeerAccess:
        """Return the access of a new connection from this host."""
        return SecureAccess(self, secret, random_bytes, host)

    def permissions_of(self, principal: str, host: str) -> Access:
        """Return what a peer may do. Only a super user or an ACL gives CLUSTER_ACTION."""
        session = Session("", host, principal=principal)
        return LimitedAccess(session, self._authorizer, self._only_by_acls, self._denials)


class SecureAccess(PeerAccess):
    """The access of one connection. `accept` is the only way to a principal."""

    def __init__(
        self,
        security: ControlSecurity,
        secret: ClusterSecret | None,
        random_bytes: Callable[[int], bytes],
        host: str,
    ) -> None:
        super().__init__(secret, random_bytes)
        self.deadline_s = security.now_s() + AUTHENTICATION_TIMEOUT_S
        self.is_stranger = True
        self._security, self._host = security, host
        self._needs_proof |= security.is_guarded
        self._entrance: Entrance | None = None
        self._transport: asyncio.WriteTransport
        self._sasl: Authentication | None = None
        self._has_certificate = False
        self._principal = ANONYMOUS
        self._permissions: Access | None = None
        """None until the peer is accepted."""

    async def greet(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> Streams:
        """Look at the first bytes, and return new streams that start with them, decrypted."""
        start = await reader.read(_ALL_BUFFERED)
        self._transport = socket = cast(asyncio.Transport, writer.transport)
        if not start or socket.is_closing():
            raise ConnectionResetError
        has_tls = start[0] == TLS_HANDSHAKE
        self._entrance = entrance = self._security.entrances.get(has_tls)
        if entrance is None and has_tls:
            raise ProtocolError("the peer uses TLS, but no listener of this node does")
        protocol = streams = _StreamProtocol(self._security.buffer)
        if entrance is not None and entrance.tls is not None and entrance.tls.keystore is not None:
            from ...transport.tls_server import TlsServer  # Imported on use: `ssl` loads slowly.

            self.failure = _UNFINISHED  # until the handshake has succeeded
            protocol = TlsServer(
                streams,
                entrance.tls.keystore.server_context(),
                self._security.buffer,
                on_handshake=lambda certificate: self._enter(entrance, certificate, streams),
                on_error=lambda reason: self.reject(f"TLS: {reason}"),
            )
        elif entrance is not None:
            self._enter(entrance, None, streams)
        _hand_over(socket, protocol, start)
        return streams.reader, streams.writer

    def _enter(
        self, entrance: Entrance, certificate: bytes | None, streams: _StreamProtocol
    ) -> None:
        """Accept the peer by its certificate, or without a name, if the entrance allows that."""
        tls, self._has_certificate = entrance.tls, certificate is not None
        if tls is not None:
            self.failure = ""
            self._binding = channel_binding(streams.writer.get_extra_info("ssl_object"))
        if tls is not None and certificate is not None and not tls.mechanisms:
            try:
                self.accept(tls.principal_of(certificate), 0)
            except ValueError as error:
                self.reject(str(error))
        elif entrance.admits_anonymous:
            self.accept(ANONYMOUS, 0)

    async def authenticate(self, request: Authenticate) -> Authenticated | Refused:
        """Return the answer to the next message of SASL."""
        listener = self._entrance and self._entrance.sasl
        if listener is None:
            return await super().authenticate(request)
        needs_certificate = listener.keystore and listener.config.ssl_client_auth == "required"
        if needs_certificate and not self._has_certificate:
            self.reject(f"it has no certificate, which the listener {listener.name} requires")
            return Refused("SASL_AUTHENTICATION_FAILED", _NEEDS_CERTIFICATE)
        if self._sasl is None:
            self._sasl = Authentication(listener, self._security.users, self, self._host)
        try:
            if self._sasl.state is State.NEW:
                self._sasl.start(request.mechanism, is_raw=False)
            return Authenticated(await self._sasl.answer(request.message))
        except sasl.Refused as refused:
            await asyncio.sleep(self._security.failure_delay_s)
            return Refused(refused.error_code.name, str(refused))

    def accept(self, principal: str, lifetime_ms: int, *, is_node: bool = False) -> None:
        """Serve the peer as this principal, for this time; 0: without a limit."""
        del is_node  # The secret has its own proof here, which is bound to the connection.
        self._principal = principal
        self._permissions = self._security.permissions_of(principal, self._host)
        self.deadline_s = self._security.now_s() + lifetime_ms / 1000 if lifetime_ms else None
        self.is_stranger = principal == ANONYMOUS

    def revoke(self, reason: str) -> None:
        """Serve no further request, and close the connection; the reason is for the log."""
        self._permissions = None
        if not self.is_closing:
            self.warn("closing a connection from %s to the control plane: %s", self._host, reason)
            self._transport.abort()

    @property
    def is_closing(self) -> bool:
        """Whether the peer has left."""
        return self._transport.is_closing()

    def refuse_connection(self) -> Refused | None:
        """Return the response to every request, if the peer must use TLS and does not."""
        if self._entrance is None:
            self.reject("it does not use TLS")
            return not_authorized(_NEEDS_TLS)
        return not_authorized(self.failure) if self.failure else None

    def refuse_node(self) -> Refused | None:
        """Return why the peer may not act as a node; a revoked ACL counts at once."""
        refused = super().refuse_node()
        if refused is None or self._permissions is None or self._principal == ANONYMOUS:
            return refused
        if self._principal in self._security.super_users:
            return None
        if self._security.has_metadata and not self._permissions.refuse(CLUSTER_ACTION, CLUSTER):
            return None
        return not_authorized(
            f"{self._principal[:200]!r} is not a node: add it to super.users on every node, or "
            "start every node with the same --cluster-secret-file"
        )

    def refuse_client(self, request: Any) -> Refused | None:
        """Return why the peer may not send this request of a client."""
        if self._permissions is None:
            message = "this control port needs authentication, with SASL or a client certificate"
            return Refused("SASL_AUTHENTICATION_FAILED", message)
        if not self._security.has_metadata:
            return Refused("BROKER_NOT_AVAILABLE", "the node is starting")
        is_of_topic = isinstance(request, DescribeSegments | WatchPartition)
        kind, name = (TOPIC, request.topic) if is_of_topic else (CLUSTER, CLUSTER_NAME)
        if error := self._permissions.refuse(DESCRIBE, kind, name):
            return Refused(error.name, f"the operation {DESCRIBE} is not allowed on this {kind}")
        return None

    def warn(self, message: str, *values: object) -> None:
        """Log a warning about the connection, but not each of a host's many."""
        self._security.refusals.warn(log, self._host, message, *values)


class _StreamProtocol(asyncio.StreamReaderProtocol, asyncio.BufferedProtocol):
    """Makes streams of a connection, also of one behind `TlsServer`."""

    def __init__(self, buffer: memoryview) -> None:
        self.reader = asyncio.StreamReader(READ_BYTES)
        self.writer: asyncio.StreamWriter
        self._buffer = buffer
        super().__init__(self.reader)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        loop, writing = asyncio.get_running_loop(), cast(asyncio.WriteTransport, transport)
        self.writer = asyncio.StreamWriter(writing, self, self.reader, loop)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self.data_received(bytes(self._buffer[:nbytes]))


def _hand_over(socket: asyncio.Transport, protocol: asyncio.BufferedProtocol, start: bytes) -> None:
    """Give a socket to another protocol, with the bytes that were read from it."""
    socket.pause_reading()  # uvloop looks at the kind of the protocol when it starts to read.
    socket.set_protocol(protocol)
    socket.resume_reading()
    protocol.connection_made(socket)
    rest = memoryview(start)
    while rest and not socket.is_closing():
        buffer = cast(memoryview, protocol.get_buffer(-1))
        count = min(len(buffer), len(rest))
        buffer[:count], rest = rest[:count], rest[count:]
        protocol.buffer_updated(count)
