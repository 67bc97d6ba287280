"""The connections of this node to the same listener of other nodes, with its security.

TLS    checks the other node's host name, and shows this node's certificate if it is asked for
SASL   with a cluster secret, as NODE_USER; the control port has its own proof of the secret.
       Without one, as `username` of `sasl.jaas.config`, as in Kafka
"""

import asyncio
import contextlib
from collections.abc import Callable, Mapping
from typing import Final

from ...hosting.addresses import format_address
from ...protocol.control import NODE_ANSWERS, WhoVotes
from ...protocol.lazy_dataclass import dataclass
from ...protocol.sasl import PLAIN, read_jaas
from ...protocol.scram import HASHES
from ...transport.connection import SOFTWARE_NAME, BrokerIdentity, Connection
from ...transport.connector import DIAGNOSIS_TIMEOUT_MS, PLAINTEXT, Connector
from ...transport.control_connection import ControlConnection
from ...transport.errors import AuthenticationFailed, CannotConnect, WrongSecurityProtocol
from ...transport.login import Login
from ...transport.resolver import Resolver
from ..config.addresses import control_listener, inter_broker_listener
from ..config.broker import NODE_USER, BrokerConfig
from ..config.options import ConfigError
from .listeners import ListenerSecurity
from .problems import SecurityProblems

_NO_TLS: Final = "its control port does not use TLS: give every node the same listeners"


@dataclass(frozen=True, slots=True, repr=False, kw_only=True)
class NodeConnector(Connector):
    """Connects with the listener's newest certificates, and reports why that fails."""

    listener: ListenerSecurity
    problems: SecurityProblems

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
        """As `Connector.connect`."""
        connector, address = self._renewed(), format_address(host, port)
        try:
            connection = await connector.connect(
                host,
                port,
                client_id=client_id,
                timeout_ms=timeout_ms,
                per_round_trip=per_round_trip,
                expected=expected,
                strict=strict,
            )
        except (AuthenticationFailed, CannotConnect) as failure:
            error = await connector.diagnose(host, port, failure, timeout_ms)
            if isinstance(error, AuthenticationFailed | WrongSecurityProtocol):
                self.problems.cannot_authenticate(address, _in_terms_of_nodes(error))
            raise
        self.problems.has_authenticated(address)
        return connection

    async def connect_control(self, host: str, port: int, timeout_ms: int) -> ControlConnection:
        """As `Connector.connect_control`."""
        connector, address = self._renewed(), format_address(host, port)
        try:
            connection = await connector.connect_control(host, port, timeout_ms)
        except AuthenticationFailed as error:
            self.problems.cannot_authenticate(address, _in_terms_of_nodes(error))
            raise
        except ConnectionResetError:
            if connector.tls is not None and await _answers_plaintext(host, port):
                self.problems.cannot_authenticate(address, _NO_TLS)
            raise
        self.problems.has_authenticated(address)
        return connection

    def _renewed(self) -> Connector:
        keystore = self.listener.keystore
        return Connector(keystore and keystore.client_context(), self.login, self.resolver)


def node_connectors(
    config: BrokerConfig,
    listeners: Mapping[str, ListenerSecurity],
    password: str,
    problems: SecurityProblems,
) -> tuple[Connector, Connector]:
    """Return the connectors for other brokers and for their control ports; raises ConfigError.

    `listeners` are those with TLS or SASL. `password` is that of NODE_USER; empty without a secret.
    """
    resolver = Resolver()

    def connector(name: str, login_of: Callable[[ListenerSecurity], Login | None]) -> Connector:
        listener = listeners.get(name)
        if listener is None:
            return Connector(resolver=resolver)
        tls = listener.keystore and listener.keystore.client_context()
        login = login_of(listener) if listener.mechanisms else None
        return NodeConnector(tls, login, resolver, listener=listener, problems=problems)

    def broker_login(listener: ListenerSecurity) -> Login | None:
        if password:
            mechanism = next((each for each in HASHES if each in listener.mechanisms), PLAIN)
            return Login(mechanism, NODE_USER, password)
        mechanism = config.sasl_mechanism_inter_broker_protocol or listener.mechanisms[0]
        return _jaas_login(config, listener, mechanism)

    def control_login(listener: ListenerSecurity) -> Login | None:
        # The credentials of SCRAM are in the metadata, which the nodes have yet to agree on.
        return None if password else _jaas_login(config, listener, PLAIN)

    return (
        connector(inter_broker_listener(config), broker_login),
        connector(control_listener(config), control_login),
    )


def _jaas_login(config: BrokerConfig, listener: ListenerSecurity, mechanism: str) -> Login | None:
    """Return the user of the JAAS option; a node without other nodes need not have one."""
    options = read_jaas(config.of_listener(listener.name, mechanism).sasl_jaas_config.text) or {}
    user, password = options.get("username"), options.get("password")
    if user and password and mechanism in listener.mechanisms:
        return Login(mechanism, user, password)
    if not config.needs_other_nodes:
        return None
    raise ConfigError(
        f"this node cannot authenticate to listener {listener.name} of other nodes: add "
        f"--cluster-secret-file FILE with the same secret on every node, or enable {mechanism} "
        "and set username and password in sasl.jaas.config"
    )


def _in_terms_of_nodes(error: Exception) -> str:
    """Return the message of a client's error with the options of a node."""
    text = str(error).replace("ssl_cafile (ssl.ca.location)", "ssl.truststore.location")
    if NODE_USER in text:
        return "it does not have the same secret in --cluster-secret-file"
    return text.replace("security_protocol (security.protocol)", "the inter-broker listener")


async def _answers_plaintext(host: str, port: int) -> bool:
    """Return whether a control port that has broken off a handshake of TLS works without TLS."""
    with contextlib.suppress(OSError):
        async with asyncio.timeout(DIAGNOSIS_TIMEOUT_MS / 1000):
            connection = await PLAINTEXT.connect_control(host, port, DIAGNOSIS_TIMEOUT_MS)
            await connection.exchange(WhoVotes(), "", NODE_ANSWERS)
            connection.close()
            return True
    return False
