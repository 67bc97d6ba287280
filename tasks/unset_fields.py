"""Notes which fields of the models in an argument were unset, and marks them again in the worker.

A job has the values of all fields, so each would arrive as set. Leaving out the unset ones is no
remedy: that would drop a default list that has changed, and use the worker's defaults.

The note is a tree, such as `{"": ["email"], "lines": {"0": ["discount"]}}`. A list names the unset
fields of a model, or of each model in a container. A model that also has branches keeps its list
under the key "". A field has its key in JSON, so the note applies wherever the value does, also
after a class has renamed the field and kept an alias.
"""

import functools
from collections.abc import Iterable, Mapping, Sequence, Set
from datetime import datetime
from decimal import Decimal
from typing import Any, Final, NamedTuple, cast

from ..client.comparison import MAX_CLASSES, SIMPLE, family_of, field_names, is_model, parts_of
from .arguments import plain_form

Tree = dict[str, Any]
_LEAVES: Final = SIMPLE | {datetime}


class _Layout(NamedTuple):
    """What a note needs to know about a class."""

    keys: dict[str, str]
    """The key with which each field is written, by its name."""
    names: dict[str, str]
    """The name of the field that reads each key."""
    is_model: bool
    family: type | None


class UnsetFields:
    """Makes and applies the notes for the values of one type."""

    def __init__(self, field_keys: Mapping[type, Mapping[str, Sequence[str]]]) -> None:
        """`field_keys` is as in `Conversion`."""
        self.has_models = any(map(is_model, field_keys))
        self._field_keys = field_keys
        self._layout_of = functools.lru_cache(maxsize=MAX_CLASSES)(self._new_layout)

    def note(self, value: Any) -> Tree | list[str]:
        """Return the note for a value, which is empty if all fields are set."""
        keys, _, tracks_set, family = self._layout_of(value.__class__)
        if family:
            return self._note_for_items(value, family)
        tree: Tree = {}
        fields = value.__dict__ if tracks_set else {e: getattr(value, e, None) for e in keys}
        are_set = value.__pydantic_fields_set__ if tracks_set else keys
        unset: list[str] = []
        for name, part in fields.items():
            if name not in are_set and name in keys:
                unset.append(keys[name])
            if type(part) not in _LEAVES and name in keys and (branch := self.note(part)):
                tree[keys[name]] = branch
        if tree and unset:
            tree[""] = unset
        return tree or unset

    def apply(self, value: Any, note: Any) -> None:
        """Mark the noted fields as unset. A part of the note that fits nothing has no effect."""
        _, names, tracks_set, family = self._layout_of(value.__class__)
        if note.__class__ is list and tracks_set:
            for key in note:
                value.__pydantic_fields_set__.discard(names.get(str(key)))
        elif note.__class__ is list and family:
            for part in value.values() if family is Mapping else value:
                self.apply(part, note)
        elif note.__class__ is dict and family:
            for key, part in _items_of(value, family):
                if branch := note.get(str(key)):
                    self.apply(part, branch)
        elif note.__class__ is dict:
            for key, branch in note.items():
                if key in names or not key:
                    self.apply(getattr(value, names[key], None) if key else value, branch)

    def _note_for_items(self, container: Any, family: type) -> Tree | list[str]:
        items = list(_items_of(container, family))
        notes = [None if type(part) in _LEAVES else self.note(part) for _, part in items]
        if notes and isinstance(first := notes[0], list) and notes.count(first) == len(notes):
            return first
        return {str(key): note for (key, _), note in zip(items, notes, strict=True) if note}

    def _new_layout(self, kind: type) -> _Layout:
        if (fields := field_names(kind)) is None:
            return _Layout({}, {}, False, family_of(kind))
        # The sender may pass a `Page` for a `Page[int]`, which is a subclass of it.
        similar = (keys for each, keys in self._field_keys.items() if kind in each.__bases__)
        known = self._field_keys.get(kind) or next(similar, None) or {}
        keys = {name: known[name][0] if name in known else name for name in fields}
        names = {key: name for name in fields for key in known.get(name, ())}
        return _Layout(
            keys, names | {key: name for name, key in keys.items()}, is_model(kind), None
        )


def _items_of(container: Any, family: type) -> Iterable[tuple[object, object]]:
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
