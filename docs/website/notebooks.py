"""A notebook as a page of the site.

imports          folded
the other code   shown
plotting code    folded: the end of a cell, from where it begins to draw
output           text with a look of its own, and pictures
"""

import ast
import base64
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final, NamedTuple

import nbformat

ANSI: Final = re.compile(r"\x1b\[[0-9;]*m")
DRAWS: Final = re.compile(r"plt|axes|show_\w+|draw(_\w+)?|\w+_figure")
"""The names by which the chapters draw."""


class Words(NamedTuple):
    """What a page adds to its notebook, in one language."""

    notebook: str
    imports: str
    plotting: str
    output: str
    picture: str


ENGLISH: Final = Words(
    "Download this chapter as a notebook", "Imports", "Plotting code", "Output", "The cell's figure"
)
KOREAN: Final = Words(
    "이 장을 노트북으로 내려받기", "import 문", "그림을 그리는 코드", "출력", "셀이 그린 그림"
)


def page_of(notebook: Path, page: Path) -> str:
    """A notebook as Markdown; the notebook and its pictures become files beside the page."""
    words = KOREAN if notebook.parent.name == "ko" else ENGLISH
    shutil.copyfile(notebook, page.with_name(notebook.name))
    parts: list[str] = []
    for cell in nbformat.read(notebook, 4).cells:
        if cell.cell_type == "markdown":
            parts.append(cell.source)
        else:
            parts += [*code_of(cell.source, words), *outputs_of(cell, page, words)]
    parts.insert(1, f"[{words.notebook}]({notebook.name}){{ download }}")
    return "\n\n".join(parts) + "\n"


def code_of(source: str, words: Words) -> Iterator[str]:
    """The blocks of a cell's code."""
    for title, code in zip((words.imports, None, words.plotting), split(source), strict=True):
        block = f"```python\n{code}\n```"
        if code and title:
            summary = f"<summary>{title}</summary>"
            yield f'<details class="folded" markdown>{summary}\n\n{block}\n\n</details>'
        elif code:
            yield block


def split(source: str) -> tuple[str, str, str]:
    """The imports at the start of a cell, the code after them, and the plotting code at its end."""
    statements = ast.parse(source).body
    first = next((n for n, each in enumerate(statements) if not is_import(each)), len(statements))
    last = len(statements)
    for number in reversed(range(first, last)):
        names = {node.id for node in ast.walk(statements[number]) if isinstance(node, ast.Name)}
        if "print" in names or isinstance(statements[number], ast.With | ast.AsyncWith | ast.While):
            break  # This is still the experiment.
        if any(map(DRAWS.fullmatch, names)):
            last = number
    lines = source.splitlines()
    ends = [0, *(each.end_lineno for each in statements)]
    ends[-1] = len(lines)  # With a comment after the last statement.
    imports, code, plotting = (
        "\n".join(lines[ends[start] : ends[end]]).strip("\n")
        for start, end in ((0, first), (first, last), (last, -1))
    )
    return imports, code, plotting


def is_import(statement: ast.stmt) -> bool:
    """Whether a statement is an import, a `try` around imports, or the kernel's set-up."""
    if isinstance(statement, ast.Try):
        return all(map(is_import, statement.body))
    is_set_up = ast.unparse(statement).startswith(("set_up_kernel(", "use_language("))
    return is_set_up or isinstance(statement, ast.Import | ast.ImportFrom)


def output_fence(title: str, *, is_prose: bool = False) -> str:
    """The first line of a block of output, which site.css sets apart from code."""
    classes = ".output .prose" if is_prose else ".output"
    return f'```{{ .text {classes} .no-copy title="{title}" }}'


def outputs_of(cell: Any, page: Path, words: Words) -> Iterator[str]:
    """What a cell printed and drew; the notebook has printed text in arbitrary pieces."""
    printed = "".join(
        output.get("text") or output.get("data", {}).get("text/plain", "")
        for output in cell.outputs
        if "text/html" not in output.get("data", {})
    )
    if text := ANSI.sub("", printed).strip("\n"):
        fence = output_fence(words.output, is_prose="_chapter(" in cell.source)
        yield f"{fence}\n{text}\n```"
    for number, output in enumerate(cell.outputs):
        if html := output.get("data", {}).get("text/html"):
            yield html
        svg, png = (output.get("data", {}).get(f"image/{each}") for each in ("svg+xml", "png"))
        if svg or png:  # Only SVG has translated labels.
            picture = page.with_name(f"{page.stem}-{cell.id}-{number}.{'svg' if svg else 'png'}")
            picture.write_bytes(svg.encode() if svg else base64.b64decode(png))
            yield f"[![{words.picture}]({picture.name})]({picture.name})"
