"""Notes which fields of the models in an argument were unset, and marks them again in the worker.

A job has the values of all fields, so each would arrive as set. Leaving out the unset ones is no
remedy: that would drop a default list that has changed, and use the worker's defaults.

The note is a tree, such as `{"": ["email"], "lines": {"0": ["discount"]}}`. A list names the unset
fields of a model, or of each model in a container. A model that also has branches keeps its list
under the key "". The other keys are as in `layouts`. A branch of a named tuple is there twice:
under its name, and under its position for workers of 0.13.0.
"""

from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final

from .comparison import SIMPLE
from .layouts import Layouts, items_of

type Tree = dict[str, Any]
_LEAVES: Final = SIMPLE | {datetime}


class UnsetFields:
    """Makes and applies the notes for the values of one type."""

    def __init__(self, layouts: Layouts) -> None:
        self._layout_of = layouts.of

    def note(self, value: Any) -> Tree | list[str]:
        """Return the note for a value, which is empty if all fields are set."""
        keys, _, tracks_set, family = self._layout_of(value.__class__)
        if family and not keys:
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
        if family:
            return tree | {str(i): tree[key] for i, key in enumerate(keys.values()) if key in tree}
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
        elif note.__class__ is dict and family and (not names or all(map(str.isdigit, note))):
            for key, part in items_of(value, family):
                if branch := note.get(str(key)):
                    self.apply(part, branch)
        elif note.__class__ is dict:
            for key, branch in note.items():
                if key in names or not key:
                    self.apply(getattr(value, names[key], None) if key else value, branch)

    def _note_for_items(self, container: Any, family: type) -> Tree | list[str]:
        items = list(items_of(container, family))
        notes = [None if type(part) in _LEAVES else self.note(part) for _, part in items]
        if notes and isinstance(first := notes[0], list) and notes.count(first) == len(notes):
            return first
        return {str(key): note for (key, _), note in zip(items, notes, strict=True) if note}
