"""What strangers send before they are authenticated, and the options that decide a principal."""

import warnings
from collections.abc import Iterator
from contextlib import suppress
from functools import cache

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.broker.metadata.image import Image
from minikafka.broker.security.authentication import Authentication, State
from minikafka.broker.security.listeners import MECHANISMS, listener_security
from minikafka.broker.security.principal_rules import PrincipalRules
from minikafka.broker.security.users import Users
from minikafka.broker.security.x509 import read_certificate
from minikafka.protocol.sasl import Refused, read_jaas

from ..support.subjects import SUBJECTS, certificate_of

_JAAS = "a.PlainLoginModule required user_bob=\"secret\" x='\\'' y=z;"
_SEPARATOR = b"\n"


class _NoUsers(Users):
    async def has_password(self, *_) -> bool:
        return False  # PBKDF2 would take all of the time.


class _Client:
    is_closing = False

    def __init__(self) -> None:
        self.principals: list[str] = []

    def accept(self, principal: str, *_, **__) -> None:
        self.principals.append(principal)

    def reject(self, reason: str) -> None:
        assert reason.isprintable()
        assert len(reason) < 1000


@cache
def _listener():
    options = {"sasl.enabled.mechanisms": ",".join(MECHANISMS), "sasl.jaas.config": _JAAS}
    return listener_security(BrokerConfig.parse(options), "SASL_PLAINTEXT")


def sasl(data: bytes) -> None:
    """Each line is a mechanism's name or a message. Only the correct password authenticates."""
    client = _Client()
    authentication = Authentication(_listener(), _NoUsers(Image(), {}, b"key"), client, "host")
    for line in data.split(_SEPARATOR):
        has_failed, accepted = authentication.state is State.FAILED, len(client.principals)
        with suppress(Refused, StopIteration):
            if line[:1].isupper():
                authentication.start(line.decode(errors="replace"), is_raw=False)
            else:
                authentication.answer(line).send(None)  # Without PBKDF2, it never waits.
        assert authentication.state is State.FAILED or not has_failed
        if len(client.principals) > accepted:
            assert client.principals[-1] == "User:bob"
            assert line in (b"\0bob\0secret", b"bob\0bob\0secret")


def certificates(data: bytes) -> None:
    """A certificate's facts, or ValueError."""
    with suppress(ValueError):
        assert "\0" not in read_certificate(data).subject


def security_options(data: bytes) -> None:
    """The options of JAAS or None; rules that give a name or None, or ConfigError."""
    text = data.decode(errors="replace")
    assert all(name in text for name in read_jaas(text) or ())
    with suppress(ConfigError), warnings.catch_warnings(action="ignore", category=FutureWarning):
        assert isinstance(PrincipalRules(text).user_of("CN=a,O=b"), str | None)


def sasl_seeds() -> Iterator[bytes]:
    yield b"PLAIN\n\0bob\0secret\nPLAIN\nbob\0bob\0secret\nPLAIN\n\0bob\0wrong"
    yield b"SCRAM-SHA-256\nn,a=bob,n=bob,r=abc,x=y\nc=biws,r=abc,p=AAAA"
    yield b"SCRAM-SHA-512\nn,,n=a=2Cb,r=abc\nc=biws,r=abc,x=y,p=AAA="


def certificate_seeds() -> Iterator[bytes]:
    yield from map(certificate_of, SUBJECTS.values())


def option_seeds() -> Iterator[bytes]:
    yield from (_JAAS.encode(), rb"RULE:^CN=(.*?),O=(\w)$/$1\/$2$9/L, RULE:a/b/U,DEFAULT")
