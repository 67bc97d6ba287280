"""Reads the JSON of an Avro schema into a form without choices of spelling, and prints it. PURE.

    "long", "shop.Order"    a primitive, or the full name of a record, an enum or a fixed
    [...]                   a union
    {"type": ...}           an array, a map, or a primitive with attributes

Both directions follow Avro's Java library, because Confluent's registry and most producers use it.
Apache's Python library keeps attributes that Java drops, and refuses schemas that Java has stored.
"""

import re
from collections.abc import Iterable
from decimal import Decimal
from typing import Any, Final, cast

from . import json_text

type Type = Any
type Attributes = dict[str, Any]

PRIMITIVES: Final = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
RECORDS: Final = ("record", "error")
NAMED: Final = (*RECORDS, "enum", "fixed")
CONTENT: Final = {"array": "items", "map": "values"}
INTEGERS: Final = {"int": range(-(2**31), 2**31), "long": range(-(2**63), 2**63)}
NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")
ORDER: Final = ("type", "name", "namespace", "doc", "fields", "symbols", "items", "values", "size")
FIELD_ORDER: Final = ("name", "type", "doc", "default", "order")
_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_FIELD_NAME: Final = re.compile(r"[^\W\d]\w*")
_NUMBER: Final = re.compile(r"[-+]?[0-9]+(\.[0-9]*)?([eE][-+]?[0-9]{1,3})?")


class Types:
    """A schema as its `root` type, and the definitions of all `named` types by their full names."""

    def __init__(self, schema: Any, references: Iterable[Any], *, is_part: bool = False) -> None:
        """Read the JSON of a schema and of its references; raises ValueError.

        With `is_part`, it may use types that are `undefined`.
        """
        self.named: dict[str, Attributes] = {}
        self._used: set[str] = set()
        for each in references:
            self._read(each, "")
        self._imported = set(self.named)
        self.root: Type = self._read(schema, "")
        self.undefined = self._used - self.named.keys()
        if self.undefined and not is_part:
            name = min(self.undefined)
            raise ValueError(f"the type {name!r} is not defined here or in a reference")

    def attributes(self, kind: Type) -> Attributes:
        """Return any type but a union as an object."""
        return (self.named.get(kind) or {"type": kind}) if isinstance(kind, str) else kind

    def printed(self, *, is_resolved: bool = False, sort: bool = False) -> Any:
        """Return the schema as JSON, with each definition at the first use of its name.

        `is_resolved` includes those of the references. `sort` sorts aliases and custom attributes.
        """
        return self._print(self.root, "", set() if is_resolved else set(self._imported), sort)

    def check_names_and_defaults(self) -> None:
        """Raise ValueError if the schema itself has an invalid name or default."""
        for name, definition in self.named.items():
            if name in self._imported:
                continue
            symbols = definition.get("symbols", ())
            for each in (*name.split("."), *symbols):
                if not _NAME.fullmatch(each):
                    raise ValueError(f"type {name!r}: {each!r} must match {_NAME.pattern}")
            if symbols and definition.get("default", symbols[0]) not in symbols:
                raise ValueError(f"enum {name}: the default is not one of the symbols")
            for field in definition.get("fields", ()):
                where = f"field {name}.{field['name']}"
                if not _FIELD_NAME.fullmatch(field["name"]):
                    raise ValueError(f"{where}: a name may have only letters, digits and _")
                if "default" in field and not self._is_default(field["type"], field["default"]):
                    default, kind = (json_text.dump(field[each]) for each in ("default", "type"))
                    raise ValueError(f"{where}: the default {default} does not fit the type {kind}")

    def _read(self, value: Any, namespace: str) -> Type:
        if isinstance(value, str):
            return value if value in PRIMITIVES else self._use(value, namespace)
        if isinstance(value, list):
            return _union([self._read(each, namespace) for each in cast(list[Any], value)])
        kind = _required(value, "type", str)
        if kind in NAMED:
            return self._define(value, namespace)
        custom = _custom(value, ORDER)
        if content := CONTENT.get(kind):
            inner = self._read(_required(value, content, object), namespace)
            return {"type": kind, content: inner} | custom
        if custom and kind in PRIMITIVES:
            return {"type": kind} | custom
        return self._read(kind, namespace)

    def _use(self, name: str, namespace: str) -> str:
        """Return the full name. A type without a namespace is visible in every namespace."""
        full_name = _full_name(name, namespace)
        if full_name not in self.named and name in self.named:
            return name
        self._used.add(full_name)
        return full_name

    def _define(self, value: Attributes, namespace: str) -> str:
        if value.get("namespace") is not None:
            namespace = _required(value, "namespace", str)
        name = _full_name(_required(value, "name", str), namespace)
        namespace, _, short_name = name.rpartition(".")
        if not short_name or name in PRIMITIVES:
            raise ValueError(f"a type cannot have the name {name!r}")
        definition = {"type": value["type"], "name": name} | _text(value, "doc")
        first = self.named.setdefault(name, definition)
        definition |= self._content(value, namespace)
        definition |= _custom(value, (*ORDER, "default") if "symbols" in definition else ORDER)
        if aliases := [_full_name(each, namespace) for each in _aliases(value)]:
            definition["aliases"] = list(dict.fromkeys(aliases))
        if first is not definition and json_text.meaning(first) != json_text.meaning(definition):
            raise ValueError(f"the type {name} has two different definitions")
        return name

    def _content(self, value: Attributes, namespace: str) -> Attributes:
        if value["type"] == "fixed":
            if _required(value, "size", int) < 0:
                raise ValueError(f"the size of {value['name']} is negative")
            return {"size": value["size"]}
        if value["type"] == "enum":
            _check_unique(_strings(value, "symbols"), "symbol")
            return {"symbols": value["symbols"]} | _text(value, "default")
        fields = [self._field(each, namespace) for each in _required(value, "fields", list)]
        _check_unique([each["name"] for each in fields], "field")
        return {"fields": fields}

    def _field(self, value: Any, namespace: str) -> Attributes:
        name = _required(value, "name", str)
        kind = self._read(_required(value, "type", object), namespace)
        field = {"name": name, "type": kind} | _text(value, "doc")
        if "default" in value:
            default = field["default"] = value["default"]
            if isinstance(default, str) and name_of(kind) in ("float", "double"):
                field["default"] = Decimal(default) if _NUMBER.fullmatch(default) else default
        if (order := str(value.get("order") or "ascending").lower()) in ("descending", "ignore"):
            field["order"] = order
        elif order != "ascending":
            raise ValueError(f"field {name}: the order must be ascending, descending or ignore")
        if aliases := _aliases(value):
            field["aliases"] = list(dict.fromkeys(aliases))
        return field | _custom(value, FIELD_ORDER)

    def _print(self, kind: Type, namespace: str, known: set[str], sort: bool) -> Any:
        if isinstance(kind, list):
            return [self._print(each, namespace, known, sort) for each in cast(list[Type], kind)]
        if isinstance(kind, str) and (kind in PRIMITIVES or kind in known):
            return _short_name(kind, namespace)
        value = self.attributes(kind).copy()
        if isinstance(kind, str):
            known.add(kind)
            namespace = _set_name(value, kind, namespace)
        if content := CONTENT.get(value["type"]):
            value[content] = self._print(value[content], namespace, known, sort)
        fields = [
            each | {"type": self._print(each["type"], namespace, known, sort)}
            for each in value.get("fields", ())
        ]
        if "aliases" in value:
            value["aliases"] = [_short_alias(each, namespace) for each in value["aliases"]]
        for each in (value, *fields):
            if sort and "aliases" in each:
                each["aliases"] = sorted(each["aliases"])
        if fields:
            value["fields"] = [_ordered(each, FIELD_ORDER, sort) for each in fields]
        return _ordered(value, ORDER, sort)

    def _is_default(self, kind: Type, value: Any) -> bool:
        if isinstance(kind, list):
            return any(self._is_default(each, value) for each in cast(list[Type], kind))
        attributes, shape = self.attributes(kind), value.__class__
        match attributes["type"]:
            case "null":
                return value is None
            case "boolean":
                return shape is bool
            case "int" | "long" as name:
                return shape is int and value in INTEGERS[name]
            case "float" | "double":
                return shape in (int, Decimal) or value in NOT_FINITE
            case "array":
                items = attributes["items"]
                return shape is list and all(self._is_default(items, each) for each in value)
            case "map":
                values = attributes["values"]
                return shape is dict and all(self._is_default(values, value[key]) for key in value)
            case "record" | "error":
                return shape is dict and all(
                    self._is_default(each["type"], value[each["name"]])
                    if each["name"] in value
                    else "default" in each
                    for each in attributes["fields"]
                )
            case _:
                return shape is str


def name_of(kind: Type) -> str:
    """Return the name by which Avro tells the branches of a union apart."""
    return kind if isinstance(kind, str) else "union" if isinstance(kind, list) else kind["type"]


def as_written(schema: Any, namespace: str, sort: bool) -> Any:
    """Return a valid schema with short names and all its attributes, like old stored schemas."""
    if isinstance(schema, list):
        return [as_written(each, namespace, sort) for each in cast(list[Any], schema)]
    if isinstance(schema, str) or len(schema) == 1:
        return _short_name(name_of(schema), namespace)
    value: Attributes = schema.copy()
    if value["type"] in NAMED:
        given = value.pop("namespace", None)
        name = _full_name(value["name"], namespace if given is None else given)
        namespace = _set_name(value, name, namespace)
    if value["type"] in RECORDS:
        value["fields"] = [
            _ordered(each | {"type": as_written(each["type"], namespace, sort)}, FIELD_ORDER, sort)
            for each in value["fields"]
        ]
    if content := CONTENT.get(value["type"]):
        value[content] = as_written(value[content], namespace, sort)
    return _ordered(value, ORDER, sort)


def _union(branches: list[Type]) -> list[Type]:
    if any(isinstance(each, list) for each in branches):
        raise ValueError("a union cannot be a branch of another union")
    unnamed = [name for name in map(name_of, branches) if name in PRIMITIVES or name in CONTENT]
    _check_unique(unnamed, "branch")
    return branches


def _check_unique(names: list[str], what: str) -> None:
    seen: set[str] = set()
    for name in names:
        if name in seen:
            raise ValueError(f"the {what} {name!r} occurs twice")
        seen.add(name)


def _required(value: Any, name: str, shape: type) -> Any:
    found = cast(Attributes, value).get(name) if isinstance(value, dict) else None
    if found is None or not isinstance(found, shape):
        what = {str: "a string", list: "an array", int: "an integer", object: "a type"}[shape]
        raise ValueError(f'{json_text.dump(value):.200} needs {what} as its "{name}"')
    return found


def _strings(value: Attributes, name: str) -> list[str]:
    if not all(isinstance(each, str) for each in _required(value, name, list)):
        raise ValueError(f"the {name} of {value['name']!r} must be strings")
    return value[name]


def _aliases(value: Attributes) -> list[str]:
    if value.get("type") in NAMED and isinstance(value.get("aliases"), str):
        return [value["aliases"]]  # Java refuses this, but old stored schemas have it.
    return _strings(value, "aliases") if value.get("aliases") else []


def _text(value: Attributes, name: str) -> Attributes:
    return {name: value[name]} if isinstance(value.get(name), str) else {}


def _custom(value: Attributes, reserved: tuple[str, ...]) -> Attributes:
    return {name: value[name] for name in value if name not in reserved and name != "aliases"}


def _ordered(value: Attributes, first: tuple[str, ...], sort: bool) -> Attributes:
    names = [name for name in first if name in value] + list(sorted(value) if sort else value)
    return {name: value[name] for name in names}


def _set_name(value: Attributes, full_name: str, enclosing: str) -> str:
    """Name a definition, with a namespace only if that changes; return its namespace."""
    namespace, _, value["name"] = full_name.rpartition(".")
    if namespace != enclosing:
        value["namespace"] = namespace
    return namespace


def _full_name(name: str, namespace: str) -> str:
    return (name if "." in name else f"{namespace}.{name}").lstrip(".")


def _short_name(full_name: str, namespace: str) -> str:
    space, _, name = full_name.rpartition(".")
    return name if space == namespace and name not in PRIMITIVES else full_name


def _short_alias(alias: str, namespace: str) -> str:
    return f".{alias}" if namespace and "." not in alias else _short_name(alias, namespace)
