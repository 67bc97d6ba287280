"""The chapters: notebooks say what their sources say, and what they point at exists.

That all of them run is `make notebooks`.
"""

import re
from pathlib import Path

import pytest
from nbformat import read as read_notebook

from minikafka.tutorials.support.stages import CHAPTERS as STAGES
from minikafka.tutorials.support.stages import TASKS, stage, unsolved

from ..support.documents import CODE_REFERENCE, LINK, is_code, leads_somewhere
from . import notebooks

CHAPTERS = notebooks.sources()
HOW_TO_INSTALL = "pip install '.[notebooks]'"


def prose(source: Path) -> str:
    """All that a chapter tells in words."""
    cells = notebooks.read(source).cells
    return "\n\n".join(cell.source for cell in cells if cell.cell_type == "markdown")


@pytest.fixture(params=CHAPTERS, ids=lambda path: path.stem)
def source(request: pytest.FixtureRequest) -> Path:
    """Each chapter."""
    return request.param


def test_chapters_are_numbered_one_after_the_other():
    assert [path.stem[:2] for path in CHAPTERS] == [f"{n:02}" for n in range(len(CHAPTERS))]


def test_the_notebook_says_what_its_source_says(source: Path):
    made = notebooks.read(source)
    assert notebooks.is_current(made, notebooks.notebook_of(source)), "run `make notebooks`"


def test_the_notebook_was_run_from_top_to_bottom_without_an_error(source: Path):
    cells = read_notebook(notebooks.notebook_of(source), 4).cells
    code = [cell for cell in cells if cell.cell_type == "code"]
    assert [cell.execution_count for cell in code] == list(range(1, len(code) + 1))
    kinds = {output.output_type for cell in code for output in cell.outputs}
    assert kinds <= {"stream", "display_data", "execute_result"}


def test_no_stored_output_has_a_path_of_the_machine_that_made_it(source: Path):
    cells = read_notebook(notebooks.notebook_of(source), 4).cells
    outputs = [output for cell in cells for output in cell.get("outputs", [])]
    texts = [each.get("text") or each.data.get("text/plain", "") for each in outputs]
    assert re.findall(r"(?<![\w./])/[\w.-]+/\S*", "\n".join(texts)) == []


@pytest.mark.parametrize("source", CHAPTERS[2:], ids=lambda path: path.stem)
def test_a_chapter_begins_with_what_works_at_its_end(source: Path):
    assert prose(source).split("\n\n")[3].startswith("**At the end of this chapter,**")


def test_a_chapter_opens_with_its_question_and_its_picture(source: Path):
    for folder in (notebooks.TUTORIALS, notebooks.TUTORIALS / "ko"):
        opening, set_up, *_ = read_notebook(folder / f"{source.stem}.ipynb", 4).cells
        _, question, picture, *_ = opening.source.split("\n\n")
        assert question.endswith("?**")
        assert (folder / re.fullmatch(r"!\[.+\]\((.+)\)", picture)[1]).is_file()
        assert set_up.metadata.jupyter.source_hidden


def test_there_is_a_picture(source: Path):
    cells = read_notebook(notebooks.notebook_of(source), 4).cells
    outputs = [output for cell in cells for output in cell.get("outputs", [])]
    assert any("image/png" in output.get("data", {}) for output in outputs)


def test_the_first_program_says_what_is_missing_and_how_to_get_it(source: Path):
    first = next(cell for cell in notebooks.read(source).cells if cell.cell_type == "code")
    assert HOW_TO_INSTALL in first.source


def test_there_are_exercises_and_every_one_has_its_solution(source: Path):
    text = prose(source).partition("\n## Exercises\n")[2]
    exercises = re.findall(r"^\*\*\d+\.\*\*", text, re.MULTILINE)
    assert exercises
    assert len(exercises) == text.count("<details><summary>Solution</summary>")
    assert text.count("<details>") == text.count("</details>")


def test_code_that_a_chapter_names_exists(source: Path):
    found = CODE_REFERENCE.finditer(prose(source))
    named = [each for each in found if each[1] != "my_broker.py"]
    assert named
    missing = [each.group() for each in named if not is_code(each[1], each[2])]
    assert missing == []


def test_the_transaction_of_chapter_12_stays_open_while_a_reader_pauses():
    """The text says that it is open. The broker aborts it after its timeout."""
    program = CHAPTERS[12].read_text().partition('TRANSFER = """')[2].partition('"""')[0]
    assert "transaction_timeout_ms=900_000" in program  # The broker's default maximum.


FENCED = re.compile(r"^```.*?^```", re.DOTALL | re.MULTILINE)


def test_links_of_a_chapter_lead_somewhere(source: Path):
    text = FENCED.sub("", prose(source))
    targets = [each for each in LINK.findall(text) if "://" not in each]
    notebook = notebooks.notebook_of(source)
    assert [each for each in targets if not leads_somewhere(notebook, each)] == []


# Blocks marked `py` are parts of the reader's my_broker.py; `...` stands for left out lines.
MY_BROKER = re.compile(r"```py\n(.*?)```", re.DOTALL)
BUILDING = [path for path in CHAPTERS if int(path.stem[:2]) in STAGES]


def lines_of(text: str) -> list[str]:
    """Lines without indentation and blank lines."""
    return [line.strip() for line in text.splitlines() if line.strip()]


def is_part(piece: list[str], whole: list[str]) -> bool:
    """Whether the lines are in the text, one after the other."""
    return any(whole[at : at + len(piece)] == piece for at in range(len(whole)))


@pytest.mark.parametrize("source", BUILDING, ids=lambda path: path.stem)
def test_run_all_stops_before_the_first_cell_that_needs_the_readers_code(source: Path):
    code = "".join(each.source for each in notebooks.read(source).cells if each.cell_type == "code")
    assert "must_pass=" in re.split(r"MyBroker\(|load_my_broker\(", code)[0]


@pytest.mark.parametrize("source", BUILDING, ids=lambda path: path.stem)
def test_quotes_of_my_broker_are_as_in_its_stage(source: Path):
    finished = lines_of(stage(int(source.stem[:2])))
    pieces: list[list[str]] = []
    for block in MY_BROKER.findall(prose(source)):
        pieces.append([])
        for line in lines_of(block):
            if line.startswith("..."):
                pieces.append([])
            else:
                pieces[-1].append(line)
    assert [piece for piece in pieces if not is_part(piece, finished)] == []


@pytest.mark.parametrize("source", BUILDING, ids=lambda path: path.stem)
def test_a_chapter_sets_each_task_and_hides_its_solution(source: Path):
    chapter, text = int(source.stem[:2]), prose(source)
    visible = "".join(MY_BROKER.findall(notebooks.SOLUTION.sub("", text)))
    assert all(f"def {task.rpartition('.')[2]}(" in visible for task in TASKS[chapter])
    solution = set(lines_of(stage(chapter))) - set(lines_of(unsolved(chapter)))
    assert solution <= set(lines_of(text))
    assert not solution & set(lines_of(visible))
