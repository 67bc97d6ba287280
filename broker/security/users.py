"""The users that SASL accepts, and the check of a password.

    the image              SCRAM credentials, for SCRAM and for PLAIN
    sasl.first.user.file   until the cluster has had a user, see `first_user.py`
    sasl.jaas.config       for PLAIN on one listener, see `listeners.py`
    the cluster secret     NODE_USER, and nothing else gives that name a credential

A name without a credential gets a made-up one, so that the exchange and the work are the same as
for a wrong password.

PLAIN needs PBKDF2, which takes milliseconds. It runs in one thread at a time, and the clients'
hosts take turns. A keyed hash of a correct password is kept with its credential, so that the next
connection needs no PBKDF2, and a new credential makes it useless.

The connections of a user end with its last credential. A new password ends none, because running
programs could not log in again.
"""

import asyncio
import hashlib
import hmac
import secrets
from collections.abc import Callable
from typing import TYPE_CHECKING, Final, Protocol
from weakref import WeakKeyDictionary, WeakValueDictionary

from ...hosting.text_files import pem
from ...hosting.text_files.placeholders import is_placeholder
from ...hosting.text_files.text_encoding import decode
from ...protocol.scram import HASHES, MIN_ITERATIONS, Credential, credential_of, salt_password
from ..config.broker import NODE_USER
from ..config.options import ConfigError, shown
from ..metadata.records import MetadataRecord, UserCredentialDeleted

if TYPE_CHECKING:
    from ..metadata.image import Image

SALT_BYTES: Final = 32
MAX_REMEMBERED: Final = 10_000
"""Number of credentials whose password is remembered."""

type Credentials = dict[str, dict[str, Credential]]
"""By user and mechanism."""


def read_first_user(path: str) -> Credentials:
    """Return the credentials of the user in a file, none without a path; raises ConfigError."""
    if not path:
        return {}
    name, password = read_name_and_password(path)
    return {name: _new_credentials(password)}


def read_name_and_password(path: str) -> tuple[str, str]:
    """Return the content of the first user's file; raises ConfigError."""
    try:
        text = decode(pem.read_file(path), path)
    except ValueError as error:
        raise ConfigError(f"option 'sasl.first.user.file': {error}") from None
    lines = [line for line in text.split("\n") if line.strip()]
    name, _, password = lines[0].partition(":") if len(lines) == 1 else ("", "", "")
    if not name or not password:
        raise ConfigError(f"option 'sasl.first.user.file': {path} must have one line NAME:PASSWORD")
    if name != name.strip() or password != password.strip():  # No client's file could have them.
        raise ConfigError(
            f"option 'sasl.first.user.file': {path} must have NAME:PASSWORD without white space "
            "around either"
        )
    if is_placeholder(password):
        raise ConfigError(
            f"option 'sasl.first.user.file': {path} has a placeholder: write the password itself"
        )
    if name == NODE_USER:
        raise ConfigError(f"option 'sasl.first.user.file': the name {name} is reserved for nodes")
    return name, password


def is_accepted(image: Image, user: str, password: str) -> bool:
    """Return whether the first user can log in with the password of its file."""
    return not image.has_had_users or any(
        _derive(mechanism, password, each.salt, each.iterations).stored_key == each.stored_key
        for mechanism, each in image.users.get(user, {}).items()
    )


def _new_credentials(password: str) -> dict[str, Credential]:
    salts = {mechanism: secrets.token_bytes(SALT_BYTES) for mechanism in HASHES}
    return {each: _derive(each, password, salts[each], MIN_ITERATIONS) for each in HASHES}


class Revocable(Protocol):
    """A connection that ends with its user."""

    def revoke(self, reason: str) -> None:
        """Serve no further request, and close the connection; the reason is for the log."""
        ...


class Users:
    """The users of the cluster, as one node knows them."""

    def __init__(
        self, image: Image, first: Credentials, decoy_key: bytes, node_password: str = ""
    ) -> None:
        """Made-up salts come from `decoy_key`, so that nodes with the same key agree on them."""
        self._image, self._first, self._decoy_key = image, first, decoy_key
        self._of_nodes = _new_credentials(node_password) if node_password else {}
        self._key = secrets.token_bytes(SALT_BYTES)
        self._remembered: dict[Credential, bytes] = {}
        self._hashing = asyncio.Lock()
        self._turns = WeakValueDictionary[str, asyncio.Lock]()
        self._connections = WeakKeyDictionary[Revocable, str]()

    def track(self, connection: Revocable, user: str) -> None:
        """Revoke a connection when the user is deleted; call this before checking a credential.

        Only the first call counts, because a re-authentication cannot change the user.
        """
        self._connections.setdefault(connection, user)

    def revoke_deleted(self, record: MetadataRecord) -> None:
        """Revoke the connections of a user if this record has deleted its last credential.

        The image cannot have a new user of that name yet: a later command is a later batch.
        """
        if isinstance(record, UserCredentialDeleted) and record.user not in self._image.users:
            for each in [each for each, user in self._connections.items() if user == record.user]:
                del self._connections[each]
                each.revoke(f"the user {shown(record.user)} was deleted")

    def credential(self, user: str, mechanism: str) -> Credential | None:
        """Return the user's current credential for a SCRAM mechanism."""
        if user == NODE_USER:
            return self._of_nodes.get(mechanism)
        if not self._image.has_had_users:
            return self._first.get(user, {}).get(mechanism)
        found = self._image.users.get(user, {}).get(mechanism)
        return found and Credential(
            found.salt, found.iterations, found.stored_key, found.server_key
        )

    def has_any(self, mechanism: str) -> bool:
        """Return whether some user has a credential for a SCRAM mechanism."""
        users = self._image.users if self._image.has_had_users else self._first
        return any(mechanism in each for each in users.values())

    def decoy(self, user: str, mechanism: str) -> Credential:
        """Return a credential that no password fits, with the same salt for the same name.

        Anyone can ask for the salt. So it also depends on a stored key: else a stranger could
        test guesses of the cluster secret against it.
        """
        first = next(iter(self._image.users.values()), None) or {}
        model = first.get(mechanism)
        stored = next((each.server_key for each in first.values()), self._key)
        size = len(model.salt) if model else SALT_BYTES
        seed = self._decoy_key + stored + f"{mechanism} {user}".encode()
        salt = hashlib.shake_256(seed).digest(size)
        key = hmac.digest(self._key, b"decoy", HASHES[mechanism])
        return Credential(salt, model.iterations if model else MIN_ITERATIONS, key, key)

    async def has_password(
        self, user: str, password: str, host: str, is_lost: Callable[[], bool]
    ) -> bool:
        """Return whether the password fits a credential of the user; False if the client left."""
        digest = hmac.digest(self._key, password.encode(), "sha256")
        if self._is_remembered(user, digest):
            return True
        async with self._turns.setdefault(host, asyncio.Lock()), self._hashing:
            if self._is_remembered(user, digest):
                return True
            for mechanism in () if is_lost() else HASHES:
                known = self.credential(user, mechanism) or self.decoy(user, mechanism)
                salting = (mechanism, password, known.salt, known.iterations)
                given = await asyncio.to_thread(_derive, *salting)
                if hmac.compare_digest(given.stored_key, known.stored_key):
                    self._remember(known, digest)
                    return True
        return False

    def _is_remembered(self, user: str, digest: bytes) -> bool:
        credentials = filter(None, (self.credential(user, mechanism) for mechanism in HASHES))
        return any(hmac.compare_digest(self._remembered.get(c, b""), digest) for c in credentials)

    def _remember(self, credential: Credential, digest: bytes) -> None:
        if len(self._remembered) >= MAX_REMEMBERED:
            del self._remembered[next(iter(self._remembered))]
        self._remembered[credential] = digest


def _derive(mechanism: str, password: str, salt: bytes, iterations: int) -> Credential:
    salted = salt_password(mechanism, password, salt, iterations)
    return credential_of(mechanism, salted, salt, iterations)
