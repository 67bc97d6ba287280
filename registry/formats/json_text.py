"""Reads and writes the JSON of schemas; numbers keep all their digits. PURE."""

import json
import re
from decimal import Decimal
from typing import Any, Final, NoReturn, cast

MAX_DEPTH: Final = 128
MAX_INTEGER_DIGITS: Final = 100
NUMBER: Final = re.compile(r"[-+]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([eE][-+]?[0-9]+)?")
"""A number in a string. Python's own parsers would skip spaces, control characters and `_`."""
_STRING: Final = r'("(?:[^"\\]|\\.)*+"?)'
_COMMENT: Final = re.compile(_STRING + r"|//[^\r\n]*|/\*.*?\*/|(/\*.*)", re.S)
_CONSTANT: Final = re.compile(_STRING + "|NaN|-?Infinity")
_encode: Final = json.JSONEncoder(ensure_ascii=False).encode


def load(text: str, *, whole_as_int: bool = False) -> Any:
    """Return the value, with Decimal in place of float; raises ValueError.

    With `whole_as_int`, 30.0 becomes an int, because JSON Schema counts it as an integer.
    """
    try:
        number = _whole_as_int if whole_as_int else Decimal
        return json.loads(text, parse_float=number, parse_constant=_refuse)
    except (json.JSONDecodeError, ArithmeticError) as error:
        raise ValueError(f"it is not JSON: {error}") from error


def without_comments(text: str) -> str:
    """Replace comments in the style of Java by spaces, so that errors keep their positions."""
    if "//" not in text and "/*" not in text:
        return text
    return _COMMENT.sub(lambda found: found[1] or found[2] or re.sub(".", " ", found[0]), text)


def with_quoted_constants(text: str) -> str:
    """Turn NaN and the infinities, which some writers emit although JSON lacks them, to strings."""
    return _CONSTANT.sub(lambda found: found[1] or f'"{found[0]}"', text)


def check_depth(value: Any) -> None:
    """Raise ValueError if a value is nested more than MAX_DEPTH deep."""
    level: list[Any] = [value]
    for _ in range(MAX_DEPTH + 1):
        if not (level := [child for each in level for child in _children(each)]):
            return
    raise ValueError(f"its JSON is nested more than {MAX_DEPTH} deep")


def meaning(value: Any) -> str:
    """Return a text that ignores the order of keys, and has numbers as Java reads them."""
    return json.dumps(value, sort_keys=True, default=_as_double)


def dump(value: Any, *, sort: bool = False) -> str:
    """Return JSON without spaces; with `sort`, objects have their keys in order."""
    match value:
        case dict():
            fields = cast(dict[str, Any], value)
            names = sorted(fields) if sort else fields
            return "{" + ",".join(f"{dump(k)}:{dump(fields[k], sort=sort)}" for k in names) + "}"
        case list():
            return "[" + ",".join(dump(each, sort=sort) for each in cast(list[Any], value)) + "]"
        case Decimal():
            return str(value)
        case _:
            return _encode(value)


def _children(value: Any) -> list[Any]:
    """Return the values in an object or an array; other values have none."""
    if isinstance(value, dict):
        return list(cast(dict[str, Any], value).values())
    return cast(list[Any], value) if isinstance(value, list) else []


def _whole_as_int(text: str) -> int | Decimal:
    number = Decimal(text)
    is_whole = number.adjusted() < MAX_INTEGER_DIGITS and number == number.to_integral_value()
    return int(number) if is_whole else number


def _as_double(number: Decimal) -> float:
    return int(double) if (double := float(number)).is_integer() else double


def _refuse(name: str) -> NoReturn:
    raise ValueError(f"it is not JSON: {name} is not a number")
