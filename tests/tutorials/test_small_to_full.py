"""docs/small-to-full.md leads from each function of the small broker to code that exists."""

import ast
import re

from minikafka.docs.website.build import EXCERPT, ROOT, source_of

from ..support.documents import CODE_REFERENCE, is_code

PAGE = (ROOT / "docs/small-to-full.md").read_text()
ROWS = re.findall(r"^\| (`.*?) \| (.*?) \|", PAGE, re.MULTILINE)
"""The functions of the small broker, and their counterparts."""
MAX_EXCERPT_LINES = 30


def functions(scope: ast.Module | ast.ClassDef, prefix: str = "") -> list[str]:
    """The names of all functions and methods."""
    names: list[str] = []
    for node in scope.body:
        if isinstance(node, ast.FunctionDef):
            names.append(prefix + node.name)
        elif isinstance(node, ast.ClassDef):
            names += functions(node, f"{node.name}.")
    return names


def test_each_function_of_the_small_broker_has_one_row():
    listed = [name for small, _ in ROWS for name in re.findall(r"`(.*?)`", small)]
    program = ast.parse((ROOT / "tutorials/small_broker.py").read_text())
    assert sorted(listed) == sorted(functions(program))


def test_each_row_names_counterparts_that_exist():
    for small, full in ROWS:
        counterparts = CODE_REFERENCE.findall(full)
        assert counterparts, small
        assert [each for each in counterparts if not is_code(*each)] == []


def test_the_excerpts_are_short():
    lengths = {each: len(source_of(*each).splitlines()) for each in EXCERPT.findall(PAGE)}
    assert lengths
    assert [each for each, lines in lengths.items() if lines > MAX_EXCERPT_LINES] == []


def test_the_korean_page_names_the_same_code():
    korean = (ROOT / "docs/small-to-full.ko.md").read_text()
    assert CODE_REFERENCE.findall(korean) == CODE_REFERENCE.findall(PAGE)
