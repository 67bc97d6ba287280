"""Kafka's `ssl.principal.mapping.rules`: from a certificate's subject to a user (KIP-371). PURE.

    RULE:^CN=(.*?),OU=Services$/$1/L, RULE:^CN=([^,]*).*$/$1/, DEFAULT

The first rule whose pattern matches the whole subject counts. L and U change the result to lower
or upper case. DEFAULT takes the subject as it is.
"""

import re
from functools import partial
from typing import Final, NamedTuple

from ..config.options import ConfigError, shown

_PART: Final = r"((?:\\.|[^\\/])*+)"
_RULE: Final = re.compile(rf"\s*+(?:DEFAULT|RULE:{_PART}/{_PART}/([LU]?))\s*+(?:,\s*+|\Z)")
_REFERENCE: Final = re.compile(r"\\(.)|\$([0-9])")
_OPTION: Final = "option 'ssl.principal.mapping.rules'"


class _Rule(NamedTuple):
    pattern: re.Pattern[str] | None
    """None for DEFAULT."""
    replacement: str
    case: str


class PrincipalRules:
    """The rules of one listener."""

    def __init__(self, text: str) -> None:
        """Read the option's text; raises ConfigError."""
        self._rules: list[_Rule] = []
        text = text.strip() or "DEFAULT"
        while text:
            found = _RULE.match(text)
            if found is None:
                form = "DEFAULT or RULE:PATTERN/REPLACEMENT/[LU]"
                raise ConfigError(f"{_OPTION} must be a list of {form}, not {shown(text)}")
            self._rules.append(_Rule(_compile(found[1]), found[2], found[3]))
            text = text[found.end() :]

    def user_of(self, subject: str) -> str | None:
        """Return the user's name; None if no rule matches."""
        for pattern, replacement, case in self._rules:
            if pattern is None:
                return subject
            if pattern.fullmatch(subject):
                name = pattern.sub(partial(_expand, replacement), subject)
                return name.lower() if case == "L" else name.upper() if case == "U" else name
        return None


def _compile(pattern: str | None) -> re.Pattern[str] | None:
    try:
        return None if pattern is None else re.compile(pattern, re.ASCII)  # ASCII, as in Java
    except (re.error, OverflowError, ValueError) as error:
        raise ConfigError(f"{_OPTION} has an invalid pattern: {error}") from None


def _expand(replacement: str, match: re.Match[str]) -> str:
    """Fill in $0 to $9. As in Kafka, a reference to a group that does not exist stays as it is."""

    def text_of(reference: re.Match[str]) -> str:
        escaped, group = reference.groups()
        if escaped is not None:
            return escaped
        return reference[0] if int(group) > match.re.groups else match[int(group)] or ""

    return _REFERENCE.sub(text_of, replacement)
