"""Serializers and deserializers for keys and values: JSON, MessagePack and UTF-8. PURE.

    utf8       str                               readable in any tool
    json       everything that json.dumps takes  readable in any tool; compact, in UTF-8
    msgpack    the same, and bytes               smaller, and faster in both directions

A serializer is any function from a value to bytes, and a deserializer any function from bytes to a
value. The client does not call them for None, which stands for a missing key or value. So the JSON
value `null` cannot be sent on its own.
"""

import json
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, cast, overload

import msgpack

from ..typed_values.conversion import Conversion, Reading

if TYPE_CHECKING:
    from typing_extensions import TypeForm

__all__ = [
    "json_deserializer",
    "json_deserializer_for",
    "json_serializer",
    "json_serializer_for",
    "msgpack_deserializer",
    "msgpack_serializer",
    "utf8_deserializer",
    "utf8_serializer",
]


def utf8_serializer(text: str) -> bytes:
    """Encode a string as UTF-8."""
    # Callers may not use a type checker.
    if not isinstance(text, str):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"utf8_serializer takes str, not {type(text).__name__}")
    try:
        return text.encode()
    except UnicodeEncodeError as error:
        raise TypeError(f"utf8_serializer takes str without surrogates: {error}") from error


def utf8_deserializer(data: bytes) -> str:
    """Decode UTF-8; raises ValueError for other bytes."""
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        raise ValueError(f"invalid UTF-8: {error.reason} at byte {error.start}") from error


def json_serializer(value: Any) -> bytes:
    """Encode a value as compact JSON; raises TypeError for NaN, which JSON lacks (RFC 8259)."""
    try:
        text = json.dumps(value, allow_nan=False, ensure_ascii=False, separators=(",", ":"))
        return text.encode()
    except (TypeError, ValueError, RecursionError) as error:
        needed = "json_serializer takes dict, list, str, int, float, bool and None inside them"
        raise TypeError(f"{needed}: {error}") from error


def json_deserializer(data: bytes) -> Any:
    """Decode JSON, and also NaN and Infinity, which some programs write.

    Raises ValueError for other bytes.
    """
    try:
        return json.loads(data)
    except (ValueError, RecursionError) as error:
        raise ValueError(f"invalid JSON: {error}") from error


@overload
def json_serializer_for[T](kind: type[T], /) -> Callable[[T], bytes]: ...
@overload
def json_serializer_for[T](kind: "TypeForm[T]", /) -> Callable[[T], bytes]: ...
def json_serializer_for(kind: Any, /) -> Callable[[Any], bytes]:
    """Return a serializer that writes values of a type as JSON.

    The type can be any that pydantic supports, such as a dataclass, a model or `list[UUID]`. The
    serializer raises TypeError for a value that would not be read back equal. A `datetime` keeps
    its UTC offset, but loses its time zone. A named tuple is written as a list, so add new fields
    only at its end.
    """
    encode = _conversion_of(kind).encode

    def serialize(value: object) -> bytes:
        return encode(value, "value")

    return serialize


@overload
def json_deserializer_for[T](kind: type[T], /) -> Callable[[bytes], T]: ...
@overload
def json_deserializer_for[T](kind: "TypeForm[T]", /) -> Callable[[bytes], T]: ...
def json_deserializer_for(kind: Any, /) -> Callable[[bytes], Any]:
    """Return a deserializer that reads JSON as a value of a type; see `json_serializer_for`.

    It validates each record, and raises ValueError with the first field that does not fit.
    """
    decode, reading = _conversion_of(kind).decode, Reading()

    def deserialize(data: bytes) -> object:
        return decode(data, "value", reading)

    return deserialize


def _conversion_of(kind: object) -> Conversion:
    try:
        return Conversion(kind, Reading())
    except NameError as error:
        raise TypeError(f"{kind!r} needs the name {error.name!r}: define that first") from None


def msgpack_serializer(value: Any) -> bytes:
    """Encode a value as MessagePack; bytes stay bytes, and tuples become lists."""
    try:
        return cast(bytes, cast(Any, msgpack).packb(value))
    except (TypeError, ValueError, OverflowError) as error:
        needed = (
            "msgpack_serializer takes dict, list, str, bytes, int of 64 bits, float, bool, None"
        )
        raise TypeError(f"{needed}: {error}") from error


def msgpack_deserializer(data: bytes) -> Any:
    """Decode MessagePack, with map keys of any type; raises ValueError for other bytes."""
    try:
        return cast(Any, msgpack).unpackb(data, strict_map_key=False)
    except (ValueError, TypeError, msgpack.UnpackException, RecursionError) as error:
        raise ValueError(f"invalid msgpack: {str(error) or type(error).__name__}") from error
