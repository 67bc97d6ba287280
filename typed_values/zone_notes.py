"""Notes the `ZoneInfo` of each time in an argument, and restores it in the worker.

The JSON of a time has only its offset. The note is a tree with the keys of `layouts`, such as
`{"start": "Europe/Berlin", "breaks": ["Europe/Berlin"]}`. A string names a zone, and a list has the
one note that applies to each item of a container. In a mapping, an item whose key is no string
counts as the pair of its key and its value, since the key may be a time too.
"""

from collections.abc import Iterator, Mapping
from datetime import datetime, time
from typing import Any, cast
from zoneinfo import ZoneInfo

from .comparison import SIMPLE
from .layouts import Layouts, items_of
from .time_zones import in_zone


class ZoneNotes:
    """Makes and applies the notes for the values of one type."""

    def __init__(self, layouts: Layouts) -> None:
        self._layout_of = layouts.of

    def note(self, value: Any) -> Any:
        """Return the note for a value; None if no time in it has a zone."""
        if isinstance(value, datetime | time):
            return value.tzinfo.key if isinstance(value.tzinfo, ZoneInfo) else None
        parts = self._parts_of(value)
        notes = {key: None if type(part) in SIMPLE else self.note(part) for key, part in parts}
        first = next(iter(notes.values()), None)
        is_uniform = first and all(each == first for each in notes.values())
        # A dict may be a TypedDict, whose next version may have further times.
        keys, _, _, family = self._layout_of(value.__class__)
        if is_uniform and not keys and family not in (None, Mapping):
            return [first]
        return {key: note for key, note in notes.items() if note} or None

    def applied(self, value: Any, note: Any) -> Any:
        """Return a value with its zones, and change it in place where that is possible.

        A part of the note that fits nothing has no effect. Raises ValueError for an unknown zone.
        """
        if note.__class__ is str and isinstance(value, datetime | time):
            return in_zone(value, _zone_named(note))
        layout = self._layout_of(value.__class__)
        if note.__class__ is dict and (layout.keys or layout.is_model):
            return self._with_fields(value, note)
        if note.__class__ is dict and layout.family:
            items = [self.applied(part, note.get(key)) for key, part in self._parts_of(value)]
        elif note.__class__ is list and note and layout.family and not layout.keys:
            items = [self.applied(part, note[0]) for _, part in self._parts_of(value)]
        else:
            return value
        return _with_items(value, items)

    def zones_in(self, value: Any) -> dict[str, ZoneInfo]:
        """Return the zone of each time by its text, except where equal texts differ in it."""
        found: dict[str, Any] = {}
        for each in self._times_in(value):
            if found.setdefault(text := each.isoformat(), each.tzinfo) is not each.tzinfo:
                found[text] = None
        return {text: zone for text, zone in found.items() if isinstance(zone, ZoneInfo)}

    def _times_in(self, value: Any) -> Iterator[datetime | time]:
        if isinstance(value, datetime | time):
            yield value
        for _, part in self._parts_of(value):
            yield from self._times_in(part)

    def _parts_of(self, value: Any) -> list[tuple[str, Any]]:
        keys, _, is_model, family = self._layout_of(value.__class__)
        if keys or is_model:
            fields = [(key, getattr(value, name, None)) for name, key in keys.items()]
            return [*fields, *(value.__pydantic_extra__ or {}).items()] if is_model else fields
        items = [(str(key), part) for key, part in items_of(value, family)] if family else []
        if family is Mapping:
            pairs = zip(value, items, strict=True)
            return [(step, e if isinstance(key, str) else (key, e)) for key, (step, e) in pairs]
        return items

    def _with_fields(self, value: Any, note: dict[str, Any]) -> Any:
        _, names, is_model, family = self._layout_of(value.__class__)
        changes = {
            names[key]: self.applied(getattr(value, names[key], None), branch)
            for key, branch in note.items()
            if key in names
        }
        if family:
            return value._replace(**changes)
        for name, part in changes.items():
            object.__setattr__(value, name, part)  # The class may be frozen.
        if is_model and value.__pydantic_extra__:
            value.__pydantic_extra__.update(self.applied(value.__pydantic_extra__, note))
        return value


def _with_items(container: Any, items: list[Any]) -> Any:
    """Return a container like this one with other items, which are as in `_parts_of`."""
    kind, content = container.__class__, cast("Any", items)
    if issubclass(kind, Mapping):
        pairs = zip(container, items, strict=True)
        content = dict((key, each) if isinstance(key, str) else each for key, each in pairs)
    if not hasattr(container, "clear"):
        return container.__class__(content)
    # A new container would lack the factory of a `defaultdict`, for example.
    container.clear()
    (container.extend if hasattr(container, "extend") else container.update)(content)
    return container


def _zone_named(name: str) -> ZoneInfo:
    try:
        return ZoneInfo(name)
    except KeyError, ValueError, OSError:
        raise ValueError(
            f"the time zone {name!r:.100} is unknown here: install or upgrade the package tzdata"
        ) from None
