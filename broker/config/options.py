"""Options: their declaration with Kafka's names and ranges, and reading them from text.

An option is a field of a frozen dataclass. Its name is that of the field with dots instead of
underscores (`log_segment_bytes` is `log.segment.bytes`). Texts from the command line, a file, the
environment or a request are checked here.
"""

import dataclasses
import functools
import math
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from ...protocol.lazy_dataclass import dataclass

_TRUE_OR_FALSE = {"true": True, "false": False}
_NUMBER = re.compile(r"[+-]?\d{1,19}", re.ASCII)
_LARGEST_NUMBER = 2**63 - 1
_LONGEST_SHOWN = 80


class ConfigError(ValueError):
    """An option's name or value is invalid; the message is one sentence for the user."""


@dataclass(frozen=True, slots=True, repr=False)
class Secret:
    """The value of an option that must not be shown: only `text` gives it away."""

    text: str = ""

    def __bool__(self) -> bool:
        return bool(self.text)

    def __repr__(self) -> str:
        return "Secret(...)"

    def __str__(self) -> str:
        return "[hidden]" if self.text else ""


class Form(NamedTuple):
    """The required format of an option's text: a regular expression, and its description."""

    pattern: str
    words: str


@dataclass(frozen=True, slots=True)
class OptionRule:
    """The definition of an option; its type is that of the default."""

    default: object
    meaning: str
    minimum: int | None = None
    maximum: int | None = None
    choices: tuple[str, ...] = ()
    is_list: bool = False
    is_dynamic: bool = False
    """Whether a broker option can be changed while the node runs."""
    inherits: str = ""
    """The broker option whose value applies unless the topic or group sets its own."""
    no_effect: str = ""
    """Why the option has no effect. It is accepted because Kafka has it."""
    only_default: str = ""
    """Why the option only accepts its default, although Kafka accepts other values."""
    form: Form | None = None
    """The required format of a text or a list without `choices`."""
    floor: int | None = None
    """Values below this number are raised to it."""
    ignores_case: bool = False
    """Whether the text is converted to lower case."""


def option(
    default: Any,
    meaning: str,
    *,
    minimum: int | None = None,
    maximum: int | None = None,
    choices: tuple[str, ...] = (),
    is_list: bool = False,
    is_dynamic: bool = False,
    no_effect: str = "",
    only_default: str = "",
    form: Form | None = None,
    floor: int | None = None,
    ignores_case: bool = False,
) -> Any:
    """Declare an option as a dataclass field; `minimum` and `maximum` are inclusive."""
    rule = OptionRule(
        default,
        meaning,
        minimum,
        maximum,
        choices,
        is_list,
        is_dynamic,
        no_effect=no_effect,
        only_default=only_default,
        form=form,
        floor=floor,
        ignores_case=ignores_case,
    )
    return dataclasses.field(default=default, metadata={"option": rule})


def inherited(config_class: type, name: str, **changes: Any) -> Any:
    """Declare an option of a topic or group whose default is the broker option `name`.

    `changes` are the fields of `OptionRule` that differ from those of the broker option.
    """
    rule = dataclasses.replace(option_rules(config_class)[name], inherits=name, **changes)
    return dataclasses.field(default=rule.default, metadata={"option": rule})


@functools.cache
def option_rules(config_class: type) -> Mapping[str, OptionRule]:
    """Return the definitions of the options that a dataclass declares, by name."""
    return {
        option_name(field.name): field.metadata["option"]
        for field in dataclasses.fields(config_class)
        if "option" in field.metadata
    }


def rule_of(config_class: type, name: str) -> OptionRule:
    """Return the rule of an option; raises ConfigError, with the class's KAFKA_UNKNOWN if any."""
    rules = option_rules(config_class)
    if name not in rules:
        phrase = getattr(config_class, "KAFKA_UNKNOWN", "").format(name=name[:_LONGEST_SHOWN])
        raise ConfigError(phrase + unknown_option(name, rules))
    return rules[name]


def read_options(config_class: type, values: Mapping[str, str | None]) -> dict[str, Any]:
    """Convert texts by option name into arguments for `config_class`; raises ConfigError."""
    return {
        field_name(name): _read(name, text, rule_of(config_class, name))
        for name, text in values.items()
    }


def canonical_texts(config_class: type, values: Mapping[str, str | None]) -> dict[str, str]:
    """Return the same options, each value written as `option_text` does; raises ConfigError.

    The metadata log stores this form, and DescribeConfigs returns it.
    """
    arguments = read_options(config_class, values)
    return {option_name(field): option_text(value) for field, value in arguments.items()}


def warn_of_no_effect(
    config_class: type, values: Mapping[str, str | None], flush: str
) -> Iterator[str]:
    """Yield a warning for each of these options that has a value, but no effect.

    Task queues ask every cluster to flush each record. A node does that unless `flush` is "os".
    """
    rules = option_rules(config_class)
    for name, text in sorted(values.items()):
        is_fulfilled = (name, text) == ("flush.messages", "1") and flush != "os"
        if text is not None and name in rules and rules[name].no_effect and not is_fulfilled:
            yield f"option {name} has no effect: {rules[name].no_effect}"


def read_valid_options(
    config_class: type, values: Mapping[str, str]
) -> tuple[dict[str, Any], list[str]]:
    """Return arguments like `read_options` for the valid options, and the errors of the others."""
    arguments: dict[str, Any] = {}
    complaints: list[str] = []
    for name, text in values.items():
        try:
            arguments |= read_options(config_class, {name: text})
        except ConfigError as error:
            complaints.append(str(error))
    return arguments, complaints


def option_texts(config: object) -> dict[str, str]:
    """Return every option of a config object as text, by name."""
    rules = option_rules(type(config))
    return {name: option_text(getattr(config, field_name(name))) for name in rules}


def option_text(value: object) -> str:
    """Return an option's value as text, as Kafka writes it: "true", not "True"."""
    return str(value).lower() if isinstance(value, bool) else str(value)


def option_name(field_name: str) -> str:
    """Return the name of the option in a dataclass field: `segment.bytes` for `segment_bytes`."""
    return field_name.replace("_", ".")


def field_name(name: str) -> str:
    """Return the dataclass field of an option: `segment_bytes` for `segment.bytes`."""
    return name.replace(".", "_")


def unknown_option(name: str, known: Iterable[str]) -> str:
    """Return the error message for an unknown option: why it is not supported, or a similar one."""
    # Imported here because few users need it, and imports slow down the start.
    import difflib

    from .unsupported import why_unsupported

    reason = why_unsupported(name)
    if reason is not None:
        return f"option {shown(name)} is not supported: {reason}"
    nearest = difflib.get_close_matches(name, list(known), n=1)
    return f"unknown option {shown(name)}" + (f", did you mean {nearest[0]!r}?" if nearest else "")


def shown(text: str) -> str:
    """Return a text in quotes, for use in a message; a long text is cut."""
    return repr(text) if len(text) <= _LONGEST_SHOWN else f"{text[:_LONGEST_SHOWN]!r}..."


def _read(name: str, text: str | None, rule: OptionRule) -> Any:
    if text is None:
        raise ConfigError(f"option {name!r} has no value")
    text = text.lower() if rule.ignores_case else text
    value: Any = text
    kind = type(rule.default)
    if kind is bool:
        if text.lower() not in _TRUE_OR_FALSE:
            raise ConfigError(f"option {name!r} must be true or false, not {shown(text)}")
        value = _TRUE_OR_FALSE[text.lower()]
    elif kind is int:
        value = _read_number(name, text.strip(), rule)
    elif kind is float:
        value = _read_ratio(name, text)
    elif kind is Secret:
        value = Secret(text)
    elif rule.is_list:
        value = _read_list(name, text, rule)
    elif rule.choices:
        _check_choices(name, text, rule)
    if rule.form is not None and not re.fullmatch(rule.form.pattern, value, re.ASCII):
        raise ConfigError(f"option {name!r} must be {rule.form.words}, not {shown(text)}")
    if rule.only_default and value != rule.default:
        default = option_text(rule.default)
        raise ConfigError(f"option {name!r} can only be {default}: {rule.only_default}")
    return value


def _read_number(name: str, text: str, rule: OptionRule) -> int:
    minimum = -_LARGEST_NUMBER if rule.minimum is None else rule.minimum
    maximum = _LARGEST_NUMBER if rule.maximum is None else rule.maximum
    if rule.choices:
        _check_choices(name, text, rule)
    if not _NUMBER.fullmatch(text) or not minimum <= int(text) <= maximum:
        what = f"an integer from {minimum} to {maximum}"
        raise ConfigError(f"option {name!r} must be {what}, not {shown(text)}")
    return int(text) if rule.floor is None else max(int(text), rule.floor)


def _read_ratio(name: str, text: str) -> float:
    try:
        ratio = float(text)
    except ValueError:
        ratio = math.nan
    if not 0 <= ratio <= 1:
        raise ConfigError(f"option {name!r} must be a number from 0 to 1, not {shown(text)}")
    return ratio


def _read_list(name: str, text: str, rule: OptionRule) -> str:
    """Return the valid text of a list option without repetitions; raises ConfigError."""
    parts = [part.strip() for part in text.split(",")] if text.strip() else []
    if rule.choices:
        for part in parts:
            _check_choices(name, part, rule)
    return ",".join(dict.fromkeys(parts))


def _check_choices(name: str, text: str, rule: OptionRule) -> None:
    if text not in rule.choices:
        allowed = ", ".join(rule.choices)
        raise ConfigError(f"option {name!r} must be one of {allowed}, not {shown(text)}")
