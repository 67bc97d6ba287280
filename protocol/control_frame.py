"""Frames of the control plane: four bytes with the size, then one msgpack map.

    |size, 4 bytes, big-endian|one msgpack map                                                  |
                              |{"type": "DescribeSegments", "cluster_id": "…", "topic": "orders"|
                              | "partition": 0, "from_offset": 0, "max_segments": 1000}         |

One side of a connection sends requests, and the other responds in the same order. `type` is the
name of a class in `control` (see `message_type`), and the other entries are its fields: text,
bytes, numbers, booleans, null where allowed, nested messages as maps (a NamedTuple as a list), and
lists of these. Each frame has the cluster's id, so that a node that was moved to another cluster is
detected. The id is empty while a cluster is being created.

Invariants: invalid bytes raise only ProtocolError. A list or map has at most 1,000 elements, and a
frame 65,536. Decoding a frame therefore takes at most four times its size in memory (for text),
plus 16 MiB for the elements, and 8 MiB for nested lists with false lengths. Unknown fields are
skipped; missing fields and those of another type are errors, except fields that the previous or the
next release does not send (`later_field`).
"""

import dataclasses
import functools
from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from struct import Struct
from types import NoneType
from typing import Any, Final, cast, get_args, get_origin

import msgpack

from .peer_release import HOW_TO_UPGRADE
from .primitives import ProtocolError

CONTROL_LISTENER: Final = "minikafka.control.listener"
"""The broker config that contains the HOST:PORT of its control plane, for clients."""
MAX_REQUEST_BYTES: Final = 64 << 10
"""Maximum size of a request from a client, which may be unauthenticated."""
MAX_NODE_REQUEST_BYTES: Final = 2 << 20
"""Maximum size of a request from another node of the cluster."""
MAX_ANSWER_BYTES: Final = 2 << 20
MAX_ELEMENTS: Final = 1000
"""Maximum number of elements in one list or map: segments, events, replicas of a partition."""
MAX_ALL_ELEMENTS: Final = 1 << 16
"""Maximum number of elements in a frame, including the lists and maps themselves."""
SIZE: Final = Struct(">I")  # frame size, without this field
KEEP_ALIVE: Final = SIZE.pack(0)
"""An empty frame, which shows a node that waits for a response that its connection works."""

type Known = Mapping[str, type[Any]]
"""Message classes by name."""

_MAX_INT: Final = 2**63 - 1
_MAX_SHOWN_LENGTH: Final = 80
_MAY_BE_MISSING: Final = "may be missing"


def later_field(default: Any) -> Any:
    """Declare a field that nodes of another release may leave out; it then has this default."""
    return dataclasses.field(default=default, metadata={_MAY_BE_MISSING: True})


class UnknownMessage(ProtocolError):
    """A valid frame with an unexpected `type`, possibly from a later version."""


def encode(message: object, cluster_id: str) -> bytes:
    """Return the frame of a message, including its size."""
    envelope = {"type": message_type(message), "cluster_id": cluster_id, **_as_map(message)}
    payload = cast(bytes, cast(Any, msgpack).packb(envelope, default=_as_map))
    return SIZE.pack(len(payload)) + payload


def message_type(message: object) -> str:
    """Return the `type` of a message in its frame: MESSAGE_TYPE if defined, else the class name."""
    return getattr(message, "MESSAGE_TYPE", type(message).__name__)


def payload_size(head: bytes, max_bytes: int) -> int:
    """Return the size of the payload from the first four bytes of a frame.

    Raises ProtocolError if it exceeds `max_bytes`.
    """
    (size,) = SIZE.unpack(head)
    if size > max_bytes:
        raise ProtocolError(f"a frame of {size} bytes exceeds the limit of {max_bytes} bytes")
    return size


def decode(payload: bytes, known: Known) -> tuple[str, Any]:
    """Return the cluster id and the message of a frame; raises ProtocolError.

    `known` has the expected message classes.
    """
    count = _Count()
    try:
        # Without limits, the C decoder would allocate memory for the declared length of a list.
        unpacked: object = cast(Any, msgpack).unpackb(
            payload,
            max_array_len=MAX_ELEMENTS,
            max_map_len=MAX_ELEMENTS,
            list_hook=count,
            object_hook=count,
        )
    except ValueError as error:
        reason = str(error) or type(error).__name__
        raise ProtocolError(
            f"a frame is not valid msgpack: {reason[:_MAX_SHOWN_LENGTH]}"
        ) from error
    envelope = _map_of("a frame", unpacked)
    cluster_id = _field(str, envelope, "cluster_id")
    name = _field(str, envelope, "type")
    if name not in known:
        raise UnknownMessage(f"unknown message type {name[:_MAX_SHOWN_LENGTH]!r}")
    return cluster_id, _build(known[name], envelope)


class _Count:
    """Counts the elements of all lists and maps in a frame; raises ProtocolError for too many."""

    __slots__ = ("_left",)

    def __init__(self) -> None:
        self._left = MAX_ALL_ELEMENTS

    def __call__(self, found: Any) -> Any:
        self._left -= 1 + len(found)
        if self._left < 0:
            raise ProtocolError(f"a frame has more than {MAX_ALL_ELEMENTS} elements")
        return found


def _as_map(message: object) -> dict[str, Any]:
    return {name: getattr(message, name) for name, _ in _fields(type(message))}


def _build(message_class: type[Any], values: object) -> Any:
    """Return a message of this class from a map."""
    known = _map_of(message_class.__name__, values)
    return message_class(
        **{
            name: _field(field_type, known, name)
            for name, field_type in _fields(message_class)
            if name in known or name not in _later_fields(message_class)
        }
    )


def _field(field_type: Any, values: Mapping[str, object], name: str) -> Any:
    """Return the value of a required field."""
    if name not in values:
        raise ProtocolError(
            f"the field {name!r} is missing; if the sender runs an older release, {HOW_TO_UPGRADE}"
        )
    return _value(field_type, values[name], name)


def _value(field_type: Any, value: object, name: str) -> Any:
    """Check that a value has this type and return it; `name` is the field, for errors."""
    if field_type is Any or (field_type in (str, bool, bytes) and isinstance(value, field_type)):
        return value
    if field_type is int and type(value) is int and abs(value) <= _MAX_INT:
        return value
    if field_type == dict[str, Any]:
        return _map_of(name, value)
    if is_dataclass(field_type):
        return _build(cast(type[Any], field_type), value)
    parts = get_args(field_type)
    if NoneType in parts:  # X | None
        return None if value is None else _value(parts[0], value, name)
    if isinstance(value, list):
        items = cast(list[object], value)
        if get_origin(field_type) is tuple:
            return tuple(_value(parts[0], item, name) for item in items)
        types = getattr(field_type, "__annotations__", {})  # of a NamedTuple
        if types and len(types) == len(items):
            return field_type(*map(_value, types.values(), items, types))
    kind = type(cast(object, value)).__name__
    raise ProtocolError(f"the field {name!r} has the wrong type {kind}")


def _map_of(what: str, value: object) -> dict[str, Any]:
    if isinstance(value, dict):
        found = cast(dict[object, Any], value)
        if all(isinstance(key, str) for key in found):
            return cast(dict[str, Any], found)
    raise ProtocolError(f"{what} is not a map with strings as keys")


@functools.cache
def _fields(message_class: type[Any]) -> tuple[tuple[str, Any], ...]:
    return tuple((field.name, field.type) for field in fields(message_class))


@functools.cache
def _later_fields(message_class: type[Any]) -> frozenset[str]:
    return frozenset(
        field.name for field in fields(message_class) if _MAY_BE_MISSING in field.metadata
    )
