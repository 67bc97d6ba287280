"""Make the notebooks in tutorials/ from their sources, and run every cell.

    tutorials/sources/01_a_log_is_a_file.py   the source: py:percent, with the text in docstrings
    tutorials/01_a_log_is_a_file.ipynb        generated from it, with the output of its cells

python -m tests.tutorials.notebooks             run all; write those whose source has changed
python -m tests.tutorials.notebooks 03 04       only these chapters
python -m tests.tutorials.notebooks --write     write all, with their new output
python -m tests.tutorials.notebooks --pause 8   wait 8 s before each cell, as a reader does
python -m tests.tutorials.notebooks --twice     run each cell twice
python -m tests.tutorials.notebooks --again     run the cells once more after the exercises
python -m tests.tutorials.notebooks --finished  start with the files of the finished course
python -m tests.tutorials.notebooks --interrupt interrupt each long cell, and run it again

Solutions (the Python blocks inside <details>) also run, after their exercise. Their output is not
stored. `check` has to accept them, and to reject the unfinished code above them. Nor is the output
of unfinished exercises stored, or the address of a live picture, which ends with the run. Chapters
run in a temporary directory. docs/decisions/repository.md has the reasons.
"""

import argparse
import copy
import re
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, Final

import click
import jupytext
import nbformat
from traitlets.config import Config

from minikafka.testing.directories import new_directory
from minikafka.tutorials.support.language import translated
from minikafka.tutorials.support.workshop import file_of, finished

type Notebook = Any
type Cell = Any
"""nbformat's dictionaries, which have no types."""

TUTORIALS: Final = Path(__file__).parent.parent.parent / "tutorials"
SOURCES: Final = TUTORIALS / "sources"
GOAL_S: Final = 25.0
"""Longest run time of a chapter on an idle machine with two cores; a longer one is reported."""
CELL_TIMEOUT_S: Final = 120
SOLUTION: Final = re.compile(r"<details>.*?</details>", re.DOTALL)
PROGRAM: Final = re.compile(r"```python\n(.*?)```", re.DOTALL)
UNFINISHED: Final = ("Not yet: ", translated("Not yet: ", "ko"))
RIGHT: Final = {"Right.", translated("Right.", "ko")}
ALSO_IN_KOREAN: Final = ("16",)
"""The chapters that run once more in Korean. The code differs only in the first cell."""
RUN_FIRST: Final = "# Run this cell first: it sets up the chapter."
RUN_FIRST_IN_KOREAN: Final = "# 이 셀을 먼저 실행하세요. 이 장에 필요한 것을 준비합니다."
END_OF_IMPORTS: Final = " from None\n\n"
USE_KOREAN: Final = (
    'from minikafka.tutorials.support.workshop import use_language\n\nuse_language("ko")\n\n'
)
WRONG_RESULT: Final = re.compile(
    r"(lost|duplicate[sd]|not delivered)'?: +[1-9]|(is gone|in order): +False"
    r"|queued: .* [1-9]\d* lost|stays as it is, because"
)
"""Output that contradicts the text of its chapter."""
LOCAL_ADDRESS: Final = re.compile(r"^Open http://127\.0\.0\.1:.*\n?", re.MULTILINE)


class BadOutput(Exception):
    """A cell printed what readers must not see."""


def sources() -> list[Path]:
    """Return the sources of the chapters, in order."""
    return sorted(SOURCES.glob("*.py"))


def notebook_of(source: Path) -> Path:
    """Return the path of the notebook that is made from a source, or from a translation."""
    return TUTORIALS / source.relative_to(SOURCES).with_suffix(".ipynb")


def read(source: Path) -> Notebook:
    """Return the notebook of a source, without output."""
    parsed = jupytext.reads(source.read_text(encoding="utf-8"), fmt="py:percent")
    notebook = nbformat.v4.new_notebook(
        cells=parsed.cells,
        metadata={
            "kernelspec": {"name": "python3", "display_name": "Python 3", "language": "python"},
            "language_info": {"name": "python"},
        },
    )
    for number, cell in enumerate(notebook.cells, 1):
        cell["id"] = f"{source.stem[:2]}-{number:02}"
        is_folded = cell.source.startswith(RUN_FIRST)  # JupyterLab then shows only this line.
        cell["metadata"] = {"jupyter": {"source_hidden": True}} if is_folded else {}
    return notebook


def choose_korean(notebook: Notebook) -> None:
    """Change the first code cell into that of the Korean chapter."""
    cell = next(each for each in notebook.cells if each.cell_type == "code")
    source = cell.source.replace(RUN_FIRST, RUN_FIRST_IN_KOREAN)
    cell["source"] = source.replace(END_OF_IMPORTS, END_OF_IMPORTS + USE_KOREAN)


def cells_of(notebook: Notebook) -> list[tuple[str, str]]:
    """Return the type and text of each cell, without output."""
    return [(cell.cell_type, cell.source) for cell in notebook.cells]


def solutions(cell: Cell) -> list[str]:
    """Return the programs in the solutions of a text cell."""
    if cell.cell_type != "markdown":
        return []
    return [text for part in SOLUTION.findall(cell.source) for text in PROGRAM.findall(part)]


def with_solutions(notebook: Notebook) -> Notebook:
    """Return a copy with a code cell for each solution, after its exercise."""
    result = copy.deepcopy(notebook)
    result.cells = []
    for cell in notebook.cells:
        result.cells.append(copy.deepcopy(cell))
        for number, program in enumerate(solutions(cell), 1):
            solution = nbformat.v4.new_code_cell(program, id=f"{cell.id}-{number}")
            result.cells.append(solution)
    return result


def with_repetitions(notebook: Notebook) -> Notebook:
    """Return a copy in which each code cell comes twice."""
    result = copy.deepcopy(notebook)
    result.cells = []
    for cell in notebook.cells:
        result.cells.append(copy.deepcopy(cell))
        if cell.cell_type == "code":
            result.cells.append(copy.deepcopy(cell))
            result.cells[-1]["id"] = f"{cell.id}-again"
    return result


def second_round(notebook: Notebook) -> list[Cell]:
    """Return copies of the code cells and solutions."""
    cells = [cell for cell in with_solutions(notebook).cells if cell.cell_type == "code"]
    return [nbformat.v4.new_code_cell(cell.source, id=f"{cell.id}-later") for cell in cells]


def check_output(cell: Cell, *, is_solution: bool) -> None:
    """Raise BadOutput for text on stderr, which is red, and for a wrong result."""
    for output in cell.get("outputs", []):
        where = f"cell {cell.id}:\n{cell.source}\n\n{output.get('text')}"
        if output.get("name") == "stderr":
            raise BadOutput(f"stderr of {where}")
        if WRONG_RESULT.search(output.get("text", "")):
            raise BadOutput(f"wrong result of {where}")
        printed = click.unstyle(output.get("text", "")).splitlines()
        if is_solution and any(line.startswith(UNFINISHED) for line in printed):
            raise BadOutput(f"rejected solution, {where}")
        if not is_solution and RIGHT & {*printed} and not cell.id.endswith("-later"):
            raise BadOutput(f"accepted without a solution, {where}")


def unix_sockets() -> Config:
    """Return options for a kernel. Another program could take its TCP ports before it starts."""
    if sys.platform == "win32":
        return Config()
    return Config(KernelManager={"transport": "ipc", "ip": str(new_directory() / "k")})


def run(
    notebook: Notebook,
    *,
    pause_s: float = 0.0,
    twice: bool = False,
    again: bool = False,
    is_finished: bool = False,
    interrupt: bool = False,
) -> None:
    """Run all cells and solutions, and store the output of the cells in `notebook`.

    Raises CellExecutionError, and BadOutput.
    """
    from nbclient import NotebookClient  # A comparison needs no kernel.

    from .interrupting import InterruptingClient

    everything = with_solutions(notebook)
    if twice:
        everything = with_repetitions(everything)
    if again:
        everything.cells += second_round(notebook)
    with tempfile.TemporaryDirectory() as directory:
        for chapter in (8, 9, 10) if is_finished else ():
            file = Path(directory, file_of(chapter))
            file.write_text(finished(file, chapter)[0], encoding="utf-8")
        (InterruptingClient if interrupt else NotebookClient)(
            everything,
            timeout=CELL_TIMEOUT_S,
            kernel_name="python3",
            extra_arguments=["--log-level=ERROR"],
            config=unix_sockets(),
            record_timing=False,
            coalesce_streams=True,
            resources={"metadata": {"path": directory}},
            on_cell_execute=lambda cell, cell_index: time.sleep(pause_s),
        ).execute()
    done = {cell.id: cell for cell in everything.cells}
    own = {cell.id for cell in notebook.cells}
    for name, cell in done.items():
        is_solution = name.removesuffix("-again").removesuffix("-later") not in own
        check_output(cell, is_solution=is_solution)
    for number, cell in enumerate((c for c in notebook.cells if c.cell_type == "code"), 1):
        cell["outputs"] = stored(done[cell.id].outputs)
        cell["execution_count"] = number


def stored(outputs: list[Any]) -> list[Any]:
    """Return the outputs of a cell that are of use to a reader who has not run it."""
    if any(click.unstyle(output.get("text", "")).startswith(UNFINISHED) for output in outputs):
        return []
    return [output for output in map(tidied, outputs) if output.get("text") != ""]


def tidied(output: Any) -> Any:
    """Return an output without its execution count, local addresses and the text of a picture."""
    if "text" in output:
        output["text"] = LOCAL_ADDRESS.sub("", output["text"])
    if "execution_count" in output:
        output["execution_count"] = None
    if "image/png" in output.get("data", {}):
        output["data"].pop("text/plain", None)
    return output


def is_current(notebook: Notebook, path: Path) -> bool:
    """Return whether the file has the same cells as the notebook."""
    return path.exists() and cells_of(nbformat.read(path, 4)) == cells_of(notebook)


def make(
    source: Path,
    *,
    in_korean: bool,
    write: bool,
    pause_s: float,
    twice: bool,
    again: bool,
    is_finished: bool,
    interrupt: bool,
) -> bool:
    """Run a chapter, print the result, and return whether it passed.

    A plain run in an empty folder writes the notebook if `write` or if the source changed.
    """
    from nbclient.exceptions import CellExecutionError, DeadKernelError

    path, notebook, began = notebook_of(source), read(source), time.monotonic()
    name = f"ko/{source.stem}" if in_korean else source.stem
    if in_korean:
        choose_korean(notebook)
    try:
        run(
            notebook,
            pause_s=pause_s,
            twice=twice,
            again=again,
            is_finished=is_finished,
            interrupt=interrupt,
        )
    except (
        CellExecutionError,
        DeadKernelError,
        TimeoutError,
        BadOutput,
        AssertionError,  # Raised by nbclient, too.
    ) as error:
        print(f"{name}: FAILED\n{error!r}\n{error}", flush=True)
        return False
    took_s = time.monotonic() - began
    remark = ""
    if not (in_korean or pause_s or twice or is_finished or interrupt):
        if took_s > GOAL_S and not again:
            remark = f", which is more than {GOAL_S:.0f}"
        if write or not is_current(notebook, path):
            nbformat.write(notebook, path)
            remark += f"; wrote {path.name}"
    print(f"{name}: {took_s:.1f} s{remark}", flush=True)
    return True


def main() -> int:
    """Run the requested chapters."""
    parser = argparse.ArgumentParser(description="run the tutorials, and write them as notebooks")
    parser.add_argument("chapters", nargs="*", help="their numbers, such as 03; default: all")
    parser.add_argument("--write", action="store_true", help="write unchanged notebooks, too")
    parser.add_argument(
        "--pause", type=float, default=0.0, metavar="SECONDS", help="wait before each cell"
    )
    parser.add_argument("--twice", action="store_true", help="run each cell twice")
    parser.add_argument("--again", action="store_true", help="repeat the cells after the exercises")
    parser.add_argument("--finished", action="store_true", help="start with the finished files")
    parser.add_argument("--interrupt", action="store_true", help="interrupt and repeat long cells")
    options = parser.parse_args()
    wanted = {number.zfill(2) for number in options.chapters}
    chosen = [path for path in sources() if not wanted or path.stem[:2] in wanted]
    results = [
        make(
            source,
            in_korean=in_korean,
            write=options.write,
            pause_s=options.pause,
            twice=options.twice,
            again=options.again,
            is_finished=options.finished,
            interrupt=options.interrupt,
        )
        for source in chosen
        for in_korean in (False, True)
        if not in_korean or source.stem[:2] in ALSO_IN_KOREAN
    ]
    print(f"{sum(results)} passed, {len(results) - sum(results)} failed")
    return 0 if all(results) and results else 1


if __name__ == "__main__":
    sys.exit(main())
