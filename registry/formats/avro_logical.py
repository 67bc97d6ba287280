"""Avro's logical types as text: dates and times in ISO 8601, decimals and UUIDs. PURE.

A conversion is exact, or it raises ValueError or ArithmeticError. Nothing is rounded.
"""

import re
from datetime import UTC, date, datetime, time, timedelta
from decimal import Context, Decimal, Inexact, InvalidOperation
from typing import Final

from .avro_types import INTEGERS, Attributes
from .json_text import NUMBER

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
_FRACTION_OF_SECOND: Final = re.compile(r"(:\d\d:\d\d|\d{6})[.,]")
_UUID: Final = re.compile(rb"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.I)


def check_number(kind: Attributes, number: int) -> None:
    """Raise ValueError for a date or a time that readers fail on, often one in the wrong unit."""
    name, limits = str(kind.get("logicalType")), INTEGERS[kind["type"]]
    if number in (limits[0], limits[-1]) and not name.startswith("time-"):
        return  # Programs in Java write these on purpose, for "always" and "never".
    if is_time(in_utc := kind | {"logicalType": name.removeprefix("local-")}):
        try:
            time_text(in_utc, number)
        except OverflowError:
            raise ValueError(f"{number} is out of range for {name}: check its unit") from None


def check_bytes(kind: Attributes, data: bytes) -> None:
    """Raise ValueError for a string, a UUID or a decimal that readers fail on."""
    if kind["type"] == "string":
        text = data.decode()
        if kind.get("logicalType") == "uuid" and not _UUID.fullmatch(data):
            raise ValueError(f"{text!r:.50} is not a UUID, with 8-4-4-4-12 hexadecimal digits")
    elif is_decimal(kind):
        decimal_text(kind, data)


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
    if re.search("[.,]", text) and not _FRACTION_OF_SECOND.search(text):
        raise ValueError(f"{text!r:.50} is not in ISO 8601, or has a fraction but no seconds")
    if text.isdecimal() and name != "date":
        raise ValueError(f"{text!r:.50} is ambiguous: write a time with colons, or a bare number")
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
    if not NUMBER.fullmatch(str(value)):
        raise ValueError(f"{value!r:.50} is not a decimal number")
    precision, scale = min(kind["precision"], MAX_DECIMAL_DIGITS), kind.get("scale", 0)
    unscaled = Decimal(value).scaleb(scale, _EXACT)
    if unscaled != unscaled.to_integral_value() or (unscaled and unscaled.adjusted() >= precision):
        raise ValueError(f"{value!s:.50} does not fit precision {precision} and scale {scale}")
    number = int(unscaled)
    size = kind.get("size", max(number, ~number).bit_length() // 8 + 1)
    return number.to_bytes(size, signed=True)
