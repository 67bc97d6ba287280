"""Finds the files that the file of a schema uses.

    Avro          a type's name    a file in the same directory that defines the type
    Protobuf      import           from the first file's directory, or from one above it
    JSON Schema   $ref             relative to the file, or to its $id

As with serializers, Avro's types are written out, and the other files become references.
"""

import posixpath
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import unquote, urljoin, urlsplit

from . import schema_file
from .formats import json_text
from .formats.avro_types import Types
from .schema import AVRO, PROTOBUF, Reference, Schema
from .state import MAX_REFERENCE_DEPTH, MAX_REFERENCES

_QUOTED: Final = r"""(?:"(?:[^"\\\n]|\\.)*+"|'(?:[^'\\\n]|\\.)*+')"""
_PROTOBUF_IMPORT: Final = re.compile(
    rf"//.*|/\*(?s:.*?)(?:\*/|\Z)|{_QUOTED}|\bimport\s*(?:public|weak|option)?\s*({_QUOTED})"
)


class NotFound(ValueError):
    """No file has a schema that another one uses."""

    def __init__(self, user: Path, what: str) -> None:
        super().__init__(
            f"{user.name} uses {what}. Put one file with it there, or register the schema with its "
            "references through the REST API"
        )


class File(NamedTuple):
    """A schema, and the names of the references that it needs."""

    path: Path
    schema: Schema
    imports: tuple[str, ...] = ()


class _Import(NamedTuple):
    name: str
    places: list[Path]


class Imports:
    """The `first` file, and all that it `uses` by name, each after those that it uses itself."""

    def __init__(self, path: Path, schema: Schema, known: Mapping[str, Reference]) -> None:
        """Read the files; a `known` reference needs none. Raises ValueError."""
        self.uses: dict[str, File] = {}
        self._known, self._directories = known, path.resolve().parents
        if schema.references:
            self.first = File(path, schema)
        elif schema.type == AVRO:
            self.first = File(path, _with_avro_types(path, schema))
        else:
            self.first = self._visit("", schema, (path.resolve(),))

    def _visit(self, own_name: str, schema: Schema, chain: tuple[Path, ...]) -> File:
        path, names = chain[-1], list[str]()
        if schema.type == PROTOBUF:
            imports = self._of_protobuf(path, schema.text)
        else:
            imports = self._of_json_schema(path, schema.text, own_name)
        for name, places in imports:
            if found := next(filter(Path.is_file, places), None):
                self._add(name, found.resolve(), schema.type, chain)
            elif name not in self._known:
                raise NotFound(path, f"{name}, which is not in {path.parent}")
            names.append(name)
        return File(path, schema._replace(references=()), tuple(dict.fromkeys(names)))

    def _add(self, name: str, path: Path, kind: str, chain: tuple[Path, ...]) -> None:
        if path in chain:
            cycle = " -> ".join(each.name for each in (*chain, path))
            raise ValueError(f"references cannot form a cycle ({cycle}): merge these files")
        if len(chain) > MAX_REFERENCE_DEPTH or len(self.uses) > MAX_REFERENCES:
            raise ValueError("it uses more files than a schema can have references")
        if name not in self.uses:
            try:
                schema = schema_file.read(path, kind)
            except ValueError as error:
                raise ValueError(f"{path}: {error}") from error
            self.uses.setdefault(name, self._visit(name, schema, (*chain, path)))
        if self.uses[name].path != path:
            raise ValueError(f"{name} stands for {path} and {self.uses[name].path}: rename one")

    def _of_protobuf(self, path: Path, text: str) -> Iterator[_Import]:
        from .formats.protoc import is_built_in  # Each format loads its libraries on use.

        for name in (each[1:-1] for each in _PROTOBUF_IMPORT.findall(text) if each):
            if not is_built_in(name):
                yield _Import(name, [each / name for each in (*self._directories, path.parent)])

    def _of_json_schema(self, path: Path, text: str, own_name: str) -> Iterator[_Import]:
        """Name each reference by the URI under which a validator will look for it."""
        from .formats.json_schema import ParsedSchema

        schema = ParsedSchema(text, ())
        for uri in schema.imports():
            name = uri if uri in self._known else urljoin(own_name or schema.id, uri)
            base, target = urlsplit(schema.id or own_name), urlsplit(uri)
            if not target.scheme and not uri.startswith("/"):
                yield _Import(name, [path.parent / unquote(uri)])
            elif base.path.startswith("/") and target.netloc in ("", base.netloc):
                relative = posixpath.relpath(target.path or "/", posixpath.dirname(base.path))
                yield _Import(
                    name, [path.parent / unquote(relative + end) for end in ("", ".json")]
                )
            else:
                yield _Import(name, [])


def _with_avro_types(path: Path, schema: Schema) -> Schema:
    first, used = _avro_json(schema), list[Any]()
    if not (types := Types(first, (), is_part=True)).undefined:
        return schema
    beside = _avro_files(path)
    while types.undefined:
        used.insert(
            0, _avro_json(schema_file.read(_take(beside, min(types.undefined), path), AVRO))
        )
        types = Types(first, used, is_part=True)
    return Schema(AVRO, json_text.dump(types.printed(is_resolved=True)))


def _avro_files(first: Path) -> dict[Path, Types]:
    """Return the valid Avro schemas beside a file."""
    found: dict[Path, Types] = {}
    for path in sorted(first.parent.glob("*.*")):
        if path != first and path.suffix.lower() in (".avsc", ".json") and path.is_file():
            with suppress(ValueError):
                found[path] = Types(_avro_json(schema_file.read(path, AVRO)), (), is_part=True)
    return found


def _take(files: dict[Path, Types], name: str, user: Path) -> Path:
    """Remove and return the file that defines a type; raises NotFound, also if files disagree."""
    for wanted in (name, name.rpartition(".")[2]):  # A type without a namespace is in all.
        paths = [path for path, types in files.items() if wanted in types.named]
        paths = [path for path in paths if files[path].root == wanted] or paths
        if len({json_text.meaning(files[path].named[wanted]) for path in paths}) > 1:
            names = " and ".join(path.name for path in paths)
            raise NotFound(user, f"the type {name}, which {names} beside it define differently")
        if paths:
            del files[paths[0]]
            return paths[0]
    raise NotFound(user, f"the type {name}, which no valid schema beside it defines")


def _avro_json(schema: Schema) -> Any:
    return json_text.load(json_text.without_comments(schema.text.removeprefix("\ufeff")))
