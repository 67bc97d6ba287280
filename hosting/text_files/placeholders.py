"""Replaces the placeholders of Kafka's config providers (KIP-297, KIP-421, KIP-887).

    ${file:PATH:KEY}        the property KEY in the properties file PATH
    ${directory:PATH:NAME}  the content of the file NAME in the directory PATH; also `dir`
    ${env:NAME}             the environment variable NAME

`config.providers.ALIAS.class` gives a provider another name, and `config.providers.ALIAS.param.*`
restricts it (KIP-993). Unlike in Kafka, the names above need no declaration, and a placeholder that
cannot be resolved is an error: its text would become the password. Errors quote no secret.

Only local files, variables and arguments may pass through here, never options from the network.
"""

import os
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from .properties import read_properties
from .text_encoding import decode

PROVIDERS: Final = "config.providers"
MAX_FILE_BYTES: Final = 4 << 20
_PLACEHOLDER: Final = r"\$\{([^}:]*):(?:([^}]*?):)?([^}]*)\}"
"""Groups: provider, path, key."""
_VARIABLE: Final = r"""(?:^|[="'\s])\$\{[\w.]+\}(?:$|[;"'\s])"""
"""A whole value in the form of a shell, or of Java's system properties."""
_IS_SECRET: Final = r".*(password|jaas\.config)"


def is_provider_option(name: str) -> bool:
    """Return whether the option declares or configures a provider."""
    return name == PROVIDERS or name.startswith(f"{PROVIDERS}.")


def is_placeholder(text: str) -> bool:
    """Return whether the whole text has the form ${...}."""
    return re.fullmatch(r"\$\{[^}]+\}", text) is not None


def resolve_all(options: Mapping[str, str]) -> dict[str, str]:
    """Return the options with resolved values, without those of providers; raises ValueError."""
    return {name: resolve(name, options) for name in options if not is_provider_option(name)}


def resolve(name: str, options: Mapping[str, str]) -> str:
    """Return the value of one option; raises ValueError. A secret is not searched again."""
    text = options[name]
    if "${" not in text:
        return text
    try:
        if re.fullmatch(_IS_SECRET, name) and re.search(_VARIABLE, text):
            raise ValueError("${NAME} is not replaced: write ${env:NAME}")
        return re.sub(_PLACEHOLDER, lambda found: _look_up(found, options), text)
    except ValueError as error:
        raise ValueError(f"option {name!r}: {error}") from None


def _look_up(placeholder: re.Match[str], options: Mapping[str, str]) -> str:
    alias, path, key = placeholder.groups("")
    prefix = f"{PROVIDERS}.{alias}."
    java_class = options.get(f"{prefix}class", "").strip()
    provider = _PROVIDERS.get(java_class.removeprefix(_PACKAGE) or alias)
    if provider is None:
        problem = f"has the provider {java_class}" if java_class else "has an unknown provider"
        raise ValueError(
            f"a placeholder {problem}: use ${{file:PATH:KEY}}, ${{directory:PATH:NAME}} or "
            "${env:NAME}, also for a value that really contains ${"
        )
    return provider(path, key, lambda parameter: options.get(f"{prefix}param.{parameter}"))


type _Parameters = Callable[[str], str | None]


def _from_file(path: str, key: str, parameter: _Parameters) -> str:
    if not path:
        raise ValueError("a placeholder for a file must look like ${file:PATH:KEY}")
    properties = read_properties(_read(path, parameter))
    if key not in properties:
        raise ValueError(f"{path} has no property {key!r}")
    return properties[key]


def _from_directory(path: str, name: str, parameter: _Parameters) -> str:
    if not path or "/" in name:
        raise ValueError("a placeholder for a directory must look like ${directory:PATH:NAME}")
    return _read(os.path.join(path, name), parameter).strip()


def _from_environment(path: str, name: str, parameter: _Parameters) -> str:
    if path:
        raise ValueError("a placeholder for a variable must look like ${env:NAME}")
    try:
        is_allowed = re.fullmatch(parameter("allowlist.pattern") or ".*", name)
    except (re.error, OverflowError, RecursionError) as error:
        raise ValueError(f"allowlist.pattern of its provider is not valid: {error}") from None
    if not is_allowed:
        raise ValueError(f"allowlist.pattern of its provider excludes the variable {name!r}")
    if name not in os.environ:
        raise ValueError(f"the environment variable {name!r} is not set")
    return os.environ[name]


def _read(path: str, parameter: _Parameters) -> str:
    allowed = [each.strip() for each in (parameter("allowed.paths") or "").split(",")]
    real = Path(os.path.realpath(path))
    if any(allowed) and not any(
        each and real.is_relative_to(Path(each).resolve()) for each in allowed
    ):
        raise ValueError(f"allowed.paths of its provider excludes {path}")
    try:
        with open(path, "rb") as file:
            content = file.read(MAX_FILE_BYTES + 1)
    except OSError as error:
        raise ValueError(f"cannot read {path}: {error.strerror}") from None
    if len(content) > MAX_FILE_BYTES:
        raise ValueError(f"{path} is larger than {MAX_FILE_BYTES >> 20} MiB")
    return decode(content, path)


_PACKAGE: Final = "org.apache.kafka.common.config.provider."
_PROVIDERS: Final = {
    **dict.fromkeys(("file", "FileConfigProvider"), _from_file),
    **dict.fromkeys(("directory", "dir", "DirectoryConfigProvider"), _from_directory),
    **dict.fromkeys(("env", "EnvVarConfigProvider"), _from_environment),
}
