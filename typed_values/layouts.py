"""Names the parts of an argument in a job's note, so that a worker finds them in its own value.

A field has its key in JSON, so a note applies wherever the value does, also after a class has
renamed the field and kept an alias. An item has its key or its position.
"""

import functools
from collections.abc import Iterable, Mapping, Sequence, Set
from decimal import Decimal
from typing import Any, NamedTuple, cast

from .arguments import plain_form
from .comparison import (
    MAX_CLASSES,
    family_of,
    field_names,
    is_model,
    is_named_tuple,
    parts_of,
)


class Layout(NamedTuple):
    """What a note needs to know about a class."""

    keys: dict[str, str]
    """The key with which each field is written, by its name."""
    names: dict[str, str]
    """The name of the field that reads each key."""
    is_model: bool
    family: type | None
    """As in `family_of`. A named tuple has both fields and a family."""


class Layouts:
    """The layouts of the classes in one type."""

    def __init__(self, field_keys: Mapping[type, Mapping[str, Sequence[str]]]) -> None:
        """`field_keys` is as in `Conversion`."""
        self.has_models = any(map(is_model, field_keys))
        self._field_keys = field_keys
        self.of = functools.lru_cache(maxsize=MAX_CLASSES)(self._new_layout)

    def _new_layout(self, kind: Any) -> Layout:
        fields = kind._fields if is_named_tuple(kind) else field_names(kind)
        if fields is None:
            return Layout({}, {}, False, family_of(kind))
        # The sender may pass a `Page` for a `Page[int]`, which is a subclass of it.
        similar = (keys for each, keys in self._field_keys.items() if kind in each.__bases__)
        known = self._field_keys.get(kind) or next(similar, None) or {}
        keys = {name: known[name][0] if name in known else name for name in fields}
        names = {key: name for name in fields for key in known.get(name, ())}
        names |= {key: name for name, key in keys.items()}
        return Layout(keys, names, is_model(kind), tuple if is_named_tuple(kind) else None)


def items_of(container: Any, family: type) -> Iterable[tuple[object, object]]:
    """Return the items with their keys. A key that is no string is replaced by its position."""
    if family is Mapping:
        items = enumerate(cast("Mapping[object, object]", container).items())
        return [
            (plain_form(key) if isinstance(key, str) else index, each)
            for index, (key, each) in items
        ]
    # The order of a set differs between processes.
    return enumerate(sorted(container, key=_leaves_of) if family is Set else container)


def _leaves_of(value: object) -> list[str]:
    """Return the simple values in a value as texts, by which a set can be sorted."""
    parts = [_leaves_of(part) for _, part in parts_of(value)]
    if isinstance(value, int | float | Decimal):  # A default of 0 may arrive as 0.0.
        return [str(Decimal(value).normalize())]
    if not parts:
        return [str.__repr__(value) if isinstance(value, str) else str(value)]
    return [leaf for part in (sorted(parts) if isinstance(value, Set) else parts) for leaf in part]
