"""The public surface of a version, and what an older program would miss in it.

    python tests/stored/surface.py CHECKOUT     prints it, with the manual in this checkout

The surface has a line for each name, command, option and config, with the facts that programs
rely on:

    minikafka.Producer.flush: async; (timeout_ms=None)
    minikafka topic create --partitions: also -p; default None

Names that the manual does not show are marked with "? ", and `make record-release` leaves them out.
New lines and facts are welcome, and so are new parameters with a default. What breaks programs is a
lost line or fact, or a parameter that is removed, required, moved or given another default.
"""

import argparse
import ast
import enum
import inspect
import json
import re
import sys
from collections.abc import Callable, Iterator
from dataclasses import MISSING
from importlib import import_module
from importlib.machinery import PathFinder
from pathlib import Path
from pkgutil import resolve_name
from types import ModuleType
from typing import Any, get_origin

import click
import django
from click.testing import CliRunner
from django.conf import settings
from django.core.management import BaseCommand, get_commands, load_command_class

import minikafka
from minikafka import KafkaError
from minikafka.cli import main as command_line

MODULES = (
    "minikafka",
    "minikafka.sync",
    "minikafka.errors",
    "minikafka.serializers",
    "minikafka.tasks",
    "minikafka.testing",
)
NAMES = {
    "minikafka.django_backend.backend": "KafkaBackend KafkaBackend.queue KafkaBackend.enqueue",
    "minikafka.django_backend.outbox": "publish apublish",
    "minikafka.django_backend.hooks": "on_dead",
    "minikafka.django_backend.schedules": "schedule",
    "minikafka.tasks.sqlalchemy": (
        "Outbox Outbox.__init__ Outbox.add Outbox.aadd Outbox.publish Outbox.apublish"
    ),
    "minikafka.history.event": "format_event",
    "minikafka.history.recorder": (
        "HistoryLog HistoryLog.__init__ HistoryLog.recorder Recorder.invoke "
        "PendingOperation.ok PendingOperation.fail PendingOperation.info"
    ),
}
"""The public names of other modules. A class is public only with the members listed here."""
INSIDE = {
    "minikafka.broker.log.files": "Files",
    "minikafka.broker.log.log": (
        "Log Log.open Log.stage Log.write Log.log_end_offset Log.close LogOptions"
    ),
    "minikafka.protocol.codec": "decode encode field message",
    "minikafka.protocol.control": "DescribeSegments",
    "minikafka.protocol.control_frame": "encode",
    "minikafka.protocol.primitives": "INT32 STRING",
    "minikafka.protocol.records": "Record build_batch read_header",
}
"""What the examples that look inside import. They are no interface, but must not break unseen."""
DJANGO_APP = "minikafka.django_backend"
PAGES = ("README.md", "docs/**/*.md", "tutorials/sources/*.py")
PROTOCOL_METHODS = ("__aenter__", "__aiter__", "__enter__", "__iter__", "__await__")
UNDOCUMENTED = "? "
type Line = tuple[str, list[str]]


class Manual:
    """Tells which names the pages and notebooks of a checkout show."""

    def __init__(self, checkout: Path) -> None:
        text = "\n".join(page.read_text() for pages in PAGES for page in checkout.glob(pages))
        self._words = set(re.findall(r"\w+", text))
        self._members = set(re.findall(r"[.`](\w+)", text))
        sections = re.findall(r"^#### `(\w+)\.(\w+)`", text, re.MULTILINE)
        self._in_reference = {owner for owner, _ in sections}
        self._described = {member for _, member in sections}
        self._fields = set(re.findall(r"^\| `(\w+)` \| `", text, re.MULTILINE))
        self._fields |= set(re.findall(r"^(\w+): \S+(?: [|=] .+|, .+)?$", text, re.MULTILINE))

    def shows(self, name: str) -> bool:
        """Whether a page has this word. The manual may name a serializer only by its format."""
        return re.sub("_(de)?serializer$", "", name) in self._words

    def shows_member(self, owner: type, name: str) -> bool:
        """Whether a page has this member; for a class of the reference, a section or a field."""
        if name in PROTOCOL_METHODS or issubclass(owner, enum.Enum):
            return True
        is_test_kit = owner.__module__.startswith("minikafka.testing")
        in_reference = owner.__name__ in self._in_reference and not is_test_kit
        if not in_reference:
            return name in self._members
        is_field = name in self._fields and not callable(getattr(owner, name))
        return is_field or name in self._described


def surface(manual: Manual) -> str:
    """The surface of the installed version; this configures Django in the process."""
    settings.configure(INSTALLED_APPS=[DJANGO_APP])
    django.setup()
    lines = [*_exported(manual), *_listed(), *_commands(_root_command(), "minikafka")]
    lines += [*_django_commands(), *_configs()]
    return "".join(f"{name}: {'; '.join(facts)}\n" for name, facts in lines)


def documented(surface: str) -> str:
    """The lines of a surface that the manual shows."""
    return "".join(each for each in surface.splitlines(True) if not each.startswith(UNDOCUMENTED))


def facts_by_name(surface: str) -> dict[str, list[str]]:
    """The lines of a surface, documented or not."""
    lines = (each.removeprefix(UNDOCUMENTED).split(": ", 1) for each in surface.splitlines())
    return {name: facts.split("; ") for name, facts in lines}


def _exists(module: str) -> bool:
    """Whether the release has a module; an editable install would supply a newer one."""
    return module == "minikafka" or PathFinder.find_spec(module, minikafka.__path__) is not None


def _exported(manual: Manual) -> Iterator[Line]:
    values = {
        (module, name): resolve_name(f"{module}:{name}")
        for module in filter(_exists, MODULES)
        for name in _names(import_module(module))
    }
    public = {each for each in values.values() if inspect.isclass(each)}
    for (module, name), value in values.items():
        path = f"{'' if manual.shows(name) else UNDOCUMENTED}{module}.{name}"
        if get_origin(value) or not inspect.isclass(value):
            yield path, _facts(value)
            continue
        bases = [
            each
            for each in value.__mro__[1:-1]
            if each in public or (each.__module__ == "builtins" and each is not BaseException)
        ]
        facts = ["class", *(f"is {each.__name__}" for each in bases)]
        yield path, facts if issubclass(value, enum.Enum) else facts + _signature(value)
        for member in _members(value):
            is_marked = path.startswith(UNDOCUMENTED)
            mark = "" if is_marked or manual.shows_member(value, member) else UNDOCUMENTED
            yield f"{mark}{path}.{member}", _facts(getattr(value, member))


def _names(module: ModuleType) -> list[str]:
    return sorted(getattr(module, "__all__", None) or (e for e in dir(module) if e[0] != "_"))


def _members(owner: type) -> list[str]:
    """The public members, except the fields, which the constructor's signature has."""
    if issubclass(owner, enum.Enum):
        own = (name for name, each in vars(owner).items() if isinstance(each, property))
        return [*owner.__members__, *own]
    skipped = {*getattr(owner, "_fields", ()), *getattr(owner, "__dataclass_fields__", ())}
    for base in owner.__mro__[1:]:  # The line of the class says that it has these bases.
        if base.__module__ == "builtins" or base is KafkaError:
            skipped.update(dir(base))
    names = (each for each in dir(owner) if each in PROTOCOL_METHODS or not each.startswith("_"))
    return [each for each in names if each not in skipped]


def _listed() -> Iterator[Line]:
    for module, names in (NAMES | INSIDE).items():
        for name in names.split():
            value = resolve_name(f"{module}:{name}")
            yield f"{module}.{name}", _facts(value) if inspect.isroutine(value) else ["name"]


def _facts(value: Any) -> list[str]:
    if isinstance(value, enum.Enum):
        return [repr(value.value)]
    if not inspect.isroutine(value):
        return ["name"]
    return ["async" if inspect.iscoroutinefunction(value) else "def", *_signature(value)]


def _signature(called: Callable[..., Any]) -> list[str]:
    """The parameters as Python code, without types; nothing where Python cannot tell."""
    try:
        found = inspect.signature(called).parameters.values()
    except TypeError, ValueError:
        return []
    parameters = [
        each.replace(annotation=each.empty, default=_default(each.default))
        for each in found
        if each.name != "self"
    ]
    return [str(inspect.Signature(parameters))]


class _Code(str):
    __repr__ = str.__str__


def _default(value: object) -> object:
    if value is inspect.Parameter.empty:
        return value
    if isinstance(value, enum.Enum):
        return _Code(f"{type(value).__name__}.{value.name}")
    is_opaque = value is MISSING or repr(value).startswith("<")
    return _Code("..." if is_opaque else repr(value))


def _root_command() -> click.Group:
    return next(each for each in vars(command_line).values() if isinstance(each, click.Group))


def _commands(command: click.Command, path: str) -> Iterator[Line]:
    yield path, ["command"]
    arguments = [each for each in command.params if isinstance(each, click.Argument)]
    for each in command.params:
        is_plain = isinstance(each.default, str | int | float | bool | tuple)
        names = [f"ARGUMENT-{arguments.index(each) + 1}"] if each in arguments else each.opts
        yield _option(
            path,
            [*names, *each.secondary_opts],
            each.required,
            each.default if is_plain else None,
            getattr(each.type, "choices", ()),
            each.multiple or each.nargs != 1,
        )
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            found = command.get_command(context, name)
            assert found is not None
            yield from _commands(found, f"{path} {name}")


def _django_commands() -> Iterator[Line]:
    """The backend's commands, without the options that Django gives to all."""
    common = {each.dest for each in BaseCommand().create_parser("", "")._actions}
    for name in sorted(name for name, app in get_commands().items() if app == DJANGO_APP):
        yield (path := f"manage.py {name}"), ["command"]
        for each in load_command_class(DJANGO_APP, name).create_parser("", name)._actions:
            if each.dest not in common:
                names, repeats = each.option_strings, isinstance(each, argparse._AppendAction)
                default, choices = each.default or None, each.choices or ()
                yield _option(path, names or [each.dest], each.required, default, choices, repeats)


def _option(
    command: str, names: list[str], is_required: bool, default: object, choices: Any, repeats: bool
) -> Line:
    name = next((each for each in names if each.startswith("--")), names[0])
    facts = [f"also {each}" for each in names if each != name]
    facts += [f"takes {each}" for each in sorted(map(str, choices))]
    facts += ["repeatable"] if repeats else []
    return f"{command} {name}", [*facts, "required" if is_required else f"default {default!r}"]


def _configs() -> Iterator[Line]:
    result = CliRunner().invoke(_root_command(), ["config", "list", "-o", "json"])
    assert result.exit_code == 0, result.output
    for each in map(json.loads, result.stdout.splitlines()):
        yield f"{each['of']} config {each['option']}", [f"default {each['default']!r}"]


def breaks(older: str, newer: str) -> Iterator[str]:
    """One line for each thing that a program for the older surface misses or finds changed."""
    then, now = facts_by_name(documented(older)), facts_by_name(newer)
    for name, facts in then.items():
        if name not in now:
            yield f"{name}: removed"
            continue
        for fact in (each for each in facts if each not in now[name] and each != "required"):
            if fact.startswith("(") and now[name][-1].startswith("("):
                yield from (f"{name}: {each}" for each in _broken_parameters(fact, now[name][-1]))
            else:
                yield f"{name}: lost `{fact}`"
    for name in now.keys() - then.keys():
        if "required" in now[name] and name.rpartition(" ")[0] in then:
            yield f"{name}: new and required"


def _broken_parameters(older: str, newer: str) -> Iterator[str]:
    then, now = _parse(older), _parse(newer)
    before, after = _defaults(then), _defaults(now)
    for name, default in before.items():
        if name not in after:
            if not (now.kwarg and name in (each.arg for each in then.kwonlyargs)):
                yield f"parameter {name} removed"
        elif default not in (None, after[name]):
            yield f"the default of {name} was {default}, is {after[name] or 'missing'}"
    places = [each.arg for each in (*then.posonlyargs, *then.args) if each.arg in after]
    later = [each.arg for each in (*now.posonlyargs, *now.args)]
    if later[: len(places)] != places:
        yield f"the positional parameters were {places}, are {later}"
    for name in after.keys() - before.keys():
        if after[name] is None and not name.startswith("*"):
            yield f"parameter {name} is new and required"


def _parse(signature: str) -> ast.arguments:
    return ast.parse(f"def function{signature}: ...").body[0].args


def _defaults(arguments: ast.arguments) -> dict[str, str | None]:
    """The default of each parameter, or None; "*" and "**" stand for the variable ones."""
    positional = [*arguments.posonlyargs, *arguments.args]
    values = [None] * (len(positional) - len(arguments.defaults)) + arguments.defaults
    pairs = zip([*positional, *arguments.kwonlyargs], values + arguments.kw_defaults, strict=True)
    found = {each.arg: value and ast.unparse(value) for each, value in pairs}
    variable = {"*": arguments.vararg, "**": arguments.kwarg}
    return found | {name: None for name, each in variable.items() if each}


if __name__ == "__main__":
    print(surface(Manual(Path(sys.argv[1]))), end="")
