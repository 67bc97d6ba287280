"""The questions about schemas that need a parser, and so can take long.

Arguments and results are plain values, so that another process can answer. All functions raise
ValueError for an invalid schema.
"""

from hashlib import sha256
from typing import Any, Final, NamedTuple

from ..schema import AVRO, PROTOBUF
from .parsing import check_limits, parse, short_errors

FORMATS: Final = {AVRO: "resolved", PROTOBUF: "serialized"}
"""The value of the parameter `format` that changes the text of each type."""
MAX_PROBLEMS: Final = 20


class Source(NamedTuple):
    """The text of a schema, with the names and texts of all that it uses."""

    type: str
    text: str
    dependencies: tuple[tuple[str, str], ...]


class Identity(NamedTuple):
    """Digests that are the same for all spellings of a schema."""

    meaning: bytes
    indexes: bytes | None
    """Stands for the indexes of Protobuf's messages; None if the text does not settle them."""


def spellings(source: Source, normalize: bool, writer_normalizes: bool) -> list[str]:
    """Return the texts under which the schema of a request may be stored; the last is canonical."""
    check_limits(*source)
    schema: Any = parse(*source)
    with short_errors():
        if source.type == AVRO:
            return [schema.as_written(normalize=normalize), schema.text(normalize=normalize)]
        if source.type == PROTOBUF and writer_normalizes:
            return [schema.as_normalized_by_writer()]
        return [schema.text(normalize=normalize)]


def identity(source: Source, normalize: bool) -> Identity:
    """Return the identity of a schema."""
    schema: Any = parse(*source)
    with short_errors():
        indexes = schema.indexes() if source.type == PROTOBUF else None
        meaning = schema.meaning(normalize=normalize)
    return Identity(_digest(meaning), _digest(indexes) if indexes else None)


def check_new(source: Source) -> None:
    """Apply the rules that hold only for new schemas."""
    with short_errors():
        parse(*source).check_new()


def problems(reader: Source, writer: Source) -> list[str]:
    """Return why one schema cannot read all data of another one."""
    if reader.type != writer.type:
        return [f"the reader has the type {reader.type}, and the writer {writer.type}"]
    try:
        with short_errors():
            return parse(*reader).problems(parse(*writer))[:MAX_PROBLEMS]
    except ValueError as error:
        return [f"the change cannot be judged, and so needs the level NONE: {error}"]


def formatted(source: Source) -> str:
    """Return a schema in the format that FORMATS names for its type."""
    schema: Any = parse(*source)
    with short_errors():
        return schema.resolved() if source.type == AVRO else schema.serialized()


def _digest(text: str) -> bytes:
    return sha256(text.encode(errors="surrogatepass")).digest()
