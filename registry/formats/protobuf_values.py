"""Converts between Protobuf's binary encoding and its JSON mapping, with Google's library.

The library gives up on a whole message if one well-known type in it has no form in JSON: an Any of
an unknown type, or a Timestamp after the year 9999. Here such a value appears with its fields, like
any other message, and `encode` takes that back.

Its parser also changes values silently: it rounds long numbers, takes 1.5 for an enum and true for
a float, and drops characters that are not Base64. Here these are exact, or errors. The library has
no public hook for either.
"""

import json
import math
import re
from base64 import b64decode, urlsafe_b64encode
from contextlib import suppress
from decimal import Decimal
from typing import Any, Final, Self

from google.protobuf import json_format
from google.protobuf.message import Error
from google.protobuf.message_factory import GetMessageClass

from . import floats, json_text

_SPECIAL: Final = {
    f"google.protobuf.{name}" for name in ("Any", "Timestamp", "Duration", "FieldMask")
}
_TIMES: Final = {
    "google.protobuf.Duration": re.compile(r"[-+]?\d+(\.\d{0,9}0*)?s"),
    "google.protobuf.Timestamp": re.compile(r"[-\d]+T[:\d]+(\.\d*)?(Z|[-+][012]?\d:[0-5]\d)"),
}
_FAILURES: Final = (Error, json_format.Error, ValueError, TypeError, LookupError, ArithmeticError)
_LIBRARY: Final[Any] = json_format


def decode(kind: Any, data: bytes) -> Any:
    """Return a message of this descriptor, with the schema's field names; raises ValueError."""
    printer = _Printer(
        always_print_fields_with_no_presence=True,
        preserving_proto_field_name=True,
        descriptor_pool=kind.file.pool,
    )
    try:
        return printer.convert(GetMessageClass(kind).FromString(data))
    except _FAILURES as error:
        raise ValueError(str(error)) from error


def encode(kind: Any, value: Any) -> bytes:
    """Return the bytes of a message of this descriptor; raises ValueError with the field."""
    message = GetMessageClass(kind)()
    parser: Any = _Parser(False, kind.file.pool, json_text.MAX_DEPTH)
    try:
        fields = json.loads(json_text.dump(value), parse_float=_Number)
        parser.ConvertMessage(fields, message, kind.name)
        return message.SerializeToString()
    except (*_FAILURES, AttributeError) as error:
        raise ValueError(str(error).partition("\n")[0].rstrip(".")[:500]) from error


class _Printer(_LIBRARY._Printer):
    def convert(self, message: Any) -> Any:
        try:
            return _LIBRARY._Printer._MessageToJsonObject(self, message)
        except _FAILURES:
            if message.DESCRIPTOR.full_name not in _SPECIAL:
                raise
            return _LIBRARY._Printer._RegularMessageToJsonObject(self, message, {})

    _MessageToJsonObject = convert

    def _ValueMessageToJsonObject(self, message: Any) -> Any:
        if not math.isfinite(message.number_value):
            return json.dumps(message.number_value)
        return _LIBRARY._Printer._ValueMessageToJsonObject(self, message)


class _Number(float):
    """A float for the library, which still has all its digits for us."""

    text: str

    def __new__(cls, text: str) -> Self:
        number = super().__new__(cls, text)
        number.text = text
        return number

    def __str__(self) -> str:
        return self.text


class _Parser(_LIBRARY._Parser):
    """The library adds the name of the field to a ValueError."""

    def ConvertMessage(self, value: Any, message: Any, path: str) -> None:
        name = message.DESCRIPTOR.full_name
        if name in _TIMES and isinstance(value, str) and not _TIMES[name].fullmatch(value):
            raise ValueError(f"{value!r:.50} is not a valid {name}")
        if name == "google.protobuf.Value" and type(value) in (int, float, _Number):
            value = floats.nearest("double", _decimal(value))
        try:
            if name in _SPECIAL and hasattr(value, "keys") and "@type" not in value:
                self._ConvertFieldValuePair(value, message, path)
            else:
                _LIBRARY._Parser.ConvertMessage(self, value, message, path)
        except (KeyError, AttributeError) as error:
            raise ValueError(f"{json.dumps(value):.200} is not a valid {name}") from error

    def _ConvertFieldValuePair(self, fields: Any, message: Any, path: str) -> None:
        if not hasattr(fields, "keys"):
            raise ValueError(f"{path} must be an object, not {json.dumps(fields):.50}")
        for each in message.DESCRIPTOR.fields:
            if each.name in fields and each.json_name != each.name and each.json_name in fields:
                raise ValueError(f"{path}.{each.name} is also given as {each.json_name}")
        _LIBRARY._Parser._ConvertFieldValuePair(self, fields, message, path)

    def _ConvertMapFieldValue(self, value: Any, message: Any, field: Any, path: str) -> None:
        if hasattr(given := value, "keys"):
            entry = field.message_type.fields_by_name
            value = {_exact(entry["key"], key): _exact(entry["value"], given[key]) for key in given}
            if len(value) < len(given):
                raise ValueError("two keys stand for the same number")
        _LIBRARY._Parser._ConvertMapFieldValue(self, value, message, field, path)

    def _ConvertAndSetScalar(self, message: Any, field: Any, value: Any, path: str) -> None:
        _LIBRARY._Parser._ConvertAndSetScalar(self, message, field, _exact(field, value), path)

    def _ConvertAndAppendScalar(self, message: Any, field: Any, value: Any, path: str) -> None:
        _LIBRARY._Parser._ConvertAndAppendScalar(self, message, field, _exact(field, value), path)


def _exact(field: Any, value: Any) -> Any:
    """Return a value in a form that the library does not change; raises ValueError."""
    if field.type == field.TYPE_BYTES:
        return _base64(value)
    if field.cpp_type in (field.CPPTYPE_STRING, field.CPPTYPE_BOOL, field.CPPTYPE_MESSAGE):
        return value
    if field.type == field.TYPE_ENUM and isinstance(value, str):
        return value
    if field.type in (field.TYPE_FLOAT, field.TYPE_DOUBLE):
        name = "float" if field.type == field.TYPE_FLOAT else "double"
        is_word = isinstance(value, str) and value.lstrip("+-").isalpha()  # Such as "Infinity".
        return value if is_word else floats.nearest(name, _decimal(value))
    if (number := _decimal(value)).copy_abs() > 2**64 or number != int(number):
        raise ValueError(f"{value!s:.50} is not a whole number of at most 64 bits")
    return int(number)


def _decimal(value: Any) -> Decimal:
    with suppress(ArithmeticError):
        if json_text.NUMBER.fullmatch(str(value)):
            return Decimal(str(value))
    raise ValueError(f"{json.dumps(value):.50} is not a number")


def _base64(value: Any) -> str:
    """The mapping allows both alphabets, with or without padding."""
    try:
        standard = value.replace("-", "+").replace("_", "/") + "=" * (-len(value) % 4)
        return urlsafe_b64encode(b64decode(standard, validate=True)).decode()
    except ValueError, AttributeError:
        raise ValueError(f"bytes must be in Base64, not {value!r:.50}") from None
