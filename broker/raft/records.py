"""How metadata records are stored, and the records that Raft itself needs. PURE.

    VoterRemoved(voter_id=3)   <──>   {"type": "VoterRemoved", "voter_id": 3}   <──>   msgpack

A record stores the fields that it was given, in that order, except those that are None. A field
that is not stored has its default. So a new field needs a default, for the records of earlier
releases. Fields of later releases stay in the record, but nothing reads them.

All other types are in `metadata/records.py`. Raft encodes and replicates them without knowing them.
"""

from collections.abc import Callable, Mapping
from enum import Enum
from functools import cache, partial
from operator import attrgetter
from types import UnionType
from typing import Any, cast, dataclass_transform, get_args, get_origin, get_type_hints

import msgpack

type _Reader = Callable[[Any], Any]
"""Converts a stored value to the type of its field; raises TypeError or ValueError."""


@dataclass_transform(kw_only_default=True, frozen_default=True)
class MetadataRecord:
    """A change of the cluster. Subclasses declare their fields like frozen dataclasses.

    They are not dataclasses, because generating one adds 0.5 ms to the start of a node.
    """

    def __init__(self, **fields: Any) -> None:
        vars(self).update((name, value) for name, value in fields.items() if value is not None)

    def __setattr__(self, name: str, value: object) -> None:
        raise AttributeError(f"cannot set {name}: a metadata record does not change")

    def __eq__(self, other: object) -> bool:
        return type(other) is type(self) and vars(other) == vars(self)

    def __repr__(self) -> str:
        fields = ", ".join(f"{name}={value!r}" for name, value in vars(self).items())
        return f"{type(self).__name__}({fields})"


class ControllerElected(MetadataRecord):
    """The first record of each quorum leader."""

    controller_id: int


class ClusterCreated(MetadataRecord):
    """The start of a cluster, written by the node `broker_id`.

    The stored log of a node that was started alone may have no voters.
    """

    cluster_id: str
    broker_id: int
    voters: tuple[int, ...] = ()

    @property
    def voter_ids(self) -> tuple[int, ...]:
        """The ids of the first voters."""
        return self.voters or (self.broker_id,)


class VoterPinned(MetadataRecord):
    """Gives the vote of an id to a disk. An id that was not a voter needs storage format 5."""

    voter_id: int
    directory_id: str


class VoterRemoved(MetadataRecord):
    """Takes the vote of an id from its disk. It needs storage format 2."""

    voter_id: int


def encode(record: MetadataRecord) -> bytes:
    """Return the value under which a record is stored in the log."""
    stored = {"type": type(record).__name__, **vars(record)}
    return cast(bytes, cast(Any, msgpack).packb(stored, default=attrgetter("value")))  # of enums


def unpack(value: bytes | None) -> dict[str, Any]:
    """Return the map in a stored value; raises ValueError."""
    stored = cast(object, cast(Any, msgpack).unpackb(value or b""))
    match stored:
        case {"type": str()}:
            return cast(dict[str, Any], stored)
        case _:
            raise ValueError("a metadata record must be a map with a type")


def from_map[R: MetadataRecord](record_type: type[R], stored: Mapping[str, Any]) -> R:
    """Return the record with the fields of a stored map; raises ValueError if one is invalid."""
    record = object.__new__(record_type)
    fields = vars(record)
    fields.update(stored)
    fields.pop("type", None)
    for name, read in _readers(record_type).items():
        try:
            if name in fields or not hasattr(record_type, name):
                fields[name] = read(fields[name])
        except KeyError, TypeError, ValueError:
            # Without the value, which may be a secret.
            message = f"{name} is missing or invalid in a record of type {record_type.__name__}"
            raise ValueError(message) from None
    return record


def decode_only[R: MetadataRecord](value: bytes | None, *record_types: type[R]) -> R | None:
    """Return a stored record if it has one of these types; raises ValueError."""
    stored = unpack(value)
    found = (each for each in record_types if each.__name__ == stored["type"])
    return next((from_map(each, stored) for each in found), None)


@cache
def _readers(record_type: type) -> dict[str, _Reader]:
    return {name: _reader(kind) for name, kind in get_type_hints(record_type).items()}


def _reader(kind: Any) -> _Reader:
    """Return the reader for a type: plain, an enum, `X | None`, a tuple or a mapping."""
    origin, arguments = get_origin(kind), get_args(kind)
    if origin is None:
        return kind if issubclass(kind, Enum) else partial(_checked, kind)
    first = _reader(arguments[0])
    if origin is UnionType:
        return lambda value: None if value is None else first(value)
    if arguments[1] is ...:
        return lambda value: tuple(map(first, _checked(list, value)))
    second = _reader(arguments[1])

    def pair(value: Any) -> tuple[Any, Any]:
        one, other = value
        return first(one), second(other)

    if origin is tuple:
        return pair
    return lambda value: dict(map(pair, _checked(dict, value).items()))


def _checked(kind: type, value: Any) -> Any:
    if not isinstance(value, kind):
        raise TypeError(kind)
    return value
