"""Opens every outgoing connection, of clients and of nodes, and so holds their credentials.

    connect           to a broker: TCP ──> TLS ──> ApiVersions ──> SASL
    connect_peer      the same, from one broker to another
    connect_control   to the control port of a node: TCP ──> TLS ──> SASL
    diagnose          finds out why a broker has closed a new connection

A client or a node has one Connector, and passes it to all its parts that connect. Sockets come from
`create_connection` of the running event loop, which the simulator and the test kit replace. The
modules for TLS and SASL are imported on use.

While the name servers fail, connections go to the addresses that `Resolver` remembers. Another host
may have such an address by now. So a broker there must have a certificate for the name, or else
report the known cluster id. On a control port, every frame has the cluster id anyway.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import field, replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from ..hosting.system.keepalive import keep_alive
from ..protocol.api.metadata import MetadataRequest, MetadataResponse
from ..protocol.errors import KafkaError
from ..protocol.lazy_dataclass import dataclass
from .connection import SOFTWARE_NAME, BrokerIdentity, Connection
from .control_connection import ControlConnection
from .errors import (
    AuthenticationFailed,
    CannotConnect,
    ClientCertificateRejected,
    HungUp,
    HungUpAfterTls,
    KafkaTimeout,
    NetworkException,
    WrongBroker,
    WrongSecurityProtocol,
)
from .race import first_success
from .resolver import Resolver
from .timeouts import wait_in_steps

if TYPE_CHECKING:
    from ssl import SSLContext

    from .login import Login

CONNECT_TIMEOUT_MS: Final = 4000
"""Timeout for each address of a host, because a network that drops packets returns no error."""
TLS_TIMEOUT_MS: Final = 6000
"""The additional time for the handshake of TLS."""
HANDSHAKE_ROUND_TRIPS: Final = 6
"""The most that follow TLS: two for ApiVersions, three for SASL, and one for the cluster id."""
NEXT_ADDRESS_S: Final = 0.25
"""After this time without a connection, the next address of the host is tried too (RFC 8305)."""
TIMEOUT_STEP_S: Final = 0.25
DIAGNOSIS_TIMEOUT_MS: Final = 10_000


@dataclass(frozen=True, slots=True, repr=False)
class Connector:
    """Opens connections, with TLS and SASL if it has them; it belongs to no event loop."""

    tls: "SSLContext | None" = None  # noqa: UP037 - public
    login: "Login | None" = None  # noqa: UP037 - public
    resolver: Resolver = field(default_factory=Resolver, compare=False)

    @property
    def security_protocol(self) -> str:
        """Kafka's name for this combination of TLS and SASL."""
        return _protocol_name(has_tls=self.tls is not None, has_sasl=self.login is not None)

    @property
    def principal(self) -> str | None:
        """How ACLs name this client; None if that may depend on a certificate or a token."""
        if self.login is not None:
            return f"User:{self.login.user}" if self.login.user else None
        return "User:ANONYMOUS" if self.tls is None else None

    def __repr__(self) -> str:
        return f"<Connector {self.security_protocol}>"

    async def connect(
        self,
        host: str,
        port: int,
        *,
        client_id: str = SOFTWARE_NAME,
        timeout_ms: int = 10_000,
        per_round_trip: bool = False,
        expected: BrokerIdentity | None = None,
        strict: bool = True,
    ) -> Connection:
        """Connect to a broker, negotiate versions and authenticate.

        With `per_round_trip`, opening the socket and each request have `timeout_ms` of their own. A
        caller that retries needs this, or it would start every slow handshake again before its end.
        For `expected` and `strict`, see `Connection.negotiate_versions`.

        Raises CannotConnect, KafkaTimeout, AuthenticationFailed or UnsupportedByCluster.
        """
        loop, address = asyncio.get_running_loop(), f"{host}:{port}"
        start_s, awaited = loop.time(), f"answer of the name servers for {address}"
        cluster_id = self.resolver.cluster_id(host, port)

        async def connect_to(addresses: list[str], is_remembered: bool) -> Connection:
            nonlocal awaited
            awaited = f"response from {address}"
            new = partial(Connection, loop, address, client_id)
            connection = await self._open(new, host, addresses, port)
            connection.host, connection.ip_addresses = host, addresses
            if per_round_trip:
                _extend_for_handshake(limit, timeout_ms)
            try:
                await connection.negotiate_versions(timeout_ms, expected, strict=strict)
                if self.login is not None:
                    awaited = f"end of the authentication with {address}"
                    await connection.authenticate(self.login.authenticate, timeout_ms)
                if is_remembered and not self._checks_host_name:
                    await _require_cluster(connection, cluster_id, timeout_ms)
                    self.abort_if_moved(connection)  # It may be another broker of that cluster.
            except BaseException as error:
                connection.abort("the handshake failed")
                refusal = self.tls_refusal(connection.lost_with, host, port)
                if refusal and isinstance(error, NetworkException):
                    raise refusal from error
                raise
            return connection

        try:
            async with asyncio.timeout(timeout_ms / 1000) as limit:
                return await self._reach(host, connect_to, checks_cluster=bool(cluster_id))
        except Exception as error:
            if isinstance(error, TimeoutError):
                waited_ms = int((loop.time() - start_s) * 1000)
                raise KafkaTimeout(f"no {awaited} within {waited_ms} ms") from error
            # UnicodeError and OverflowError: an invalid host name or port.
            kinds = (OSError, UnicodeError, OverflowError, NetworkException)
            if not isinstance(error, kinds) or isinstance(error, CannotConnect):
                raise
            reason = getattr(error, "strerror", None) or str(error) or "it closed the connection"
            kind = HungUp if _was_accepted(error) else CannotConnect
            raise kind(f"cannot connect to {address}: {reason}") from error

    async def connect_peer(
        self, node_id: int, host: str, port: int, *, client_id: str = SOFTWARE_NAME, timeout_ms: int
    ) -> Connection:
        """Connect to another broker of this node's cluster, with `timeout_ms` per round trip.

        After restarts, its name or its old address may lead to a different broker for a while. That
        one would keep the connection and refuse every request, so this raises WrongBroker.
        """
        cluster_id = self.resolver.cluster_id(host, port)
        expected = BrokerIdentity(cluster_id, node_id) if cluster_id else None
        return await self.connect(
            host,
            port,
            client_id=client_id,
            timeout_ms=timeout_ms,
            per_round_trip=True,
            expected=expected,
        )

    async def connect_control(self, host: str, port: int, timeout_ms: int) -> ControlConnection:
        """Connect to a control port; raises AuthenticationFailed, or OSError as for a timeout.

        `timeout_ms` is for opening the socket. A login has additional time.
        """

        async def connect_to(addresses: list[str], _is_remembered: bool) -> ControlConnection:
            connection = await self._open(ControlConnection, host, addresses, port)
            try:
                if self.login is not None:
                    _extend_for_handshake(limit, timeout_ms)
                    await self.login.authenticate_control(connection, f"{host}:{port}")
            except BaseException:
                connection.close()
                raise
            return connection

        async with asyncio.timeout(timeout_ms / 1000) as limit:
            return await self._reach(host, connect_to, checks_cluster=True)

    def abort_if_moved(self, connection: Connection) -> None:
        """Look up the host of a connection again, and close that if the host has new addresses."""
        abort = partial(connection.abort, "the host has a new address")
        self.resolver.if_moved(connection.host, connection.ip_addresses, abort)

    async def diagnose(
        self, host: str, port: int, error: KafkaError, timeout_ms: int
    ) -> KafkaError:
        """Return the reason for the error of a new connection or its first request, or that error.

        A broker closes the connection of a client with the wrong security protocol without a word,
        as it does when it stops. So this tries the other protocols, without any credentials.
        """
        if isinstance(error, (HungUp, NetworkException)):
            with contextlib.suppress(KafkaError, TimeoutError):
                async with asyncio.timeout(min(timeout_ms, DIAGNOSIS_TIMEOUT_MS) / 1000):
                    return await self._mismatch(host, port) or error
        return error

    async def _mismatch(self, host: str, port: int) -> KafkaError | None:
        """Return how the listener differs from this connector; None if that is unknown."""
        from .tls import certificate_rejected, trusting_context

        address, has_tls = f"{host}:{port}", self.tls is not None
        same = Connector(self.tls, resolver=self.resolver)
        other = replace(same, tls=None if has_tls else trusting_context())
        theirs = await same._protocol_of(host, port)
        theirs = theirs or await other._protocol_of(host, port)
        if theirs is None:
            if not await (same if has_tls else other)._has_tls(host, port):
                return None
            # In TLS 1.3, a server checks the client's certificate after the handshake.
            if has_tls:
                evidence = "it hangs up after each handshake; so may a proxy whose broker is down"
                return HungUpAfterTls(str(certificate_rejected(address, evidence)))
            theirs = "SSL or SASL_SSL, with a client certificate"
        if theirs == self.security_protocol:
            return None
        return WrongSecurityProtocol(
            f"{address} uses the security protocol {theirs}, but this client uses "
            f"{self.security_protocol}: change security_protocol (security.protocol), or the port"
        )

    async def _protocol_of(self, host: str, port: int) -> str | None:
        """Return the security protocol of a listener; None if this connector cannot talk to it."""
        from .login import mechanisms_of

        try:
            connection = await self.connect(host, port)
        except HungUp, AuthenticationFailed:
            return None
        try:
            offered = await mechanisms_of(connection, "", DIAGNOSIS_TIMEOUT_MS)
        finally:
            connection.abort("the diagnosis has ended")
        return _protocol_name(has_tls=self.tls is not None, has_sasl=offered is not None)

    async def _has_tls(self, host: str, port: int) -> bool:
        """Return whether the handshake of TLS succeeds, apart from the client's certificate."""
        try:
            (await self.connect_control(host, port, DIAGNOSIS_TIMEOUT_MS)).close()
        except ClientCertificateRejected:
            pass
        except OSError:
            return False
        return True

    @property
    def _checks_host_name(self) -> bool:
        return self.tls is not None and self.tls.check_hostname

    async def _reach[C: (Connection, ControlConnection)](
        self, host: str, connect_to: Callable[[list[str], bool], Awaitable[C]], checks_cluster: bool
    ) -> C:
        """Call `connect_to` with the addresses of a host, and with whether they are remembered."""
        # A broker reports its cluster id only after the login, when a stranger would already have
        # the password or the token.
        reveals_secret = self.login is not None and self.login.reveals_secret
        may_remember = self._checks_host_name or (checks_cluster and not reveals_secret)
        while True:
            with contextlib.suppress(_Moved):
                if may_remember and (addresses := await self.resolver.remembered(host)):
                    with contextlib.suppress(*_ERRORS_OF_STRANGERS):
                        return await connect_to(addresses, True)
                return await connect_to(await self.resolver.fresh(host), False)

    async def _open[C: (Connection, ControlConnection)](
        self, protocol: Callable[[], C], host: str, addresses: list[str], port: int
    ) -> C:
        """Connect to the first of the host's addresses that answers; raises the last error.

        Raises _Moved if the name gets other addresses meanwhile, because the old ones stay silent.
        """
        loop, moved = asyncio.get_running_loop(), asyncio.Event()
        name = host.removesuffix(".")  # Only DNS takes a final dot (RFC 6066).
        tls: dict[str, Any] = {"ssl": self.tls, "server_hostname": name} if self.tls else {}
        limit_s = (CONNECT_TIMEOUT_MS + (TLS_TIMEOUT_MS if tls else 0)) / 1000

        def steps_s() -> Iterator[float]:
            for step_s in _short_steps(limit_s):
                yield step_s
                if moved.is_set():
                    return
                self.resolver.if_moved(host, addresses, moved.set)

        async def attempt(address: str) -> tuple[asyncio.Transport, C]:
            created: list[C] = []

            def create() -> C:
                created.append(protocol())
                return created[-1]

            try:
                connecting = loop.create_connection(create, address, port, **tls)
                return await wait_in_steps(connecting, steps_s())
            except BaseException:
                # If TLS is already set up, the event loop closes the socket only after a reply from
                # the server. The loop may end before that.
                for each in created:
                    _abort(each)
                raise

        try:
            transport, connection = await first_success(
                attempt, addresses, NEXT_ADDRESS_S, _was_accepted, lambda late: late[0].abort()
            )
        except OSError as error:
            if moved.is_set():
                raise _Moved from error
            if refusal := self.tls_refusal(error, host, port):
                raise refusal from error
            raise
        keep_alive(transport)
        return connection

    def tls_refusal(
        self, error: BaseException | None, host: str, port: int
    ) -> AuthenticationFailed | None:
        """Return the error for a connection that TLS has refused; None for other failures."""
        if self.tls is None:
            return None
        from .tls import refusal_of

        return refusal_of(error, host, port)


PLAINTEXT: Final = Connector()


class _Moved(Exception):
    """The host has got other addresses while a connection to it was being opened."""


_ERRORS_OF_STRANGERS: Final = (AuthenticationFailed, WrongSecurityProtocol, WrongBroker)
"""At a remembered address, these do not stop the caller, because another host may have answered."""


async def _require_cluster(connection: Connection, cluster_id: str, timeout_ms: int) -> None:
    response = await connection.request(MetadataRequest(topics=[]), MetadataResponse, timeout_ms)
    if response.cluster_id != cluster_id:
        raise WrongBroker(f"the broker at {connection.address} is not in cluster {cluster_id}")


def _abort(connection: Connection | ControlConnection) -> None:
    if isinstance(connection, Connection):
        connection.abort("the attempt to connect has ended")
    else:
        connection.close()


def _extend_for_handshake(limit: asyncio.Timeout, round_trip_ms: int) -> None:
    if not limit.expired():
        now_s = asyncio.get_running_loop().time()
        limit.reschedule(now_s + HANDSHAKE_ROUND_TRIPS * round_trip_ms / 1000)


def _short_steps(timeout_s: float) -> Iterator[float]:
    """Divide a timeout into steps, so that a blocked turn of the event loop uses up only one.

    Connecting takes several turns, so a program whose turns take a second could never connect.
    """
    while timeout_s > 0:
        yield min(timeout_s, TIMEOUT_STEP_S)
        timeout_s -= TIMEOUT_STEP_S


def _protocol_name(*, has_tls: bool, has_sasl: bool) -> str:
    return ("SASL_" if has_sasl else "") + ("SSL" if has_tls else "PLAINTEXT")


def _was_accepted(error: BaseException) -> bool:
    """Return whether this error of a handshake came after the TCP connection was established."""
    is_of_tls = type(error).__module__ == "ssl"
    return is_of_tls or isinstance(error, (ConnectionResetError, BrokenPipeError, NetworkException))
