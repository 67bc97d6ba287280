"""The variables with which Kafka's image names files for TLS and SASL, as properties.

    KAFKA_SSL_KEYSTORE_FILENAME, ..._TRUSTSTORE_FILENAME   a store in /etc/kafka/secrets
    KAFKA_SSL_KEY_CREDENTIALS, ..._KEYSTORE_..., ..._TRUSTSTORE_...   a file there with a password
    KAFKA_OPTS=-Djava.security.auth.login.config=FILE      Java's JAAS file

As in that image, the files count only if a listener needs them. A listener takes the section
`NAME.KafkaServer` of the JAAS file, else `KafkaServer`, unless a property has its own JAAS config.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from ...broker.config.broker import SECURITY_PROTOCOLS, BrokerConfig, split_list
from ...broker.config.options import ConfigError
from ...hosting.text_files.placeholders import resolve
from ...hosting.text_files.text_encoding import decode
from ...protocol.sasl import JAAS_STRING, without_comments

SECRETS: Final = "etc/kafka/secrets"
SERVER_SECTION: Final = "KafkaServer"
MECHANISMS_OF_MODULES: Final = {
    "org.apache.kafka.common.security.plain.PlainLoginModule": ("plain",),
    "org.apache.kafka.common.security.scram.ScramLoginModule": ("scram-sha-256", "scram-sha-512"),
}
_JAAS_FILE: Final = r"""-Djava\.security\.auth\.login\.config==?["']?(?:file:)?([^\s"']+)"""
_ASKS_FOR_SECURITY: Final = r".*\b(ssl\.keystore\..*|sasl\.(jaas\.config|enabled\.mechanisms))"
_ENTRY: Final = rf"""(?:{JAAS_STRING}|[^;{{}}"'])++;"""
_SECTION: Final = rf"\s*([\w.-]+)\s*\{{((?:{_ENTRY})*+)\s*\}}\s*;?\s*"


def with_secrets(properties: Mapping[str, str], java_options: str, root: Path) -> dict[str, str]:
    """Add the content of the files; raises ConfigError, also if a listener is open by mistake."""
    jaas_file = [None, *re.findall(_JAAS_FILE, java_options)][-1]
    protocols = _protocols(properties)
    if jaas_file or any(v and re.fullmatch(_ASKS_FOR_SECURITY, n) for n, v in properties.items()):
        _refuse_unstated(protocols)
    result = dict(properties)
    if any(each.endswith("SSL") for each in protocols.values()):
        stores = dict(_stores(result, root / SECRETS))
        result |= stores
    sasl = [name for name, protocol in protocols.items() if protocol.startswith("SASL")]
    for name, entry in properties.items():
        if sasl and name.endswith("sasl.jaas.config") and entry.strip():
            _mechanisms_of(_resolved(name, properties), name)
    if jaas_file and sasl:
        result |= dict(_jaas_configs(result, sasl, Path(jaas_file)))
    return result


def _resolved(name: str, properties: Mapping[str, str]) -> str:
    try:
        return resolve(name, properties)
    except ValueError as error:
        raise ConfigError(str(error)) from None


def _protocols(properties: Mapping[str, str]) -> dict[str, str]:
    """Return the protocol of each listener; "" if the properties do not say it."""
    entries = split_list(properties.get("listener.security.protocol.map", "").upper())
    known = {name.strip(): value.strip() for name, _, value in (e.partition(":") for e in entries)}
    known = {each: each for each in SECURITY_PROTOCOLS} | known
    for name in split_list(properties.get("controller.listener.names", "").upper()):
        known.setdefault(name, "PLAINTEXT")  # as in Kafka
    listeners = properties.get("listeners") or properties.get("advertised.listeners", "")
    names = (each.partition(":")[0] for each in split_list(listeners.upper()))
    return {name: known.get(name, "") for name in names}


def _refuse_unstated(protocols: Mapping[str, str]) -> None:
    if not protocols:
        raise ConfigError(
            "there are variables for TLS or SASL, but the default listener has neither: set "
            "KAFKA_ADVERTISED_LISTENERS, for example to SASL_SSL://localhost:9092"
        )
    if unstated := [name for name, protocol in protocols.items() if not protocol]:
        raise ConfigError(
            f"there are variables for TLS or SASL, but listener {unstated[0]} has no protocol: add "
            "it to KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"
        )


def _stores(left: dict[str, str], secrets: Path) -> Iterator[tuple[str, str]]:
    """Remove the properties that name files, and yield those of Kafka."""
    for store in ("keystore", "truststore"):
        if name := left.pop(f"ssl.{store}.filename", ""):
            yield f"ssl.{store}.location", f"{secrets}/{name}"
    for kind in ("key", "keystore", "truststore"):
        if name := left.pop(f"ssl.{kind}.credentials", ""):
            text = _read(Path(f"{secrets}/{name}"), f"KAFKA_SSL_{kind.upper()}_CREDENTIALS")
            yield f"ssl.{kind}.password", text.strip("\n")


def _jaas_configs(
    properties: Mapping[str, str], listeners: list[str], file: Path
) -> Iterator[tuple[str, str]]:
    """Yield the JAAS config of each listener and mechanism, unless the properties have one."""
    sections = read_jaas_file(_read(file, "KAFKA_OPTS"), file)
    given = {name: text for name, text in properties.items() if name.endswith("sasl.jaas.config")}
    config = BrokerConfig.parse(given)
    for listener in map(str.lower, listeners):
        own = sections.get(f"{listener}.{SERVER_SECTION}")
        for entry in own or sections.get(SERVER_SECTION, ()):
            for mechanism in _mechanisms_of(entry, str(file)):
                if not config.of_listener(listener, mechanism).sasl_jaas_config.text:
                    yield f"listener.name.{listener}.{mechanism}.sasl.jaas.config", entry


def _mechanisms_of(entry: str, source: str) -> tuple[str, ...]:
    """Raises ConfigError for another login module, whose checks of users would be left out."""
    module = next(iter(without_comments(entry).split()), "")
    if module not in MECHANISMS_OF_MODULES:
        raise ConfigError(
            f"{source} has a login module that is not supported: use only "
            + " and ".join(MECHANISMS_OF_MODULES)
        )
    return MECHANISMS_OF_MODULES[module]


def read_jaas_file(text: str, file: Path) -> dict[str, list[str]]:
    """Return the entries of each section; raises ConfigError, which never quotes the file."""
    text = without_comments(text)
    if not re.fullmatch(f"(?:{_SECTION})+", text):
        raise ConfigError(
            f'{file} must look like: {SERVER_SECTION} {{ MODULE required user_NAME="PASSWORD"; }};'
        )
    return {
        name: [entry.strip() for entry in re.findall(_ENTRY, entries)]
        for name, entries in re.findall(_SECTION, text)
    }


def _read(path: Path, variable: str) -> str:
    """The message has no path: people put the password itself into the variable by mistake."""
    file = f"the file that {variable} names"
    try:
        return decode(path.read_bytes(), file)
    except OSError as error:
        raise ConfigError(f"cannot read {file}: {error.strerror}") from None
    except ValueError as error:
        raise ConfigError(str(error)) from None
