"""Make the Korean notebooks: the English ones, with translated text cells.

    tutorials/sources/ko/01_a_log_is_a_file.md   the text cells, separated by `<!-- cell -->`
    tutorials/ko/01_a_log_is_a_file.ipynb        generated from it and from the English notebook

python -m tests.tutorials.korean            write those that have changed

The code, its output and the blocks of code in the text are those of the English notebook. But the
first cell chooses Korean, and the output of the checks and the labels of figures are translated.
"""

import copy
import re
import sys
from pathlib import Path
from typing import Final

import nbformat

from minikafka.tutorials.support import language

from .notebooks import SOURCES, TUTORIALS, Cell, Notebook, choose_korean, notebook_of

TRANSLATIONS: Final = SOURCES / "ko"
SEPARATOR: Final = "\n<!-- cell -->\n"
SVG: Final = "image/svg+xml"
WORKSHOP_CALL: Final = re.compile(r"^(begin|check|finish)_chapter\(", re.MULTILINE)


class OutdatedTranslation(Exception):
    """The English chapter has another number of text cells."""


def translations() -> list[Path]:
    """Return the translated texts, in the order of the chapters."""
    return sorted(TRANSLATIONS.glob("*.md"))


def translated(path: Path) -> Notebook:
    """Return the notebook of a translation; raises OutdatedTranslation."""
    notebook = copy.deepcopy(nbformat.read(TUTORIALS / f"{path.stem}.ipynb", 4))
    cells = [cell for cell in notebook.cells if cell.cell_type == "markdown"]
    texts = path.read_text(encoding="utf-8").split(SEPARATOR)
    if len(texts) != len(cells):
        raise OutdatedTranslation(f"{path.name} has {len(texts)} text cells, not {len(cells)}")
    for cell, text in zip(cells, texts, strict=True):
        cell["source"] = text.strip()
    choose_korean(notebook)
    for cell in (each for each in notebook.cells if each.cell_type == "code"):
        for data in (each.get("data", {}) for each in cell.outputs):
            if SVG in data:
                data[SVG] = language.translated_svg(data[SVG], "ko")
        if WORKSHOP_CALL.search(cell.source):
            translate_output(cell)
    return notebook


def translate_output(cell: Cell) -> None:
    """Make the output of a cell what it is after `use_language("ko")`."""
    for output in cell.outputs:
        if "text" in output:
            output["text"] = language.translated(output.text, "ko")
        elif "text/html" in (data := output.data):
            data["text/plain"] = language.translated(data["text/plain"], "ko")
            data["text/html"] = language.translated_html(data["text/html"], "ko")


def main() -> int:
    """Write the notebooks that have changed."""
    for path in translations():
        notebook, target = translated(path), notebook_of(path)
        if (
            not target.exists() or nbformat.read(target, 4) != notebook
        ):  # also if only output changed
            nbformat.write(notebook, target)
            print(f"wrote {target.name}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
