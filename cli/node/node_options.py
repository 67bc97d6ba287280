"""The sources of a node's options, and their precedence.

    command line  >  environment  >  file  >  default

    --flush os, -c log.segment.bytes=1048576
    MINIKAFKA_LOG_SEGMENT_BYTES=1048576
    log.segment.bytes = 1048576            in the TOML file of --config; [log] segment.bytes = ...
                                           and ["log.segment.bytes"] are the same key
    log.segment.bytes=1048576              in a file whose name ends with .properties: Kafka's
                                           properties, see kafka_properties.py

All sources use Kafka's names and give values as text; broker/config/broker.py declares the types,
ranges and meanings. The error for a wrong name or value names its source. A value may have
placeholders such as ${env:NAME}, see hosting/text_files/placeholders.py.
"""

import logging
import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, cast

import click

from ...broker.config.broker import BrokerConfig, in_milliseconds
from ...broker.config.options import ConfigError
from ...hosting.text_files.text_encoding import decode

log = logging.getLogger("minikafka.node")

ENVIRONMENT_PREFIX: Final = "MINIKAFKA_"
NOT_NODE_OPTIONS: Final = frozenset(
    {
        "MINIKAFKA_BOOTSTRAP",
        "MINIKAFKA_CLIENT_CONFIG",
        "MINIKAFKA_CONFIG",
        "MINIKAFKA_FAULTS",
        "MINIKAFKA_UI_URL",
    }
)
"""Variables with the prefix that belong to other commands, not to nodes."""
_SERVICE: Final = re.compile(r"MINIKAFKA_(\w+_)?(SERVICE_HOST|SERVICE_PORT|PORT_\d+_|PORT=\w+://)")
"""The start of NAME=VALUE, if Kubernetes set the variable for a Service such as `minikafka`."""


def build_config(
    command_line: Mapping[str, str],
    environment: Mapping[str, str],
    file: str | None,
    warn: Callable[[str], None] = log.warning,
) -> BrokerConfig:
    """Merge the options from all sources; raises click.UsageError with a sentence.

    `warn` is called for each of Kafka's properties in the file that is ignored.
    """
    merged: dict[str, str | None] = {}
    if file is not None and file.endswith(".properties"):
        others = {**read_environment(environment), **command_line}
        has_quorum = bool(others.get("voters") or others.get("join"))
        merged |= _checked(f"{file}: ", read_kafka_file(file, warn, has_quorum=has_quorum))
    elif file is not None:
        merged |= _checked(f"{file}: ", _resolved(f"{file}: ", read_file(file)))
    of_environment = _resolved("environment: ", read_environment(environment))
    for variable, value in environment.items():
        for name in read_environment({variable: value}).keys() & of_environment.keys():
            _checked(f"environment variable {variable}: ", {name: of_environment[name]})
    merged |= in_milliseconds(of_environment)
    # An option of a listener has several spellings, and the last one counts.
    merged = {name: text for name, text in merged.items() if name not in command_line}
    merged |= _checked("", _resolved("", command_line))
    return BrokerConfig.parse(merged)


def _resolved(prefix: str, values: Mapping[str, str]) -> Mapping[str, str]:
    """Replace the placeholders in the options of one source; raises click.UsageError."""
    if not any("${" in text or "providers" in name for name, text in values.items()):
        return values
    from ...hosting.text_files.placeholders import (
        resolve_all,  # Not at the top: few nodes have any.
    )

    try:
        return resolve_all(values)
    except ValueError as error:
        raise click.UsageError(f"{prefix}{error}") from None


def _checked(prefix: str, values: Mapping[str, str]) -> dict[str, str | None]:
    """Return the options of one source with durations in ms; raises click.UsageError.

    `prefix` names the source in the message.
    """
    try:
        BrokerConfig.parse(values)
    except ConfigError as error:
        raise click.UsageError(f"{prefix}{error}") from None
    return in_milliseconds(values)


def read_environment(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the options in environment variables: MINIKAFKA_NODE_ID sets node.id."""
    return {
        name.removeprefix(ENVIRONMENT_PREFIX).lower().replace("_", "."): value
        for name, value in environment.items()
        if name.startswith(ENVIRONMENT_PREFIX)
        and name not in NOT_NODE_OPTIONS
        and not _SERVICE.match(f"{name}={value}")
    }


def read_file(path: str) -> dict[str, str]:
    """Return the options in a TOML file; raises click.UsageError if it cannot be read."""
    import tomllib  # Not at the top: most nodes start without a file.

    try:
        return dict(_flatten(tomllib.loads(_read_text(path)), ""))
    except ValueError as error:
        raise click.UsageError(f"{path} is not TOML: {error}") from error


def read_kafka_file(
    path: str, warn: Callable[[str], None], *, has_quorum: bool = False
) -> dict[str, str]:
    """Return the options in a file of Kafka's properties; raises click.UsageError."""
    from ...hosting.text_files.properties import read_properties  # Not at the top, as above.
    from .kafka_properties import to_options

    properties = _resolved(f"{path}: ", read_properties(_read_text(path)))
    try:
        options, ignored = to_options(properties, has_quorum=has_quorum)
    except ConfigError as error:
        raise click.UsageError(f"{path}: {error}") from None
    for message in ignored:
        warn(f"ignored in {path}: {message}")
    return options


def _read_text(path: str) -> str:
    try:
        with open(path, "rb") as file:
            return decode(file.read(), path)
    except OSError as error:
        raise click.UsageError(f"cannot read {path}: {error.strerror}") from error
    except ValueError as error:
        raise click.UsageError(str(error)) from error


def _flatten(table: Mapping[str, Any], prefix: str) -> Iterable[tuple[str, str]]:
    """Join nested keys with dots, and turn values into text: {a: {b: true}} is (a.b, "true")."""
    for name, value in table.items():
        if isinstance(value, dict):
            yield from _flatten(cast(dict[str, Any], value), f"{prefix}{name}.")
        else:
            yield f"{prefix}{name}", _text(value)


def _text(value: Any) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, list):
        return ",".join(map(_text, cast(list[Any], value)))
    return str(value)
