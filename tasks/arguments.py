"""Checks that JSON carries an argument to its task unchanged, except that tuples become lists."""

import inspect
import math
import traceback
import warnings
from collections.abc import Sequence
from itertools import takewhile
from typing import Final, cast

from ..client.work.failure_report import is_machinery

MAX_DEPTH: Final = 64
MAX_INTEGER_BITS: Final = 14_000
"""The largest integer argument, since Python does not convert more than 4,300 digits to text."""

_PLAIN: Final = frozenset({type(None), bool, str, int, float, dict, list, tuple})


def check_argument(task: str, name: str, value: object) -> None:
    """Raise TypeError if JSON refuses a value, and warn if a part of it would lose its type."""
    changed: list[type] = []
    if (problem := _why_not_json(value, MAX_DEPTH, changed)) is not None:
        raise TypeError(f"{task}(): argument {name}{problem}")
    if changed:
        kind = changed[0]
        plain = next((each for each in (str, int, float, dict) if issubclass(kind, each)), list)
        frames = (frame for frame, _ in traceback.walk_stack(inspect.currentframe()))
        warnings.warn(
            f"{task}(): argument {name} has a value of type {kind.__name__}, which the task gets "
            f"as a plain {plain.__name__}: convert it before you enqueue the job",
            stacklevel=len([*takewhile(is_machinery, frames)]) + 1,
        )


def _why_not_json(value: object, depth: int, changed: list[type]) -> str | None:
    """Return where and why `value` is not valid JSON, as the end of a message; None if it is.

    The types that JSON would change, such as subclasses of str, are appended to `changed`.
    """
    if type(value) not in _PLAIN:
        changed.append(type(value))
    if value is None or isinstance(value, str):
        return None
    if isinstance(value, int):
        return None if value.bit_length() <= MAX_INTEGER_BITS else " has too many digits"
    if isinstance(value, float):
        return None if math.isfinite(value) else f" is {value}, which JSON does not have"
    if isinstance(value, dict):
        parts = cast("dict[object, object]", value).items()
        for key, _ in parts:
            if not isinstance(key, str):
                return f" has the key {key!r}, but the keys of JSON are strings"
            if type(key) is not str:
                changed.append(type(key))
    elif isinstance(value, list | tuple):
        parts = enumerate(cast("Sequence[object]", value))
    else:
        return f" is of type {type(value).__name__}, which is not JSON: pass an id or a string"
    if not depth:
        return f" is nested more than {MAX_DEPTH} times, or contains itself"
    for key, part in parts:
        if (problem := _why_not_json(part, depth - 1, changed)) is not None:
            return f"[{key!r}]{problem}" if depth > MAX_DEPTH - 4 else problem
    return None
