"""Follows a document's links, and its references to code."""

import ast
import json
import re
from functools import cache
from pathlib import Path

from .checkout import ROOT

CODE_REFERENCE = re.compile(r"`([\w./-]+\.py)(?:::([\w.]+))?`")
LINK = re.compile(r"(?<![!\w])\[[^\]]*\]\(([^)\s]+)\)")
"""A link in a line of Markdown, but not a picture, and not a call in code: `APIS[key](request)`."""


def name(path: Path) -> str:
    """How a complaint names a file."""
    return path.relative_to(ROOT).as_posix()


@cache
def text(path: Path) -> str:
    """The content of a file."""
    return path.read_text(encoding="utf-8")


@cache
def tree(path: Path) -> ast.Module:
    """The parsed file."""
    return ast.parse(text(path), name(path))


def is_code(path: str, symbol: str | None) -> bool:
    """Whether the file exists and, if a symbol is given (`name`, `Class.method`), defines it."""
    file = ROOT / path
    if not file.is_file():
        return False
    scope: list[ast.stmt] = tree(file).body
    for part in symbol.split(".") if symbol else ():
        node = next((node for node in scope if part in defined_by(node)), None)
        if node is None:
            return False
        scope = node.body if isinstance(node, ast.ClassDef) else []
    return True


def defined_by(node: ast.stmt) -> list[str]:
    """The names that a statement defines."""
    match node:
        case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
            return [node.name]
        case ast.Assign():
            return [target.id for target in node.targets if isinstance(target, ast.Name)]
        case ast.AnnAssign(target=ast.Name(id=variable)):
            return [variable]
        case _:
            return []


def leads_somewhere(document: Path, target: str) -> bool:
    """Whether a relative link's file exists, and has the heading if it names one."""
    path, _, anchor = target.partition("#")
    file = (document.parent / path).resolve() if path else document
    return file.exists() and (not anchor or anchor in headings(file))


def headings(document: Path) -> set[str]:
    """The anchors of a document's headings, spelled as the forges spell them."""
    content = text(document)
    if document.suffix == ".ipynb":
        cells = (each for each in json.loads(content)["cells"] if each["cell_type"] == "markdown")
        content = "\n".join("".join(each["source"]) for each in cells)
    titles = re.findall(r"^#+ (.+)$", content, re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", title.lower()).strip().replace(" ", "-") for title in titles}
