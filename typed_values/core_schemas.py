"""Rewrites pydantic's core schema of a type, where its defaults would change or drop a value.

A core schema is a tree of dicts, from which pydantic builds a validator and a serializer. Its
options at run time apply to all classes alike, so they cannot spare a class that has made its own
choice. A rule in the tree can, and it depends on the type alone.

This module imports pydantic, so import it only when a type needs it.
"""

import json
from collections.abc import Callable, Generator, Iterable, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import datetime, time
from decimal import Decimal
from enum import Enum
from types import GenericAlias
from typing import Any, Final, cast
from zoneinfo import ZoneInfo

from pydantic import BaseModel, PydanticSchemaGenerationError, TypeAdapter
from pydantic_core import PydanticCustomError, ValidationError, core_schema

from .comparison import exempt_fields
from .time_zones import in_zone

type Schema = dict[str, Any]
type Rule = Callable[[Schema, Any], Any]
"""Gets a node and that of the class around it, and returns the node to use."""

_NUMBERS: Final = ContextVar[Mapping[float, Iterable[str]] | None]("_NUMBERS", default=None)
"""The texts of the fractional numbers in the JSON that is being read, by their floats."""
_IS_FOR_INIT: Final = ContextVar("_IS_FOR_INIT", default=False)
"""True while the input of a model's own `__init__` is checked, which gets numbers as floats."""
_ZONES: Final = ContextVar[Mapping[str, ZoneInfo]]("_ZONES")
"""The zones of the times in the JSON that is being read, by their texts."""

_CLASSES: Final = ("model", "dataclass", "typed-dict")
_FIELDS: Final = ("model-fields", "dataclass-args", "typed-dict")
_BRANCHES: Final = ("choices", "steps", "definitions", "fields", "serialization")
_SCALARS: Final = ("str", "int")
"""The choices of a union that an enum, a UUID or a Decimal can be mistaken for."""
_PLAIN: Final = (*_SCALARS, "float", "bool", "none", "any", "nullable", "union", "list", "dict")
_UNKNOWN_KEY: Final = ("extra_forbidden", "unexpected_keyword_argument")
_LOSSES: Final = (*_UNKNOWN_KEY, "time_format", "digits")
_NEEDS_DATE: Final = "Input should begin with a date, such as 2030-01-31"
_schemas: Any = core_schema


class NeedsSource(BaseException):
    """A Decimal has got a float, so the validation must be repeated within `numbers_from`.

    This spares all other records a second parser. It is no Exception, which a validator may catch.
    """


@contextmanager
def numbers_from(source: bytes) -> Generator[None]:
    """Give each Decimal the digits that its number has in this JSON, during a `with` block."""
    numbers: dict[float, dict[str, None]] = {}

    def note(text: str) -> None:
        numbers.setdefault(float(text), {})[text] = None

    json.loads(source, parse_float=note, parse_int=str)
    token = _NUMBERS.set(numbers)
    try:
        yield
    finally:
        _NUMBERS.reset(token)


@contextmanager
def zones_from(zones: Mapping[str, ZoneInfo]) -> Generator[None]:
    """Provide the zones for the rule `with_zones`, during a `with` block."""
    with _ZONES.set(zones):
        yield


def schema_of(annotation: Any) -> Schema:
    """Return pydantic's schema of a type, in which an exempt field may have any class."""
    try:
        return _schema_from(TypeAdapter(annotation))
    except PydanticSchemaGenerationError:
        # An adapter for a class takes no configuration, but that for a list passes it on.
        in_list: Any = GenericAlias(list, annotation)
        schema = _schema_from(TypeAdapter(in_list, config={"arbitrary_types_allowed": True}))
        if schema["type"] == "definitions":
            schema = schema | {"schema": schema["schema"]["items_schema"]}
        else:
            schema = schema["items_schema"]
        if _has_unknown_class(rewritten(schema, without_exempt_objects)):
            raise
        return schema


def rewritten(node: Any, rule: Rule, owner: Mapping[str, Any] = {}) -> Any:
    """Return a copy of a schema in which a rule has replaced each node, from the leaves up."""
    if type(node) in (list, tuple):
        return cast("Any", type(node))(rewritten(each, rule, owner) for each in node)
    if not isinstance(node, dict):
        return node
    schema = cast("Schema", node)
    if not isinstance(schema.get("type"), str):  # Fields by their names, or choices by their tags.
        return {key: rewritten(each, rule, owner) for key, each in schema.items()}
    owner = schema if schema["type"] in _CLASSES else owner
    copy = {
        key: rewritten(each, rule, owner) if key.endswith("schema") or key in _BRANCHES else each
        for key, each in schema.items()
        if key != "ref"
    }
    return rule(copy, owner) | ({"ref": schema["ref"]} if "ref" in schema else {})


def field_keys(schema: Schema) -> dict[type, dict[str, list[str]]]:
    """Return the keys under which each class reads each field; the first is the one to write."""
    found: dict[type, dict[str, list[str]]] = {}

    def collect(node: Schema, owner: Schema) -> Schema:
        if fields := _fields_in(node):
            keys = {name: _keys_of(name, field, owner) for name, field in fields.items()}
            found[owner.get("cls", dict)] = keys
        return node

    rewritten(schema, collect)
    return found


def config_of(schema: Schema, annotation: object) -> Any:
    """Return the configuration of a type that is a class; None for another type."""
    found = [each.get("config") for each in _nodes_in(schema) if each.get("cls") is annotation]
    return found[-1] if found else None


def classes_to_keep(schema: Schema) -> set[type]:
    """Return the enums and named tuples of a type if it has a union, which may confuse them."""
    nodes = _nodes_in(schema)
    if all(each["type"] != "union" for each in nodes):
        return set()
    values = (each for node in nodes for each in node.get("members") or node.get("expected", ()))
    tuples = {each["cls"] for each in nodes if each["type"] == "named-tuple"}
    return tuples | {type(each) for each in values if isinstance(each, Enum)}


def has_named_tuples(schema: Schema) -> bool:
    """Return whether a type is or contains a named tuple."""
    return any(each["type"] == "named-tuple" for each in _nodes_in(schema))


def runs_code(schema: Schema) -> bool:
    """Return whether a type has a validator, a `__post_init__` or the like."""
    return any(
        each["type"].startswith("function-")
        or each.get("post_init")
        or each.get("default_factory_takes_data")
        for each in _nodes_in(schema)
    )


def with_readable_aliases(node: Schema, owner: Schema) -> Schema:
    """Write a field by its alias only if the class also reads that alias."""
    for name, field in _fields_in(node).items():
        field["serialization_alias"] = _keys_of(name, field, owner)[0]
    return node


def without_derived_fields(node: Schema, _: Schema) -> Schema:
    """Do not write the fields of a dataclass that have `init=False`, which no reader can take."""
    return _without_fields(node, lambda field, _: field.get("init") is False)


def without_exempt_objects(node: Schema, _: Schema) -> Schema:
    """Do not write an exempt field whose type has no JSON form, such as a lock, or is `Any`."""

    def is_left_out(field: Schema, kind: type) -> bool:
        inner = field["schema"]
        while inner["type"] in ("default", "nullable"):
            inner = inner["schema"]
        is_object = inner["type"] == "any" or _has_unknown_class(inner)
        return is_object and field["name"] in exempt_fields(kind)

    return _without_fields(node, is_left_out)


def with_names_in_tuples(node: Schema, _: Schema) -> Schema:
    """Write a named tuple as an object, so that its class can get a field at any position."""
    if node.get("serialization") == {"type": "any"} and node["type"] != "function-plain":
        del node["serialization"]  # `SerializeAsAny` would bypass this rule.
    if node["type"] != "named-tuple" or "serialization" in node:
        return node
    names = [each["name"] for each in node["fields"]]

    def with_names(value: object, write: Callable[[object], Any]) -> object:
        items = write(value)
        return dict(zip(names, items, strict=False)) if isinstance(value, tuple) else items

    return node | {"serialization": _schemas.wrap_serializer_function_ser_schema(with_names)}


def with_usable_values(node: Schema, _: Schema) -> Any:
    """Make an `Iterable` a list, which can be read twice, and refuse `BaseModel` itself."""
    if node["type"] == "model" and node["cls"] is BaseModel:
        return _schemas.no_info_plain_validator_function(_refuse_base_model)
    return node | {"type": "list"} if node["type"] == "generator" else node


def with_all_digits(node: Schema, _: Schema) -> Any:
    """Give a Decimal all digits of a number.

    A tagged union looks at the input, and still passes it on as JSON. A validator function would
    pass on a Python object, which strict classes and unions treat differently.
    """
    if node["type"] != "decimal":
        return node
    exact = _schemas.no_info_before_validator_function(_text_of, node | {"strict": False})
    return _schemas.tagged_union_schema({"": node, " ": exact}, _decimal_tag)


def with_exact_times(node: Schema, _: Schema) -> Any:
    """Do not read a string of digits as a time."""
    return _checked_time(node, _time_tag, _NEEDS_DATE)


def with_known_units(node: Schema, owner: Schema) -> Any:
    """Do the same, and also refuse a number unless the class has chosen its unit."""
    if "val_temporal_unit" in owner.get("config", {}):
        return with_exact_times(node, owner)
    advice = "For a number, set val_temporal_unit in the class's configuration for pydantic"
    return _checked_time(node, _time_tag_without_numbers, f"{_NEEDS_DATE}. {advice}")


def with_times_in_their_classes(schema: Schema) -> Schema:
    """Return a schema in which a shared alias or named tuple with a time is copied to each use.

    Pydantic moves a type that is used twice to the top, where its class's unit does not apply.
    """
    shared = {each["ref"]: each for each in schema.get("definitions", ()) if _may_need_unit(each)}

    def expanded(tree: Schema, outer: tuple[str, ...]) -> Schema:
        def replace(node: Schema, _: Schema) -> Schema:
            if (name := node.get("schema_ref", "")) not in shared or name in outer:
                return node
            copy = {key: each for key, each in shared[name].items() if key != "ref"}
            return expanded(copy, (*outer, name))

        return rewritten(tree, replace)

    return expanded(schema, ()) if shared else schema


def with_zones(node: Schema, _: Schema) -> Any:
    """Give a time the zone from `zones_from`."""
    if node["type"] not in ("datetime", "time"):
        return node
    return _schemas.no_info_after_validator_function(_with_zone, node)


def without_unknown_keys(node: Schema, _: Schema) -> Any:
    """Refuse a key that no field takes, unless the class has chosen what to do with it."""
    config = node.get("config", {})
    if node["type"] not in _CLASSES or "extra_fields_behavior" in config:
        return node
    node["config"] = config | {"extra_fields_behavior": "forbid"}
    if node.get("extra_behavior") == "ignore":
        node["extra_behavior"] = "forbid"
    return node


def without_hidden_losses(node: Schema, _: Schema) -> Any:
    """Do not let a fallback for errors drop a whole value because of one unknown key."""
    if "on_error" in node:
        return node | {"on_error": "raise"}
    if node["type"] == "function-wrap" and isinstance(hook := node["function"], dict):
        call = cast("Schema", hook)
        return node | {"function": call | {"function": _insisting_on_keys(call["function"])}}
    return node


def with_checked_init(node: Schema, _: Schema) -> Any:
    """Apply the other rules also to a model with its own `__init__`, which would bypass them."""
    if not node.get("custom_init"):
        return node
    fields = {key: each for key, each in node.items() if key not in ("custom_init", "post_init")}
    check = _schemas.no_info_wrap_validator_function(_check, fields | {"strict": False})
    return _schemas.chain_schema([check, node | {"strict": False}])  # Both get a dict.


def with_plain_choices_first(node: Schema, _: Schema) -> Any:
    """Let plain JSON stay what it is, if a union allows that.

    A `float` needs no help, and would round the integer that a Decimal can take.
    """
    if not (plain := [e for e in _choices_in(node) if e["type"] != "float" and _is_plain(e)]):
        return node
    strict = rewritten(_schemas.union_schema(plain), lambda each, _: each | {"strict": True})
    return _schemas.union_schema([strict, node], mode="left_to_right")


def without_plain_choices(schema: Schema) -> Schema:
    """Return the schema for a value that, as a whole, is known to be no string or integer."""
    if schema["type"] in ("definitions", "nullable"):
        return schema | {"schema": without_plain_choices(schema["schema"])}
    typed = [each for each in _choices_in(schema) if each["type"] not in _SCALARS]
    return schema | {"choices": typed} if typed else schema


def described(error: ValidationError) -> str:
    """Return the path of the first field that does not fit, and the reason, but not its value."""
    errors = error.errors(include_url=False, include_input=False)
    first = min(errors, key=lambda each: each["type"] not in _LOSSES)
    # The tags and the labels of the unions that the rules add would mean nothing to a user.
    steps = [each for each in first["loc"] if str(each).strip() and "union[" not in str(each)]
    path = "".join(f"[{each}]" if isinstance(each, int) else f".{each}" for each in steps)
    if first["type"] in _UNKNOWN_KEY:
        return f"{path} would be lost, because its type has no such field"
    return f"{path} does not fit its type: {first['msg']}"


def _schema_from(adapter: TypeAdapter[Any]) -> Schema:
    adapter.rebuild()
    return cast("Schema", adapter.core_schema)


def _has_unknown_class(schema: Schema) -> bool:
    """Return whether a type has a part that cannot be read from JSON."""
    for_json = rewritten(schema, lambda node, _: node.get("json_schema", node))
    return any(each["type"] in ("is-instance", "callable") for each in _nodes_in(for_json))


def _without_fields(node: Schema, is_left_out: Callable[[Schema, type], bool]) -> Schema:
    """Remove fields from a dataclass, so that its serializer does not even need the attributes."""
    if node["type"] != "dataclass":
        return node
    arguments = node["schema"]
    while arguments["type"] != "dataclass-args":  # Validators may wrap them.
        arguments = arguments["schema"]
    arguments["fields"] = [e for e in arguments["fields"] if not is_left_out(e, node["cls"])]
    kept = {each["name"] for each in arguments["fields"]}
    return node | {"fields": [name for name in node["fields"] if name in kept]}


def _checked_time(node: Schema, tag: Callable[[object], str | None], message: str) -> Any:
    if node["type"] not in ("date", "datetime"):
        return node
    return _schemas.tagged_union_schema(
        {"": node}, tag, custom_error_type="time_format", custom_error_message=message
    )


def _may_need_unit(schema: Schema) -> bool:
    """Return whether a type has a time, or a reference to another type, outside of any class."""
    outside = rewritten(schema, lambda node, owner: {"type": "any"} if owner else node)
    return any(e["type"] in ("date", "datetime", "definition-ref") for e in _nodes_in(outside))


def _nodes_in(schema: Schema) -> list[Schema]:
    found: list[Schema] = []
    rewritten(schema, lambda node, _: found.append(node) or node)
    return found


def _is_plain(schema: Schema) -> bool:
    """Return whether a type has only JSON's own types, in which each key is a string."""
    return all(
        each["type"] in _PLAIN and each.get("keys_schema", {}).get("type") in (None, "any", "str")
        for each in _nodes_in(schema)
    )


def _choices_in(node: Schema) -> list[Schema]:
    """A choice may be a pair of a schema and its label."""
    choices: list[Any] = node["choices"] if node["type"] == "union" else []
    return [cast("Schema", each[0] if isinstance(each, tuple) else each) for each in choices]


def _fields_in(node: Schema) -> dict[str, Schema]:
    fields: Any = node["fields"] if node["type"] in _FIELDS else {}
    return {each["name"]: each for each in fields} if node["type"] == "dataclass-args" else fields


def _keys_of(name: str, field: Schema, owner: Schema) -> list[str]:
    """An alias for reading is a key, a path of keys, or a list of such paths."""
    alias: Any = field.get("validation_alias", name)
    paths = [[alias]] if isinstance(alias, str) else [alias] if type(alias[0]) is str else alias
    reads_aliases = owner.get("config", {}).get("validate_by_alias", True)
    keys: list[str] = [path[0] for path in paths if len(path) == 1 and reads_aliases]
    written = field.get("serialization_alias")
    return [written if written in keys else name, name, *keys]


def _decimal_tag(value: object) -> str:
    return " " if type(value) is float else ""


def _time_tag(value: object) -> str | None:
    return None if type(value) is str and value[4:8:3] != "--" else ""


def _time_tag_without_numbers(value: object) -> str | None:
    if type(value) is str:
        return "" if value[4:8:3] == "--" else None
    return None if isinstance(value, int | float | Decimal) else ""


def _with_zone(value: datetime | time) -> datetime | time:
    zone = _ZONES.get().get(value.isoformat())
    return value if zone is None else in_zone(value, zone)


def _text_of(number: float) -> str:
    """Return the text from which the parser has made a float."""
    if (numbers := _NUMBERS.get()) is None:
        raise NeedsSource
    first, *others = numbers.get(number, [repr(number)])
    if _IS_FOR_INIT.get():
        others.append(repr(number))
    if any(Decimal(each) != Decimal(first) for each in others):
        raise PydanticCustomError("digits", "Input has too many digits for a number: use a string")
    return first


def _insisting_on_keys(validator: Callable[..., object]) -> Callable[..., object]:
    """Return a wrap validator that fails if its last attempt has met an unknown key."""

    def insist(value: object, handler: Callable[..., object], *info: object) -> object:
        losses: list[ValidationError] = []

        def attempt(*args: object, **kwargs: object) -> object:
            losses.clear()
            try:
                return handler(*args, **kwargs)
            except ValidationError as error:
                if any(each["type"] in _UNKNOWN_KEY for each in error.errors()):
                    losses.append(error)
                raise

        try:
            return validator(value, attempt, *info)
        finally:  # A validator may also ask for the default, with an exception.
            if losses:
                raise losses.pop()

    return insist


def _check(value: object, validate: Callable[[object], object]) -> object:
    token = _IS_FOR_INIT.set(True)
    try:
        validate(value)
    except ValidationError as error:  # `__init__` may supply what is missing.
        if any(each["type"] in _LOSSES for each in error.errors()):
            raise
    finally:
        _IS_FOR_INIT.reset(token)
    return value


def _refuse_base_model(_: object) -> None:
    raise PydanticCustomError("base_model", "BaseModel has no fields, so annotate a subclass")
