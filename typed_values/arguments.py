"""Checks that JSON carries an equal argument to its task, except that tuples become lists."""

import math
import re
from collections.abc import Sequence
from operator import eq
from typing import Any, Final, cast

MAX_DEPTH: Final = 64
MAX_INTEGER_BITS: Final = 14_000
"""The largest integer argument, since Python does not convert more than 4,300 digits to text."""

_PLAIN: Final = frozenset({type(None), bool, str, int, float, dict, list, tuple})
_SURROGATE_PAIR: Final = re.compile("[\ud800-\udbff][\udc00-\udfff]")


def check_argument(task: str, name: str, value: object) -> None:
    """Raise TypeError unless a value is JSON, and arrives equal."""
    if (problem := _why_not_json(value, MAX_DEPTH)) is not None:
        raise TypeError(f"{task}(): argument {name}{problem}")


def is_plain_json(value: object, depth: int = MAX_DEPTH) -> bool:
    """Return whether a value has only JSON's own types and tuples, and no subclass of them."""
    if (kind := type(value)) not in _PLAIN:
        return False
    if kind is dict:
        items = cast("dict[object, object]", value)
        if not all(type(key) is str for key in items):
            return False
        parts = items.values()
    elif kind is list or kind is tuple:
        parts = cast("Sequence[object]", value)
    else:
        return True
    return depth > 0 and all(is_plain_json(each, depth - 1) for each in parts)


def as_parsed(value: Any) -> Any:
    """Return a copy of plain JSON as a worker parses it, with lists in place of tuples."""
    if (kind := value.__class__) is dict:
        return {key: as_parsed(each) for key, each in value.items()}
    return [as_parsed(each) for each in value] if kind is list or kind is tuple else value


def _why_not_json(value: object, depth: int) -> str | None:
    """Return where and why JSON cannot carry `value`, as the end of a message; None if it can."""
    if (
        type(value) not in _PLAIN
        and (plain := plain_form(value)) is not None
        and not eq(value, plain)
    ):
        return (
            f" is of type {type(value).__name__}, and would arrive as a {type(plain).__name__} "
            "that is not equal to it: convert it before you enqueue the job"
        )
    if value is None:
        return None
    if isinstance(value, str):
        is_whole = value.isascii() or not _SURROGATE_PAIR.search(value)
        return None if is_whole else " has a surrogate pair, which JSON would join to one character"
    if isinstance(value, int):
        return None if value.bit_length() <= MAX_INTEGER_BITS else " has too many digits"
    if isinstance(value, float):
        return None if math.isfinite(value) else f" is {value}, which JSON does not have"
    if isinstance(value, dict):
        parts = cast("dict[object, object]", value).items()
        for key, _ in parts:
            if not isinstance(key, str):
                return f" has the key {key!r}, but the keys of JSON are strings"
            if (problem := _why_not_json(key, 0)) is not None:
                return f" has a key that{problem}"
    elif isinstance(value, list | tuple):
        parts = enumerate(cast("Sequence[object]", value))
    else:
        return f" is of type {type(value).__name__}, which is not JSON: pass an id or a string"
    if not depth:
        return f" is nested more than {MAX_DEPTH} times, or contains itself"
    for key, part in parts:
        if (problem := _why_not_json(part, depth - 1)) is not None:
            return f"[{key!r}]{problem}" if depth > MAX_DEPTH - 4 else problem
    return None


def plain_form(value: object) -> object:
    """Return what JSON makes of the outer level of a subclass of its types; None for others."""
    if isinstance(value, dict):
        return dict(cast("dict[object, object]", value).items())
    if isinstance(value, list | tuple):
        parts = cast("Sequence[object]", value)
        return list(parts) if isinstance(value, list) else tuple(parts)
    if isinstance(value, float):
        return float.__float__(value) if math.isfinite(value) else None
    if isinstance(value, int):
        return int.__int__(value)
    return str.__str__(value) if isinstance(value, str) else None
