"""Decides which annotations need a conversion, without importing pydantic."""

import sys
import typing
from collections import abc
from types import NoneType, SimpleNamespace, UnionType
from typing import Any, Final, ForwardRef, Literal, NewType, TypeVar, get_args, get_origin

_SCALARS: Final = (NoneType, bool, int, float, str)
_PLAIN: Final = (None, *_SCALARS, Any, object, typing.LiteralString, typing.Never, typing.NoReturn)
_LISTS: Final = (list, abc.Sequence, abc.MutableSequence, abc.Collection, abc.Iterable)
_DICTS: Final = (dict, abc.Mapping, abc.MutableMapping)
_QUALIFIERS: Final = ("Required", "NotRequired", "ReadOnly")
"""By name, because the package typing_extensions has its own."""


def resolved(annotation: object, namespace: dict[str, Any], local: dict[str, Any]) -> Any:
    """Return an annotation with its strings evaluated; raises any error of that code."""
    holder = SimpleNamespace(__annotations__={"it": annotation})
    return typing.get_type_hints(holder, namespace, local, include_extras=True)["it"]


def is_plain(annotation: Any, outer: tuple[object, ...] = ()) -> bool:
    """Return whether an annotation has only JSON's own types; `outer` are those that contain it.

    Raises NameError if a TypedDict or an alias has an unknown name.
    """
    origin, arguments = get_origin(annotation) or annotation, get_args(annotation)
    # `resolved` leaves a reference only where an alias contains itself.
    if annotation in _PLAIN or annotation in outer or isinstance(annotation, ForwardRef):
        return True
    if origin is Literal:
        return all(type(each) in _SCALARS for each in arguments)
    if origin in _DICTS and arguments and not _is_text(arguments[0]):
        return False
    parts = _parts_of(origin, arguments)
    return parts is not None and all(is_plain(each, (*outer, annotation)) for each in parts)


def _parts_of(origin: Any, arguments: tuple[Any, ...]) -> tuple[Any, ...] | None:
    """Return the annotations that decide whether this one is plain; None if it never is."""
    if origin in (*_LISTS, *_DICTS, typing.Union, UnionType):
        return arguments
    if origin is typing.Annotated or getattr(origin, "_name", None) in _QUALIFIERS:
        return arguments[:1]
    if isinstance(origin, NewType):
        return (origin.__supertype__,)
    if isinstance(origin, TypeVar):
        return origin.__bound__, *origin.__constraints__
    if type(origin).__name__ == "TypeAliasType":
        return resolved(origin.__value__, _namespace_of(origin), {}), *arguments
    if isinstance(origin, type) and hasattr(origin, "__required_keys__"):  # a TypedDict
        return *typing.get_type_hints(origin).values(), _extra_items_of(origin), *arguments
    return None


def _extra_items_of(typed_dict: type) -> Any:
    """Return the type of the items that a TypedDict does not name (PEP 728), or None."""
    found = getattr(typed_dict, "__extra_items__", None)
    is_missing = "NoExtraItems" in repr(found)  # The package typing_extensions has its own.
    return None if is_missing else resolved(found, _namespace_of(typed_dict), {})


def _is_text(key: Any) -> bool:
    """Return whether the keys of a dict may be strings, as those of JSON are."""
    origin, arguments = get_origin(key) or key, get_args(key)
    if origin is Literal:
        return any(type(each) is str for each in arguments)
    if key in _PLAIN:
        return key not in (NoneType, bool, int, float)
    return any(each is None or _is_text(each) for each in _parts_of(origin, arguments) or ())


def _namespace_of(kind: Any) -> dict[str, Any]:
    return getattr(sys.modules.get(kind.__module__), "__dict__", {})
