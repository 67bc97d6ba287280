"""Finds the part of a value that has not arrived equal.

Models, dataclasses and containers are compared by their structure, because a class's own `==` may
leave out any field. Other values are compared by their type and `==`. The exceptions are:

- An `int` may arrive as an equal `float` or `Decimal`, and a `bytearray` as `bytes`.
- A value without attributes may arrive as an equal one of its base class or a subclass, such as
  asyncpg's UUID as Python's. But a union such as `str | State` tells the two apart.
- A container may arrive as an equal one of another class, such as a `Counter` as a `dict`.
- A member of an enum may arrive as its equal value, if its model has asked for that.
- Outside of models and dataclasses, a tuple may arrive as a list, as it does in plain JSON.
- A time needs only the same offset, because JSON does not carry its zone.
"""

import dataclasses
import functools
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping, Set
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from typing import Any, Final
from uuid import UUID

MAX_CLASSES: Final = 256
"""The size of each cache that a type keeps for the classes of its values."""
SIMPLE: Final = frozenset({type(None), bool, int, float, str, bytes, Decimal, UUID, date})
"""Common classes without parts, whose own `==` is enough."""
_EQUIVALENT: Final = ((int, float), (int, Decimal), (bytearray, bytes))
_CONTAINERS: Final[dict[Any, Callable[[Any], object]]] = {
    Mapping: lambda mapping: dict(mapping.items()),
    Set: set,
    list: list,
    tuple: tuple,
    deque: deque,
}
"""Each family of containers, with a function that makes a plain copy."""

_Method = Callable[[Any, Any, bool], str | None]


class Comparison:
    """Compares the values of one type with what has arrived."""

    def __init__(self, enums_to_keep: Collection[type]) -> None:
        """A member of these enums must not turn into its value, nor that value into the member."""
        self._enums_to_keep = enums_to_keep
        self._method_for = functools.lru_cache(maxsize=MAX_CLASSES)(self._choose_method)

    def difference(self, sent: object, arrived: object, is_in_object: bool = False) -> str | None:
        """Return the path of a part that has not arrived equal, such as ".lines[2]", or None."""
        return self._method_for(type(sent), type(arrived))(sent, arrived, is_in_object)

    def _choose_method(self, sent: type, arrived: type) -> _Method:
        if (names := field_names(sent)) is not None:
            if _without_parameters(sent) is not _without_parameters(arrived):
                return _differ
            return functools.partial(self._models if is_model(sent) else self._dataclasses, names)
        if (family := family_of(sent)) is None:
            return self._method_for_values(sent, arrived)
        compare = {Mapping: self._mappings, Set: self._sets}.get(family, self._sequences)
        if sent is arrived:
            return compare
        other, copy = family_of(arrived), _CONTAINERS[family]

        def compare_copy(ours: Any, theirs: Any, is_in_object: bool) -> str | None:
            may_change = other is family or ((family, other) == (tuple, list) and not is_in_object)
            return compare(ours, theirs, is_in_object) if may_change and ours == copy(ours) else ""

        return compare_copy

    def _method_for_values(self, sent: type, arrived: type) -> _Method:
        are_times = all(issubclass(each, datetime | time) for each in (sent, arrived))
        compare = _compare_times if are_times else _compare_values
        if sent is arrived or (sent, arrived) in _EQUIVALENT:
            return compare
        must_keep = self._must_keep(sent) or self._must_keep(arrived)
        if must_keep or not (issubclass(sent, arrived) or issubclass(arrived, sent)):
            return _differ

        def compare_related(ours: object, theirs: object, is_in_object: bool) -> str | None:
            has_attributes = getattr(ours, "__dict__", None) and not isinstance(ours, Enum)
            return "" if has_attributes else compare(ours, theirs, is_in_object)

        return compare_related

    def _must_keep(self, kind: type) -> bool:
        """A schema does not tell whether it names a class that has its own hook for pydantic."""
        return kind in self._enums_to_keep or hasattr(kind, "__get_pydantic_core_schema__")

    def _dataclasses(self, names: tuple[str, ...], sent: Any, arrived: Any, _: bool) -> str | None:
        for name in names:
            ours: object = getattr(sent, name, None)
            theirs: object = getattr(arrived, name, None)
            if (kind := type(ours)) is type(theirs) and kind in SIMPLE and ours == theirs:
                continue  # Saves the calls, as in the other loops.
            if (path := self.difference(ours, theirs, True)) is not None:
                return f".{name}{path}"
        return None

    def _models(self, names: Iterable[str], sent: Any, arrived: Any, _: bool) -> str | None:
        fields: dict[str, object] = sent.__dict__
        others: dict[str, object] = arrived.__dict__
        if sent.__pydantic_private__ is not None or sent.__pydantic_extra__ is not None:
            more, other_more = _attributes_of(sent), _attributes_of(arrived)
            names, fields, others = (*names, *more, *other_more), fields | more, others | other_more
        for name in names:
            ours, theirs = fields.get(name, ...), others.get(name, ...)
            if (kind := type(ours)) is type(theirs) and kind in SIMPLE and ours == theirs:
                continue
            if (path := self._method_for(kind, type(theirs))(ours, theirs, True)) is not None:
                # This option replaces each member by its value, except in a default.
                keeps_values = sent.model_config.get("use_enum_values")
                if not (keeps_values and isinstance(ours, Enum) and ours == theirs):
                    return f".{name}{path}"
        return None

    def _sequences(
        self, sent: Collection[object], arrived: Collection[object], is_in_object: bool
    ) -> str | None:
        if len(sent) != len(arrived):
            return ""
        others = iter(arrived)
        for index, ours in enumerate(sent):
            theirs = next(others)
            if (kind := type(ours)) is type(theirs) and kind in SIMPLE and ours == theirs:
                continue
            if (
                path := self._method_for(kind, type(theirs))(ours, theirs, is_in_object)
            ) is not None:
                return f"[{index}]{path}"
        return None

    def _sets(self, sent: Collection[object], arrived: Collection[object], _: bool) -> str | None:
        return "" if self._partners_of(sent, arrived) is None else None

    def _mappings(
        self, sent: Mapping[object, object], arrived: Mapping[object, object], is_in_object: bool
    ) -> str | None:
        if (keys := self._partners_of(sent, arrived)) is None:
            return ""
        for key in sent:
            ours, theirs = sent[key], arrived[keys[key] if keys else key]
            if (kind := type(ours)) is type(theirs) and kind in SIMPLE and ours == theirs:
                continue
            if (path := self.difference(ours, theirs, is_in_object)) is not None:
                return _step_to(key) + path
        return None

    def _partners_of(
        self, sent: Collection[Any], arrived: Collection[Any]
    ) -> dict[Any, Any] | None:
        """Return what each key, or each member of a set, has become; None if one has not arrived.

        The result is empty if all are strings that have stayed the same.
        """
        if len(sent) != len(arrived):
            return None
        others = iter(arrived)
        for each in sent:
            if not (type(each) is type(next(others)) is str and each in arrived):
                break
        else:
            return {}
        left, partners = {each: each for each in arrived}, dict[Any, Any]()
        for ours in sent:
            for theirs in (left[ours],) if ours in left else left:
                if self.difference(ours, theirs, True) is None:
                    partners[ours] = left.pop(theirs)
                    break
            else:
                return None
        return partners


def parts_of(value: Any) -> Iterable[tuple[str, object]]:
    """Return the items or fields of a value, each with its step in a path."""
    if (names := field_names(value.__class__)) is not None:
        return [(f".{name}", getattr(value, name, None)) for name in names]
    family = family_of(value.__class__)
    if family is Mapping:
        return [(_step_to(item[0]), each) for item in value.items() for each in item]
    if family is Set:
        return [("", each) for each in value]
    return [(f"[{index}]", each) for index, each in enumerate(value)] if family else ()


def is_model(kind: type) -> bool:
    """Return whether a class is a model of pydantic, without importing that."""
    return hasattr(kind, "__pydantic_private__")


def field_names(kind: Any) -> tuple[str, ...] | None:
    """Return the names of the fields of a model or a dataclass; None for another class."""
    if is_model(kind):
        return tuple(kind.model_fields)
    if dataclasses.is_dataclass(kind):
        return tuple(each.name for each in dataclasses.fields(kind))
    return None


def family_of(kind: type) -> type | None:
    """Return Mapping, Set, list, tuple or deque for a class of containers; otherwise None."""
    return next((family for family in _CONTAINERS if issubclass(kind, family)), None)


def _without_parameters(kind: type) -> type:
    """Return `Page` for the model `Page[int]`, which pydantic makes a subclass of it."""
    return getattr(kind, "__pydantic_generic_metadata__", {}).get("origin") or kind


def _attributes_of(model: Any) -> dict[str, object]:
    return {**(model.__pydantic_private__ or {}), **(model.__pydantic_extra__ or {})}


def _differ(*_: object) -> str:
    return ""


def _compare_values(sent: object, arrived: object, _: bool) -> str | None:
    return None if sent == arrived else ""


def _compare_times(sent: Any, arrived: Any, _: bool) -> str | None:
    """In the hour that repeats in autumn, `==` is false between any two zones (PEP 495)."""
    if sent.utcoffset() != arrived.utcoffset():
        return ""
    is_equal = sent == arrived or sent.replace(tzinfo=None) == arrived.replace(tzinfo=None)
    return None if is_equal else ""


def _step_to(key: object) -> str:
    return f"[{key!r:.100}]"
