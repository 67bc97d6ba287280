"""Opens every outgoing connection, of clients and of nodes, and so holds their credentials.

    connect           to a broker: TCP ──> TLS ──> ApiVersions ──> SASL
    connect_control   to the control port of a node: TCP ──> TLS ──> SASL
    diagnose          finds out why a broker has closed a new connection

A client or a node has one Connector, and passes it to all its parts that connect. Sockets come from
`create_connection` of the running event loop, which the simulator and the test kit replace. The
modules for TLS and SASL are imported on use.
"""

import asyncio
import contextlib
from collections.abc import Callable, Iterator
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any, Final, TypeVar

from ..hosting.system.sockets import in_connection_order
from ..protocol.errors import KafkaError
from ..protocol.lazy_dataclass import dataclass
from .connection import SOFTWARE_NAME, Connection
from .control_connection import ControlConnection
from .errors import (
    AuthenticationFailed,
    CannotConnect,
    ClientCertificateRejected,
    HungUp,
    HungUpAfterTls,
    KafkaTimeout,
    NetworkException,
    WrongSecurityProtocol,
)
from .timeouts import wait_in_steps

if TYPE_CHECKING:
    from ssl import SSLContext

    from .login import Login

CONNECT_TIMEOUT_MS: Final = 4000
"""Timeout for each address of a host, because a network that drops packets returns no error."""
TLS_TIMEOUT_MS: Final = 6000
"""The additional time for the handshake of TLS."""
TIMEOUT_STEP_S: Final = 0.25
DIAGNOSIS_TIMEOUT_MS: Final = 10_000

P = TypeVar("P", bound=asyncio.BaseProtocol)


@dataclass(frozen=True, slots=True, repr=False)
class Connector:
    """Opens connections, with TLS and SASL if it has them; it belongs to no event loop."""

    tls: "SSLContext | None" = None
    login: "Login | None" = None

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
        self, host: str, port: int, *, client_id: str = SOFTWARE_NAME, timeout_ms: int = 10_000
    ) -> Connection:
        """Connect to a broker, negotiate versions and authenticate.

        Raises CannotConnect, KafkaTimeout, AuthenticationFailed or UnsupportedByCluster.
        """
        loop, address = asyncio.get_running_loop(), f"{host}:{port}"
        connection = Connection(loop, address, client_id)
        start_s, awaited = loop.time(), f"response from {address}"
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                await self._open(lambda: connection, host, port, timeout_ms)
                await connection.negotiate_versions(timeout_ms)
                if self.login is not None:
                    awaited = f"end of the authentication with {address}"
                    await connection.authenticate(self.login.authenticate, timeout_ms)
        except BaseException as error:
            connection.abort("the handshake failed")
            if isinstance(error, TimeoutError):
                waited_ms = int((loop.time() - start_s) * 1000)
                raise KafkaTimeout(f"no {awaited} within {waited_ms} ms") from error
            # UnicodeError and OverflowError: an invalid host name or port.
            kinds = (OSError, UnicodeError, OverflowError, NetworkException)
            if not isinstance(error, kinds) or isinstance(error, CannotConnect):
                raise
            if refusal := self.tls_refusal(connection.lost_with, host, port):
                raise refusal from error
            reason = getattr(error, "strerror", None) or str(error) or "it closed the connection"
            kind = HungUp if _was_accepted(error) else CannotConnect
            raise kind(f"cannot connect to {address}: {reason}") from error
        return connection

    async def connect_control(self, host: str, port: int, timeout_ms: int) -> ControlConnection:
        """Connect to a control port; raises AuthenticationFailed, or OSError as for a timeout."""
        async with asyncio.timeout(timeout_ms / 1000):
            connection = await self._open(ControlConnection, host, port, timeout_ms)
            try:
                if self.login is not None:
                    await self.login.authenticate_control(connection, f"{host}:{port}")
            except BaseException:
                connection.close()
                raise
            return connection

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
        other = Connector(None if has_tls else trusting_context())
        theirs = await Connector(self.tls)._protocol_of(host, port)
        theirs = theirs or await other._protocol_of(host, port)
        if theirs is None:
            if not await (self if has_tls else other)._has_tls(host, port):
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
        except (HungUp, AuthenticationFailed):
            return None
        try:
            offered = await mechanisms_of(connection, "", DIAGNOSIS_TIMEOUT_MS)
        finally:
            connection.abort("the diagnosis has ended")
        return _protocol_name(has_tls=self.tls is not None, has_sasl=offered is not None)

    async def _has_tls(self, host: str, port: int) -> bool:
        """Return whether the handshake of TLS succeeds, apart from the client's certificate."""
        try:
            (await Connector(self.tls).connect_control(host, port, DIAGNOSIS_TIMEOUT_MS)).close()
        except ClientCertificateRejected:
            pass
        except OSError:
            return False
        return True

    async def _open(self, protocol: Callable[[], P], host: str, port: int, timeout_ms: int) -> P:
        """Connect to the first address of the host that answers; raises the error of the last.

        Each address leaves at least half of the remaining time for the next ones.
        """
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + timeout_ms / 1000
        name = host.removesuffix(".")  # Only DNS takes a final dot (RFC 6066).
        tls: dict[str, Any] = {"ssl": self.tls, "server_hostname": name} if self.tls else {}
        limit_s = (CONNECT_TIMEOUT_MS + (TLS_TIMEOUT_MS if tls else 0)) / 1000

        async def attempt(address: str, timeout_s: float) -> P:
            try:
                connecting = loop.create_connection(protocol, address, port, **tls)
                return (await wait_in_steps(connecting, _short_steps(timeout_s)))[1]
            except OSError as error:
                if refusal := self.tls_refusal(error, host, port):
                    raise refusal from error
                raise

        *first, last = await _addresses_of(loop, host, port)
        for address in first:
            try:
                return await attempt(address, min(limit_s, (deadline_s - loop.time()) / 2))
            except OSError as error:
                if _was_accepted(error):
                    raise
        return await attempt(last, limit_s)

    def tls_refusal(
        self, error: BaseException | None, host: str, port: int
    ) -> AuthenticationFailed | None:
        """Return the error for a connection that TLS has refused; None for other failures."""
        if self.tls is None:
            return None
        from .tls import refusal_of

        return refusal_of(error, host, port)


PLAINTEXT: Final = Connector()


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


async def _addresses_of(loop: asyncio.AbstractEventLoop, host: str, port: int) -> list[str]:
    """Return the IP addresses of a host, in the order in which to try them."""
    try:
        ip_address(host)
    except ValueError:
        found = await loop.getaddrinfo(host, port)
        return in_connection_order(dict.fromkeys(_ip_of(each[4]) for each in found))
    return [host]


def _ip_of(address: tuple[Any, ...]) -> str:
    """Return the IP address; a link-local one of IPv6 has the scope of its network interface."""
    host, scope = address[0], address[3:]  # An IPv4 address has only host and port.
    return f"{host}%{scope[0]}" if any(scope) else host
