"""The source files that the site links to, each as a page with numbered lines.

    broker/log/log.py::Log.append  ──>  source/broker/log/log.py.html#Log.append

These pages are plain HTML. As pages of the builder, they would fill its search index, and each
would repeat the navigation.
"""

import ast
import os
import re
from collections.abc import Iterator
from html import escape
from pathlib import Path
from typing import Final

from pygments import highlight
from pygments.formatters import HtmlFormatter
from pygments.lexers import PythonLexer, TextLexer

ROOT: Final = Path(__file__).parents[2]
LINKED: Final = re.compile(r"\]\((?:\.\./)*source/([^)#\s]+)\.html")
LISTED: Final = (".py", ".json")
"""The kinds of files on the page of a folder."""

PAGE: Final = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{name} - minikafka</title>
<link rel="stylesheet" href="{top}/source/source.css">
<header><a href="{top}/index.html">minikafka</a> / {name}</header>
{body}
"""
STYLE: Final = """
:root { color-scheme: light dark; }
body { margin: 0; font-family: system-ui, sans-serif; }
header {
  position: sticky; top: 0; background: Canvas;
  padding: .8em 1em; border-bottom: 1px solid #8884; overflow-wrap: anywhere;
}
main { overflow-x: auto; }
pre { width: max-content; min-width: 100%; font-size: 14px; counter-reset: line; }
.line { display: block; scroll-margin-top: 7em; }
.line::before {
  counter-increment: line; content: counter(line); color: #888;
  display: inline-block; width: 5ch; margin-right: 2ch; text-align: right;
}
.line:target { background: #fc04; }
"""


def place_of(name: str) -> str:
    """The place on the site of a file or folder of the project."""
    return f"source/{name}.html"


def write_sources(pages: Path) -> None:
    """Write a page for each source that one of the Markdown pages links to."""
    names = {name for page in pages.rglob("*.md") for name in LINKED.findall(page.read_text())}
    for name in names.union(*map(files_in, names)):
        page = pages / place_of(name)
        page.parent.mkdir(parents=True, exist_ok=True)
        body = list_of(name) if (ROOT / name).is_dir() else lines_of(name)
        top = os.path.relpath(pages, page.parent)
        page.write_text(PAGE.format(name=escape(name), top=top, body=body), encoding="utf-8")
    light, dark = (
        "\n".join(HtmlFormatter(style=style).get_token_style_defs("pre"))
        for style in ("xcode", "github-dark")
    )
    colors = "@media (prefers-color-scheme: {}) {{\n{}\n}}\n".format
    (pages / "source/source.css").write_text(STYLE + colors("light", light) + colors("dark", dark))


def files_in(name: str) -> list[str]:
    """The files below a folder; none for a file."""
    paths = sorted((ROOT / name).rglob("*"))
    return [path.relative_to(ROOT).as_posix() for path in paths if path.suffix in LISTED]


def list_of(folder: str) -> str:
    """The files below a folder, as links from its page."""
    paths = (escape(os.path.relpath(name, Path(folder).parent)) for name in files_in(folder))
    items = "".join(f'<li><a href="{path}.html">{path}</a>' for path in paths)
    return f"<ul>{items}</ul>"


def lines_of(name: str) -> str:
    """A file as HTML; the first line of each definition has its name as id."""
    text, is_python = (ROOT / name).read_text(encoding="utf-8"), name.endswith(".py")
    lexer = (PythonLexer if is_python else TextLexer)(stripnl=False)
    ids = dict(definitions(ast.parse(text).body)) if is_python else {}
    lines = highlight(text, lexer, HtmlFormatter(nowrap=True)).splitlines()
    spans = (
        f'<span class="line" id="{ids.get(number, f"L{number}")}">{line}\n</span>'
        for number, line in enumerate(lines, 1)
    )
    return f"<main><pre>{''.join(spans)}</pre></main>"


def definitions(body: list[ast.stmt], prefix: str = "") -> Iterator[tuple[int, str]]:
    """The line and the name of each function, class, method and variable."""
    for node in body:
        match node:
            case (
                ast.FunctionDef(name=name)
                | ast.AsyncFunctionDef(name=name)
                | ast.Assign(targets=[ast.Name(id=name)])
                | ast.AnnAssign(target=ast.Name(id=name))
            ):
                yield node.lineno, prefix + name
            case ast.ClassDef(name=name):
                yield node.lineno, prefix + name
                yield from definitions(node.body, f"{prefix}{name}.")
            case _:
                pass
