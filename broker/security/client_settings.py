"""The settings of a client for a SASL_SSL listener, in the spellings of the usual clients. PURE.

They start as a dictionary with librdkafka's names.
"""

import re
from collections.abc import Mapping
from typing import Final

MECHANISM: Final = "SCRAM-SHA-256"
_KEYWORDS: Final = {
    "bootstrap.servers": "bootstrap_servers",
    "security.protocol": "security_protocol",
    "ssl.ca.location": "ssl_cafile",
    "sasl.mechanism": "sasl_mechanism",
    "sasl.username": "sasl_plain_username",
    "sasl.password": "sasl_plain_password",
}
_MODULES: Final = "org.apache.kafka.common.security"


def client_settings(
    servers: str, authority: str, user: str, password: str, mechanism: str = MECHANISM
) -> dict[str, str]:
    """Return the settings; without the path of an `authority`, those of the system count."""
    values = servers, "SASL_SSL", authority, mechanism, user, password
    return {name: value for name, value in zip(_KEYWORDS, values, strict=True) if value}


def keywords(settings: Mapping[str, str]) -> dict[str, str]:
    """Return the keyword arguments for kafka-python, and for minikafka's clients."""
    return {_KEYWORDS[name]: value for name, value in settings.items()}


def librdkafka_properties(settings: Mapping[str, str]) -> str:
    """Return the text of a file; librdkafka's tools know no escapes."""
    return "".join(f"{name}={value}\n" for name, value in settings.items())


def java_properties(settings: Mapping[str, str]) -> str:
    """Return the text of a file for Java's clients and Kafka's tools, in ASCII."""
    left = dict(settings)
    if authority := left.pop("ssl.ca.location", ""):
        left |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": authority}
    user, password = (_quoted(left.pop(f"sasl.{name}")) for name in ("username", "password"))
    is_plain = left["sasl.mechanism"] == "PLAIN"
    module = "plain.PlainLoginModule" if is_plain else "scram.ScramLoginModule"
    left["sasl.jaas.config"] = f"{_MODULES}.{module} required username={user} password={password};"
    return "".join(f"{name}={_escaped(value)}\n" for name, value in left.items())


def _quoted(text: str) -> str:
    return '"' + re.sub(r'["\\]', r"\\\g<0>", text) + '"'


def _escaped(text: str) -> str:
    def escape(found: re.Match[str]) -> str:
        return "\\u" + found[0].encode("utf-16-be").hex(" ", 2).replace(" ", "\\u")

    return re.sub("[^ -~]", escape, text.replace("\\", "\\\\"))
