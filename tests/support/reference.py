"""Prints docstrings, signatures and options as Markdown, for the reference pages in docs/.

    <!-- printed: reference of Producer Delivery -->        these classes and functions
    <!-- printed: reference of client.serializers -->       the docstring of a module

A name is one of `minikafka`, or `module:Name` below it. A constructor describes each option in the
section `Args:` of its docstring, and a field has its docstring below it. A path such as
docs/operations.md#offset-reset becomes a link.
"""

import ast
import inspect
import re
import sys
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from importlib import import_module
from itertools import pairwise
from pathlib import Path
from types import ModuleType
from typing import Any

import minikafka
import minikafka.errors
from minikafka import AdminClient, Consumer
from minikafka.client import errors
from minikafka.client.client import Client
from minikafka.client.options.config import OPTIONS
from minikafka.client.options.security_options import SECURITY_NAMES, SecurityOptions

Function = ast.FunctionDef | ast.AsyncFunctionDef

COLUMNS = 100
DOCS = Path(__file__).parents[2] / "docs"
SECTION = re.compile(r"docs/([\w-]+\.md)#([\w-]+)")
ARGUMENT = re.compile(r"^    (\w+(?:, \w+)*): (.+(?:\n {8}.+)*)", re.MULTILINE)
CONFIG_NAMES = {name: option for name, (option, _) in OPTIONS.items()} | SECURITY_NAMES
SHARED = (AdminClient, Consumer)
"""Other clients have some of their options, with the same defaults, and do not describe them."""
INTERNAL = {"get_loop", "node_id", "of", "running"}
"""Members of public classes that only the library itself uses."""
AS_INHERITED = {"AdminClient.close", "Replica.offsets", "Replica.segments"}
"""Methods that the section of the base class describes."""
DESCRIBED_BY_PAGE = {"Delivery"}
"""Classes whose methods are those of a standard class, which their page names."""
USUAL_CONSTRUCTOR = (
    "Check the options; raises ValueError or TypeError. `start` opens the connections."
)
"""docs/client-reference.md says this once for all clients."""


def reference(names: str) -> str:
    """The sections for these names."""
    return "\n\n".join(part for name in names.split() for part in section(find(name)) if part)


def find(name: str) -> Any:
    """The class, function or module with this name."""
    module, _, member = name.partition(":")
    if "." not in module and module != "sync":
        return getattr(minikafka, name)
    found = import_module(f"minikafka.{module}")
    return getattr(found, member) if member else found


def section(thing: Any) -> Iterator[str]:
    """The paragraphs about a class or a function; those after the title of a module."""
    if inspect.ismodule(thing):
        yield linked(inspect.cleandoc(thing.__doc__ or "").partition("\n\n")[2])
        return
    node = definition(thing)
    if isinstance(node, Function):
        yield from function_section(node, thing, f"### `{node.name}`")
        return
    yield f"### `{node.name}`"
    yield docstring(node)
    yield field_list(thing)
    if node.name in DESCRIBED_BY_PAGE:
        return
    for method in methods(node):
        if method.name != "__init__":
            yield from function_section(method, thing, f"#### `{node.name}.{method.name}`")
        elif method.args.kw_defaults and thing is not Client:
            yield from constructor_section(method, thing)


@cache
def definitions(module: ModuleType) -> dict[str, Any]:
    """The statements of a module that define a name."""
    return {getattr(each, "name", ""): each for each in ast.parse(inspect.getsource(module)).body}


def module_of(thing: Any) -> ModuleType:
    """The module that defines a class or a function; an exception names its public one."""
    if thing.__module__ != minikafka.errors.__name__:
        return sys.modules[thing.__module__]
    path = minikafka.errors._MODULES.get(thing.__name__, "protocol.errors")
    return import_module(f"minikafka.{path}")


def definition(thing: Any) -> Any:
    """The statement that defines a class or a function."""
    return definitions(module_of(thing))[thing.__name__]


def methods(node: ast.ClassDef) -> Iterator[Function]:
    """The constructor and the public methods and properties that a class itself defines."""
    for each in node.body:
        if isinstance(each, Function) and (each.name == "__init__" or is_public(each.name)):
            text = docstring(each)
            is_setter = any(ast.unparse(mark).endswith(".setter") for mark in each.decorator_list)
            is_left_out = f"{node.name}.{each.name}" in INTERNAL | AS_INHERITED
            if text and not is_setter and not is_left_out:
                yield each


def is_public(name: str) -> bool:
    """Whether programs use the member with this name."""
    return not name.startswith("_") and name not in INTERNAL


def docstring(node: Function | ast.ClassDef) -> str:
    """A docstring as Markdown."""
    return linked(ast.get_docstring(node) or "")


def linked(text: str) -> str:
    """The text with a link for each path of a section, whose words are the section's heading."""

    def link(path: re.Match[str]) -> str:
        titles = re.findall(r"^#+ (.+)$", (DOCS / path[1]).read_text(), re.MULTILINE)
        anchors = {re.sub(r"[^\w\- ]", "", each.lower()).replace(" ", "-"): each for each in titles}
        return f"[{anchors[path[2]]}]({path[1]}#{path[2]})"

    return SECTION.sub(link, text)


def function_section(node: Function, owner: Any, heading: str) -> Iterator[str]:
    """Heading, signature and docstring."""
    yield heading
    yield f"```py\n{signature(node, owner)}\n```"
    yield docstring(node)


def signature(node: Function, owner: Any) -> str:
    """How a function is called, and what it returns; for a property, its type."""
    decorators = {ast.unparse(each) for each in node.decorator_list}
    result = annotation(node.returns)
    if "property" in decorators:
        return f"{node.name}: {result}"
    start = f"{node.name}("
    if "asynccontextmanager" in " ".join(decorators):
        return f"async with {start}): ..."
    if awaited := re.fullmatch(r"Coroutine\[Any, Any, (.+)\]", result):
        start, result = f"await {start}", awaited[1]
    elif isinstance(node, ast.AsyncFunctionDef) and not result.startswith("Async"):
        start = f"await {start}"
    listed = list(parameters(node.args, owner))
    line = f"{start}{', '.join(listed)}) -> {result}"
    if len(line) <= COLUMNS:
        return line
    return "\n".join([start, *(f"    {each}," for each in listed), f") -> {result}"])


def parameters(arguments: ast.arguments, owner: Any) -> Iterator[str]:
    """Each parameter but `self` and `cls`, with its type and its default."""

    def text(argument: ast.arg, default: ast.expr | None = None) -> str:
        typed = f"{argument.arg}: {annotation(argument.annotation)}"
        return f"{typed} = {value(default, owner)}" if default else typed

    positional = [*arguments.posonlyargs, *arguments.args]
    defaults = [None] * (len(positional) - len(arguments.defaults)) + arguments.defaults
    for argument, default in zip(positional, defaults, strict=True):
        if argument.arg not in ("self", "cls"):
            yield text(argument, default)
    if arguments.vararg or arguments.kwonlyargs:
        yield f"*{text(arguments.vararg) if arguments.vararg else ''}"
    yield from map(text, arguments.kwonlyargs, arguments.kw_defaults)
    if arguments.kwarg:
        yield f"**{text(arguments.kwarg)}"


def annotation(node: ast.expr | None) -> str:
    """A type, without the quotes of forward references."""
    return ast.unparse(node).replace("'", "") if node else ""


def value(node: ast.expr, owner: Any) -> str:
    """A default; the value of a constant in place of its name, if it can be typed."""
    text = ast.unparse(node)
    if isinstance(node, ast.Name | ast.BinOp) or text.startswith("DEFAULT_"):
        found = eval(text, vars(module_of(owner)))  # noqa: S307
        text = text if " at 0x" in repr(found) else repr(found)
    return text.replace("'", '"')


def constructor_section(node: Function, owner: type) -> Iterator[str]:
    """How a client or worker is created, and the table of its own options."""
    listed = list(parameters(node.args, owner))
    keyword_count = len(node.args.kwonlyargs) + bool(node.args.kwarg)
    positional = [each for each in listed[:-keyword_count] if each != "*"]
    yield f"```py\n{owner.__name__}({', '.join([*positional, '**options'])})\n```"
    yield docstring(node).partition("\n\nArgs:")[0].removeprefix(USUAL_CONSTRUCTOR)
    if meanings(owner) and owner is not AdminClient:
        yield option_table(owner)
    rest = {name: each for name, each in defaults(owner).items() if name not in meanings(owner)}
    described = {name: defaults(each)[name] for each in SHARED for name in meanings(each)}
    assert rest.items() <= described.items(), f"describe the new option of {owner.__name__}"
    if names := [f"`{name}`" for name in rest if name in meanings(Consumer)]:
        yield textwrap.fill(f"These options are those of `Consumer`: {', '.join(names)}.", COLUMNS)


def constructor(owner: type) -> Function | None:
    """The `__init__` that a class itself defines."""
    return next((each for each in methods(definition(owner)) if each.name == "__init__"), None)


def defaults(owner: type) -> dict[str, str]:
    """The options of a class, with their defaults."""
    node = constructor(owner)
    assert node is not None
    return {
        argument.arg: f"`{value(default, owner)}`" if default else "required"
        for argument, default in zip(node.args.kwonlyargs, node.args.kw_defaults, strict=True)
    }


def meanings(owner: type) -> dict[str, str]:
    """What the section `Args:` of a constructor says about each option."""
    node = constructor(owner)
    section = docstring(node).partition("\n\nArgs:")[2] if node else ""
    return {name: text for names, text in ARGUMENT.findall(section) for name in names.split(", ")}


def option_table(owner: type) -> str:
    """One row for each option that a class describes; for a client, with its other names."""
    titles = ["option", "default", "meaning", "in `from_config`"]
    is_client = issubclass(owner, Client)
    rows = (
        [f"`{name}`", defaults(owner)[name], text, config_names(name) if is_client else ""]
        for name, text in meanings(owner).items()
    )
    return table(titles, rows)


def config_names(option: str) -> str:
    """The names of an option in Java and librdkafka."""
    return ", ".join(f"`{name}`" for name, each in CONFIG_NAMES.items() if each == option)


def fields(owner: type) -> Iterator[tuple[ast.AnnAssign, str, str]]:
    """The statement, the name and the docstring of each public field."""
    for each, below in pairwise([*definition(owner).body, None]):
        if isinstance(each, ast.AnnAssign) and is_public(name := ast.unparse(each.target)):
            text = ast.literal_eval(below.value) if isinstance(below, ast.Expr) else ""
            yield each, name, linked(text)


def field_list(owner: type) -> str:
    """The fields of a class as they are declared; a table if most of them need an explanation."""
    found = list(fields(owner))
    explained = [f"- `{name}`: {' '.join(text.split())}" for _, name, text in found if text]
    has_factory = any(isinstance(each.value, ast.Call) for each, _, _ in found)
    if has_factory or 2 * len(explained) > len(found):
        return field_table(owner)
    lines = "".join(
        f"{name}: {annotation(each.annotation)}"
        + (f" = {value(each.value, owner)}\n" if each.value else "\n")
        for each, name, _ in found
    )
    return lines and "\n".join(["```py", f"{lines}```", "", *explained]).rstrip()


def field_table(owner: type) -> str:
    """The fields of a class, with their meanings."""
    rows = [
        [f"`{name}`", f"`{annotation(each.annotation)}`", field_default(each, owner), text]
        for each, name, text in fields(owner)
    ]
    return table(["field", "type", "default", "meaning"], rows)


def field_default(node: ast.AnnAssign, owner: type) -> str:
    """The cell for the default of a field."""
    if node.value is None:
        return ""
    return "empty" if isinstance(node.value, ast.Call) else f"`{value(node.value, owner)}`"


def common_table() -> str:
    """The options of all clients, which are the only ones of the admin client."""
    return option_table(AdminClient)


def security_table() -> str:
    """The options for TLS and SASL."""
    rows = ([f"`{name}`", text, config_names(name)] for _, name, text in fields(SecurityOptions))
    return table(["option", "meaning", "in `from_config`"], rows)


def error_table() -> str:
    """The errors of the client itself, each with the classes that also catch it."""
    rows = []
    for name in sorted({*errors.__all__} & {*minikafka.__all__} - {"KafkaError"}):
        error = getattr(errors, name)
        bases = ", ".join(f"`{each.__name__}`" for each in error.__bases__)
        texts = [docstring(definition(error))]
        texts += [f"`{field}`: {text}" for _, field, text in fields(error)]
        rows.append([f"`{name}`", bases, " ".join(texts)])
    return table(["error", "subclass of", "cause"], rows)


def table(titles: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A table without its empty columns."""

    def line(cells: Sequence[str]) -> str:
        # Git hosts and the site have different escapes for a | in code.
        texts = (re.sub(r" ?\| ?", " or ", " ".join(cell.split())) for cell in cells)
        return f"| {' | '.join(texts)} |"

    columns = [column for column in zip(titles, *rows, strict=True) if any(column[1:])]
    head, *body = map(line, zip(*columns, strict=True))
    return "\n".join([head, "|---" * len(columns) + "|", *body])
