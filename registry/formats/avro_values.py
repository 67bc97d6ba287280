"""Converts between Avro's binary encoding and plain JSON.

    Avro                       JSON
    bytes, fixed               a string in Base64
    dates, times, decimals     a string, see `avro_logical`
    NaN and the infinities     "NaN", "Infinity", "-Infinity"
    a union                    the value of its branch, or {"NAME": value} to name the branch

A value that has no such form stays as Avro stores it: a time as its number, and a decimal or a
string as {"base64": "..."}. `encode` takes all that `decode` returns.
"""

import json
import math
import struct
from base64 import b64decode, b64encode
from collections.abc import Iterator
from contextlib import suppress
from decimal import Decimal
from typing import Any, Final, cast

from ...protocol.records import encode_varint
from . import avro_logical, json_text
from .avro_types import INTEGERS, NOT_FINITE, Attributes, Type, Types, name_of

FREE_VALUES: Final = 1000
VALUES_PER_BYTE: Final = 16
"""These limit the values in a record. Its size would not: an array of nulls takes no bytes."""
_FLOATS: Final = {"float": struct.Struct("<f"), "double": struct.Struct("<d")}
_LAST_CHOICES: Final = {"double": 2, "float": 3, "bytes": 4, "fixed": 4}
"""In a union, these types get only the values that no other branch takes."""


def decode(types: Types, data: bytes) -> Any:
    """Return the value in these bytes; raises ValueError."""
    reader = _Reader(types, data)
    value = reader.read(types.root)
    if reader.position < len(data):
        raise ValueError("bytes follow the value")
    return value


def encode(types: Types, value: Any) -> bytes:
    """Return the bytes of a value; raises ValueError, which names the field."""
    return _Writer(types).write(types.root, value, "")


class _Reader:
    def __init__(self, types: Types, data: bytes) -> None:
        self._types, self._data, self.position = types, data, 0
        self._room = FREE_VALUES + VALUES_PER_BYTE * len(data)
        self._writer = _Writer(types)

    def read(self, kind: Type) -> Any:
        self._room -= 1
        if self._room < 0:
            raise ValueError("the record has too many values for its size")
        if isinstance(kind, list):
            return self._union(cast(list[Type], kind))
        kind = self._types.attributes(kind)
        match kind["type"]:
            case "null":
                return None
            case "boolean":
                return self._take(1) == b"\1"
            case "int" | "long":
                return _shown_integer(kind, self._long())
            case "float" | "double" as name:
                (number,) = _FLOATS[name].unpack(self._take(_FLOATS[name].size))
                return number if math.isfinite(number) else json.dumps(number)
            case "string" | "bytes":
                return _shown_bytes(kind, self._take(self._long()))
            case "fixed":
                return _shown_bytes(kind, self._take(kind["size"]))
            case "enum":
                return self._one_of(kind["symbols"])
            case "array":
                return [self.read(kind["items"]) for _ in self._items()]
            case "map":
                return {self._key(): self.read(kind["values"]) for _ in self._items()}
            case _:
                return {each["name"]: self.read(each["type"]) for each in kind["fields"]}

    def _union(self, branches: list[Type]) -> Any:
        """Name a record only if it would pass for an earlier one, with the same fields."""
        branch = self._one_of(branches)
        value = self.read(branch)
        alike = [each for each in branches if _has_fields(self._types.attributes(each), value)]
        for other in alike[: alike.index(branch)] if branch in alike else ():
            with suppress(_Misfit):
                self._writer.write(other, value, "")
                return {branch: value}
        return value

    def _items(self) -> Iterator[int]:
        while count := self._long():
            if count < 0:
                self._long()  # The size of the block, for readers that skip it.
            yield from range(abs(count))

    def _key(self) -> str:
        return self._take(self._long()).decode(errors="backslashreplace")

    def _one_of(self, choices: list[Any]) -> Any:
        if not 0 <= (index := self._long()) < len(choices):
            raise ValueError(f"the schema has no branch or symbol with the index {index}")
        return choices[index]

    def _long(self) -> int:
        number = 0
        for shift in range(0, 64, 7):
            (byte,) = self._take(1)
            number |= (byte & 0x7F) << shift
            if byte < 0x80:
                return (number >> 1) ^ -(number & 1)
        raise ValueError("a number has more than 64 bits")

    def _take(self, size: int) -> bytes:
        if not 0 <= size <= len(self._data) - self.position:
            raise ValueError("the value is incomplete")
        self.position += size
        return self._data[self.position - size : self.position]


def _shown_integer(kind: Attributes, number: int) -> int | str:
    if avro_logical.is_time(kind):
        with suppress(ValueError, ArithmeticError):
            return avro_logical.time_text(kind, number)
    return number


def _shown_bytes(kind: Attributes, data: bytes) -> str | dict[str, str]:
    try:
        if kind["type"] == "string":
            return data.decode()
        if avro_logical.is_decimal(kind):
            return avro_logical.decimal_text(kind, data)
    except (ValueError, ArithmeticError):
        return {"base64": b64encode(data).decode()}
    return b64encode(data).decode()


class _Misfit(ValueError):
    """The value at a path, such as `.lines[2].price`, does not fit its type."""

    def __init__(self, path: str, reason: str) -> None:
        super().__init__(f"field {path.removeprefix('.'):.200}: {reason}" if path else reason)
        self.path = path


class _Writer:
    def __init__(self, types: Types, *, is_default: bool = False) -> None:
        """With `is_default`, values are spelled as in a schema: bytes are text in ISO 8859-1."""
        self._types, self._is_default = types, is_default
        self._tried: dict[tuple[int, int], bytes | _Misfit] = {}
        """By the identity of branch and object. Nested unions would take exponential time."""

    def write(self, kind: Type, value: Any, path: str) -> bytes:
        if isinstance(kind, list):
            return self._union(cast(list[Type], kind), value, path)
        kind, shape = self._types.attributes(kind), value.__class__
        if "fields" in kind and shape is dict:
            return self._record(kind, value, path)
        if "items" in kind and shape is list:
            items = enumerate(value)
            return _block([self.write(kind["items"], each, f"{path}[{n}]") for n, each in items])
        if "values" in kind and shape is dict:
            return _block([self._entry(kind["values"], key, value[key], path) for key in value])
        try:
            data = self._scalar(kind, value)
        except ArithmeticError:
            data = None
        except ValueError as error:
            raise _Misfit(path, str(error)) from error
        if data is None:
            raise _wrong_type(path, value, [kind])
        return data

    def _entry(self, kind: Type, key: str, value: Any, path: str) -> bytes:
        return self.write("string", key, path) + self.write(kind, value, f"{path}.{key}")

    def _record(self, kind: Attributes, value: dict[str, Any], path: str) -> bytes:
        unknown = value.keys() - {each["name"] for each in kind["fields"]}
        if unknown and not self._is_default:
            raise _Misfit(f"{path}.{min(unknown)}", f"{kind['name']} has no such field")
        parts: list[bytes] = []
        for field in kind["fields"]:
            where = f"{path}.{field['name']}"
            if field["name"] in value:
                parts.append(self.write(field["type"], value[field["name"]], where))
            elif "default" in field:
                writer = _Writer(self._types, is_default=True)
                parts.append(writer.write(field["type"], field["default"], where))
            else:
                raise _Misfit(where, "it is missing, and has no default")
        return b"".join(parts)

    def _union(self, branches: list[Type], value: Any, path: str) -> bytes:
        misfits: list[_Misfit] = []
        for index, content in self._choices(branches, value):
            result = self._try(branches[index], content, path)
            if isinstance(result, bytes):
                return encode_varint(index) + result
            misfits.append(result)
        deepest = max(misfits, key=lambda each: each.path.count("."), default=None)
        if deepest is not None and (len(misfits) == 1 or deepest.path != path):
            raise deepest
        raise _wrong_type(path, value, list(map(self._types.attributes, branches)))

    def _choices(self, branches: list[Type], value: Any) -> list[tuple[int, Any]]:
        """Return the indexes of the branches to try, best first, and the value for each."""
        ranked: list[tuple[int, int, Any]] = []
        for index, branch in enumerate(branches):
            kind, name = self._types.attributes(branch), name_of(branch)
            if (name == "null") == (value is None):
                ranked.append((0 if self._is_default else _rank(kind, value), index, value))
            if hasattr(value, "keys") and value.keys() == {name}:
                ranked.append((-1 if "fields" in kind else 5, index, value[name]))
        return [each[1:] for each in sorted(ranked)]

    def _try(self, branch: Type, value: Any, path: str) -> bytes | _Misfit:
        key = id(branch), id(value)
        if (result := self._tried.get(key)) is None:
            try:
                result = self.write(branch, value, path)
            except _Misfit as misfit:
                result = misfit
            if isinstance(value, dict):
                self._tried[key] = result
        return result

    def _scalar(self, kind: Attributes, value: Any) -> bytes | None:
        """Return None if the value has another type."""
        match kind["type"], value:
            case "null", None:
                return b""
            case name, bool():
                return bytes([value]) if name == "boolean" else None
            case "int" | "long", str() if avro_logical.is_time(kind):
                return encode_varint(avro_logical.time_number(kind, value))
            case (("int" | "long") as name, int() | Decimal()):
                is_in_range = INTEGERS[name].start <= value < INTEGERS[name].stop
                return encode_varint(int(value)) if is_in_range and value == int(value) else None
            case (("float" | "double") as name, float()):
                return _FLOATS[name].pack(value)
            case (("float" | "double") as name, int() | Decimal()):
                return _FLOATS[name].pack(float(value)) if math.isfinite(value) else None
            case (("float" | "double") as name, str()) if value in NOT_FINITE:
                return _FLOATS[name].pack(float(value))
            case "enum", str() if value in kind["symbols"]:
                return encode_varint(kind["symbols"].index(value))
            case "string" | "bytes", _ if (data := self._bytes(kind, value)) is not None:
                return encode_varint(len(data)) + data
            case "fixed", _ if (data := self._bytes(kind, value)) is not None:
                return data if len(data) == kind["size"] else None
            case _:
                return None

    def _bytes(self, kind: Attributes, value: Any) -> bytes | None:
        match value:
            case str() if kind["type"] == "string":
                return value.encode()
            case str() if self._is_default:
                return value.encode("latin-1")
            case str() | int() | Decimal() if avro_logical.is_decimal(kind):
                return avro_logical.decimal_bytes(kind, value)
            case str():
                return _from_base64(value)
            case {"base64": str(text), **others} if not others:
                return _from_base64(text)
            case _:
                return None


def _rank(kind: Attributes, value: Any) -> int:
    """Rank a branch of a union. The lowest is the one for which `decode` returns such a value."""
    if _has_fields(kind, value):
        return -2
    if avro_logical.is_time(kind):
        return -1 if isinstance(value, str) else 4
    if "fields" in kind or (isinstance(value, dict) and "values" not in kind):
        return 1
    if isinstance(value, Decimal) and kind["type"] in INTEGERS:
        return 4
    return _LAST_CHOICES.get(kind["type"], 0)


def _has_fields(kind: Attributes, value: Any) -> bool:
    """Return whether a value has exactly the fields of a record."""
    if "fields" not in kind or not isinstance(value, dict):
        return False
    return value.keys() == {each["name"] for each in kind["fields"]}


def _wrong_type(path: str, value: Any, kinds: list[Attributes]) -> _Misfit:
    names = (str(each.get("name") or each.get("logicalType") or each["type"]) for each in kinds)
    return _Misfit(path, f"{json_text.dump(value):.50} does not fit the type {' or '.join(names)}")


def _from_base64(text: str) -> bytes:
    try:
        return b64decode(text, validate=True)
    except ValueError:
        raise ValueError(f"bytes must be in Base64, but {text!r:.50} is not") from None


def _block(items: list[bytes]) -> bytes:
    return b"".join([encode_varint(len(items)), *items, b"\0"]) if items else b"\0"
