"""Avro's logical types as text: dates and times in ISO 8601, and decimals. PURE.

A conversion is exact, or it raises ValueError or ArithmeticError. Nothing is rounded.
"""

import re
from datetime import UTC, date, datetime, time, timedelta
from decimal import Context, Decimal, Inexact, InvalidOperation
from typing import Final

from .avro_types import Attributes

MAX_DECIMAL_BYTES: Final = 4096
"""The time to convert a decimal grows with the square of its size."""
MAX_DECIMAL_DIGITS: Final = 10_000
_EXACT: Final = Context(prec=MAX_DECIMAL_DIGITS, traps=[Inexact, InvalidOperation])
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_DAY: Final = timedelta(days=1)
_UNITS: Final = {
    ("int", "date"): _DAY,
    ("int", "time-millis"): timedelta(milliseconds=1),
    ("long", "time-micros"): timedelta(microseconds=1),
    ("long", "timestamp-millis"): timedelta(milliseconds=1),
    ("long", "timestamp-micros"): timedelta(microseconds=1),
}
_BELOW_MICROSECONDS: Final = re.compile(r"[.,]\d{6}0*[1-9]")


def is_time(kind: Attributes) -> bool:
    """Return whether a type is a date, a time of day or a timestamp."""
    return (kind["type"], str(kind.get("logicalType"))) in _UNITS


def time_text(kind: Attributes, number: int) -> str:
    """Return the text for the number that Avro stores."""
    name = kind["logicalType"]
    moment = _EPOCH + number * _UNITS[kind["type"], name]
    if not name.startswith("time-"):
        return (moment.date() if name == "date" else moment).isoformat()
    if moment.date() != _EPOCH.date():
        raise ValueError(f"{number} is not a time of day")
    return moment.time().isoformat()


def time_number(kind: Attributes, text: str) -> int:
    """Return the number that Avro stores for a text."""
    name = kind["logicalType"]
    if name == "date":
        moment = datetime.combine(date.fromisoformat(text), time(), UTC)
    elif name.startswith("time-"):
        if (of_day := time.fromisoformat(text)).tzinfo is not None:
            raise ValueError(f"{text!r} has a time zone, which {name} cannot store")
        moment = datetime.combine(_EPOCH, of_day, UTC)
    elif (moment := datetime.fromisoformat(text)).tzinfo is None:
        raise ValueError(f"{text!r} needs a time zone, such as Z or +09:00")
    number, rest = divmod(moment - _EPOCH, _UNITS[kind["type"], name])
    if rest or _BELOW_MICROSECONDS.search(text):
        raise ValueError(f"{text!r} is more precise than {name}")
    return number


def is_decimal(kind: Attributes) -> bool:
    """Return whether a type is a valid decimal; Avro ignores a logical type that is invalid."""
    match {"scale": 0} | kind:
        case {"logicalType": "decimal", "precision": int(precision), "scale": int(scale)}:
            return kind["type"] in ("bytes", "fixed") and precision > 0 and 0 <= scale <= precision
        case _:
            return False


def decimal_text(kind: Attributes, data: bytes) -> str:
    """Return the text for the bytes that Avro stores."""
    if not 0 < len(data) <= MAX_DECIMAL_BYTES:
        raise ValueError(f"a decimal must have 1 to {MAX_DECIMAL_BYTES} bytes, not {len(data)}")
    unscaled = Decimal(int.from_bytes(data, signed=True))
    if unscaled.adjusted() >= kind["precision"]:
        raise ValueError(f"the decimal has more than {kind['precision']} digits")
    return str(unscaled.scaleb(-kind.get("scale", 0), _EXACT))


def decimal_bytes(kind: Attributes, value: str | int | Decimal) -> bytes:
    """Return the bytes that Avro stores for a number or its text."""
    precision, scale = min(kind["precision"], MAX_DECIMAL_DIGITS), kind.get("scale", 0)
    unscaled = Decimal(value).scaleb(scale, _EXACT)
    if unscaled != unscaled.to_integral_value() or (unscaled and unscaled.adjusted() >= precision):
        raise ValueError(f"{value!s:.50} does not fit precision {precision} and scale {scale}")
    number = int(unscaled)
    size = kind.get("size", max(number, ~number).bit_length() // 8 + 1)
    return number.to_bytes(size, signed=True)
