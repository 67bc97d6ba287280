"""The files of `--secure`, in the folder `security` of a data directory. Only the owner reads them.

    ca.pem              the certificate of the authority, which clients and nodes trust
    ca.key              its key; only where certificates are issued
    node.pem            the key and the certificate of this node
    cluster.secret      by which the nodes recognize each other
    first-user          NAME:PASSWORD of the first user, a super user
    client.properties   the settings of this user, for librdkafka and minikafka
    java.properties     the same for Java

Each file is replaced atomically. `ca.pem` is written last, so a folder that has it is complete.
"""

import logging
import os
import secrets
from collections.abc import Collection, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from ..config.options import ConfigError
from ..log.files import Files, StorageError
from ..runtime.process import WallClock
from . import certificates
from .client_settings import java_properties, librdkafka_properties

FIRST_USER: Final = "admin"
SECRET_BYTES: Final = 24
RENEWAL: Final = timedelta(days=90)
"""A certificate is replaced when it has less time left."""
LOCAL_HOSTS: Final = ("localhost", "127.0.0.1", "::1")

log = logging.getLogger("minikafka.security")


class SecurityDirectory:
    """One such folder. The methods raise ConfigError."""

    def __init__(self, path: Path, clock: WallClock | None = None) -> None:
        self.path = path = path.absolute()
        self.authority, self.authority_key = path / "ca.pem", path / "ca.key"
        self.keystore = path / "node.pem"
        self.cluster_secret = path / "cluster.secret"
        self.first_user = path / "first-user"
        self.client_properties = path / "client.properties"
        self.java_properties = path / "java.properties"
        self._clock = clock or WallClock()

    @property
    def is_complete(self) -> bool:
        """Whether `create` or `equip` has filled it."""
        return os.path.exists(self.authority)

    def create(self) -> None:
        """Create the authority, the cluster secret and the first user, unless they exist."""
        if self.is_complete:
            return
        if os.path.exists(self.keystore):
            log.warning(
                "%s is missing: creating a new authority, which all clients need", self.authority
            )
        for path, start in ((self.cluster_secret, ""), (self.first_user, f"{FIRST_USER}:")):
            if not os.path.exists(path):
                _write(path, f"{start}{secrets.token_hex(SECRET_BYTES)}\n".encode())
        authority = certificates.new_authority(self._now())
        _write(self.authority_key, authority.key)
        _write(self.authority, authority.certificate)

    def certify(self, hosts: Collection[str], further_hosts: Collection[str] = ()) -> None:
        """Replace the node's certificate if it lacks a host or ends soon.

        Without the authority's key it stays; it must then be valid for `hosts`.
        """
        if os.path.exists(self.authority_key):
            self._issue(self.keystore, [*hosts, *further_hosts])
            return
        step = f"run `minikafka certificate {' '.join(hosts)}` on the machine that has ca.key"
        if problem := self._problem(self.keystore, hosts, timedelta()):
            raise ConfigError(f"{self.keystore} {problem}: {step}, and copy the new files")
        if problem := self._problem(self.keystore, hosts, RENEWAL):
            log.warning("%s %s: %s, and copy the new files", self.keystore, problem, step)

    def equip(self, other: "SecurityDirectory", hosts: Collection[str]) -> None:
        """Give another node all that it needs, which excludes the key of the authority."""
        secret = _read(self.cluster_secret)
        if os.path.exists(other.cluster_secret) and _read(other.cluster_secret) != secret:
            raise ConfigError(f"{other.path} has the files of another cluster than {self.path}")
        self._issue(other.keystore, hosts)
        for path in (self.cluster_secret, self.first_user, self.authority):
            _write(other.path / path.name, _read(path))

    def write_settings(self, settings: Mapping[str, str]) -> None:
        """Write the files for clients, from settings with librdkafka's names."""
        _write(self.client_properties, librdkafka_properties(settings).encode())
        _write(self.java_properties, java_properties(settings).encode())

    def _issue(self, keystore: Path, hosts: Collection[str]) -> None:
        hosts = [*hosts, *LOCAL_HOSTS]
        if self._problem(keystore, hosts, RENEWAL):
            authority = certificates.Identity(_read(self.authority), _read(self.authority_key))
            try:
                node = certificates.issue(authority, hosts, self._now())
            except ValueError as error:
                raise ConfigError(
                    f"{self.path}: cannot issue a certificate: {error}; restore ca.pem and ca.key, "
                    "or remove ca.pem to create a new authority, which all nodes and clients need"
                ) from None
            _write(keystore, node.key + node.certificate)

    def _problem(self, keystore: Path, hosts: Collection[str], time_left: timedelta) -> str:
        """Return why a node's certificate needs to be replaced, or ""."""
        try:
            wanted = set(map(certificates.normal_host, hosts))
        except ValueError as error:
            raise ConfigError(str(error)) from None
        if not os.path.exists(keystore):
            return "is missing"
        found = certificates.validity(_read(keystore), _read(self.authority))
        if found is None:
            return f"has no certificate from the authority in {self.authority.name}"
        if not certificates.has_key(_read(keystore)):
            return "has a damaged key"
        wanted -= {each for each in wanted if f"*.{each.partition('.')[2]}" in found.hosts}
        if missing := wanted - found.hosts:
            return f"is not valid for {', '.join(sorted(missing))}"
        if not found.start <= self._now() <= found.end - time_left:
            return f"is valid only from {found.start.date()} to {found.end.date()}"
        return ""

    def _now(self) -> datetime:
        return datetime.fromtimestamp(self._clock.now_ms() / 1000, UTC)


def _read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError as error:
        raise ConfigError(f"cannot read {path}: {error.strerror}") from error


def _write(path: Path, content: bytes) -> None:
    """Leave a file with this content alone, so that a folder can be mounted read-only."""
    if os.path.exists(path) and _read(path) == content:
        return
    files = Files()
    try:
        files.make_directory(str(path.parent))
        files.write_atomically(str(path), content)
    except StorageError as error:
        raise ConfigError(str(error)) from error
