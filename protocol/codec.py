"""Declarative messages: dataclasses whose fields have Kafka's version notation.

    @message(key=12, versions="0-4", flexible="4+")
    class HeartbeatRequest:
        group_id: str                 = field(STRING)
        generation_id: int            = field(INT32)
        member_id: str                = field(STRING)
        group_instance_id: str | None = field(STRING, "3+", nullable="3+", default=None)

One class represents all versions. When a message is decoded, fields that the version does not have
get their default. Encoding fails if such a field has another value, unless it is `ignorable`.
`compiler` generates an encoder and a decoder for each message and version on first use; `source()`
returns their source. `schema` defines the version notation.

Left out: descriptions, entity types and map keys of Kafka's schema files, which are not part of the
binary format.
"""

import dataclasses
from collections.abc import Callable, Generator, Iterator
from functools import cache
from struct import error as struct_error
from typing import TYPE_CHECKING, Any, cast, dataclass_transform

from .lazy_dataclass import dataclass
from .primitives import Buffer, ProtocolError
from .schema import (
    ZERO,
    Array,
    Decoder,
    Encoder,
    FieldDeclaration,
    FieldType,
    Schema,
    Versions,
    schema_of,
)

if TYPE_CHECKING:
    from .compiler import Function

CHUNKS_PER_JOIN = 1024


def array(element: FieldType, *, accepts_encoded: bool = False) -> Array:
    """Return the type of an array of `element`.

    With `accepts_encoded`, the encoder also takes results of `encode_element` as elements.
    """
    return Array(element, accepts_encoded)


def field(
    type: FieldType,
    versions: str = "0+",
    *,
    nullable: str = "none",
    default: Any = ZERO,
    tag: int | None = None,
    ignorable: bool = False,
) -> Any:
    """Declare a field: its type, its versions, and whether it is nullable or tagged.

    `default` is the value in versions without the field. Without it, the default is the zero value
    of the type, and type checkers require the field in constructors. A field with a `tag` is a
    tagged field, omitted while it has its default. `ignorable` allows encoders to omit any value in
    versions without the field.

    All messages share one default object of a structure type: replace it, but never modify it.
    """
    declaration = FieldDeclaration(
        "", type, Versions.parse(versions), Versions.parse(nullable), default, tag, ignorable
    )
    metadata = {"kafka": declaration}
    if default is ZERO and isinstance(type, Array):
        return dataclasses.field(default_factory=list[Any], metadata=metadata)
    return dataclasses.field(default=declaration.fresh_default(), metadata=metadata)


@dataclass_transform(kw_only_default=True, field_specifiers=(field,))
def struct[T](cls: type[T]) -> type[T]:
    """Declare a structure inside messages; its versions are those of the enclosing message."""
    return _declare(cls)


@dataclass_transform(kw_only_default=True, field_specifiers=(field,))
def message[T](*, key: int, versions: str, flexible: str) -> Callable[[type[T]], type[T]]:
    """Declare a request or response: API key, supported versions, flexible versions (KIP-482)."""
    return lambda cls: _declare(cls, key, versions, flexible)


def encode(message: object, version: int) -> list[Buffer]:
    """Return the encoded message as a list of chunks; record batches are not copied.

    Raises ValueError for a value that this version cannot represent.
    """
    chunks: list[Buffer] = []
    encoder = encoder_of(type(message), version)
    try:
        encoder(message, chunks.append)
    except (struct_error, AttributeError, TypeError) as error:
        # A number out of range, an invalid null, or a value of another type.
        name = type(message).__name__
        raise ValueError(f"{name} v{version} has an invalid value: {error}") from error
    return chunks


def encode_element(message_class: type, element: object, version: int) -> bytes:
    """Encode one structure of a message ahead of time, to send it many times; see `array`."""
    chunks: list[Buffer] = []
    _element_encoder_of(message_class, type(element), version)(element, chunks.append)
    return b"".join(chunks)


def encode_in_steps(message: object, version: int) -> Generator[int, None, list[Buffer]]:
    """Encode a message that may have long arrays, and yield 1 after each structure in them.

    Unlike `encode`, it returns few chunks, and copies record batches.
    """
    joined: list[Buffer] = []
    chunks: list[Buffer] = []
    for elements in _stepped_encoder_of(type(message), version)(message, chunks.append):
        if len(chunks) > CHUNKS_PER_JOIN:
            joined.append(b"".join(chunks))
            chunks.clear()
        yield elements
    return [*joined, b"".join(chunks)]


def decode[T](cls: type[T], view: memoryview, version: int, position: int = 0) -> tuple[T, int]:
    """Return the message at `position` and the position after it; raises ProtocolError."""
    try:
        return decoder_of(cls, version)(view, position)
    except (struct_error, IndexError) as error:
        raise ProtocolError(f"{cls.__name__} v{version} is cut short", len(view)) from error


def encoder_of(cls: type, version: int) -> Encoder:
    """Return the compiled encoder `(message, append)` of this version."""
    encoders = schema_of(cls).encoders
    if version not in encoders:
        encoders[version] = _compile(cls, version, "encode")
    return encoders[version]


def decoder_of(cls: type, version: int) -> Decoder:
    """Return the compiled decoder `(view, position) -> (message, position)` of this version."""
    decoders = schema_of(cls).decoders
    if version not in decoders:
        decoders[version] = _compile(cls, version, "decode")
    return decoders[version]


def source(cls: type, version: int) -> str:
    """Return the generated Python source of the encoder and decoder."""
    from .compiler import generate

    return f"{generate(cls, version, 'encode').text}\n{generate(cls, version, 'decode').text}"


@cache
def _stepped_encoder_of(cls: type, version: int) -> Callable[..., Iterator[int]]:
    return _compile(cls, version, "encode_in_steps")


@cache
def _element_encoder_of(cls: type, element: type, version: int) -> Encoder:
    return _compile(cls, version, "encode", element)


def _compile(cls: type, version: int, function: Function, part: type | None = None) -> Any:
    from .compiler import generate

    schema = schema_of(cls)
    if version not in schema.versions:
        raise ValueError(f"{schema.name} has no version {version}")
    generated = generate(cls, version, function, part)
    namespace = dict(generated.names)
    # The source is safe to execute: its names come from the declarations, not from the network.
    exec(compile(generated.text, f"<{schema.name} v{version}>", "exec"), namespace)  # noqa: S102
    return namespace[function]


def _declare[T](
    cls: type[T], key: int = -1, versions: str = "none", flexible: str = "none"
) -> type[T]:
    # Compare by value, but hash by identity: dataclasses accept only hashable objects as defaults.
    setattr(cls, "__hash__", object.__hash__)  # noqa: B010
    declared = dataclass(slots=True)(cls)
    fields = tuple(
        dataclasses.replace(each.metadata["kafka"], name=each.name)
        for each in dataclasses.fields(cast(Any, declared))
    )
    schema = Schema(cls.__name__, fields, key, Versions.parse(versions), Versions.parse(flexible))
    setattr(declared, "__kafka__", schema)  # noqa: B010
    return declared
