"""The declaration of a message: its fields, and the versions that have them.

    "3+"  version 3 and later    "3-5"  versions 3 to 5    "2"  only version 2    "none"  no version

`codec` creates these objects from a class and its `field()` calls; `compiler` generates source from
them.
"""

import dataclasses
import functools
from collections.abc import Callable
from typing import Any, cast

from .lazy_dataclass import dataclass
from .primitives import Buffer, Fixed, Variable

type Encoder = Callable[[Any, Callable[[Buffer], None]], None]
type Decoder = Callable[[memoryview, int], tuple[Any, int]]
ZERO: Any = object()
"""A field with this default gets the zero value of its type, and constructors may omit it."""
_LAST_VERSION = 32767


@dataclass(frozen=True, slots=True)
class Versions:
    """A range of versions, including both ends; empty if `first > last`."""

    first: int
    last: int

    @staticmethod
    def parse(notation: str) -> Versions:
        """Parse "0+", "3-5", "2" or "none"."""
        if notation == "none":
            return Versions(0, -1)
        if notation.endswith("+"):
            return Versions(int(notation[:-1]), _LAST_VERSION)
        first, _, last = notation.partition("-")
        return Versions(int(first), int(last or first))

    def __contains__(self, version: int) -> bool:
        return self.first <= version <= self.last


@dataclass(frozen=True, slots=True)
class Array:
    """An array of a primitive type or structure."""

    element: FieldType
    accepts_encoded: bool = False


type FieldType = Fixed | Variable | Array | type


@dataclass(frozen=True, slots=True)
class FieldDeclaration:
    """The name of a field, and the arguments of its `field()` call."""

    name: str
    type: FieldType
    versions: Versions
    nullable: Versions
    default: Any
    tag: int | None
    ignorable: bool

    def fresh_default(self) -> Any:
        """Return the default: a new list for an array, a shared object for a structure."""
        return _zero(self.type) if self.default is ZERO else self.default


@dataclass(slots=True)
class Schema:
    """The fields of a message or structure; for messages also key, versions and functions."""

    name: str
    fields: tuple[FieldDeclaration, ...]
    key: int
    versions: Versions
    flexible: Versions
    encoders: dict[int, Encoder] = dataclasses.field(default_factory=dict[int, Encoder])
    decoders: dict[int, Decoder] = dataclasses.field(default_factory=dict[int, Decoder])


def schema_of(cls: type) -> Schema:
    """Return the schema of a message or structure class."""
    return cast(Schema, vars(cls)["__kafka__"])


def _zero(type: FieldType) -> Any:
    match type:
        case Fixed() | Variable():
            return type.zero
        case Array():
            return []
        case _:
            return _shared_default(type)


@functools.cache
def _shared_default(structure: type) -> Any:
    return structure()
