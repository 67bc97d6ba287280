"""`minikafka api`: the APIs that this broker serves, and the fields of their messages by version.

    minikafka api                     lists broker/handlers/routes.APIS
    minikafka api Fetch               shows the declarations in protocol/api/fetch
    minikafka api Fetch --source 12   shows the code that protocol/compiler generates from them

The command connects to no broker; `minikafka doctor` checks the APIs of a running one.
"""

from collections.abc import Iterator
from difflib import get_close_matches
from importlib import import_module
from typing import Any, Final

import click

from ...broker.requests.routes import APIS
from ...protocol.api import api_name, request_class, response_class
from ...protocol.codec import source
from ...protocol.primitives import ZERO_UUID, Fixed, Variable
from ...protocol.schema import ZERO, Array, FieldDeclaration, FieldType, Versions, schema_of
from ..command import output_option
from ..terminal.table import show

LIST_COLUMNS: Final = ("key", "api", "versions", "flexible_from", "what_it_asks")
SOURCE_COLUMNS: Final = ("message", "version", "source")
FIELD_COLUMNS: Final = ("field", "type", "versions", "null", "tag", "default")

type FieldRow = tuple[tuple[str, ...], str, str, str | None, int | None, Any]
"""The path of a field in its message, followed by the other values of FIELD_COLUMNS."""


@click.command()
@click.argument("name", required=False)
@click.option(
    "--source",
    "version",
    type=int,
    metavar="V",
    help="Print the Python code that encodes and decodes version V of the API.",
)
@output_option
def api(name: str | None, version: int | None, output: str) -> None:
    """List Kafka's APIs, or the fields of one API.

    The list contains the APIs that `minikafka serve` supports. NAME is the name of an API or its
    key, such as Fetch or 1.

    \b
    Examples:
      minikafka api
      minikafka api CreateTopics
      minikafka api InitProducerId --source 2
    """
    if name is not None:
        key = _key_of(name)
        if version is not None:
            _show_source(key, version, output)
        else:
            _show_fields(key, output)
    elif version is not None:
        raise click.UsageError("with --source, name an API too: minikafka api Fetch --source 12")
    else:
        show(output, LIST_COLUMNS, map(list_row, sorted(APIS)))


def list_row(key: int) -> tuple[int, str, str, int | None, str]:
    """Return the row of an API for LIST_COLUMNS."""
    first, last = APIS[key].versions
    flexible = schema_of(_messages(key)[0]).flexible
    sentence = _documentation(key).partition("\n\n")[0]
    question = " ".join(sentence.partition("): ")[2].split()).rstrip(".")
    return key, api_name(key), _range(Versions(first, last)), _first(flexible), question


def field_rows(cls: type[Any], outer: Versions, path: tuple[str, ...] = ()) -> Iterator[FieldRow]:
    """Return the fields of a message; those of a structure follow the field that contains it."""
    for field in schema_of(cls).fields:
        versions = _overlap(field.versions, outer)
        null = _range(_overlap(field.nullable, versions)) or None
        name = (*path, field.name)
        yield name, _type_name(field.type), _range(versions), null, field.tag, _default(field)
        element = field.type.element if isinstance(field.type, Array) else field.type
        if isinstance(element, type):
            yield from field_rows(element, versions, name)


def _show_fields(key: int, output: str) -> None:
    """Print the fields of request and response; as a table, also the changes by version."""
    if output == "json":
        rows = [
            (message.__name__, ".".join(path), *rest)
            for message in _messages(key)
            for path, *rest in field_rows(message, schema_of(message).versions)
        ]
        show(output, ("message", *FIELD_COLUMNS), rows)
        return
    click.echo(_documentation(key).strip())
    for message in _messages(key):
        click.echo(f"\n{message.__name__}: {(message.__doc__ or '').strip()}")
        rows = field_rows(message, schema_of(message).versions)
        show(output, FIELD_COLUMNS, ((_indented(path), *rest) for path, *rest in rows))


def _show_source(key: int, version: int, output: str) -> None:
    versions = schema_of(_messages(key)[0]).versions
    if version not in versions:
        message = f"{api_name(key)} has versions {versions.first} to {versions.last}, not {version}"
        raise click.UsageError(message)
    for message in _messages(key):
        text = source(message, version)
        if output == "json":
            show(output, SOURCE_COLUMNS, [(message.__name__, version, text)])
        else:
            click.echo(f"# {message.__name__} v{version}\n{text}")


def _key_of(name: str) -> int:
    """Return the key of an API from its name, in any case, or its number."""
    keys = {api_name(key).lower(): key for key in APIS}
    keys |= {str(key): key for key in APIS}
    if name.lower() in keys:
        return keys[name.lower()]
    nearest = get_close_matches(name.lower(), [each for each in keys if not each.isdigit()], n=1)
    hint = f"did you mean {api_name(keys[nearest[0]])}?" if nearest else "see `minikafka api`"
    raise click.UsageError(f"unknown API {name!r}: {hint}")


def _messages(key: int) -> tuple[type[Any], type[Any]]:
    request, response = request_class(key), response_class(key)
    if request is None or response is None:
        raise LookupError(f"API {key} has no request and response classes in protocol/api/")
    return request, response


def _documentation(key: int) -> str:
    """Return the docstring of the module that declares the API."""
    return import_module(f"....protocol.api.{APIS[key].handler}", __name__).__doc__ or ""


def _type_name(kind: FieldType) -> str:
    match kind:
        case Fixed() | Variable():
            return kind.name
        case Array():
            return f"[{_type_name(kind.element)}]"
        case _:
            return kind.__name__


def _default(field: FieldDeclaration) -> Any:
    """Return the default of a field, or None if it is the zero value of its type."""
    is_zero = field.default is ZERO or not field.default or field.default == ZERO_UUID
    return None if is_zero else field.default


def _indented(path: tuple[str, ...]) -> str:
    return "  " * (len(path) - 1) + path[-1]


def _overlap(one: Versions, other: Versions) -> Versions:
    return Versions(max(one.first, other.first), min(one.last, other.last))


def _first(versions: Versions) -> int | None:
    """Return the first version of a range, or None if the range is empty."""
    return versions.first if versions.first <= versions.last else None


def _range(versions: Versions) -> str:
    """Return versions in Kafka's notation, such as 3-13; an empty text for no version."""
    if versions.first >= versions.last:
        return str(versions.first) if versions.first == versions.last else ""
    return f"{versions.first}-{versions.last}"
