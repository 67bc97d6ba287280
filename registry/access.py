"""Checks the user of a request (HTTP Basic, RFC 7617) with the cluster.

The registry has no users and no ACLs of its own. It logs in to the cluster with the user's
password, and asks what this user may do with the topic `_schemas` (KIP-430): READ allows look-ups,
and WRITE allows changes.
"""

import asyncio
import hmac
import secrets
from base64 import b64decode
from collections.abc import Callable
from typing import Final, NamedTuple

from ..client.errors import KafkaError, WrongCredentials
from ..client.network.network import Network
from ..protocol.acls import AclOperation
from ..protocol.errors import ErrorCode
from ..transport.connector import Connector
from ..transport.login import Login
from .errors import Code, RegistryError
from .topic import TOPIC, describe

CACHE_S: Final = 10.0
"""A changed password or ACL takes effect after this time at the latest."""
RECENT_S: Final = 3600.0
"""While the cluster is down, a login from this time before the outage still allows look-ups."""
MAX_CACHED: Final = 1000
MAX_LOGINS: Final = 8
"""The logins at the same time."""


class _Permissions(NamedTuple):
    operations: int
    """One bit for each AclOperation."""
    end_s: float


class Access:
    """Checks credentials with one cluster."""

    def __init__(
        self, own: Connector, mechanism: str, connect: Callable[[Connector], Network]
    ) -> None:
        """Users log in with the mechanism and the TLS settings of the registry's own connector."""
        self._own, self._mechanism, self._connect = own, mechanism, connect
        self._cache: dict[bytes, _Permissions] = {}
        """By a keyed digest of the credentials, so that no password stays in memory."""
        self._key = secrets.token_bytes()
        self._logins = asyncio.Semaphore(MAX_LOGINS)

    async def check(self, authorization: str | None, *, is_write: bool) -> None:
        """Raise RegistryError unless the user in this header may read, or write."""
        user, password = _credentials(authorization or "")
        operation = AclOperation.WRITE if is_write else AclOperation.READ
        if not await self._operations(user, password) >> AclOperation.code_of(operation) & 1:
            message = f"User {user} lacks the permission {operation.name} on topic {TOPIC}"
            raise RegistryError(Code.FORBIDDEN, message)

    def was_reader(self, authorization: str | None, at_s: float) -> bool:
        """Return whether the last login allowed reading, and was recent at this loop time."""
        found = self._cache.get(self._digest(*_credentials(authorization or "")))
        if found is None or found.end_s + RECENT_S < at_s:
            return False
        return bool(found.operations >> AclOperation.code_of(AclOperation.READ) & 1)

    def _digest(self, user: str, password: str) -> bytes:
        return hmac.digest(self._key, f"{user}:{password}".encode(), "sha256")

    async def _operations(self, user: str, password: str) -> int:
        digest, now_s = self._digest(user, password), asyncio.get_running_loop().time()
        found = self._cache.get(digest)
        if found is None or found.end_s <= now_s:
            async with self._logins:
                found = _Permissions(await self._ask(user, password), now_s + CACHE_S)
            self._cache[digest] = found
            if len(self._cache) > MAX_CACHED:
                del self._cache[min(self._cache, key=lambda each: self._cache[each].end_s)]
        return found.operations

    async def _ask(self, user: str, password: str) -> int:
        login = Login(self._mechanism, user, password)
        network = self._connect(Connector(self._own.tls, login, self._own.resolver))
        try:
            await network.start()
            (topic,) = (await describe(network)).topics
        except WrongCredentials as error:
            self._cache.pop(self._digest(user, password), None)
            raise RegistryError(Code.UNAUTHORIZED, "The user or the password is wrong") from error
        except KafkaError as error:
            raise RegistryError(Code.STORE_ERROR, f"Cannot check the password: {error}") from error
        finally:
            await network.close()
        is_denied = topic.error_code == int(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        return 0 if is_denied else max(topic.topic_authorized_operations, 0)


def _credentials(authorization: str) -> tuple[str, str]:
    scheme, _, encoded = authorization.partition(" ")
    try:
        user, _, password = b64decode(encoded.strip(), validate=True).decode().partition(":")
    except ValueError:
        user = password = ""
    if scheme.lower() != "basic" or not user or not password or "\0" in user + password:
        message = "Send the name and the password of a user of the cluster, with HTTP Basic"
        raise RegistryError(Code.UNAUTHORIZED, message)
    return user, password
