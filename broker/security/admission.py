"""What the connections of all listeners with TLS or SASL share. Imported only if there is one.

The number of unauthenticated connections is limited. At the limit, a new connection is not refused,
since strangers could then keep everybody out. Instead, the host with the most of them loses its
oldest.
"""

import secrets
from collections import Counter
from collections.abc import Container, Iterable
from typing import Final, Protocol

from ...protocol.api import ApiKey
from ...protocol.node_proof import ClusterSecret
from ...protocol.sasl import PLAIN
from ...protocol.scram import HASHES
from ..config.broker import BrokerConfig
from ..config.options import ConfigError
from ..controller.controller import Controller
from ..requests.exchange import Session
from .cluster_secret import node_password
from .first_user import FirstUser
from .listeners import ListenerSecurity, listener_security
from .users import Users, read_first_user

AUTHENTICATION_TIMEOUT_S: Final = 10.0
"""Time for the handshake of TLS and for SASL together."""
MAX_EARLY_REQUESTS: Final = 16
EARLY_READ_BYTES: Final = 4 << 10
EARLY_APIS: Final = (ApiKey.API_VERSIONS, ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE)
"""The only requests that pass before authentication."""
MAX_UNAUTHENTICATED: Final = 1000
READ_BYTES: Final = 64 << 10
"""The most encrypted bytes that one read from a socket takes."""


class Stranger(Protocol):
    """A connection that is not authenticated yet."""

    session: Session

    def fail(self, reason: str) -> None:
        """Close the connection; the reason is for the log."""
        ...


class Admission:
    """The security of the listeners, the users, and the connections that are not authenticated."""

    users: Users
    """Set by `open`."""

    def __init__(
        self,
        config: BrokerConfig,
        listeners: Iterable[str],
        max_sockets: int,
        secret: ClusterSecret | None,
    ) -> None:
        """Load the files of these listeners; raises ConfigError."""
        self.listeners = {name: listener_security(config, name) for name in listeners}
        self.buffer = memoryview(bytearray(READ_BYTES))
        self.successes = Counter[str]()
        self.failures = Counter[str]()
        self.node_password = node_password(secret) if secret else ""
        """The password of NODE_USER; empty without a cluster secret."""
        self._decoy_key = secret.derive("decoy salts") if secret else secrets.token_bytes(32)
        self._first_user = read_first_user(config.sasl_first_user_file)
        self._limit = min(MAX_UNAUTHENTICATED, max_sockets // 2)
        self._waiting: dict[str, dict[Stranger, None]] = {}
        """The unauthenticated connections of each host, the oldest first."""
        self._waiting_count = 0

    async def open(self, controller: Controller) -> None:
        """Take the users from the metadata; raises ConfigError if a SASL listener has none."""
        self.users = Users(controller.image, self._first_user, self._decoy_key, self.node_password)
        controller.listeners.append(lambda record, _: self.users.revoke_deleted(record))
        for listener in self.listeners.values():
            if listener.mechanisms and not self._has_users(listener):
                remedy = "set sasl.first.user.file to a file with NAME:PASSWORD"
                if controller.image.has_had_users:
                    remedy = "enable PLAIN, and name one in sasl.jaas.config"
                raise ConfigError(
                    f"listener {listener.name} has no user for "
                    f"{' or '.join(listener.mechanisms)}: {remedy}"
                )
        if self._first_user:
            await FirstUser(controller, self._first_user).store()

    def _has_users(self, listener: ListenerSecurity) -> bool:
        usable = HASHES if PLAIN in listener.mechanisms else listener.mechanisms
        return bool(listener.plain_users) or any(map(self.users.has_any, usable))

    def enter(self, connection: Stranger) -> None:
        """Count a new connection as unauthenticated."""
        if self._waiting_count >= self._limit:
            self.make_room()
        self._waiting.setdefault(connection.session.peer_host, {})[connection] = None
        self._waiting_count += 1

    def leave(self, connection: Stranger) -> None:
        """Stop counting a connection, because it is authenticated or closed."""
        host = connection.session.peer_host
        if connection in self._waiting.get(host, ()):
            del self._waiting[host][connection]
            self._waiting_count -= 1
            if not self._waiting[host]:
                del self._waiting[host]

    def make_room(self, spared: Container[object] = ()) -> bool:
        """Close an unauthenticated connection that is not `spared`; return whether there is one."""
        by_host = sorted(self._waiting.values(), key=len, reverse=True)
        oldest = next((each for of_host in by_host for each in of_host if each not in spared), None)
        if oldest is None:
            return False
        self.leave(oldest)
        oldest.fail("it is not authenticated yet, and a new connection needs its place")
        return True
