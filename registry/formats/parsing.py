"""Parses a schema of any format."""

from functools import lru_cache
from importlib import import_module
from typing import Final

from ...hosting.installation import how_to_install, is_installed
from .parsed import Parsed

TYPES: Final = {"JSON": "json_schema", "PROTOBUF": "protobuf", "AVRO": "avro"}
"""The module of each `schemaType`; it has a class `ParsedSchema`."""
PACKAGES: Final = {
    "avro": "avro",
    "jsonschema": "jsonschema",
    "grpcio-tools": "grpc_tools",
    "googleapis-common-protos": "google.type",
}
"""The packages of the extra `registry` that bring the others, and a module of each."""
MAX_SCHEMA_CHARACTERS: Final = 1_000_000
MAX_TOTAL_CHARACTERS: Final = 4_000_000
"""The limit for a schema with all that it uses."""
CACHED_SCHEMAS: Final = 256
MAX_CACHED_CHARACTERS: Final = 1 << 15
CACHED_LARGE_SCHEMAS: Final = 4
MAX_REASON_CHARACTERS: Final = 1000


def missing_packages() -> str:
    """Return the end of a sentence that names the packages to install; "" if none is missing."""
    missing = [name for name, module in PACKAGES.items() if not is_installed(module)]
    if not missing:
        return ""
    return f"the extra `registry`, but {', '.join(missing)} is missing: {how_to_install(*missing)}"


def parse(kind: str, text: str, dependencies: tuple[tuple[str, str], ...]) -> Parsed:
    """Return a parsed schema; raises ValueError with the parser's reason."""
    if kind not in TYPES:
        raise ValueError(f"the type must be one of {', '.join(TYPES)}, not {kind[:50]!r}")
    if not text.strip():
        raise ValueError("it is empty")
    if len(text) > MAX_SCHEMA_CHARACTERS:
        raise ValueError(f"it has more than {MAX_SCHEMA_CHARACTERS} characters")
    size = len(text) + sum(len(each) for _, each in dependencies)
    if size > MAX_TOTAL_CHARACTERS:
        raise ValueError(f"with its references, it has more than {MAX_TOTAL_CHARACTERS} characters")
    return (_parse_small if size <= MAX_CACHED_CHARACTERS else _parse_large)(
        kind, text, dependencies
    )


def _parse(kind: str, text: str, dependencies: tuple[tuple[str, str], ...]) -> Parsed:
    module = import_module(f".{TYPES[kind]}", __package__)
    try:
        return module.ParsedSchema(text.removeprefix("\ufeff"), dependencies)
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    except ValueError as error:  # Libraries quote the schema, and give the reason before or after.
        reason, half = str(error), MAX_REASON_CHARACTERS // 2
        if len(reason) > MAX_REASON_CHARACTERS:
            raise ValueError(f"{reason[:half]} … {reason[-half:]}") from None
        raise


_parse_small: Final = lru_cache(CACHED_SCHEMAS)(_parse)
_parse_large: Final = lru_cache(CACHED_LARGE_SCHEMAS)(_parse)
