"""Tests of docs/client.md: its examples run with a real broker, and its reference is complete."""

import ast
import asyncio
import contextlib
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


class Interrupted(Exception):
    """Stands for the Ctrl-C that ends an endless example."""


def print_once(*values) -> None:
    print(*values)
    raise Interrupted


def run(example: tuple[int, str], address: str) -> dict:
    """Run an example, an endless one up to its first output; return its names."""
    line, program = example
    # Empty lines before the program give a traceback the line numbers of the page.
    source = "\n" * line + program.replace(ADDRESS, address)
    code = compile(source, str(DOCUMENT), "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    names = {"__name__": "__main__", "print": print_once if "Ctrl-C" in program else print}
    with contextlib.suppress(Interrupted):
        begun = eval(code, names)  # noqa: S307
        if inspect.iscoroutine(begun):
            asyncio.run(asyncio.wait_for(begun, DEADLINE_S))
    return names


@pytest.mark.parametrize("example", examples(), ids=name)
def test_an_example_runs(orders, example, capsys):
    run(example, orders.bootstrap_servers)
    assert bool(capsys.readouterr().out) == ("print(" in example[1])


def test_each_run_of_the_script_handles_only_the_new_orders(orders, capsys):
    [example] = (each for each in examples() if "shipping" in each[1])
    for _ in range(2):
        run(example, orders.bootstrap_servers)
        orders.produce("orders", b"new")
    assert sum(map(int, re.findall(r"\d+", capsys.readouterr().out))) == 31


def test_a_compacted_topic_is_read_as_a_dictionary(broker):
    [example] = (each for each in examples() if "def read_table" in each[1])
    broker.create_topic("prices", partitions=2, configs={"cleanup.policy": "compact"})
    for key, value in (b"a", b"1"), (b"b", b"2"), (b"a", b"3"), (b"b", None), (b"c", b""):
        broker.produce("prices", value, key=key)
    read_table = run(example, broker.bootstrap_servers)["read_table"]
    assert asyncio.run(read_table("prices")) == {b"a": b"3", b"c": b""}


def test_examples_can_be_typed_into_a_python_session():
    """In a Python session, a blank line ends an indented block."""
    assert re.findall(r"\n\n +.*", "".join(program for _, program in examples())) == []


def test_the_reference_has_every_public_name():
    text = "".join(page.read_text() for page in DOCUMENT.parent.glob("*-reference.md"))
    assert [name for name in minikafka.__all__ if f"`{name}`" not in text] == []
