"""The chapters of the tutorials as pages, to which the events link.

    /tutorials/8?language=ko      chapter 8 in Korean: a notebook with its output
    /tutorials/8/pictures/2       one of its pictures, also with ?language=ko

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
NOTEBOOK: Final = re.compile(r"(\d\d)_\w+\.ipynb(#.*)?")
COLOUR: Final = re.compile(r"\x1b\[[0-9;]*m")
PICTURE: Final = "image/png"
SVG: Final = "image/svg+xml"
PICTURE_FILE: Final = re.compile(r"^!\[(.*)\]\((\S+)\)$", re.MULTILINE)
SET_UP: Final = "set_up_kernel()"
"""Marks the cell that imports what the notebook needs, which readers of a page do not."""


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


def chapter_picture(number: int, index: int, language: str = "en") -> bytes | None:
    """Return a picture as PNG or SVG; None if there is none with this index."""
    pictures = (each for cell in _cells(number, language) for each in _pictures(cell, language))
    picture = next((each for at, each in enumerate(pictures) if at == index), None)
    return _without_styles(picture) if picture and picture.startswith(b"<svg") else picture


def _without_styles(svg: bytes) -> bytes:
    """Turn inline styles, which our Content-Security-Policy forbids, into attributes."""
    return re.sub(
        rb'style="([^"]*)"', lambda it: re.sub(rb"([\w-]+): *([^;]+);?", rb'\1="\2" ', it[1]), svg
    )


def _folder(language: str) -> Path:
    return TUTORIALS if language == "en" else TUTORIALS / language


def _cells(number: int, language: str) -> list[Any]:
    found = sorted(_folder(language).glob(f"{number:02}_*.ipynb"))
    return json.loads(found[0].read_text(encoding="utf-8"))["cells"] if found else []


def _title(cells: list[Any]) -> str:
    return "".join(cells[0]["source"]).partition("\n")[0].lstrip("# ")


def _parts(cells: list[Any], number: int, language: str) -> Iterator[str]:
    """Yield the texts, the code, and the output of the code."""
    markdown = MarkdownIt("commonmark", {"html": True}).enable("table")
    pictures = (f"../tutorials/{number}/pictures/{each}?language={language}" for each in count())
    for cell in cells:
        source = "".join(cell["source"])
        if cell["cell_type"] == "markdown":
            source = PICTURE_FILE.sub(lambda it: f"![{it[1]}]({next(pictures)})", source)
            yield LINK.sub(lambda link: _link(link, language), markdown.render(source))
            continue
        if SET_UP not in source:
            yield f"<pre>{escape(source)}</pre>\n"
        for output in cell["outputs"]:
            data = output.get("data", {})
            text = "".join(output.get("text") or data.get("text/plain") or "")
            if PICTURE in data:
                yield f'<img src="{next(pictures)}" alt="">\n'
            elif text:
                classes = "output prose" if "_chapter(" in source else "output"
                yield f'<pre class="{classes}">{escape(COLOUR.sub("", text))}</pre>\n'


def _link(link: re.Match[str], language: str) -> str:
    """Return a link to another chapter or website; of links to other files, only the words."""
    target, words = link.groups()
    if chapter := NOTEBOOK.fullmatch(target):
        return _link_to(int(chapter[1]), language, words)
    return link[0] if target.startswith("https:") else words


def _link_to(number: int, language: str, words: str) -> str:
    return f'<a href="../tutorials/{number}?language={language}">{words}</a>'


def _pictures(cell: Any, language: str) -> Iterator[bytes | None]:
    """Yield the files that a text shows, or what code has drawn. Only SVG has translated labels."""
    for _, path in PICTURE_FILE.findall("".join(cell["source"])):
        file = _folder(language) / path
        yield file.read_bytes() if file.is_file() else None  # The container image has no docs/.
    for data in (each.get("data", {}) for each in cell.get("outputs", [])):
        if PICTURE in data:
            is_translated = language != "en" and SVG in data
            yield "".join(data[SVG]).encode() if is_translated else b64decode(data[PICTURE])
