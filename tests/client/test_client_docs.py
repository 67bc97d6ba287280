"""Tests of docs/client.md: its examples run with a real broker, and its tables are complete."""

import ast
import asyncio
import inspect
import re
from pathlib import Path

import pytest

import minikafka
from minikafka import AdminClient, Consumer, Producer

from ..waiting import DEADLINE_S

DOCUMENT = Path(__file__).parent.parent.parent / "docs" / "client.md"
TEXT = DOCUMENT.read_text()
ADDRESS = "localhost:9092"
EXAMPLE = re.compile(r"```python\n(.*?)```", re.DOTALL)
HEADING = re.compile(r"^## (.+)$", re.MULTILINE)
OPTION_TABLE = r"^### {}\n\n(.*?)\n\n"
OPTION_ROW = re.compile(r"^\| (`.+?`) \| `(.+?)` \|", re.MULTILINE)
FOR_TESTS = {"random", "wall_clock"}


def examples() -> list[tuple[int, str]]:
    """Return each program with the number of lines before it."""
    return [(TEXT.count("\n", 0, each.start(1)), each[1]) for each in EXAMPLE.finditer(TEXT)]


def name(example: tuple[int, str]) -> str:
    """Return the heading and the line of an example, as the name of its test."""
    line, _ = example
    heading = HEADING.findall("\n".join(TEXT.splitlines()[:line]))[-1]
    return f"{heading}, line {line + 1}".lower().replace(" ", "-")


@pytest.mark.parametrize("example", examples(), ids=name)
def test_an_example_runs(orders, example, capsys):
    line, program = example
    # Empty lines before the program give a traceback the line numbers of the page.
    source = "\n" * line + program.replace(ADDRESS, orders.bootstrap_servers)
    code = compile(source, str(DOCUMENT), "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    begun = eval(code, {"__name__": "__main__"})  # noqa: S307
    if inspect.iscoroutine(begun):
        asyncio.run(asyncio.wait_for(begun, DEADLINE_S))
    assert bool(capsys.readouterr().out) == ("print(" in program)


def test_examples_can_be_typed_into_a_python_session():
    """In a Python session, a blank line ends an indented block."""
    assert re.findall(r"\n\n +.*", "".join(program for _, program in examples())) == []


@pytest.mark.parametrize("public", minikafka.__all__)
def test_the_page_has_every_public_name(public):
    assert re.search(rf"\b{public}\b", TEXT)


@pytest.mark.parametrize(
    ("client", "headings"),
    [
        (AdminClient, ["All clients"]),
        (Producer, ["All clients", "Producer"]),
        (Consumer, ["All clients", "Consumer"]),
    ],
)
def test_the_tables_have_all_options_and_their_defaults(client, headings):
    documented: dict[str, str] = {}
    for heading in headings:
        table = re.search(OPTION_TABLE.format(heading), TEXT, re.MULTILINE | re.DOTALL)
        assert table is not None
        for names, default in OPTION_ROW.findall(table[1]):
            documented |= dict.fromkeys(re.findall(r"`(\w+)`", names), default.replace('"', "'"))
    parameters = inspect.signature(client).parameters.values()
    assert documented == {
        each.name: repr(each.default)
        for each in parameters
        if each.kind is each.KEYWORD_ONLY and each.name not in FOR_TESTS
    }
