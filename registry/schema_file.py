"""Reads a schema from a file, and finds its format.

The file has the schema itself, a registry's response with it, or the string "schema" of that.
"""

import re
from pathlib import Path
from typing import Any, Final

from ..hosting.text_files.text_encoding import decode
from .formats import json_text
from .formats.parsing import MAX_SCHEMA_CHARACTERS, check_limits, short_errors
from .schema import AVRO, JSON, PROTOBUF, Schema, schema_of

MAX_FILE_BYTES: Final = 4 * MAX_SCHEMA_CHARACTERS
EXTENSIONS: Final = {".avsc": AVRO, ".proto": PROTOBUF}
ONLY_AVRO: Final = ("record", "enum", "fixed", "map", "int", "long", "float", "double", "bytes")
SIGNS_OF_JSON_SCHEMA: Final = frozenset(
    ("$schema", "$id", "$ref", "type", "properties", "required", "enum", "allOf", "anyOf", "oneOf")
)


def read(path: Path, kind: str | None = None) -> Schema:
    """Return the schema in a file; `kind` is its format, if that is known. Raises ValueError."""
    if not (text := _text_of(path)).strip():
        raise ValueError("the file is empty")
    kind = kind or EXTENSIONS.get(path.suffix.lower())
    match content := _json_of(text):
        case {"schema": str()} if SIGNS_OF_JSON_SCHEMA.isdisjoint(content):
            schema = schema_of(content)
            if "schemaType" not in content:
                schema = schema._replace(type=kind or AVRO)
        case str() if re.search('[{"]', content):  # No name of an Avro type has these.
            schema = Schema(kind or _type_of(_json_of(content)), content)
        case None if path.suffix.lower() == ".json":
            schema = Schema(kind or JSON, text)
        case _:
            schema = Schema(kind or _type_of(content), text)
    try:
        check_limits(schema.type, schema.text, ())
    except ValueError as error:
        where = "" if schema.text is text else "in the string with the schema: "
        raise ValueError(f"{where}{error}") from error
    return schema


def _text_of(path: Path) -> str:
    try:
        with path.open("rb") as file:
            data = file.read(MAX_FILE_BYTES + 1)
        if len(data) > MAX_FILE_BYTES:
            raise ValueError(f"it has more than {MAX_SCHEMA_CHARACTERS} characters")
        return decode(data, "the file")
    except OSError as error:
        raise ValueError(f"cannot read the file: {error.strerror}") from error


def _json_of(text: str) -> Any:
    """Return None unless the text begins like an object, an array or a string."""
    plain = json_text.without_comments(text.removeprefix("\ufeff"))
    with short_errors():
        return json_text.load(plain) if re.match(r'\s*[{["]', plain) else None


def _type_of(content: Any) -> str:
    """Return the format of a schema. Avro schemas are often in .json files too."""
    if content is None:
        return PROTOBUF
    json_text.check_depth(content)
    if _is_avro(content):
        return AVRO
    from .formats.json_schema import KEYWORDS  # The other formats do without its libraries.

    # By the specification, almost any object is a JSON Schema, which then accepts everything.
    if SIGNS_OF_JSON_SCHEMA.isdisjoint(content) and (unknown := content.keys() - KEYWORDS):
        raise ValueError(
            f'it does not look like a schema: it has "{min(unknown):.50}", and no "type". Save '
            'only the schema in the file, or add "$schema" if it is a JSON Schema'
        )
    return JSON


def _is_avro(schema: Any) -> bool:
    match schema:
        case {"$schema": _, "type": kind}:
            return kind in ONLY_AVRO
        case {"logicalType": _} | {"avro.java.string": _}:
            return True
        case {"type": "array", "items": [str(), *_]}:
            return True
        case {"type": "array", "items": items} if type(items) in (str, dict):
            return _is_avro(items)
        case {"type": kind}:
            return kind in ONLY_AVRO
        case _:
            return not isinstance(schema, dict)
