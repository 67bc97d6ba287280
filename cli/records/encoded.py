"""`minikafka produce --value-schema` and `--key-schema`: finds the schema that an option names."""

import os
import re
import sys
from typing import Any, Final

from ...registry.encoding import Encoders
from ...registry.errors import Code, RegistryError
from ...registry.formats import json_text
from ...registry.formats.parsed import Encode
from ...registry.formats.parsing import (
    MAX_SCHEMA_CHARACTERS,
    RECURSION_LIMIT,
    missing_packages,
    short_errors,
)
from ...registry.schema import AVRO, JSON, PROTOBUF, Schema
from ...transport import text_encoding
from ..command import Bootstrap
from ..failure import Failure

MAX_FILE_BYTES: Final = 4 * MAX_SCHEMA_CHARACTERS
EXTENSIONS: Final = {".avsc": AVRO, ".proto": PROTOBUF}
ONLY_AVRO: Final = ("record", "enum", "fixed", "map", "int", "long", "float", "double", "bytes")


async def encoder(
    bootstrap: Bootstrap, topic: str | None, part: str, schema: str, message: str | None
) -> Encode:
    """Return the encoder for a file, an id or a subject; `part` is key or value. Raises Failure."""
    option = f"--{part}-schema {schema}"
    if missing := missing_packages():
        raise Failure(f"--{part}-schema needs {missing}")
    sys.setrecursionlimit(max(sys.getrecursionlimit(), RECURSION_LIMIT))
    encoders = Encoders(bootstrap.servers, bootstrap.connector)
    try:
        if (from_file := _read(schema)) is not None:
            if topic is None:
                raise ValueError("name a TOPIC, so that the file can be registered for it")
            return await encoders.for_schema(f"{topic}-{part}", from_file, message)
        if schema.isdecimal():
            return await encoders.for_id(int(schema), message)
        return await encoders.for_subject(schema, message)
    except RegistryError as error:
        is_unknown = error.code is Code.SUBJECT_NOT_FOUND
        reason = "there is no such file, and no such subject" if is_unknown else error
        raise Failure(f"{option}: {reason}") from error
    except ValueError as error:
        raise Failure(f"{option}: {error}") from error
    finally:
        await encoders.close()


def _read(path: str) -> Schema | None:
    """Return the schema in a file, or None if there is no such file; raises ValueError."""
    if not os.path.exists(path) or os.path.isdir(path):
        return None
    try:
        with open(path, "rb") as file:
            data = file.read(MAX_FILE_BYTES + 1)
        if len(data) > MAX_FILE_BYTES:
            raise ValueError(f"it has more than {MAX_SCHEMA_CHARACTERS} characters")
        text = text_encoding.unify_line_ends(text_encoding.decode(data))
    except OSError as error:
        raise ValueError(f"cannot read the file: {error.strerror}") from error
    except UnicodeDecodeError as error:
        raise ValueError("the file is neither UTF-8 nor UTF-16: save it as UTF-8") from error
    return Schema(_type_of(text, os.path.splitext(path)[1].lower()), text)


def _type_of(text: str, extension: str) -> str:
    """Return the format of a file. Avro schemas are often in .json files too."""
    if extension in EXTENSIONS:
        return EXTENSIONS[extension]
    plain = json_text.without_comments(text)
    if extension != ".json" and not re.match(r'\s*[{["]', plain):
        return PROTOBUF
    with short_errors():
        return AVRO if _is_avro(json_text.load(plain)) else JSON


def _is_avro(schema: Any) -> bool:
    match schema:
        case {"type": "array", "items": items} if type(items) in (str, dict):
            return _is_avro(items)
        case {"type": kind}:
            return kind in ONLY_AVRO
        case _:
            return not isinstance(schema, dict)
