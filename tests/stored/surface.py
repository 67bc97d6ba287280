"""The public surface of this version, and what an older program would miss in it.

`make record-release` runs this file by its path, and saves the output as surface.json.

The surface is what `import minikafka` and its public modules offer, with the parameters of classes,
functions and methods; the single names that the docs import from other modules; the commands and
options of the command line and of Django; the options of nodes and topics with their defaults.

New names, new parameters with a default and new options are welcome. What breaks programs is a
name, parameter, field or option that is removed, becomes required, moves among the positional ones,
or gets another default.
"""

import argparse
import dataclasses
import enum
import importlib
import inspect
import json
import re
from collections.abc import Callable, Iterator
from pkgutil import resolve_name
from types import ModuleType
from typing import Any, get_origin

import click
import django
from click.testing import CliRunner
from django.conf import settings
from django.core.management import BaseCommand, get_commands, load_command_class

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
        "Outbox Outbox.__init__ Outbox.add Outbox.aadd Outbox.attach Outbox.publish Outbox.apublish"
    ),
    "minikafka.history.event": "format_event",
    "minikafka.history.recorder": (
        "HistoryLog HistoryLog.__init__ HistoryLog.recorder Recorder.invoke "
        "PendingOperation.ok PendingOperation.fail PendingOperation.info"
    ),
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
"""The public names of the other modules. A class is public only with the members listed here."""
DJANGO_APP = "minikafka.django_backend"
PROTOCOL_METHODS = ("__aenter__", "__aiter__", "__enter__", "__iter__", "__await__")
ADDRESS = re.compile(r" at 0x[0-9a-f]+")
Surface = dict[str, Any]


def surface() -> Surface:
    """The surface of this version, as JSON values; this configures Django in the process."""
    settings.configure(INSTALLED_APPS=[DJANGO_APP])
    django.setup()
    modules = {name: _module(importlib.import_module(name)) for name in MODULES}
    for module, names in NAMES.items():
        modules[module] = {
            name: _single(resolve_name(f"{module}:{name}")) for name in names.split()
        }
    return {
        "python": modules,
        "commands": dict([*_commands(_root_command(), "minikafka"), *_django_commands()]),
        "options": _options(),
    }


def _single(value: Any) -> Surface:
    return _value(value) if inspect.isroutine(value) else {"kind": "name"}


def _module(module: ModuleType) -> Surface:
    names = getattr(module, "__all__", None) or [
        name
        for name, value in vars(module).items()
        if not name.startswith("_")
        and not inspect.ismodule(value)
        and str(getattr(value, "__module__", "minikafka")).startswith("minikafka")
    ]
    return {name: _value(getattr(module, name)) for name in sorted(names)}


def _value(value: Any) -> Surface:
    if get_origin(value):
        return {"kind": "alias"}
    if inspect.isclass(value):
        return _class(value)
    if callable(value):
        return {"kind": "function", "parameters": _parameters(value)}
    return {"kind": "value", "value": _shown(value)}


def _class(owner: type) -> Surface:
    found: Surface = {
        "kind": "class",
        "parameters": _parameters(owner),
        "members": {},
        "bases": [each.__name__ for each in owner.__mro__[1:] if each is not object],
    }
    inherited: set[str] = set()
    if issubclass(owner, enum.Enum):
        found["parameters"] = None
        found["members"] = {name: _shown(each.value) for name, each in owner.__members__.items()}
        inherited = {*dir(enum.IntEnum), *found["members"]}
    elif issubclass(owner, BaseException):
        inherited = set(dir(BaseException))
    elif issubclass(owner, tuple):
        inherited = set(dir(tuple))
    if dataclasses.is_dataclass(owner):
        found["fields"] = [each.name for each in dataclasses.fields(owner)]
    for name in dir(owner):
        if name not in inherited and (name in PROTOCOL_METHODS or not name.startswith("_")):
            found["members"][name] = _member(owner, name)
    return found


def _member(owner: type, name: str) -> Surface:
    member = inspect.getattr_static(owner, name)
    if not (isinstance(member, staticmethod | classmethod) or inspect.isfunction(member)):
        return {"kind": "attribute"}
    called = getattr(owner, name)
    kind = "coroutine" if inspect.iscoroutinefunction(called) else "method"
    return {"kind": kind, "parameters": _parameters(called)}


def _parameters(called: Callable[..., Any]) -> list[Any] | None:
    """Name, kind and default of each; None where Python cannot tell."""
    try:
        signature = inspect.signature(called)
    except (TypeError, ValueError):
        return None
    return [
        [each.name, each.kind.name, None if each.default is each.empty else _shown(each.default)]
        for each in signature.parameters.values()
        if each.name != "self"
    ]


def _shown(value: object) -> str:
    return ADDRESS.sub("", repr(value))


def _root_command() -> click.Group:
    return next(each for each in vars(command_line).values() if isinstance(each, click.Group))


def _commands(command: click.Command, path: str) -> Iterator[tuple[str, Surface]]:
    yield path, {str(each.name): _command_option(each) for each in command.params}
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            found = command.get_command(context, name)
            assert found is not None
            yield from _commands(found, f"{path} {name}")


def _command_option(option: click.Parameter) -> Surface:
    is_option = isinstance(option, click.Option)
    is_plain = isinstance(option.default, str | int | float | bool | None | tuple)
    return {
        "names": sorted([*option.opts, *option.secondary_opts]) if is_option else ["argument"],
        "required": option.required,
        "default": _shown(option.default) if is_plain else "something",
        "choices": sorted(map(str, getattr(option.type, "choices", ()))),
        "multiple": bool(getattr(option, "multiple", False)) or option.nargs != 1,
    }


def _django_commands() -> Iterator[tuple[str, Surface]]:
    """The backend's commands, without the options that Django gives to all."""
    common = {each.dest for each in BaseCommand().create_parser("", "")._actions}
    for name in (name for name, app in get_commands().items() if app == DJANGO_APP):
        actions = load_command_class(DJANGO_APP, name).create_parser("", name)._actions
        options = {
            (each.option_strings or [each.dest])[-1]: {
                "names": sorted(each.option_strings),
                "required": each.required,
                "default": _shown(each.default or None),
                "choices": sorted(map(str, each.choices or ())),
                "multiple": isinstance(each, argparse._AppendAction),
            }
            for each in actions
            if each.dest not in common
        }
        yield f"manage.py {name}", options


def _options() -> Surface:
    """The options of nodes and topics with their defaults."""
    result = CliRunner().invoke(_root_command(), ["config", "list", "-o", "json"])
    assert result.exit_code == 0, result.output
    entries = [json.loads(line) for line in result.stdout.splitlines()]
    return {f"{each['option']}, of a {each['of']}": each["default"] for each in entries}


def breaks(then: Surface, now: Surface) -> Iterator[str]:
    """One line for each thing that a program written for `then` misses or finds changed."""
    for module, names in then["python"].items():
        yield from _broken(module, names, now["python"].get(module, {}), _broken_value)
    yield from _broken("the command", then["commands"], now["commands"], _broken_command)
    for name, default in then["options"].items():
        if name not in now["options"]:
            yield f"{name}: removed"
        elif default != now["options"][name]:
            yield f"{name}: the default was {default}, is {now['options'][name]}"


def _broken(
    owner: str, then: Surface, now: Surface, compare: Callable[[str, Any, Any], Iterator[str]]
) -> Iterator[str]:
    for name, about in then.items():
        if name in now:
            yield from compare(f"{owner} {name}", about, now[name])
        else:
            yield f"{owner} {name}: removed"


def _broken_value(where: str, then: Any, now: Any) -> Iterator[str]:
    if not isinstance(then, dict):  # a member of an enum
        if then != now:
            yield f"{where}: was {then}, is {now}"
        return
    for each in ("kind", "value"):
        if then.get(each) != now.get(each):
            yield f"{where}: was {then.get(each)}, is {now.get(each)}"
            return
    for base in set(then.get("bases", ())) - set(now.get("bases", ())):
        yield f"{where}: no longer a {base}"
    fields = then.get("fields", [])
    if now.get("fields", [])[: len(fields)] != fields:
        yield f"{where}: the fields were {fields}, are {now.get('fields')}"
    if then.get("parameters") is not None:
        yield from _broken_parameters(where, then["parameters"], now["parameters"] or [])
    yield from _broken(where, then.get("members", {}), now.get("members", {}), _broken_value)


def _broken_parameters(where: str, then: list[Any], now: list[Any]) -> Iterator[str]:
    later = {name: (kind, default) for name, kind, default in now}
    takes_any_keyword = any(kind == "VAR_KEYWORD" for kind, _ in later.values())
    for name, kind, default in then:
        if name not in later:
            if not (takes_any_keyword and kind == "KEYWORD_ONLY"):
                yield f"{where}: parameter {name} removed"
        elif default is not None and default != later[name][1]:
            yield f"{where}: the default of {name} was {default}, is {later[name][1]}"
        elif "POSITIONAL" in kind and "POSITIONAL" not in later[name][0]:
            yield f"{where}: parameter {name} is keyword-only now"
    places = [name for name, kind, _ in then if "POSITIONAL" in kind and name in later]
    after = [name for name, kind, _ in now if "POSITIONAL" in kind]
    if after[: len(places)] != places:
        yield f"{where}: the positional parameters were {places}, are {after}"
    for name in later.keys() - {each[0] for each in then}:
        if later[name][1] is None and not later[name][0].startswith("VAR_"):
            yield f"{where}: parameter {name} is new and required"


def _broken_command(where: str, then: Surface, now: Surface) -> Iterator[str]:
    yield from _broken(where, then, now, _broken_command_option)
    for name in now.keys() - then.keys():
        if now[name]["required"]:
            yield f"{where} {name}: new and required"


def _broken_command_option(where: str, then: Surface, now: Surface) -> Iterator[str]:
    for each in set(then["names"]) - set(now["names"]):
        yield f"{where}: {each} removed"
    for each in set(then["choices"]) - set(now["choices"]) if now["choices"] else ():
        yield f"{where}: no longer takes {each}"
    if now["required"] and not then["required"]:
        yield f"{where}: required now"
    if then["multiple"] and not now["multiple"]:
        yield f"{where}: can no longer be repeated"
    if then["default"] != now["default"]:
        yield f"{where}: the default was {then['default']}, is {now['default']}"


if __name__ == "__main__":
    print(json.dumps(surface(), indent=1, sort_keys=True))
