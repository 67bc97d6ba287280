"""Converts between Avro's binary encoding and plain JSON.

    Avro                       JSON
    bytes, fixed               a string in Base64
    dates, times, decimals     a string, see `avro_logical`
    NaN and the infinities     "NaN", "Infinity", "-Infinity"
    a union                    the value of its branch, or {"NAME": value} to name the branch

A value that has no such form stays as Avro stores it: a time as its number, and a decimal or a
string as {"base64": "..."}. `encode` takes all that `decode` returns, unless readers fail on it.
"""

import json
import math
from base64 import b64decode, b64encode
from collections.abc import Iterator
from contextlib import suppress
from decimal import Decimal
from typing import Any, Final, cast

from ...protocol.records import encode_varint
from . import avro_logical, json_text
from .avro_types import INTEGERS, NOT_FINITE, Attributes, Type, Types, name_of
from .floats import LAYOUTS, nearest
from .parsed import Misfit

FREE_VALUES: Final = 1000
VALUES_PER_BYTE: Final = 16
"""These limit the values in a record. Its size would not: an array of nulls takes no bytes."""
_LAST_CHOICES: Final = {"double": 2, "float": 3, "bytes": 4, "fixed": 4}
"""In a union, these types get only the values that no other branch takes."""
_INTERCHANGEABLE: Final = ({"int", "long", "float", "double"}, {"string", "enum"})
"""A value means the same in these branches."""


def decode(types: Types, data: bytes) -> Any:
    """Return the value in these bytes; raises ValueError."""
    if name_of(types.root) == "bytes":
        return _shown_bytes(types.attributes(types.root), data)
    reader = _Reader(types, data)
    value = reader.read(types.root)
    if reader.position < len(data):
        raise ValueError("bytes follow the value")
    return value


def encode(types: Types, value: Any) -> bytes:
    """Return the bytes of a value; raises ValueError, which names the field."""
    writer = _Writer(types)
    data = writer.write(types.root, value, "")
    if writer.has_named_branch:
        _refuse_avro_json(types, value, data)
    if name_of(types.root) == "bytes":  # For this schema, serializers leave out the length.
        return _Reader(types, data).sized()
    return data


def _refuse_avro_json(types: Types, value: Any, data: bytes) -> None:
    """Raise Misfit if the value is valid in Avro's own JSON encoding, with another meaning."""
    other = _AvroJsonWriter(types)
    try:
        other.write(types.root, value, "")
    except Misfit:
        return
    if other.paths_of_bytes and json_text.load(json.dumps(decode(types, data))) != value:
        raise Misfit(
            other.paths_of_bytes[0],
            "it is ambiguous, because the line names its branches as in Avro's JSON encoding, "
            'where each character is a byte. Write a decimal as a number, and bytes as {"base64": '
            '"..."}',
        )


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
                (number,) = LAYOUTS[name].unpack(self._take(LAYOUTS[name].size))
                return number if math.isfinite(number) else json.dumps(number)
            case "string" | "bytes":
                return _shown_bytes(kind, self.sized())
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

    def sized(self) -> bytes:
        return self._take(self._long())

    def _union(self, branches: list[Type]) -> Any:
        branch = self._one_of(branches)
        value = self.read(branch)
        needs_name = self._writer.needs_name(branches, branch, value)
        return {name_of(branch): value} if needs_name else value

    def _items(self) -> Iterator[int]:
        while count := self._long():
            if count < 0:
                self._long()  # The size of the block, for readers that skip it.
            yield from range(abs(count))

    def _key(self) -> str:
        return self.sized().decode(errors="backslashreplace")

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
    except ValueError, ArithmeticError:
        return {"base64": b64encode(data).decode()}
    return b64encode(data).decode()


class _Writer:
    def __init__(self, types: Types, *, is_default: bool = False) -> None:
        """With `is_default`, values are spelled as in a schema: bytes are text in ISO 8859-1."""
        self._types, self._is_default = types, is_default
        self._tried: dict[tuple[int, int], bytes | Misfit] = {}
        """By the identity of branch and object. Nested unions would take exponential time."""
        self.has_named_branch = False

    def needs_name(self, branches: list[Type], branch: Type, value: Any, path: str = "") -> bool:
        """Return whether the value of a branch would pass for something else without its name."""
        if len(branches) == 2 and "null" in branches and value.__class__ is not dict:
            return False
        for index, content in self._choices(branches, value, path):
            if branches[index] is branch and content is value:
                break
            if isinstance(self._try(branches[index], content, path), bytes):
                return not _are_alike(*map(self._types.attributes, (branch, branches[index])))
        return False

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
            raise Misfit(path, str(error)) from error
        if data is None:
            raise _wrong_type(path, value, [kind])
        return data

    def _entry(self, kind: Type, key: str, value: Any, path: str) -> bytes:
        return self.write("string", key, path) + self.write(kind, value, f"{path}.{key}")

    def _record(self, kind: Attributes, value: dict[str, Any], path: str) -> bytes:
        unknown = value.keys() - {each["name"] for each in kind["fields"]}
        if unknown and not self._is_default:
            raise Misfit(f"{path}.{min(unknown)}", f"{kind['name']} has no such field")
        parts: list[bytes] = []
        for field in kind["fields"]:
            where = f"{path}.{field['name']}"
            if field["name"] in value:
                parts.append(self.write(field["type"], value[field["name"]], where))
            elif "default" in field:
                writer = _Writer(self._types, is_default=True)
                parts.append(writer.write(field["type"], field["default"], where))
            else:
                raise Misfit(where, "it is missing, and has no default")
        return b"".join(parts)

    def _union(self, branches: list[Type], value: Any, path: str) -> bytes:
        misfits: list[Misfit] = []
        for index, content in self._choices(branches, value, path):
            result = self._try(branches[index], content, path)
            if isinstance(result, bytes):
                self.has_named_branch |= content is not value
                return encode_varint(index) + result
            misfits.append(result)
        deepest = max(misfits, key=lambda each: each.path.count("."), default=None)
        if deepest is not None and (len(misfits) == 1 or deepest.path != path):
            raise deepest
        raise _wrong_type(path, value, list(map(self._types.attributes, branches)))

    def _choices(self, branches: list[Type], value: Any, path: str) -> list[tuple[int, Any]]:
        """Return the indexes of the branches to try, best first, and the value for each."""
        ranked: list[tuple[int, int, Any]] = []
        for index, branch in enumerate(branches):
            kind, name = self._types.attributes(branch), name_of(branch)
            if (name == "null") == (value is None):
                ranked.append((0 if self._is_default else _rank(kind, value), index, value))
            if hasattr(value, "keys") and value.keys() == {name}:
                is_name = "fields" in kind or (
                    name != "map" and self.needs_name(branches, branch, value[name], path)
                )
                ranked.append((-1 if is_name else 5, index, value[name]))
        return [each[1:] for each in sorted(ranked)]

    def _try(self, branch: Type, value: Any, path: str) -> bytes | Misfit:
        key = id(branch), id(value)
        if (result := self._tried.get(key)) is None:
            try:
                result = self.write(branch, value, path)
            except Misfit as misfit:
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
                return _integer(kind, avro_logical.time_number(kind, value))
            case "int" | "long", int() | Decimal():
                return _integer(kind, value)
            case (("float" | "double") as name, float()):
                return LAYOUTS[name].pack(value)
            case (("float" | "double") as name, int() | Decimal()):
                number = float(value) if self._is_default else nearest(name, value)
                return LAYOUTS[name].pack(number)
            case (("float" | "double") as name, str()) if value in NOT_FINITE:
                return LAYOUTS[name].pack(float(value))
            case "enum", str() if value in kind["symbols"]:
                return encode_varint(kind["symbols"].index(value))
            case "string" | "bytes" | "fixed", _ if (data := self._bytes(kind, value)) is not None:
                avro_logical.check_bytes(kind, data)
                if kind["type"] != "fixed":
                    return encode_varint(len(data)) + data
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
            case str() if "decimal" in str(kind.get("logicalType")) and value.isdecimal():
                raise ValueError('a decimal without a valid precision needs {"base64": "..."}')
            case str():
                return _from_base64(value)
            case {"base64": str(text), **others} if not others:
                return _from_base64(text)
            case _:
                return None


class _AvroJsonWriter(_Writer):
    """Takes Avro's JSON encoding, which names each branch but null, and has bytes in ISO 8859-1."""

    def __init__(self, types: Types) -> None:
        super().__init__(types, is_default=True)
        self.paths_of_bytes: list[str] = []

    def write(self, kind: Type, value: Any, path: str) -> bytes:
        is_text = isinstance(value, str) and value != ""
        if is_text and name_of(self._types.attributes(kind)) in ("bytes", "fixed"):
            self.paths_of_bytes.append(path)
        return super().write(kind, value, path)

    def _choices(self, branches: list[Type], value: Any, path: str) -> list[tuple[int, Any]]:
        choices = super()._choices(branches, value, path)
        return [(index, each) for index, each in choices if each is not value or each is None]


def _integer(kind: Attributes, value: int | Decimal) -> bytes | None:
    limits = INTEGERS[kind["type"]]
    if not limits.start <= value < limits.stop or value != int(value):
        return None
    if "logicalType" in kind:
        avro_logical.check_number(kind, int(value))
    return encode_varint(int(value))


def _are_alike(*kinds: Attributes) -> bool:
    names = {str(each.get("logicalType", each["type"])) for each in kinds}
    return any(names <= each for each in _INTERCHANGEABLE)


def _rank(kind: Attributes, value: Any) -> int:
    """Rank a branch of a union. The lowest is the one for which `decode` returns such a value."""
    if _has_fields(kind, value):
        return -2
    if avro_logical.is_time(kind):
        return -1 if isinstance(value, str) and not value.isdecimal() else 4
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


def _wrong_type(path: str, value: Any, kinds: list[Attributes]) -> Misfit:
    names = (str(each.get("name") or each.get("logicalType") or each["type"]) for each in kinds)
    return Misfit(path, f"{json_text.dump(value):.50} does not fit the type {' or '.join(names)}")


def _from_base64(text: str) -> bytes:
    try:
        return b64decode(text, validate=True)
    except ValueError:
        raise ValueError(f"bytes must be in Base64, but {text!r:.50} is not") from None


def _block(items: list[bytes]) -> bytes:
    return b"".join([encode_varint(len(items)), *items, b"\0"]) if items else b"\0"
