"""Whether a reader's JSON Schema accepts every value of a writer's. PURE.

The writer's schema is split into cases: one for each branch of its unions, and each of its types.
In each case, every keyword of the reader must follow from the keywords of the writer. So the result
depends on the content model:

                                 add an optional property    remove a property
    open (the default)           refused                     accepted
    additionalProperties: false  accepted                    refused

What does not follow by these rules is refused, although it may be harmless. As in Confluent's
registry, three things are accepted that can make a value invalid: `oneOf` counts as `anyOf`, a
property with a default may become required, and `format` is only an annotation.
"""

import re
from collections.abc import Callable, Iterator
from decimal import Decimal
from typing import Any, Final, NamedTuple, cast

from referencing.exceptions import Unresolvable
from referencing.jsonschema import DRAFT202012

from .json_patterns import for_python
from .json_text import dump

TYPES: Final = ("null", "boolean", "number", "integer", "string", "array", "object")
UNIONS: Final = ("anyOf", "oneOf")
COMBINATIONS: Final = ("$ref", "allOf", *UNIONS, "if", "dependentSchemas", "contains")
SIZES: Final = {"string": "Length", "array": "Items", "object": "Properties"}
UNCHANGEABLE: Final = {
    "": ("if", "then", "else", "$dynamicRef", "$recursiveRef"),
    "string": ("pattern",),
    "array": ("contains", "minContains", "maxContains"),
}
"""Keywords that a reader may have only if the writer has the same, by type."""
UNEVALUATED: Final = {"array": "unevaluatedItems", "object": "unevaluatedProperties"}
DEPENDENCIES: Final = ("dependencies", "dependentRequired", "dependentSchemas")
UNCHECKED: Final = (Unresolvable, re.error, ArithmeticError, TypeError, AttributeError, ValueError)
"""A `$ref` can lead to a part that the draft does not check, and the rules fail on it like this."""


class Node(NamedTuple):
    """A schema or a part of one, with the `referencing` resolver for its `$ref`."""

    schema: Any
    resolver: Any

    @property
    def keywords(self) -> dict[str, Any]:
        """The schema, or nothing if that is true or false."""
        return {} if isinstance(self.schema, bool) else self.schema

    def child(self, schema: Any) -> Node:
        """Return a part of this schema."""
        resource: Any = DRAFT202012.create_resource(schema)
        has_id = isinstance(schema, dict) and not resource.contents.get("$id", "#").startswith("#")
        return Node(schema, self.resolver.in_subresource(resource) if has_id else self.resolver)

    def parts(self) -> list[Node]:
        """Return this schema and all that it includes by `$ref` and `allOf`."""
        found: list[Node] = [self]
        for each in found:
            included = list(map(each.child, each.keywords.get("allOf", ())))
            if "$ref" in each.keywords:
                target = each.resolver.lookup(each.keywords["$ref"])
                included.append(Node(target.contents, target.resolver))
            found += (new for new in included if all(new.schema is not old.schema for old in found))
        return found

    def unions(self) -> list[list[Node]]:
        """Return the branches of `anyOf` and those of `oneOf`."""
        return [list(map(self.child, self.keywords[k])) for k in UNIONS if k in self.keywords]


type Rule = Callable[[Node, Node, str, str], Iterator[str]]
"""Takes a reader, a writer, the type and the path of the value, and yields the problems."""


def problems(reader: Node, writer: Node) -> list[str]:
    """Return why the reader may refuse a value of the writer."""
    try:
        return _Comparison().compare(reader, writer, "")
    except UNCHECKED as error:
        return [f"the change cannot be judged: {error}"]


class _Comparison:
    def __init__(self) -> None:
        self._results: dict[tuple[int, int], list[str]] = {}
        """By the identity of both schemas. A pair in progress has no problem: it is recursive."""

    def compare(self, reader: Node, writer: Node, path: str) -> list[str]:
        if (
            reader.schema is True
            or writer.schema is False
            or reader.schema is writer.schema
            or _is_same(reader.schema, writer.schema)
        ):
            return []
        pair = id(reader.schema), id(writer.schema)
        if pair in self._results:
            return self._results[pair]
        count, self._results[pair] = len(self._results), []
        cases = _cases([], [], writer)
        found = [each for case in cases for each in self._compare_case(reader, *case, path)]
        if found:  # What was accepted meanwhile may rest on this pair.
            results = enumerate(self._results.items())
            self._results = {key: each for index, (key, each) in results if index < count or each}
        self._results[pair] = found = list(dict.fromkeys(found))
        return found

    def _compare_case(self, reader: Node, case: list[Node], kind: str, path: str) -> list[str]:
        found: list[str] = []
        for part in reader.parts():
            if kind not in _types(part):
                what = "it" if part.schema is False else f"the type {kind}"
                return [f"{_name(path)}: the writer allows {what}, but the reader does not"]
            for rule in self._rules(kind):  # The target of a `$ref` is likeliest to fit.
                found += _fewest(list(rule(part, each, kind, path)) for each in reversed(case))
            for branches in part.unions():
                fitting = [each for each in branches if kind in _types(*each.parts())] or branches
                found += _fewest(self._compare_case(each, case, kind, path) for each in fitting)
        return found

    def _rules(self, kind: str) -> list[Rule]:
        special: dict[str, list[Rule]] = {
            "number": [_range, _multiple],
            "integer": [_range, _multiple],
            "string": [_size],
            "array": [_size, self._items],
            "object": [_size, _required, self._properties, self._dependencies],
        }
        return [_values, self._unchanged, self._not, *special.get(kind, ())]

    def _unchanged(self, reader: Node, writer: Node, kind: str, path: str) -> Iterator[str]:
        ours, theirs = reader.keywords, writer.keywords
        for name in (*UNCHANGEABLE[""], *UNCHANGEABLE.get(kind, ())):
            applies = name in ours or (name == "minContains" and "contains" in ours)
            if applies and not self._is_equivalent(reader, writer, name):
                yield f"{_name(path)}: a new or changed `{name}` cannot be judged"
        name = UNEVALUATED.get(kind, "")
        if ours.get(name, True) is not True and any(each in ours for each in COMBINATIONS):
            is_same = _outline(reader) == _outline(writer)
            if not is_same or name not in theirs or not self._is_equivalent(reader, writer, name):
                yield f"{_name(path)}: a change beside `{name}` cannot be judged"

    def _is_equivalent(self, reader: Node, writer: Node, name: str) -> bool:
        ours, theirs = reader.keywords.get(name), writer.keywords.get(name)
        if not isinstance(ours, dict) or not isinstance(theirs, dict):
            return dump(ours) == dump(theirs)
        one, other = reader.child(ours), writer.child(theirs)
        return not self.compare(one, other, "") and not self.compare(other, one, "")

    def _not(self, reader: Node, writer: Node, kind: str, path: str) -> Iterator[str]:
        if "not" in reader.keywords:
            ours = reader.child(reader.keywords["not"])
            if self.compare(writer.child(writer.keywords.get("not", False)), ours, path):
                yield f"{_name(path)}: the reader's `not` may exclude more than the writer's"

    def _items(self, reader: Node, writer: Node, kind: str, path: str) -> Iterator[str]:
        if reader.keywords.get("uniqueItems") and not writer.keywords.get("uniqueItems"):
            yield f"{_name(path)}: only the reader has `uniqueItems`"
        ours, theirs = _items(reader), _items(writer)
        count = max(len(ours), len(theirs))
        for index in range(int(max(0, min(count, writer.keywords.get("maxItems", count))))):
            one, other = (each[min(index, len(each) - 1)] for each in (ours, theirs))
            yield from self.compare(one, other, f"{path}[{index if index < count - 1 else ''}]")

    def _properties(self, reader: Node, writer: Node, kind: str, path: str) -> Iterator[str]:
        ours, theirs = reader.keywords, writer.keywords
        for name in ours.get("properties", {}) | theirs.get("properties", {}):
            where, written = f"{path}.{name}", _property(writer, name)
            for each in _property(reader, name):
                found = _fewest(self.compare(each, other, where) for other in written)
                if found and written[0].schema is True and name not in theirs.get("properties", {}):
                    found = [f"{_name(where)}: the writer's open content model allows any value"]
                elif found and each.schema is False:
                    found = [f"{_name(where)}: the reader's closed content model lacks it"]
                yield from found
        our_patterns, their_patterns = _patterns(reader), _patterns(writer)
        for pattern, each in our_patterns.items():
            # The names of a new pattern may be those of any other one.
            others = [_other_properties(writer), *their_patterns.values()]
            for other in [their_patterns[pattern]] if pattern in their_patterns else others:
                yield from self.compare(each, other, f"{path}./{pattern}/")
        dropped = [each for pattern, each in their_patterns.items() if pattern not in our_patterns]
        for other in (_other_properties(writer), *dropped):
            yield from self.compare(_other_properties(reader), other, f"{path}.*")
        names = (each.child(each.keywords.get("propertyNames", True)) for each in (reader, writer))
        if self.compare(next(names), next(names), path):
            yield f"{_name(path)}: the reader's `propertyNames` allows fewer names"

    def _dependencies(self, reader: Node, writer: Node, kind: str, path: str) -> Iterator[str]:
        for keyword in DEPENDENCIES:
            for name, ours in reader.keywords.get(keyword, {}).items():
                theirs = writer.keywords.get(keyword, {}).get(name, True)
                if isinstance(ours, list):
                    follows = isinstance(theirs, list) and {*cast(Any, ours)} <= {
                        *cast(Any, theirs)
                    }
                elif isinstance(theirs, list):
                    follows = False
                else:
                    follows = not self.compare(reader.child(ours), writer.child(theirs), path)
                if not follows:
                    yield f"{_name(f'{path}.{name}')}: the reader's `{keyword}` demands more"


def _cases(
    known: list[Node], unions: list[list[Node]], added: Node
) -> Iterator[tuple[list[Node], str]]:
    """Yield each case of a writer: the schemas that all hold in it, and its type."""
    new = [each for each in added.parts() if all(each.schema is not old.schema for old in known)]
    known, unions = known + new, unions + [union for each in new for union in each.unions()]
    if not unions:
        yield from ((known, kind) for kind in _types(*known))
    for branch in unions[0] if unions else ():
        yield from _cases(known, unions[1:], branch)


def _types(*parts: Node) -> list[str]:
    """Return the types that all these schemas allow; "number" stands for fractions here."""
    allowed = set(TYPES)
    for each in parts:
        named: Any = each.keywords.get("type", TYPES) if each.schema is not False else ()
        names = {named} if isinstance(named, str) else set(named)
        allowed &= names | {"integer"} if "number" in names else names
        if (values := _enum(each)) is not None:
            allowed &= set(map(_type_of, values))
    return [each for each in TYPES if each in allowed]


def _type_of(value: Any) -> str:
    if isinstance(value, Decimal):
        return "integer" if value == value.to_integral_value() else "number"
    names = {bool: "boolean", int: "integer", str: "string", list: "array", dict: "object"}
    return names.get(cast(Any, type(value)), "null")


def _enum(node: Node) -> list[Any] | None:
    return [node.keywords["const"]] if "const" in node.keywords else node.keywords.get("enum")


def _values(reader: Node, writer: Node, kind: str, path: str) -> Iterator[str]:
    if (ours := _enum(reader)) is None:
        return
    theirs = _enum(writer) or {"null": [None], "boolean": [False, True]}.get(kind)
    if theirs is None:
        yield f"{_name(path)}: only the reader lists the allowed values"
    allowed = {dump(each, sort=True) for each in ours}
    for each in theirs or ():
        if _type_of(each) == kind and dump(each, sort=True) not in allowed:
            yield f"{_name(path)}: the reader does not allow the value {dump(each):.100}"


def _range(reader: Node, writer: Node, kind: str, path: str) -> Iterator[str]:
    for name, sign in (("minimum", 1), ("maximum", -1)):
        if _bound(reader, name, sign) > _bound(writer, name, sign):
            yield f"{_name(path)}: the reader's {name} is stricter"


def _bound(node: Node, name: str, sign: int) -> tuple[Any, bool]:
    """Return a limit and whether it is exclusive, so that a stricter one is larger."""
    limit, exclusive = node.keywords.get(name), node.keywords.get(f"exclusive{name.title()}", False)
    bounds = [(Decimal("-Infinity"), False)]
    if limit is not None:
        bounds.append((sign * limit, exclusive is True))  # In draft 4, it is a boolean.
    if not isinstance(exclusive, bool):
        bounds.append((sign * exclusive, True))
    return max(bounds)


def _multiple(reader: Node, writer: Node, kind: str, path: str) -> Iterator[str]:
    ours, theirs = reader.keywords.get("multipleOf"), writer.keywords.get("multipleOf")
    theirs = theirs or (1 if kind == "integer" else None)
    if ours is not None and (theirs is None or theirs % ours):
        yield f"{_name(path)}: the reader's `multipleOf` is stricter"


def _size(reader: Node, writer: Node, kind: str, path: str) -> Iterator[str]:
    for name, sign, default in (("min", 1, 0), ("max", -1, Decimal("Infinity"))):
        name += SIZES[kind]
        if sign * reader.keywords.get(name, default) > sign * writer.keywords.get(name, default):
            yield f"{_name(path)}: the reader's `{name}` is stricter"


def _required(reader: Node, writer: Node, kind: str, path: str) -> Iterator[str]:
    written = set(_required_names(writer))
    for name in _required_names(reader):
        declared = reader.child(reader.keywords.get("properties", {}).get(name, True))
        if name not in written and "default" not in declared.keywords:
            yield f"{_name(f'{path}.{name}')}: only the reader requires it, and has no default"


def _required_names(node: Node) -> list[str]:
    """A stored schema may have the boolean of draft 3 here."""
    names = node.keywords.get("required", [])
    return [] if isinstance(names, bool) else names


def _items(node: Node) -> list[Node]:
    """Return the schemas of the first items, and as the last one that of all further items."""
    keywords, rest = node.keywords, _unevaluated(node, "array")
    if isinstance(keywords.get("items"), list):
        schemas = [*keywords["items"], keywords.get("additionalItems", rest)]
    else:
        schemas = [*keywords.get("prefixItems", ()), keywords.get("items", rest)]
    return list(map(node.child, schemas))


def _property(node: Node, name: str) -> list[Node]:
    """Return the schemas that the property with this name must all satisfy."""
    declared = node.keywords.get("properties", {})
    found = [node.child(declared[name])] if name in declared else []
    found += (
        each for pattern, each in _patterns(node).items() if re.search(for_python(pattern), name)
    )
    return found or [_other_properties(node)]


def _patterns(node: Node) -> dict[str, Node]:
    patterns = node.keywords.get("patternProperties", {})
    return {pattern: node.child(each) for pattern, each in patterns.items()}


def _other_properties(node: Node) -> Node:
    return node.child(node.keywords.get("additionalProperties", _unevaluated(node, "object")))


def _unevaluated(node: Node, kind: str) -> Any:
    """Without other schemas beside it, such a keyword is one for additional items or properties."""
    is_alone = not any(each in node.keywords for each in COMBINATIONS)
    return node.keywords.get(UNEVALUATED[kind], True) if is_alone else True


def _outline(node: Node, seen: tuple[int, ...] = ()) -> list[Any]:
    """Return all that decides which items and properties a schema evaluates."""
    found: list[Any] = []
    for part in node.parts():
        if id(part.schema) not in seen:
            keywords, inner = part.keywords, (*seen, id(part.schema))
            found += [set(keywords.get("properties", ())), set(_patterns(part)), len(_items(part))]
            found += [name in keywords for name in ("additionalProperties", "items")]
            found += [keywords.get(name) for name in ("then", "else", "contains", *DEPENDENCIES)]
            found += [_outline(each, inner) for union in part.unions() for each in union]
    return found


def _is_same(one: Any, other: Any) -> bool:
    """Return whether two schemas are equal, and use nothing else that may have changed."""
    if one != other:
        return False
    text = dump(one, sort=True)
    return '"$ref"' not in text and text == dump(other, sort=True)  # In Python, 1 == True.


def _fewest(results: Iterator[list[str]]) -> list[str]:
    """Return the shortest list of problems; the first empty one ends the search."""
    seen: list[list[str]] = []
    for each in results:
        if not each:
            return []
        seen.append(each)
    return min(seen, key=len)


def _name(path: str) -> str:
    return f"property {path.removeprefix('.')}" if path else "the root"
