"""Converts values of an annotated type to JSON and back, for tasks and serializers.

A value arrives equal, or its sender refuses it. Pydantic does not promise that: it writes a secret
as asterisks, NaN as null, and only some fields of a subclass. So the sender converts each value in
both directions, and compares. Times with a zone count as equal if they are the same instant,
because JSON keeps only their offset.

Pydantic takes 60 ms to import, so only the first `Conversion` imports it. The messages name fields
but no values, which may be secret.
"""

import dataclasses
from collections import deque
from collections.abc import Collection, Iterable, Mapping
from datetime import datetime
from typing import Any, Final, cast

MAX_PATH_LENGTH: Final = 20


class Conversion:
    """The JSON form of one type."""

    def __init__(self, annotation: Any) -> None:
        """Raise TypeError if pydantic does not know the type, and NameError for an unknown name."""
        import pydantic
        import pydantic_core

        try:
            adapter = pydantic.TypeAdapter[Any](annotation)
            adapter.rebuild()
        except (pydantic.PydanticUserError, pydantic_core.SchemaError, ImportError) as error:
            reason = str(error).partition("\n")[0].partition(". ")[0]
            raise TypeError(f"pydantic cannot convert {annotation!r}: {reason}") from None
        self._validator, self._serializer = adapter.validator, adapter.serializer
        self._core = pydantic_core

    def encode(self, value: object, name: str) -> tuple[bytes, Any]:
        """Return a value's JSON, as bytes and parsed; raises TypeError unless it arrives equal.

        The message begins with the path of the field, from `name` on.
        """
        try:
            return self._encode(value, name, by_alias=True)
        except TypeError as error:
            try:  # A field may have an alias only for its output.
                return self._encode(value, name, by_alias=False)
            except TypeError:
                raise error from None

    def decode(self, data: bytes, name: str) -> Any:
        """Return the value in JSON; raises ValueError, whose message begins as in `encode`."""
        try:
            return self._validator.validate_json(data, by_name=True)
        except self._core.ValidationError as error:
            first = error.errors(include_url=False, include_input=False)[0]
            path = "".join(f"[{e}]" if isinstance(e, int) else f".{e}" for e in first["loc"])
            raise ValueError(f"{name}{path} does not fit its type: {first['msg']}") from None

    def convert(self, parsed: object, name: str) -> Any:
        """Do the same as `decode` for parsed JSON; strict models accept only JSON's own text."""
        try:
            data = self._core.to_json(parsed)
        except ValueError as error:
            raise ValueError(f"{name} does not fit its type: {error}") from None
        return self.decode(data, name)

    def is_instance(self, value: object) -> bool:
        """Return whether a value already has the type, without any conversion."""
        try:
            return self._validator.validate_python(value, strict=True) == value
        except ValueError:
            return False

    def _encode(self, value: object, name: str, by_alias: bool) -> tuple[bytes, Any]:
        try:
            data = self._serializer.to_json(
                value, by_alias=by_alias, round_trip=True, warnings=False
            )
            parsed = self._core.from_json(data, allow_inf_nan=False)
        except ValueError as error:
            raise TypeError(f"{name}{self._unwritable(value)} has no JSON form: {error}") from None
        try:
            arrived = self.decode(data, name)
        except ValueError as error:
            raise TypeError(str(error)) from None
        if (path := difference(value, arrived)) is not None:
            raise TypeError(
                f"{name}{path} would not arrive equal, because JSON does not carry all of it or "
                "it has another type than its annotation: change the value or the annotation"
            )
        return data, parsed

    def _unwritable(self, value: object) -> str:
        """Return the path of the part that has no JSON form, which pydantic does not name."""
        path = ""
        for _ in range(MAX_PATH_LENGTH):
            for step, part in _parts_of(value) or ():
                try:
                    self._core.from_json(self._core.to_json(part), allow_inf_nan=False)
                except ValueError:
                    path, value = path + step, part
                    break
            else:
                break
        return path


def difference(sent: Any, arrived: Any, is_in_object: bool = False) -> str | None:
    """Return the path of a part that has not arrived equal, such as ".lines[2]"; None if all have.

    Outside of objects, a tuple may arrive as a list, as it does in plain JSON.
    """
    if sent == arrived:
        return None
    if isinstance(sent, datetime) and isinstance(arrived, datetime):
        return None if _are_same_instant(sent, arrived) else ""
    kinds = type(cast("object", sent)), type(cast("object", arrived))
    if kinds[0] is not kinds[1] and (is_in_object or kinds != (tuple, list)):
        return ""
    if isinstance(sent, set | frozenset):
        lost, new = cast("set[object]", sent - arrived), arrived - sent
        are_found = (any(difference(a, b, True) is None for b in new) for a in lost)
        return None if len(lost) == len(new) and all(are_found) else ""
    ours, theirs = _parts_of(sent), _parts_of(arrived)
    if ours is None or theirs is None or len(ours) != len(theirs):
        return ""
    for (step, one), (_, other) in zip(ours, theirs, strict=True):
        if (path := difference(one, other, is_in_object or step.startswith("."))) is not None:
            return step + path
    return None


def _are_same_instant(first: datetime, second: datetime) -> bool:
    """In the hour that repeats in autumn, `==` is false between any two zones (PEP 495)."""
    one, other = first.utcoffset(), second.utcoffset()
    if one is None or other is None:
        return False
    return first.replace(tzinfo=None) - second.replace(tzinfo=None) == one - other


def _parts_of(value: Any) -> list[tuple[str, object]] | None:
    """Return the items or fields of a value with their steps in a path; None for a single value."""
    if isinstance(value, Mapping):
        items = cast("Mapping[object, object]", value).items()
        return [(f"[{item[0]!r:.100}]", each) for item in items for each in item]
    if isinstance(value, list | tuple | deque):
        return [(f"[{n}]", each) for n, each in enumerate(cast("Collection[object]", value))]
    names: Iterable[str]
    if dataclasses.is_dataclass(value):
        names = (each.name for each in dataclasses.fields(value))
    elif hasattr(value, "__pydantic_private__"):
        further = value.__pydantic_private__ or (), value.__pydantic_extra__ or ()
        model: Any = type(cast("object", value))
        names = *model.model_fields, *further[0], *further[1]
    else:
        return None
    return [(f".{name}", getattr(value, name, dataclasses.MISSING)) for name in names]
