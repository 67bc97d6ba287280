"""Converts between Protobuf's binary encoding and its JSON mapping, with Google's library.

The library gives up on a whole message if one well-known type in it has no form in JSON: an Any of
an unknown type, or a Timestamp after the year 9999. Here such a value appears with its fields, like
any other message, and `encode` takes that back. The library has no public hook for this.
"""

import json
import math
from base64 import b64decode
from typing import Any, Final

from google.protobuf import json_format
from google.protobuf.message import Error
from google.protobuf.message_factory import GetMessageClass

from . import json_text

_SPECIAL: Final = {
    f"google.protobuf.{name}" for name in ("Any", "Timestamp", "Duration", "FieldMask")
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
        parser.ConvertMessage(json.loads(json_text.dump(value)), message, kind.name)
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


class _Parser(_LIBRARY._Parser):
    def ConvertMessage(self, value: Any, message: Any, path: str) -> None:
        is_special = message.DESCRIPTOR.full_name in _SPECIAL
        if is_special and isinstance(value, dict) and "@type" not in value:
            self._ConvertFieldValuePair(value, message, path)
        else:
            _LIBRARY._Parser.ConvertMessage(self, value, message, path)

    def _ConvertFieldValuePair(self, fields: Any, message: Any, path: str) -> None:
        """The library would take [] for a message, and drop characters that are not Base64."""
        if not hasattr(fields, "keys"):
            raise json_format.ParseError(f"{path} must be an object, not {json.dumps(fields):.50}")
        for field in message.DESCRIPTOR.fields:
            if _holds_bytes(field):
                given = fields.get(field.name, fields.get(field.json_name))
                for each in json_text.children(given) or [given]:
                    _check_base64(each, f"{path}.{field.name}")
        _LIBRARY._Parser._ConvertFieldValuePair(self, fields, message, path)


def _holds_bytes(field: Any) -> bool:
    if (inner := field.message_type) is None:
        return field.type == field.TYPE_BYTES
    if inner.GetOptions().map_entry:
        return _holds_bytes(inner.fields_by_name["value"])
    return inner.full_name == "google.protobuf.BytesValue"


def _check_base64(value: Any, path: str) -> None:
    try:
        if isinstance(value, str):
            b64decode(value + "=" * (-len(value) % 4), b"-_", validate=True)
    except ValueError:
        raise json_format.ParseError(f"{path} must be in Base64, not {value!r:.50}") from None
