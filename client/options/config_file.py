"""Reads a properties file for a client of Java or librdkafka, as providers hand it out.

Only the address of the cluster, the settings for TLS and SASL, and group.protocol count. Such files
often configure a schema registry, a producer or a consumer too, so other properties are ignored.
"""

import os
import re
from collections.abc import Mapping
from typing import Final, Literal

from ...hosting.text_files.placeholders import MAX_FILE_BYTES, resolve
from ...hosting.text_files.properties import read_properties
from ...hosting.text_files.text_encoding import decode
from .security_options import is_security_name

VARIABLE: Final = "MINIKAFKA_CLIENT_CONFIG"
BOOTSTRAP_VARIABLE: Final = "MINIKAFKA_BOOTSTRAP"
"""It takes precedence over the servers in the file."""
DEFAULT_SERVERS: Final = "127.0.0.1:9092"
SERVERS_NAMES: Final = ("bootstrap.servers", "metadata.broker.list")
GROUP_PROTOCOL: Final = "group.protocol"
_NAME: Final = r"[a-z]+(\.\w+)+|acks|retries"
_ONLY_OF_LIBRDKAFKA: Final = (
    r"(?m)^[ \t]*(sasl\.password|ssl\.(ca|key)\.location|ssl\.key\.pem)[ \t]*="
)
_WITHOUT_ESCAPES: Final = (
    r"(?m)^[ \t]*(sasl\.username|sasl\.password|ssl\.key\.password|ssl\.\w+\.location)[ \t]*=(.*)"
)


def read_client_config(path: str | os.PathLike[str] | None = None) -> dict[str, str]:
    """Return the address and the settings for TLS and SASL in a file, for `from_config`.

    The file has the same format as for the commands' option --client-config. The default path is in
    the variable MINIKAFKA_CLIENT_CONFIG. Placeholders such as ${env:NAME} are replaced (KIP-421).
    """
    if path is None and not (path := os.environ.get(VARIABLE)):
        raise ValueError(f"there is no client config: pass its path, or set {VARIABLE}")
    settings = read_settings(os.fspath(path))
    settings.pop(GROUP_PROTOCOL, None)  # Only consumers take it.
    return settings


def read_settings(path: str) -> dict[str, str]:
    """Return the properties that count; raises ValueError."""
    properties = _read_properties(path)
    if properties and not any(re.fullmatch(_NAME, name) for name in properties):
        example = "security.protocol=SASL_SSL"
        raise ValueError(f"{path} is not a properties file, with lines such as {example}")
    names = (*SERVERS_NAMES, GROUP_PROTOCOL)
    try:
        settings = {
            name: resolve(name, properties).strip()
            for name in properties
            if name in names or is_security_name(name)
        }
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from None
    for name, value in settings.items():
        if name.endswith(".location"):
            settings[name] = _locate(value, path)
    return settings


def servers_in(settings: Mapping[str, str]) -> str:
    """Return the bootstrap servers; "" if the file names none."""
    return next(filter(None, map(settings.get, SERVERS_NAMES)), "")


def group_protocol_in(settings: Mapping[str, str]) -> Literal["classic", "consumer"]:
    """Return the property group.protocol; raises ValueError for an unknown one."""
    name = settings.get(GROUP_PROTOCOL, "classic").lower()
    if name != "classic" and name != "consumer":
        raise ValueError(
            f"the client config has group.protocol={name}: set it to classic or consumer"
        )
    return name


def _read_properties(path: str) -> dict[str, str]:
    if "=" in path and not os.path.lexists(path):
        raise ValueError("expected the path of a file, not properties")  # They may be secret.
    try:
        with open(path, "rb") as file:
            text = decode(file.read(MAX_FILE_BYTES), path)
    except OSError as error:
        raise ValueError(f"cannot read {path!r}: {error.strerror}") from error
    if not re.search(_ONLY_OF_LIBRDKAFKA, text):
        return read_properties(text)
    # For librdkafka, a backslash is a character like any other, also at the end of a line.
    literal = dict(re.findall(_WITHOUT_ESCAPES, text))
    return read_properties(re.sub(_WITHOUT_ESCAPES, "", text)) | literal


def _locate(location: str, config_path: str) -> str:
    """Return a path as it is, unless the file exists only relative to the properties file."""
    beside = os.path.join(os.path.dirname(config_path), location)
    is_beside = location and not os.path.exists(location) and os.path.exists(beside)
    return beside if is_beside else location
