"""Reads Java properties files, in which Kafka's brokers and clients have their options. PURE."""

import re
from typing import Final

_LINE = re.compile(r"[ \t\f]*(?:[#!].*|((?:\\\n|\\.|[^\\\n])+))")
"""A comment, or an entry, which a backslash continues on the next line."""
_CONTINUATION = re.compile(r"\\\n[ \t\f]*")
_ENTRY = re.compile(r"((?:[^\s=:\\]|\\.)+)\s*[=:]?\s*(.*)")
_ESCAPE = re.compile(r"((?:\\u[0-9a-fA-F]{4})+)|\\(.)")
_ESCAPED: Final = {"t": "\t", "n": "\n", "r": "\r", "f": "\f"}


def read_properties(text: str) -> dict[str, str]:
    """Read the properties in a text whose lines end with LF; the last entry for a name counts."""
    properties: dict[str, str] = {}
    for line in _LINE.finditer(text):
        entry = _ENTRY.fullmatch(_CONTINUATION.sub("", line[1] or "").strip())
        if entry is not None:
            name, value = (_ESCAPE.sub(_unescape, part) for part in entry.groups())
            properties[name] = value
    return properties


def _unescape(escape: re.Match[str]) -> str:
    units, character = escape.groups()
    if units:  # Two units of UTF-16 may be one character.
        return bytes.fromhex(units.replace("\\u", "")).decode("utf-16-be", "surrogatepass")
    return _ESCAPED.get(character, character)
