"""JSON Schemas. The library `jsonschema` checks them, and `referencing` resolves their `$ref`.

A schema without `$schema` is of draft 7, as for Confluent. A `$ref` can name a part of the schema,
one of its registered references, or the schema of a draft; nothing is ever fetched.
"""

import json
import math
import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from typing import Any, Final, cast

from jsonschema import (
    Draft4Validator,
    Draft7Validator,
    Draft202012Validator,
    SchemaError,
    exceptions,
    validators,
)
from referencing import Registry, Resource
from referencing.exceptions import Unresolvable
from referencing.jsonschema import DRAFT7, DRAFT202012, specification_with

from . import json_patterns, json_rules, json_text
from .json_rules import Node
from .parsed import Dependencies, Encode, Misfit

_UNUSABLE: Final = (
    *json_rules.UNCHECKED,
    LookupError,
    exceptions.UnknownType,
    exceptions.UndefinedTypeCheck,
)
"""The validator fails in these ways on a stored schema that is not valid in its draft."""
KEYWORDS: Final = frozenset(
    (
        *Draft7Validator.META_SCHEMA["properties"],
        *Draft202012Validator.VALIDATORS,
        *("$defs", "deprecated", "minContains", "maxContains"),
    )
)
_SURROGATE: Final = re.compile(r"[\ud800-\udfff]")


class ParsedSchema:
    """A JSON Schema; see `Parsed`."""

    def __init__(self, text: str, dependencies: Dependencies) -> None:
        self._json = json_text.load(text)
        self._source = text, dependencies
        self._used = used = {name.lstrip("./"): _resource(each) for name, each in dependencies}

        def retrieve(uri: str) -> Resource[Any]:
            """A `$id` makes the URI longer than the name of the reference."""
            path = uri.lstrip("./")
            names = [name for name in used if f"/{path}".endswith(f"/{name}")]
            if names:
                return used[max(names, key=len)]
            # The name is longer if it is relative to a schema that uses this one.
            if names := [name for name in used if name.endswith(f"/{path}")]:
                return used[min(names, key=len)]
            return cast(Any, validators).SPECIFICATIONS[_draft({"$schema": uri})]

        self._resource = root = _resource(text)
        try:
            known = [(each.id() or name, each) for name, each in [*used.items(), ("", root)]]
            self._registry = cast(Any, Registry)(retrieve=retrieve).with_resources(known).crawl()
            self.id = root.id() or ""
            self._root = Node(root.contents, self._registry.resolver(self.id))
        except (TypeError, AttributeError) as error:
            _check(root.contents)
            raise ValueError(f"a $ref or a $id is invalid: {error}") from error

    def check_new(self) -> None:
        """Check the schema against its draft, and follow each `$ref`."""
        _check(self._root.schema)
        try:
            for reference, resolver in _references(self._resource, self._root.resolver):
                if not isinstance(resolver.lookup(reference).contents, dict | bool):
                    raise ValueError(f"$ref {reference!r} does not lead to a schema")
        except Unresolvable as error:
            raise ValueError(
                f"$ref {error.ref!r} is neither a part of the schema nor one of its references"
            ) from error
        except (TypeError, AttributeError) as error:
            raise ValueError(f"a $ref or a $id is invalid: {error}") from error

    def imports(self) -> Iterator[str]:
        """Yield the URI in each `$ref` that leads to an unknown schema."""
        with suppress(TypeError, AttributeError):  # `check_new` names what is invalid.
            # Pydantic writes "$defs" without "$schema", and draft 7 does not look there.
            defs = DRAFT7.create_resource({"definitions": self._root.keywords.get("$defs", {})})
            parts = (_references(each, self._root.resolver) for each in (self._resource, defs))
            for reference, resolver in chain(*parts):
                try:
                    resolver.lookup(reference.partition("#")[0])
                except Unresolvable:
                    yield reference.partition("#")[0]

    def text(self, *, normalize: bool) -> str:
        """Return the JSON without spaces; `normalize` sorts the keys."""
        return json_text.dump(self._json, sort=normalize)

    def meaning(self, *, normalize: bool) -> str:
        """Return the canonical text: as for Confluent, the order of the keys counts."""
        return self.text(normalize=normalize)

    def problems(self, writer: ParsedSchema) -> list[str]:
        """Return why this schema does not accept all that the other one does."""
        return json_rules.problems(self._root, writer._root)

    def decode(self, payload: bytes) -> str:
        """Return the payload, which is JSON already, on one line."""
        text = payload.decode()
        constants: list[str] = []
        json.loads(text, parse_constant=constants.append)
        text = json_text.with_quoted_constants(text) if constants else text
        return text.replace("\r", " ").replace("\n", " ")

    def encoder(self, message: str | None = None) -> Encode:
        """Return a function that validates a value, and writes it as JSON without spaces."""
        copy = ParsedSchema(*self._source)  # The rules for changes need the original patterns.
        schema, used = copy._root.schema, [each.contents for each in copy._used.values()]
        for each in (schema, *used):
            with suppress(*_UNUSABLE):  # The validator reports what is invalid.
                _translate_patterns(each)
        drafts = _drafts_of_readers(schema, used)
        checks = [each(schema, registry=copy._registry) for each in drafts]

        def encode(value: Any) -> bytes:
            _check_is_json(value, "")
            text = json_text.dump(value)
            instance = json_text.load(text, whole_as_int=Draft4Validator not in drafts)
            for each in checks:
                _validate(each, instance)
            return text.encode()

        return encode


def _drafts_of_readers(schema: Any, used: list[Any]) -> list[Any]:
    """Without `$schema`, Java's deserializer assumes draft 7, and Python's the newest draft."""
    if hasattr(schema, "keys") and "$schema" not in schema:
        with suppress(SchemaError):
            for each in (schema, *used):
                cast(Any, Draft202012Validator).check_schema(each, format_checker=None)
            return [Draft7Validator, Draft202012Validator]
    return [_validator(schema)]


def _validate(validator: Any, instance: Any) -> None:
    try:
        misfit: Any = cast(Any, exceptions).best_match(validator.iter_errors(instance))
    except re.error as error:
        reason = f"the pattern {error.pattern!r:.200} is not supported: {error.msg}"
        raise ValueError(reason) from error
    except _UNUSABLE as error:
        raise ValueError(f"the schema cannot be applied: {error}") from error
    if misfit is not None:
        reason = re.sub(r"Decimal\('(.*?)'\)", r"\1", misfit.message[-300:])
        raise Misfit(misfit.json_path.removeprefix("$"), reason)


def _check_is_json(value: Any, path: str) -> None:
    """Refuse what Python's parser takes, and stricter ones fail on."""
    match value:
        case dict():
            for name, each in cast(dict[str, Any], value).items():
                _check_is_json(name, path)
                _check_is_json(each, f"{path}.{name}")
        case list():
            for index, each in enumerate(cast(list[Any], value)):
                _check_is_json(each, f"{path}[{index}]")
        case float() if not math.isfinite(value):
            raise Misfit(path, f"JSON has no number {json.dumps(value)}")
        case str() if _SURROGATE.search(value):
            raise Misfit(path, f"{value!a:.50} has half of a surrogate pair")
        case _:
            pass


def _translate_patterns(schema: Any) -> None:
    if not hasattr(schema, "keys"):
        return
    if "pattern" in schema:
        schema["pattern"] = json_patterns.for_python(schema["pattern"])
    if patterns := schema.get("patternProperties"):
        schema["patternProperties"] = {json_patterns.for_python(k): patterns[k] for k in patterns}
    parts = *DRAFT7.subresources_of(schema), *DRAFT202012.subresources_of(schema)
    for each in {id(part): part for part in parts}.values():
        _translate_patterns(each)


def _draft(schema: Any) -> str:
    """Return the URI of the draft as the libraries spell it; people mix up http and https."""
    uri = str(cast(dict[str, Any], schema).get("$schema")) if isinstance(schema, dict) else ""
    return ("http:" if "/draft-0" in uri else "https:") + uri.partition(":")[2].rstrip("#")


def _validator(schema: Any) -> Any:
    return validators.validator_for({"$schema": _draft(schema)}, default=Draft7Validator)


def _check(schema: Any) -> None:
    try:
        # A check of formats would refuse patterns that only Python's dialect lacks.
        _validator(schema).check_schema(schema, format_checker=None)
    except SchemaError as error:
        raise ValueError(f"{error.message}, at {error.json_path}") from error


def _resource(text: str) -> Resource[Any]:
    schema = json_text.load(text, whole_as_int=True)
    if not isinstance(schema, dict | bool):
        raise ValueError("a JSON Schema must be an object or a boolean")
    resource: Any = specification_with(_draft(schema), default=DRAFT7).create_resource(schema)
    with suppress(TypeError, AttributeError):  # `_check` names what is invalid.
        _standardize(resource, is_root=True)
        if definitions := resource.contents.get("definitions"):  # Confluent finds them there too.
            resource.contents["$defs"] = definitions | resource.contents.get("$defs", {})
    return resource


def _standardize(resource: Any, *, is_root: bool = False) -> None:
    """Rewrite what Confluent's parser accepts, and the libraries refuse or read in another way."""
    schema = resource.contents
    if not hasattr(schema, "keys"):
        return
    if schema.get("allOf") == []:
        del schema["allOf"]
    if str(schema.get("id")).startswith("#"):  # Kafka Connect names recursive types like this.
        schema.setdefault("$id", schema["id"])
    base, mark, fragment = schema.get("$id", "").partition("#")
    if fragment.startswith("/") or (mark and not base and not fragment):
        # Generators put "#/properties/home" on each property. It must not move a `$ref`.
        del schema["$id"]
        schema.update({"$id": base} if base and is_root else {})
    elif mark and not base and resource.id():  # Newer drafts have another keyword for this.
        schema["$anchor"] = schema.pop("$id")[1:]
    for each in resource.subresources():
        _standardize(each)


def _references(resource: Resource[Any], resolver: Any) -> Iterator[tuple[str, Any]]:
    """Yield each `$ref` with the resolver for its place."""
    match resource.contents:
        case {"$ref": str(reference)}:
            yield reference, resolver
        case _:
            pass
    for each in resource.subresources():
        if isinstance(each.contents, dict):
            yield from _references(each, resolver.in_subresource(each))
