"""JSON Schemas. The library `jsonschema` checks them, and `referencing` resolves their `$ref`.

A schema without `$schema` is of draft 7, as for Confluent. A `$ref` can name a part of the schema,
one of its registered references, or the schema of a draft; nothing is ever fetched.
"""

import json
import re
from contextlib import suppress
from typing import Any, Final, cast

from jsonschema import Draft7Validator, SchemaError, exceptions, validators
from referencing import Registry, Resource
from referencing.exceptions import Unresolvable
from referencing.jsonschema import DRAFT7, specification_with

from . import json_rules, json_text
from .json_rules import Node
from .parsed import Dependencies, Encode

_UNUSABLE: Final = (
    *json_rules.UNCHECKED,
    LookupError,
    exceptions.UnknownType,
    exceptions.UndefinedTypeCheck,
)
"""The validator fails in these ways on a stored schema that is not valid in its draft."""


class ParsedSchema:
    """A JSON Schema; see `Parsed`."""

    def __init__(self, text: str, dependencies: Dependencies) -> None:
        self._json = json_text.load(text)
        used = {name.lstrip("./"): _resource(each) for name, each in dependencies}

        def retrieve(uri: str) -> Resource[Any]:
            """A `$id` makes the URI longer than the name of the reference."""
            names = [name for name in used if f"/{uri}".endswith(f"/{name}")]
            if not names:
                return cast(Any, validators).SPECIFICATIONS[_draft({"$schema": uri})]
            return used[max(names, key=len)]

        self._resource = root = _resource(text)
        try:
            known = [(each.id() or name, each) for name, each in [*used.items(), ("", root)]]
            self._registry = cast(Any, Registry)(retrieve=retrieve).with_resources(known).crawl()
            self._root = Node(root.contents, self._registry.resolver(root.id() or ""))
        except (TypeError, AttributeError) as error:
            _check(root.contents)
            raise ValueError(f"a $ref or a $id is invalid: {error}") from error

    def check_new(self) -> None:
        """Check the schema against its draft, and follow each `$ref`."""
        _check(self._root.schema)
        try:
            _check_references(self._resource, self._root.resolver)
        except Unresolvable as error:
            raise ValueError(
                f"$ref {error.ref!r} is neither a part of the schema nor one of its references"
            ) from error
        except (TypeError, AttributeError) as error:
            raise ValueError(f"a $ref or a $id is invalid: {error}") from error

    def text(self, *, normalize: bool) -> str:
        """Return the JSON without spaces; `normalize` sorts the keys."""
        return json_text.dump(self._json, sort=normalize)

    def meaning(self, *, normalize: bool) -> str:
        """Return the canonical text: as for Confluent, the order of the keys counts."""
        return self.text(normalize=normalize)

    def problems(self, writer: "ParsedSchema") -> list[str]:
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
        validator = _validator(self._root.schema)(self._root.schema, registry=self._registry)

        def encode(value: Any) -> bytes:
            text = json_text.dump(value)
            instance = json_text.load(text, whole_as_int=True)
            try:
                misfit: Any = cast(Any, exceptions).best_match(validator.iter_errors(instance))
            except _UNUSABLE as error:
                raise ValueError(f"the schema cannot be applied: {error}") from error
            if misfit is not None:
                path = misfit.json_path.removeprefix("$").removeprefix(".")
                reason = re.sub(r"Decimal\('(.*?)'\)", r"\1", misfit.message[-300:])
                raise ValueError(f"field {path}: {reason}" if path else reason)
            return text.encode(errors="backslashreplace")

        return encode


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


def _check_references(resource: Resource[Any], resolver: Any) -> None:
    """Raise Unresolvable or ValueError unless each `$ref` leads to a schema."""
    match resource.contents:
        case {"$ref": str(reference)}:
            if not isinstance(resolver.lookup(reference).contents, dict | bool):
                raise ValueError(f"$ref {reference!r} does not lead to a schema")
        case _:
            pass
    for each in resource.subresources():
        if isinstance(each.contents, dict):
            _check_references(each, resolver.in_subresource(each))
