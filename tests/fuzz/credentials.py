"""Files with settings and passwords. Files and variables are stand-ins: no real one is read."""

import posixpath
import warnings
from collections.abc import Iterator
from contextlib import suppress
from io import BytesIO
from types import SimpleNamespace
from unittest.mock import patch

from minikafka.broker.config.options import ConfigError
from minikafka.broker.security.users import read_name_and_password
from minikafka.client.options import config_file
from minikafka.hosting.text_files import pem, placeholders
from minikafka.hosting.text_files.text_encoding import decode
from minikafka.protocol.node_proof import ClusterSecret

_SECRET = "s3cret"
_FILES = {"secrets": f"ops={_SECRET}\r\n".encode("utf-16"), "run/ops": f"{_SECRET}\n".encode()}
_OS = SimpleNamespace(
    environ={"SECRET": _SECRET},
    path=SimpleNamespace(join=posixpath.join, dirname=posixpath.dirname, exists=_FILES.get),
)


def client_configs(data: bytes) -> None:
    """Settings with their placeholders replaced, or a ValueError that quotes no secret."""
    files = _FILES | {"client": data}

    def read(path: str, _) -> str:
        if path not in files:
            raise ValueError(f"cannot read {path}")
        return decode(files[path], path)

    message = ""
    with (
        patch.multiple(config_file, os=_OS, open=lambda *_: BytesIO(data), create=True),
        patch.multiple(placeholders, os=_OS, _read=read),
        warnings.catch_warnings(action="ignore"),  # `re` warns of some expressions.
    ):
        try:
            config_file.read_settings("client")
        except ValueError as error:
            message = str(error)
    assert _SECRET not in message


def password_files(data: bytes) -> None:
    """The first user's name and password, or ConfigError; a cluster secret, or ValueError."""
    with patch.object(pem, "read_file", lambda _: data), suppress(ConfigError):
        for text in read_name_and_password("first-user"):
            assert text.encode()
            assert text == text.strip()
            assert not {"\0", "\r", "\n"} & set(text)
    with suppress(ValueError):
        assert ClusterSecret(data).derive("a purpose")


def config_seeds() -> Iterator[bytes]:
    for text in (
        "# Java\nbootstrap.servers : a:1,\\\n  b:2\nssl.key.password=\\u00e9\\t${env:SECRET}",
        "sasl.password=${file:secrets:ops}\r\nsasl.username=a\\\r\nssl.ca.location=secrets",
        'sasl.jaas.config=a.Module required password="${directory:run:ops}${file:client:a}";\na=b',
        "config.providers.v.class=EnvVarConfigProvider\nssl.key.password=${v:SECRET}\n"
        "config.providers.v.param.allowlist.pattern=(S|T)[A-Z]{1,9}",
    ):
        yield text.encode()
    yield "security.protocol=${env:SECRET}".encode("utf-16")


def password_seeds() -> Iterator[bytes]:
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-16-be"):
        yield "admin:a long pässword: with a colon and spaces\r\n\r\n".encode(encoding)
