r"""Translates the patterns of JSON Schema, which are JavaScript's (ECMA-262), for `re`. PURE.

    \p{Lu}, \P{L}             a general category of Unicode by its short name, and its complement
    (?<name>...), \k<name>    a named group, and its text
    \u{1F34E}, \cJ, [^]       a code point, a control character, any character
    [\w-.]                    a hyphen beside a set of characters, which makes no range

A pattern that `re` understands keeps the meaning that it has for Python's deserializers.
Left out: other properties such as scripts, for which Python has no tables.
"""

import re
import sys
import unicodedata
from functools import cache
from itertools import groupby
from typing import Final

_TOKEN: Final = re.compile(
    r"\\[pP]\{[\w=]+\}|\\u\{[0-9a-fA-F]+\}|\\k<\w+>|\\c[a-zA-Z]|\\.|\(\?<(?![=!])|\[\^\]|.", re.S
)
_SET: Final = re.compile(r"\\[dpsw]", re.I)
_OUTSIDE_OF_CLASSES: Final = {"(?<": "(?P<", "[^]": r"[\s\S]"}
MAX_CATEGORIES: Final = 100
"""The limit for one pattern. Each category becomes thousands of characters."""


class _Translation(str):
    """A pattern for `re`, which the messages of the validator quote as the schema has it."""

    original = ""

    def __repr__(self) -> str:
        return repr(self.original)


def for_python(pattern: str) -> str:
    """Return a pattern in the dialect of `re`, as far as it has a translation."""
    try:
        re.compile(pattern)
    except re.error:
        if pattern.lower().count(r"\p{") <= MAX_CATEGORIES:
            return _translated(pattern)
    return pattern


def _translated(pattern: str) -> str:
    parts: list[str] = []
    is_in_class = False
    tokens = _TOKEN.findall(pattern)
    for index, token in enumerate(tokens):
        if token.startswith("\\"):
            parts.append(_escape(token, is_in_class))
        elif is_in_class:
            is_hyphen = token == "-" and any(map(_SET.match, tokens[index - 1 : index + 2]))
            parts.append(r"\-" if is_hyphen else token)
            is_in_class = not token.endswith("]")
        else:
            parts.append(_OUTSIDE_OF_CLASSES.get(token) or token)
            is_in_class = token == "["
    translation = _Translation("".join(parts))
    translation.original = pattern
    return translation


def _escape(token: str, is_in_class: bool) -> str:
    name = token[3:-1]
    match token[1] if len(token) > 2 else "":
        case "p" | "P" if ranges := _ranges(name.rpartition("=")[2], is_inverse=token[1] == "P"):
            return ranges if is_in_class else f"[{ranges}]"
        case "u":
            return rf"\U{name:0>8}"
        case "k":
            return f"(?P={name})"
        case "c":
            return rf"\x{ord(token[2]) % 32:02x}"
        case _:
            return token


def _ranges(category: str, *, is_inverse: bool) -> str:
    """Return a category as the content of a character class; "" if there is no such category."""
    found = [(category in (name, name[0]), text) for name, text in _runs()]
    if not any(is_member for is_member, _ in found):
        return ""
    return "".join(text for is_member, text in found if is_member != is_inverse)


@cache
def _runs() -> list[tuple[str, str]]:
    """Return each range of code points with the same category, after the name of that."""
    runs: list[tuple[str, str]] = []
    end = 0
    for name, run in groupby(map(unicodedata.category, map(chr, range(sys.maxunicode + 1)))):
        start, end = end, end + len(list(run))
        runs.append((name, rf"\U{start:08x}-\U{end - 1:08x}"))
    return runs
