"""The chapters of the tutorials as pages, to which the events link.

    /tutorials/8?language=ko      chapter 8 in Korean: a notebook with its output
    /tutorials/8/pictures/2       one of its pictures

The notebooks are part of this package. In contrast to records, their text may contain HTML.
"""

import json
import re
from base64 import b64decode
from collections.abc import Iterator
from html import escape
from itertools import count
from pathlib import Path
from typing import Any, Final

from markdown_it import MarkdownIt

TUTORIALS: Final = Path(__file__).resolve().parent.parent / "tutorials"
OTHER_LANGUAGE: Final = {"en": ("ko", "한국어"), "ko": ("en", "English")}
LINK: Final = re.compile(r'<a href="([^"]*)">(.*?)</a>', re.DOTALL)
NOTEBOOK: Final = re.compile(r"(\d\d)_\w+\.ipynb")
COLOUR: Final = re.compile(r"\x1b\[[0-9;]*m")
PICTURE: Final = "image/png"
SET_UP: Final = ("try:\n    import ", "try:\n    from ")
"""The start of the cell that imports what the notebook needs, which readers of a page do not."""


def chapter_page(number: int, language: str) -> str | None:
    """Return a chapter as HTML; None if there is none with this number."""
    cells = _cells(number, language)
    if not cells:
        return None
    others = [(each, _cells(each, language)) for each in (number - 1, number + 1)]
    links = [_link_to(each, language, _title(found)) for each, found in others if found]
    other, name = OTHER_LANGUAGE[language]
    return (
        f'<!doctype html>\n<html lang="{language}">\n<meta charset="utf-8">\n'
        '<meta name="viewport" content="width=device-width, initial-scale=1">\n'
        f"<title>{escape(_title(cells))}</title>\n"
        '<link rel="stylesheet" href="../static/style.css">\n'
        '<link rel="stylesheet" href="../static/chapter.css">\n'
        '<script type="module" src="../static/theme.js"></script>\n'
        '<header id="header"><a class="brand" href="../">minikafka</a>\n'
        f'<a class="switches" lang="{other}" href="?language={other}">{name}</a></header>\n'
        f'<main id="main">\n{"".join(_parts(cells, number, language))}'
        f"<nav>{''.join(links)}</nav>\n</main>\n</html>\n"
    )


def chapter_picture(number: int, index: int) -> bytes | None:
    """Return a picture as PNG; both languages have the same."""
    pictures = [each for cell in _cells(number, "en") for each in _pictures(cell)]
    return b64decode(pictures[index]) if index < len(pictures) else None


def _cells(number: int, language: str) -> list[Any]:
    folder = TUTORIALS if language == "en" else TUTORIALS / language
    found = sorted(folder.glob(f"{number:02}_*.ipynb"))
    return json.loads(found[0].read_text(encoding="utf-8"))["cells"] if found else []


def _title(cells: list[Any]) -> str:
    return "".join(cells[0]["source"]).partition("\n")[0].lstrip("# ")


def _parts(cells: list[Any], number: int, language: str) -> Iterator[str]:
    """Yield the texts, the code, and the output of the code."""
    markdown = MarkdownIt("commonmark", {"html": True}).enable("table")
    pictures = count()
    for cell in cells:
        source = "".join(cell["source"])
        if cell["cell_type"] == "markdown":
            yield LINK.sub(lambda link: _link(link, language), markdown.render(source))
            continue
        if not source.startswith(SET_UP):
            yield f"<pre>{escape(source)}</pre>\n"
        for output in cell["outputs"]:
            data = output.get("data", {})
            text = "".join(output.get("text") or data.get("text/plain") or "")
            if PICTURE in data:
                yield f'<img src="../tutorials/{number}/pictures/{next(pictures)}" alt="">\n'
            elif text:
                classes = "output prose" if "_chapter(" in source else "output"
                yield f'<pre class="{classes}">{escape(COLOUR.sub("", text))}</pre>\n'


def _link(link: re.Match[str], language: str) -> str:
    """Return a link to another chapter or website; of links to other files, only the words."""
    target, words = link.groups()
    if chapter := NOTEBOOK.fullmatch(target):
        return _link_to(int(chapter[1]), language, words)
    return link[0] if target.startswith(("https:", "#")) else words


def _link_to(number: int, language: str, words: str) -> str:
    return f'<a href="../tutorials/{number}?language={language}">{words}</a>'


def _pictures(cell: Any) -> list[str]:
    outputs = cell.get("outputs", [])
    return [each["data"][PICTURE] for each in outputs if PICTURE in each.get("data", {})]
