"""Avro schemas. Apache's library judges their changes by schema resolution.

The canonical text is what Avro's Java library prints. Unlike Avro's "Parsing Canonical Form", it
keeps docs, defaults and logical types, so these make a new version.
"""

import json
from functools import partial
from itertools import product
from typing import Any, cast

from avro import schema as avro_schema
from avro.compatibility import (
    ReaderWriterCompatibilityChecker,
    SchemaCompatibilityResult,
    SchemaCompatibilityType,
)
from avro.name import Names
from avro.schema import RecordSchema, Schema, UnionSchema

from . import avro_values, json_text
from .avro_types import CONTENT, PRIMITIVES, Attributes, Type, Types, as_written, name_of
from .parsed import Dependencies, Encode


class ParsedSchema:
    """An Avro schema; see `Parsed`."""

    def __init__(self, text: str, dependencies: Dependencies) -> None:
        self._text = text
        self._types = Types(_load(text), (_load(each) for _, each in dependencies))

    def check_new(self) -> None:
        """Check names and defaults, as Confluent's registry does only for new schemas."""
        self._types.check_names_and_defaults()

    def text(self, *, normalize: bool) -> str:
        """Return the canonical text; `normalize` sorts aliases and custom attributes."""
        return json_text.dump(self._types.printed(sort=normalize))

    def as_written(self, *, normalize: bool) -> str:
        """Return the text in the writer's own spelling, which old stored schemas have."""
        return json_text.dump(as_written(_load(self._text), "", normalize))

    def resolved(self) -> str:
        """Return the text with the references written out, for `format=resolved`."""
        return json_text.dump(self._types.printed(is_resolved=True))

    def meaning(self, *, normalize: bool) -> str:
        """Return the same text for all schemas that Java regards as equal, with equal docs."""
        return json_text.meaning(self._types.printed(is_resolved=True, sort=True))

    def problems(self, writer: ParsedSchema) -> list[str]:
        """Return why this schema cannot read all data of the other one."""
        found = _Checker(self._types, writer._types).compare(self._types.root, writer._types.root)
        return sorted(_named(each, "the root") for each in found)

    def decode(self, payload: bytes) -> str:
        """Return a record as JSON; see `avro_values`."""
        return json.dumps(avro_values.decode(self._types, payload), ensure_ascii=False)

    def encoder(self, message: str | None = None) -> Encode:
        """Return a function that writes plain JSON in Avro's binary encoding."""
        return partial(avro_values.encode, self._types)


def _load(text: str) -> Any:
    return json_text.load(json_text.without_comments(text))


def _in_words(message: str) -> str:
    """Complete those messages of the library that have only the values."""
    if message.startswith("{"):
        return f"the reader's enum lacks the symbols {message} and a default"
    what = "size" if "found: " in message else "name"
    return f"the {what} differs ({message})" if message.startswith("expected: ") else message


def _named(problem: str, name: str) -> str:
    return problem if problem.startswith("field ") else f"{name}: {problem}"


def _is_primitive(kind: Type) -> bool:
    """Return whether a type is a primitive, or a union of such."""
    branches = cast(list[Type], kind) if isinstance(kind, list) else [kind]
    return all(name_of(each) in PRIMITIVES for each in branches)


def _bare(kind: Type) -> Type:
    """Return a type without its custom attributes, which resolution ignores."""
    if isinstance(kind, list):
        return list(map(_bare, cast(list[Type], kind)))
    if not isinstance(kind, str) and (content := CONTENT.get(kind["type"])):
        return {"type": kind["type"], content: _bare(kind[content])}
    return name_of(kind)


class _Side:
    """The reader's or the writer's types as the library's objects. Fields are converted on use."""

    def __init__(self, types: Types) -> None:
        self._types, self._names = types, Names(validate_names=False)
        for each in types.named.values():
            kept = ("type", "name", "aliases", "symbols", "size", "default")
            outline = {name: each[name] for name in kept if name in each}
            self._make(outline | {"type": "record", "fields": []} if "fields" in each else outline)

    def convert(self, kind: Type) -> Schema:
        named = self._names.names.get(kind) if isinstance(kind, str) else None
        return named or self._make(_bare(kind))

    def fields(self, record: RecordSchema) -> dict[str, Attributes]:
        return {each["name"]: each for each in self._types.named[str(record.fullname)]["fields"]}

    def _make(self, value: Any) -> Schema:
        return cast(Any, avro_schema).make_avsc_object(
            value, self._names, validate_enum_symbols=False, validate_names=False
        )


class _Checker(ReaderWriterCompatibilityChecker):
    """The library's rules, with the names of the fields where it gives only their positions."""

    def __init__(self, reader: Types, writer: Types) -> None:
        super().__init__()
        self._reader, self._writer = _Side(reader), _Side(writer)

    def compare(self, reader: Type, writer: Type) -> set[str]:
        if reader == writer and _is_primitive(reader):
            return set()
        return self.problems(self._reader.convert(reader), self._writer.convert(writer))

    def problems(self, reader: Schema, writer: Schema) -> set[str]:
        result = self.get_compatibility(reader, writer)
        if result.compatibility is SchemaCompatibilityType.compatible:
            return set()
        found = set(map(_in_words, result.messages))
        if isinstance(reader, UnionSchema):  # The library reports only that no branch fits.
            written = writer.schemas if isinstance(writer, UnionSchema) else [writer]
            for ours, theirs in product(reader.schemas, written):
                if (ours.type, ours.props.get("name")) == (theirs.type, theirs.props.get("name")):
                    found |= self.problems(ours, theirs)
        return found or {"the types do not match"}

    def check_reader_writer_record_fields(
        self, reader: RecordSchema, writer: RecordSchema, location: list[str]
    ) -> SchemaCompatibilityResult:
        found: set[str] = set()
        theirs = self._writer.fields(writer)
        for field in self._reader.fields(reader).values():
            name = f"field {reader.name}.{field['name']}"
            names = field["name"], *field.get("aliases", ())
            if written := next(filter(None, map(theirs.get, names)), None):
                problems = self.compare(field["type"], written["type"])
                found |= {_named(each, name) for each in problems}
            elif "default" not in field:
                found.add(f"{name}: the writer lacks it, and the reader has no default")
        verdicts = SchemaCompatibilityType
        verdict = verdicts.incompatible if found else verdicts.compatible
        return SchemaCompatibilityResult(verdict, messages=found)
