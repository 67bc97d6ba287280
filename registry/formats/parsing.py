"""Parses a schema of any format."""

from collections.abc import Generator
from contextlib import contextmanager
from functools import lru_cache
from importlib import import_module
from typing import Final

from ...hosting.installation import how_to_install, is_installed
from ..schema import AVRO, JSON, PROTOBUF
from . import json_text
from .parsed import Dependencies, Parsed

TYPES: Final = {JSON: "json_schema", PROTOBUF: "protobuf", AVRO: "avro"}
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
MAX_CPU_S: Final = 20.0
"""The limit for parsing one schema or comparing two. Time spent waiting for a core is free."""
RECURSION_LIMIT: Final = 5000
"""The libraries take up to twenty frames for each level of a schema."""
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
    is_small = _size(text, dependencies) <= MAX_CACHED_CHARACTERS
    return (_parse_small if is_small else _parse_large)(kind, text, dependencies)


def check_limits(kind: str, text: str, dependencies: Dependencies) -> None:
    """Raise ValueError if a schema is too large or too deep. A stored one has no such limits."""
    if len(text) > MAX_SCHEMA_CHARACTERS:
        raise ValueError(f"it has more than {MAX_SCHEMA_CHARACTERS} characters")
    if _size(text, dependencies) > MAX_TOTAL_CHARACTERS:
        raise ValueError(f"with its references, it has more than {MAX_TOTAL_CHARACTERS} characters")
    if kind in (AVRO, JSON) and text.strip():
        with short_errors():
            plain = json_text.without_comments(text.removeprefix("\ufeff"))
            json_text.check_depth(json_text.load(plain))


@contextmanager
def short_errors() -> Generator[None]:
    """Shorten the message of a ValueError, and raise one in place of a RecursionError."""
    try:
        yield
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    except ValueError as error:  # Libraries quote the schema, and give the reason before or after.
        reason, half = str(error), MAX_REASON_CHARACTERS // 2
        if len(reason) > MAX_REASON_CHARACTERS:
            raise ValueError(f"{reason[:half]} … {reason[-half:]}") from None
        raise


def _size(text: str, dependencies: Dependencies) -> int:
    return len(text) + sum(len(each) for _, each in dependencies)


def _parse(kind: str, text: str, dependencies: tuple[tuple[str, str], ...]) -> Parsed:
    module = import_module(f".{TYPES[kind]}", __package__)
    with short_errors():
        return module.ParsedSchema(text.removeprefix("\ufeff"), dependencies)


_parse_small: Final = lru_cache(CACHED_SCHEMAS)(_parse)
_parse_large: Final = lru_cache(CACHED_LARGE_SCHEMAS)(_parse)
