"""Certificates for tests, all from one authority."""

import functools
import ssl
from datetime import UTC, datetime

import trustme
from cryptography.hazmat.primitives import serialization

from minikafka.broker.runtime.process import WallClock

HOST = "127.0.0.1"


@functools.cache
def authority() -> trustme.CA:
    """The authority that servers and clients trust."""
    return trustme.CA()


def authority_pem() -> str:
    return authority().cert_pem.bytes().decode()


def identity(name: str = HOST, *, password: str | None = None, issuer=None, expired=False):
    """Return a new certificate and its key, in PEM."""
    end = {"not_after": datetime(2020, 1, 1, tzinfo=UTC)} if expired else {}
    leaf = (issuer or authority()).issue_cert(name, **end)
    key = serialization.load_pem_private_key(leaf.private_key_pem.bytes(), None)
    encryption = serialization.NoEncryption()
    if password is not None:
        encryption = serialization.BestAvailableEncryption(password.encode())
    pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption
    )
    return leaf.cert_chain_pems[0].bytes().decode(), pem.decode()


def server_context(name: str = HOST, *, needs_client=False, **certificate) -> ssl.SSLContext:
    """Return the context of a server with a new certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with trustme.Blob("".join(identity(name, **certificate)).encode()).tempfile() as path:
        context.load_cert_chain(path)
    if needs_client:
        authority().configure_trust(context)
        context.verify_mode = ssl.CERT_REQUIRED
    return context


class Later(WallClock):
    def __init__(self, days: int) -> None:
        self.days = days

    def now_ms(self) -> int:
        return super().now_ms() + self.days * 86_400_000
