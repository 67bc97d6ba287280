"""The broker at the end of each chapter: one file, cut into stages."""

import ast
import re
import subprocess
import sys
from functools import reduce
from itertools import pairwise
from pathlib import Path

import pytest

from minikafka.tutorials.checker import files
from minikafka.tutorials.support.stages import (
    CHAPTERS,
    NAIVE,
    TASKS,
    CannotEdit,
    add_chapter,
    functions_in,
    stage,
    unsolved,
    with_solution,
)

from ..support.checkout import ROOT


@pytest.fixture(scope="module")
def stages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with a file for each stage."""
    directory = tmp_path_factory.mktemp("stages")
    for chapter in CHAPTERS:
        (directory / f"chapter_{chapter}.py").write_text(stage(chapter))
    return directory


@pytest.mark.slow
@pytest.mark.parametrize("command", [("check", "--no-cache"), ("format", "--check", "--no-cache")])
def test_every_stage_is_tidy(stages: Path, command: tuple[str, ...]):
    """Among others: no unknown name, no unused import, no blank line too many."""
    options = [*command, "--config", str(ROOT / "pyproject.toml"), "."]
    subprocess.run([Path(sys.executable).with_name("ruff"), *options], cwd=stages, check=True)


def test_each_stage_only_adds_lines():
    stages = [stage(chapter).splitlines()[1:] for chapter in CHAPTERS]
    for before, after in pairwise(stages):
        code = iter(after)
        assert all(line in code for line in before if "import" not in line)


def test_a_finished_stage_has_no_marks_on_lines():
    assert "  # chapter" not in stage(CHAPTERS[-1])


@pytest.mark.parametrize("chapter", CHAPTERS[1:])
def test_a_chapter_turns_the_stage_before_into_its_own(chapter: int):
    text = add_chapter(stage(chapter - 1), chapter)
    assert text == unsolved(chapter)
    assert reduce(with_solution, (*TASKS[chapter], "read_entries"), text) == stage(chapter)


def test_all_that_a_reader_writes_stays_from_chapter_to_chapter():
    """The reader has other bodies, a helper after each of them, and an import."""
    text = unsolved(1).replace("import os\n", "import os\nimport io\n")
    for chapter in CHAPTERS:
        text = add_chapter(text, chapter) if chapter > 1 else text
        text = re.sub(
            r'^( *)    raise RuntimeError\("(?:\w+\.)?(\w+) is.*',
            r"\1    return mine_\2()\n\n\1def mine_\2():\n\1    return",
            text,
            flags=re.MULTILINE,
        )
    tasks = [task for each in TASKS.values() for task in each if task not in NAIVE]
    assert all(f"    return mine_{task.rpartition('.')[2]}()\n" in text for task in tasks)
    solved = reduce(with_solution, [*tasks, *NAIVE], text)
    without_helpers = re.sub(r"\n\n *def mine_\w+\(\):\n *return$", "", solved, flags=re.M)
    assert without_helpers.count("import io\n") == 1
    assert without_helpers.replace("import io\n", "") == stage(CHAPTERS[-1])


def test_a_chapter_names_the_given_line_that_it_needs():
    text = stage(4).replace("METADATA_RESPONSE),\n}", "METADATA_RESPONSE)}")
    with pytest.raises(CannotEdit, match="METADATA_RESPONSE"):
        add_chapter(text, 5)


def test_a_chapter_names_the_given_definition_that_it_needs():
    """The broker of an earlier release lacks some."""
    with pytest.raises(CannotEdit, match="header_of"):
        add_chapter(stage(3).replace("header_of", "my_header"), 4)


def lines_of_code(source: str) -> int:
    """Blank lines, comments and docstrings do not count."""
    docstrings = {
        number
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
        for number in range(node.lineno, node.end_lineno + 1)
    }
    lines = enumerate(map(str.strip, source.splitlines()), 1)
    return sum(line[:1] not in ("", "#") and number not in docstrings for number, line in lines)


def test_the_broker_of_chapter_6_fits_into_an_evening():
    assert lines_of_code(stage(6)) <= 400


def lines_to_write(source: str, tasks: list[str]) -> int:
    """Count the lines of code in the bodies of these functions."""
    bodies = [functions_in(source)[each].body for each in tasks]
    lines = source.splitlines()
    written = [line for body in bodies for line in lines[body[0].end_lineno : body[-1].end_lineno]]
    return sum(line.strip()[:1] not in ("", "#") for line in written)


def sizes(chapter: int) -> list[int]:
    """Return the broker's lines, and the number and the lines of the functions to write."""
    tasks = [task for each in range(1, chapter + 1) for task in TASKS[each]]
    return [lines_of_code(stage(chapter)), len(tasks), lines_to_write(stage(chapter), tasks)]


@pytest.mark.parametrize("page", ["README.md", "README.ko.md"])
def test_the_first_page_gives_the_true_sizes(page: str):
    found = re.findall(r"(?<![\d,])(\d{3})(?:\s+lines|줄)", (ROOT / page).read_text())
    whole, _, own = sizes(8)
    assert [*map(int, found)] == [whole, own]


@pytest.mark.parametrize("folder", ["tutorials", "tutorials/ko"])
def test_the_course_gives_the_true_sizes(folder: str):
    text = (ROOT / folder / "README.md").read_text()
    own = {each: lines_to_write(files.solved(each), files.NAIVE[each]) for each in files.FILES}
    assert [*map(int, re.findall(r" \| (\d+)(?= \|)(?! \| \D)", text))] == [
        *sizes(6),
        *sizes(8),
        *own.values(),
    ]
    for chapter, count in own.items():
        notebook = next((ROOT / folder).glob(f"{chapter:02}_*.ipynb"))
        assert re.search(rf"\b{count}( lines|줄)", notebook.read_text())
