"""The files of `--secure`, in the folder `security` of a data directory. Only the owner reads them.

    ca.pem              the authority that clients and nodes trust; two while it is replaced
    ca.key              the key of one of them; only where certificates are issued
    node.pem            the key and the certificate of this node
    cluster.secret      by which the nodes recognize each other
    first-user          NAME:PASSWORD of the first user, a super user
    client.properties   the settings of this user, for librdkafka and minikafka
    java.properties     the same for Java

Each file is replaced atomically. `ca.pem` is written last, so a folder that has it is complete.

A clock that is outside the period of a certificate may be wrong. So the replacement covers both the
old period and the present, and a clock that is before the start of the authority replaces nothing.
"""

import logging
import os
import secrets
from collections.abc import Collection, Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from ...hosting.shell_command import shell_command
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

    def add_authority(self) -> None:
        """Create another authority, which signs from now on; the old ones stay trusted."""
        _read(self.authority_key)  # A node without the key must not start an authority of its own.
        if not (trusted := certificates.authorities_in(_read(self.authority))):
            raise ConfigError(f"{self.authority} is damaged: restore it")
        authority = certificates.new_authority(self._now())
        _write(self.authority, b"".join([*trusted, authority.certificate]))
        _write(self.authority_key, authority.key)

    def prune_authorities(self) -> int:
        """Trust only the authority that signs; return how many others there were."""
        count = len(certificates.authorities_in(_read(self.authority)))
        _write(self.authority, self._signer().certificate)
        return count - 1

    def certify(self, hosts: Collection[str], further_hosts: Collection[str] = ()) -> None:
        """Replace the node's certificate if it lacks a host or ends soon.

        Without the key of its authority or of a newer one, it stays; it must then have `hosts`.
        """
        defect = self._defect(self.keystore, hosts)
        if os.path.exists(self.authority_key) and (defect or self._has_current_key()):
            self._issue(self.keystore, [*hosts, *further_hosts])
            return
        step = self.advice(hosts)
        if defect:
            raise ConfigError(f"{self.keystore} {defect}: {step}")
        if (found := self.validity(self.keystore)) and self._is_due(found):
            dates = found.start.date(), found.end.date(), self._now().date()
            message = "%s is valid from %s to %s, and today is %s: correct the clock, or %s"
            log.warning(message, self.keystore, *dates, step)

    def advice(self, hosts: Collection[str]) -> str:
        """Say how this node gets its files from the cluster's authority."""
        # Without --authority, the command could create a second one, which no other node trusts.
        options = "--authority", "AUTHORITY", "--to", "DIR"
        return (
            f"run `{shell_command('minikafka certificate', *hosts, options=options)}`, and "
            f"copy the files in DIR to {self.path}. AUTHORITY is the directory with the cluster's "
            "ca.key; only for a new cluster, choose a new directory"
        )

    def equip(
        self, other: SecurityDirectory, hosts: Collection[str], *, renew: bool = False
    ) -> bool:
        """Give another node all that it needs, which excludes the key of the authority.

        Returns whether its certificate is new. Without `renew`, a good one is kept.
        """
        secret = _read(self.cluster_secret)
        if os.path.exists(other.cluster_secret) and _read(other.cluster_secret) != secret:
            raise ConfigError(f"{other.path} has the files of another cluster than {self.path}")
        is_new = self._issue(other.keystore, hosts, renew=renew)
        for path in (self.cluster_secret, self.first_user, self.authority):
            _write(other.path / path.name, _read(path))
        return is_new

    def validity(self, keystore: Path) -> certificates.Validity | None:
        """Describe a node's certificate; None unless an authority of this folder has signed it."""
        if not os.path.exists(keystore):
            return None
        return certificates.validity(_read(keystore), _read(self.authority))

    def write_settings(self, settings: Mapping[str, str]) -> None:
        """Write the files for clients, from settings with librdkafka's names."""
        _write(self.client_properties, librdkafka_properties(settings).encode())
        _write(self.java_properties, java_properties(settings).encode())

    def write_first_user(self, name: str, password: str) -> None:
        """Replace the file from which a node makes the settings for clients."""
        _write(self.first_user, f"{name}:{password}\n".encode())

    def _issue(self, keystore: Path, hosts: Collection[str], *, renew: bool = False) -> bool:
        """Replace a certificate if that is necessary; return whether it was."""
        hosts, now, old = [*hosts, *LOCAL_HOSTS], self._now(), self.validity(keystore)
        is_needed = renew or bool(self._defect(keystore, hosts))
        if not is_needed and not (old and self._is_due(old)):
            return False
        authority = self._signer()
        first, last = certificates.period(authority.certificate)
        if not first <= now <= last:
            log.warning(
                "the authority in %s is valid from %s to %s, but today is %s: correct the clock, "
                "or replace the authority with `minikafka authority add`",
                *(self.authority, first.date(), last.date(), now.date()),
            )
            if not is_needed:
                return False
        start, end = now - certificates.CLOCK_SKEW, now + certificates.NODE_LIFETIME
        if old and not old.start <= now <= old.end:
            start, end = min(start, old.start), max(end, old.end)
        node = certificates.issue(authority, hosts, start, end)
        _write(keystore, node.key + node.certificate)
        return True

    def _signer(self) -> certificates.Identity:
        key, trusted = _read(self.authority_key), _read(self.authority)
        try:
            return certificates.authority_of(key, trusted)
        except ValueError as error:
            raise ConfigError(
                f"{self.path}: cannot issue a certificate: {error}; restore ca.pem and ca.key, "
                "or remove ca.pem to create a new authority, which all nodes and clients need"
            ) from None

    def _has_current_key(self) -> bool:
        """Return whether ca.key is that of the node's authority, or of a newer one."""
        by_age = certificates.authorities_in(_read(self.authority))
        with suppress(ConfigError):
            if own := self.validity(self.keystore):
                return by_age.index(self._signer().certificate) >= by_age.index(own.issuer)
        return False

    def _defect(self, keystore: Path, hosts: Collection[str]) -> str:
        """Return why a node cannot use a certificate, whatever the date, or ""."""
        try:
            wanted = set(map(certificates.normal_host, hosts))
        except ValueError as error:
            raise ConfigError(str(error)) from None
        if not os.path.exists(keystore):
            return "is missing"
        found = self.validity(keystore)
        if found is None:
            return f"has no certificate from an authority in {self.authority.name}"
        if not certificates.has_key(_read(keystore)):
            return "has a damaged key"
        wanted -= {each for each in wanted if f"*.{each.partition('.')[2]}" in found.hosts}
        if missing := wanted - found.hosts:
            return f"is not valid for {', '.join(sorted(missing))}"
        return ""

    def _is_due(self, certificate: certificates.Validity) -> bool:
        return not certificate.start <= self._now() <= certificate.end - RENEWAL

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
    except (StorageError, OSError) as error:
        raise ConfigError(str(error)) from error
