"""Tests of docs/client.md: its examples run with a real broker, and its reference is complete."""

import ast
import asyncio
import inspect
import re
from pathlib import Path

import pytest

import minikafka

from ..support.waiting import DEADLINE_S

DOCUMENT = Path(__file__).parent.parent.parent / "docs" / "client.md"
TEXT = DOCUMENT.read_text()
ADDRESS = "localhost:9092"
EXAMPLE = re.compile(r"```python\n(.*?)```", re.DOTALL)
HEADING = re.compile(r"^## (.+)$", re.MULTILINE)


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


def test_the_reference_has_every_public_name():
    text = "".join(page.read_text() for page in DOCUMENT.parent.glob("*-reference.md"))
    assert [name for name in minikafka.__all__ if f"`{name}`" not in text] == []
