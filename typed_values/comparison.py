"""Finds the part of a value that has not arrived equal.

Models, dataclasses and containers are compared by their structure, because a class's own `==` may
leave out any field. That includes attributes that are no fields, except for cached properties and
`field(init=False, compare=False)`. Other values are compared by their type and `==`.
The exceptions are:

- An `int` may arrive as an equal `float` or `Decimal`, and a `bytearray` as `bytes`.
- A value without attributes may arrive as an equal one of its base class or a subclass, such as
  asyncpg's UUID as Python's. But a union such as `str | State` tells the two apart.
- A container may arrive as an equal one of another class, such as a `Counter` as a `dict`.
  But a named tuple must not get other names, and a union tells it from a plain tuple.
- A member of an enum may arrive as its equal value, if its model has asked for that.
- Outside of models and dataclasses, a tuple may arrive as a list, as it does in plain JSON.
- In a record, a `datetime` needs only the same offset, because JSON does not carry its zone.
"""

import dataclasses
import functools
import math
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping, Set
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from types import MemberDescriptorType
from typing import Any, Final, NamedTuple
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


class Difference(NamedTuple):
    """A part of a value that has not arrived equal."""

    path: str
    """Such as ".lines[2]"."""
    reason: str
    """The end of a message, with the remedy."""

    def under(self, step: str) -> Difference:
        """Return the same difference, as seen from the value that has this one as a part."""
        return Difference(step + self.path, self.reason)


_UNEQUAL: Final = Difference(
    "",
    "JSON does not carry all of it or it has another type than its annotation: change the value "
    "or the annotation",
)
_ZONE_IN_JOB: Final = Difference(
    "", "its time zone would be lost: use `ZoneInfo(name)` or a fixed offset"
)
_ZONE_IN_RECORD: Final = Difference(
    "", "a record does not carry the zone of a `time`: put the zone into a field of its own"
)
_NO_FIELD: Final = "only fields are sent: make it a field"
_NO_ARGUMENT: Final = (
    "only the fields that `__init__` takes are sent: make it such a field, or declare it with "
    "`field(init=False, compare=False)` if the receiver may make its own"
)

type _Seen = dict[tuple[int, int], object] | None
"""None outside of objects. In one, the pairs of attributes met so far, which may form a cycle."""
type _Method = Callable[[Any, Any, _Seen], Difference | None]


class _Attributes(NamedTuple):
    """Where the objects of a class hold values that are not sent."""

    ignored: frozenset[str]
    """The keys of `__dict__` that are sent or exempt."""
    others: tuple[str, ...]
    """The names of the slots and fields that are neither."""

    def may_exist_in(self, sent: object, arrived: object) -> bool:
        """Return False if neither object has such a value, which is quicker to tell than `of`."""
        if self.others or not hasattr(sent, "__dict__"):
            return bool(self.others)
        return not (self.ignored.issuperset(vars(sent)) and self.ignored.issuperset(vars(arrived)))

    def of(self, value: object) -> dict[str, object]:
        """Return the values by their names."""
        held: dict[str, object] = getattr(value, "__dict__", {})
        found = {name: each for name, each in held.items() if name not in self.ignored}
        return found | {name: getattr(value, name) for name in self.others if hasattr(value, name)}


class Comparison:
    """Compares the values of one type with what has arrived."""

    def __init__(self, classes_to_keep: Collection[type], *, keeps_zones: bool) -> None:
        """A value of these enums and named tuples must not turn into a plain one."""
        self._classes_to_keep = classes_to_keep
        self._compare_times = _compare_with_zones if keeps_zones else _compare_with_offsets
        self._method_for = functools.lru_cache(maxsize=MAX_CLASSES)(self._choose_method)

    def difference(self, sent: object, arrived: object, seen: _Seen = None) -> Difference | None:
        """Return the first part that has not arrived equal, or None."""
        return self._method_for(type(sent), type(arrived))(sent, arrived, seen)

    def _choose_method(self, sent: Any, arrived: Any) -> _Method:
        if (names := field_names(sent)) is not None:
            if _without_parameters(sent) is not _without_parameters(arrived):
                return _differ
            if is_model(sent):
                return functools.partial(self._models, names, _attributes_in(sent, names))
            names = tuple(each.name for each in dataclasses.fields(sent) if each.init)
            fields = functools.partial(self._dataclasses, names, _attributes_in(sent, names))
            # A dataclass that inherits from a container also holds items.
            return _both(fields, self._method_for_items(sent)) if family_of(sent) else fields
        if (family := family_of(sent)) is None:
            return self._method_for_values(sent, arrived)
        compare = self._with_attributes(self._method_for_items(sent), sent)
        if is_named_tuple(sent) and sent is not arrived:
            if is_named_tuple(arrived) and sent._fields != arrived._fields:
                return _differ
            if sent in self._classes_to_keep:
                return _differ
        if sent is arrived:
            return compare
        other, copy = family_of(arrived), _CONTAINERS[family]

        def compare_copy(ours: Any, theirs: Any, seen: _Seen) -> Difference | None:
            may_change = other is family or ((family, other) == (tuple, list) and seen is None)
            return compare(ours, theirs, seen) if may_change and ours == copy(ours) else _UNEQUAL

        return compare_copy

    def _method_for_items(self, kind: type) -> _Method:
        methods: dict[Any, _Method] = {Mapping: self._mappings, Set: self._sets}
        return methods.get(family_of(kind), self._sequences)

    def _method_for_values(self, sent: type, arrived: type) -> _Method:
        are_times = all(issubclass(each, datetime | time) for each in (sent, arrived))
        compare = self._compare_times if are_times else _compare_values
        if sent is arrived or (sent, arrived) in _EQUIVALENT:
            return compare
        must_keep = self._must_keep(sent) or self._must_keep(arrived)
        if must_keep or not (issubclass(sent, arrived) or issubclass(arrived, sent)):
            return _differ
        attributes = _attributes_in(sent, _slots_of(arrived))

        def compare_related(ours: object, theirs: object, seen: _Seen) -> Difference | None:
            has_attributes = not isinstance(ours, Enum) and attributes.of(ours)
            return _UNEQUAL if has_attributes else compare(ours, theirs, seen)

        return compare_related

    def _must_keep(self, kind: type) -> bool:
        """A schema does not tell whether it names a class that has its own hook for pydantic."""
        return kind in self._classes_to_keep or hasattr(kind, "__get_pydantic_core_schema__")

    def _with_attributes(self, compare: _Method, kind: type) -> _Method:
        """Extend the method for a class of containers to what it holds beside its items."""
        attributes = _Attributes(frozenset(), ("maxlen",)) if kind is deque else None
        if is_named_tuple(kind) and kind.__dictoffset__:  # A subclass of one has a `__dict__`.
            attributes = _attributes_in(kind, ())
        if attributes is None:
            return compare
        return _both(compare, functools.partial(self._attributes, attributes))

    def _dataclasses(
        self, names: tuple[str, ...], attributes: _Attributes, sent: Any, arrived: Any, seen: _Seen
    ) -> Difference | None:
        seen = {} if seen is None else seen
        for name in names:
            ours: object = getattr(sent, name, None)
            theirs: object = getattr(arrived, name, None)
            if (kind := type(ours)) is type(theirs) and kind in SIMPLE and ours == theirs:
                continue  # Saves the calls, as in the other loops.
            if found := self._method_for(kind, type(theirs))(ours, theirs, seen):
                return found.under(f".{name}")
        if attributes.may_exist_in(sent, arrived):
            return self._attributes(attributes, sent, arrived, seen)
        return None

    def _models(
        self, names: Iterable[str], attributes: _Attributes, sent: Any, arrived: Any, seen: _Seen
    ) -> Difference | None:
        seen = {} if seen is None else seen
        fields: dict[str, object] = sent.__dict__
        others: dict[str, object] = arrived.__dict__
        if sent.__pydantic_private__ is not None or sent.__pydantic_extra__ is not None:
            more, other_more = _private_and_extra(sent), _private_and_extra(arrived)
            names, fields, others = (*names, *more, *other_more), fields | more, others | other_more
        for name in names:
            ours, theirs = fields.get(name, ...), others.get(name, ...)
            if (kind := type(ours)) is type(theirs) and kind in SIMPLE and ours == theirs:
                continue
            if found := self._method_for(kind, type(theirs))(ours, theirs, seen):
                # This option replaces each member by its value, except in a default.
                keeps_values = sent.model_config.get("use_enum_values")
                if not (keeps_values and isinstance(ours, Enum) and ours == theirs):
                    return found.under(f".{name}")
        if attributes.may_exist_in(sent, arrived):
            return self._attributes(attributes, sent, arrived, seen)
        return None

    def _attributes(
        self, attributes: _Attributes, sent: Any, arrived: Any, seen: _Seen
    ) -> Difference | None:
        """Compare what the receiver makes itself, which can be any object."""
        seen = {} if seen is None else seen
        held, others = attributes.of(sent), attributes.of(arrived)
        for name in held | others:
            ours, theirs = held.get(name, ...), others.get(name, ...)
            if ours is theirs or (pair := (id(ours), id(theirs))) in seen:
                continue
            seen[pair] = ours, theirs  # Their ids must not be used again.
            try:
                is_equal = self.difference(ours, theirs, seen) is None or _are_nan(ours, theirs)
            except ValueError, TypeError, RecursionError:  # An array's `==` has no truth value.
                is_equal = False
            if not is_equal:
                del seen[pair]
                is_dataclass = dataclasses.is_dataclass(sent)
                return Difference(f".{name}", _NO_ARGUMENT if is_dataclass else _NO_FIELD)
        return None

    def _sequences(
        self, sent: Collection[object], arrived: Collection[object], seen: _Seen
    ) -> Difference | None:
        if len(sent) != len(arrived):
            return _UNEQUAL
        others = iter(arrived)
        for index, ours in enumerate(sent):
            theirs = next(others)
            if (kind := type(ours)) is type(theirs) and kind in SIMPLE and ours == theirs:
                continue
            if found := self._method_for(kind, type(theirs))(ours, theirs, seen):
                return found.under(f"[{index}]")
        return None

    def _sets(
        self, sent: Collection[object], arrived: Collection[object], seen: _Seen
    ) -> Difference | None:
        partners = self._partners_of(sent, arrived, seen)
        return partners if isinstance(partners, Difference) else None

    def _mappings(
        self, sent: Mapping[object, object], arrived: Mapping[object, object], seen: _Seen
    ) -> Difference | None:
        if isinstance(keys := self._partners_of(sent, arrived, seen), Difference):
            return keys
        for key in sent:
            ours, theirs = sent[key], arrived[keys[key] if keys else key]
            if (kind := type(ours)) is type(theirs) and kind in SIMPLE and ours == theirs:
                continue
            if found := self.difference(ours, theirs, seen):
                return found.under(_step_to(key))
        return None

    def _partners_of(
        self, sent: Collection[Any], arrived: Collection[Any], seen: _Seen
    ) -> dict[Any, Any] | Difference:
        """Return what each key, or each member of a set, has become, or why one has not arrived.

        The result is empty if all are strings that have stayed the same.
        """
        if len(sent) != len(arrived):
            return _UNEQUAL
        others = iter(arrived)
        for each in sent:
            if not (type(each) is type(next(others)) is str and each in arrived):
                break
        else:
            return {}
        left, partners = {each: each for each in arrived}, dict[Any, Any]()
        seen = {} if seen is None else seen
        for ours in sent:
            found = _UNEQUAL
            for theirs in (left[ours],) if ours in left else left:
                if (found := self.difference(ours, theirs, seen)) is None:
                    partners[ours] = left.pop(theirs)
                    break
            if found:
                return found if ours in left else _UNEQUAL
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


def is_named_tuple(kind: type) -> bool:
    """Return whether a class was made by `NamedTuple` or `namedtuple`, or inherits from one."""
    return hasattr(kind, "_fields") and issubclass(kind, tuple)


def exempt_fields(kind: Any) -> set[str]:
    """Return the names of the fields of a dataclass that need not arrive equal."""
    fields = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
    return {each.name for each in fields if not (each.init or each.compare)}


def field_names(kind: Any) -> tuple[str, ...] | None:
    """Return the names of the fields of a model or a dataclass; None for another class.

    Exempt fields are left out.
    """
    if is_model(kind):
        return tuple(kind.model_fields)
    if dataclasses.is_dataclass(kind):
        exempt = exempt_fields(kind)
        return tuple(each.name for each in dataclasses.fields(kind) if each.name not in exempt)
    return None


def family_of(kind: type) -> type | None:
    """Return Mapping, Set, list, tuple or deque for a class of containers; otherwise None."""
    return next((family for family in _CONTAINERS if issubclass(kind, family)), None)


def _without_parameters(kind: type) -> type:
    """Return `Page` for the model `Page[int]`, which pydantic makes a subclass of it."""
    return getattr(kind, "__pydantic_generic_metadata__", {}).get("origin") or kind


def _attributes_in(kind: type, sent: Iterable[str]) -> _Attributes:
    """Return where the objects of a class hold more than the attributes with these names."""
    members = {name: each for base in reversed(kind.__mro__) for name, each in vars(base).items()}
    # Django and other libraries have their own class of this name.
    cached = [name for name, e in members.items() if type(e).__name__ == "cached_property"]
    ignored = frozenset({*sent, *cached, *exempt_fields(kind), "__orig_class__"})
    names = (*_slots_of(kind), *(field_names(kind) or ()))
    others = [e for e in names if e not in ignored and not e.startswith("__pydantic_")]
    return _Attributes(ignored, tuple(others))


def _slots_of(kind: type) -> list[str]:
    members = (e for base in kind.__mro__ if "__slots__" in vars(base) for e in vars(base).items())
    return [name for name, each in members if isinstance(each, MemberDescriptorType)]


def _private_and_extra(model: Any) -> dict[str, object]:
    return {**(model.__pydantic_private__ or {}), **(model.__pydantic_extra__ or {})}


def _both(first: _Method, second: _Method) -> _Method:
    return lambda sent, arrived, seen: first(sent, arrived, seen) or second(sent, arrived, seen)


def _differ(*_: object) -> Difference:
    return _UNEQUAL


def _are_nan(*values: object) -> bool:
    return all(isinstance(each, float) and math.isnan(each) for each in values)


def _compare_values(sent: object, arrived: object, _: _Seen) -> Difference | None:
    return None if sent == arrived else _UNEQUAL


def _compare_with_offsets(sent: Any, arrived: Any, _: _Seen) -> Difference | None:
    if isinstance(sent, time) and not _has_same_zone(sent, arrived):
        return _ZONE_IN_RECORD
    return None if _is_same_time(sent, arrived) else _UNEQUAL


def _compare_with_zones(sent: Any, arrived: Any, _: _Seen) -> Difference | None:
    if not _is_same_time(sent, arrived):
        return _UNEQUAL
    if isinstance(sent, time) and _zone_name(sent.tzinfo) and sent.fold != arrived.fold:
        return _UNEQUAL  # Without a date, no offset tells which of the repeated hours is meant.
    return None if _has_same_zone(sent, arrived) else _ZONE_IN_JOB


def _is_same_time(sent: Any, arrived: Any) -> bool:
    """In the hour that repeats in autumn, `==` is false between any two zones (PEP 495)."""
    if sent.utcoffset() != arrived.utcoffset():
        return False
    return sent == arrived or sent.replace(tzinfo=None) == arrived.replace(tzinfo=None)


def _has_same_zone(sent: datetime | time, arrived: datetime | time) -> bool:
    """Return whether a time has kept its zone, if that is more than an offset."""
    ours, theirs = sent.tzinfo, arrived.tzinfo
    if name := _zone_name(ours):
        return name == _zone_name(theirs)
    return ours is None or ours.utcoffset(None) is not None or ours == theirs


def _step_to(key: object) -> str:
    return f"[{key!r:.100}]"


def _zone_name(zone: object) -> str | None:
    """Return the key of a ZoneInfo; importing that class would delay the start of each client."""
    return getattr(zone, "key", None)
