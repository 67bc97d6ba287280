"""Notes which fields of the models in an argument were unset, and marks them again in the worker.

A job has the values of all fields, so each would arrive as set. Leaving out the unset ones is no
remedy: that would drop a default list that has changed, and use the worker's defaults.

The note is a tree, such as `{"": ["email"], "lines": {"0": {"": ["discount"]}}}`. The key "" of a
model lists its unset fields. A field has its key in JSON, so the note applies wherever the value
does, also after a class has renamed the field and kept an alias.
"""

import functools
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from typing import Any, cast

from ..client.comparison import family_of, field_names, is_model, parts_of

Tree = dict[str, Any]
_Branches = Iterable[tuple[Sequence[str], object]]
"""The parts of a value, each with the keys that it may have in a note."""


class UnsetFields:
    """Makes and applies the notes for the values of one type."""

    def __init__(self, field_keys: Mapping[type, Mapping[str, Sequence[str]]]) -> None:
        """`field_keys` is as in `Conversion`."""
        self._field_keys = field_keys
        self._has_models = any(map(is_model, field_keys))
        self._splitter_of = functools.lru_cache(maxsize=256)(self._new_splitter)

    def note(self, value: Any) -> Tree:
        """Return the note for a value, which is empty if all fields are set."""
        tree: Tree = {}
        if self._has_models and (split := self._splitter_of(kind := value.__class__)):
            for keys, part in split(value):
                if self._splitter_of(part.__class__) and (branch := self.note(part)):
                    tree[keys[0]] = branch
            if (are_set := getattr(value, "__pydantic_fields_set__", None)) is not None:
                fields = self._keys_of(kind).items()
                if unset := [keys[0] for name, keys in fields if name not in are_set]:
                    tree[""] = unset
        return tree

    def apply(self, value: Any, note: object) -> None:
        """Mark the noted fields as unset. A part of the note that fits nothing has no effect."""
        if not isinstance(note, dict) or not (split := self._splitter_of(value.__class__)):
            return
        tree = cast("Tree", note)
        for keys, part in split(value):
            for key in keys:
                if key in tree:
                    self.apply(part, tree[key])
                    break
        if isinstance(unset := tree.get(""), list) and is_model(value.__class__):
            for name, keys in self._keys_of(value.__class__).items():
                if any(key in unset for key in keys):
                    value.__pydantic_fields_set__.discard(name)

    def _keys_of(self, kind: type) -> Mapping[str, Sequence[str]]:
        if (known := self._field_keys.get(kind)) is not None:
            return known
        # The sender may pass a `Page` for a `Page[int]`, which is a subclass of it.
        similar = (keys for each, keys in self._field_keys.items() if kind in each.__bases__)
        return next(similar, None) or {name: [name] for name in field_names(kind) or ()}

    def _new_splitter(self, kind: type) -> Callable[[Any], _Branches] | None:
        if field_names(kind) is not None:
            fields = self._keys_of(kind).items()
            return lambda value: [(keys, getattr(value, name, None)) for name, keys in fields]
        if (family := family_of(kind)) is Mapping:
            return _by_key
        if family is Set:  # Its order differs between processes.
            return lambda value: _by_position(sorted(value, key=_leaves_of))
        return family and _by_position


def _by_position(items: Iterable[object]) -> _Branches:
    return [((str(index),), each) for index, each in enumerate(items)]


def _by_key(mapping: Mapping[object, object]) -> _Branches:
    """A key that is no string has its position instead, which JSON keeps."""
    items = enumerate(mapping.items())
    return [((key if type(key) is str else str(index),), each) for index, (key, each) in items]


def _leaves_of(value: object) -> list[str]:
    """Return the simple values in a value as texts, by which a set can be sorted."""
    parts = [_leaves_of(part) for _, part in parts_of(value)]
    if not parts:
        return [repr(value) if isinstance(value, str) else str(value)]
    return [leaf for part in (sorted(parts) if isinstance(value, Set) else parts) for leaf in part]
