"""Builds the site of the documents: `make docs`, or `python -m minikafka.docs.website.build`.

    docs/, README.md, notebooks  ──pages──>  build/pages  ──zensical──>  build/site

The documents are written to be read where they lie, on a forge, so the pages differ in three ways.
A link to a file, or its name as code, becomes a link to its page; sources.py makes the pages
of source files. A list item that is only a link to a function becomes the source of this function.
And each notebook becomes a page: notebooks.py. The order of the pages is in mkdocs.yml. A
warning of the builder fails the build.
"""

import ast
import os
import posixpath
import re
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path, PurePosixPath
from typing import Any, Final

from .languages import mark_languages, split_search
from .notebooks import output_fence, page_of
from .scenes.build import build_scenes, with_exercises, with_scenes
from .sources import place_of, write_sources

ROOT: Final = Path(__file__).parents[2]
PAGES: Final = ROOT / "build/pages"
FRONT: Final = {
    "README.md": "overview.md",
    "README.ko.md": "overview.ko.md",
    "CHANGELOG.md": "changes.md",
    "CONTRIBUTING.md": "contributing.md",
    "benchmarks/README.md": "benchmarks.md",
    "docs/README.md": "index.md",
    "docs/README.ko.md": "index.ko.md",
    "docs/website/site.css": "site.css",
    "docs/website/site.js": "site.js",
    "tests/broker/raft/scripts/README.md": "raft-scripts.md",
    "tutorials/README.md": "tutorials/index.md",
    "tutorials/choosing_values.md": "tutorials/choosing_values.md",
    "tutorials/demos/README.md": "tutorials/demos.md",
    "tutorials/demos/README.ko.md": "tutorials/demos.ko.md",
    "tutorials/interview_questions.md": "tutorials/interview_questions.md",
    "tutorials/small_broker.py": "tutorials/small_broker.md",
    "tutorials/ko/README.md": "tutorials/ko/index.md",
    "tutorials/ko/choosing_values.md": "tutorials/ko/choosing_values.md",
    "tutorials/ko/interview_questions.md": "tutorials/ko/interview_questions.md",
}
"""Files that have another name on the site."""
COPIED: Final = (".md", ".gif", ".png", ".svg")
"""The kinds of files in docs/ that are on the site."""

LINK: Final = re.compile(r"(!?)\[((?:[^\[\]]|\[[^\]]*\])*)\]\(([^)\s]+)\)")
FENCE: Final = re.compile(r"(^```.*?^```$)", re.DOTALL | re.MULTILINE)
EXCERPT: Final = re.compile(r"^- \[`(\S+\.py)::([\w.]+)`\]\(\S+\)$", re.MULTILINE)
LINK_OR_NAME: Final = re.compile(LINK.pattern + r"|`(\w[\w./-]*)(?:::([\w.]+))?`")
SOURCES: Final = (".py", ".jmx", ".toml", ".txt", ".yaml", ".yml")
"""The kinds of files whose names become links."""
PRINTED: Final = re.compile(r"(?<=<!-- printed: the program above -->\n)```text$", re.MULTILINE)
STATE_DIAGRAM: Final = re.compile(r"^```mermaid\nstateDiagram.*?^```$", re.DOTALL | re.MULTILINE)
LABEL_COLUMNS: Final = 12
MERMAID: Final = Path.home() / ".cache/minikafka/mermaid-13.0.0/mermaid.min.js"
"""Draws the state diagrams; `make docs` fetches it. The theme would load it from another host."""


def places() -> dict[str, str]:
    """Each file of the project that is on the site, and its place there."""
    files = [path for path in (ROOT / "docs").rglob("*") if path.suffix in COPIED]
    files += (ROOT / "tutorials").glob("**/figures/*.svg")
    names = [path.relative_to(ROOT).as_posix() for path in files]
    found = {name: name.removeprefix("docs/") for name in names}
    for notebook in sorted((ROOT / "tutorials").rglob("*.ipynb")):
        name = notebook.relative_to(ROOT).as_posix()
        found[name] = name.removesuffix(".ipynb") + ".md"
    return found | {name: place for name, place in FRONT.items() if (ROOT / name).exists()}


def write_pages() -> None:
    """Put all pages together in build/pages."""
    shutil.rmtree(PAGES, ignore_errors=True)
    where = places()
    for name, place in where.items():
        target = PAGES / place
        target.parent.mkdir(parents=True, exist_ok=True)
        if name.endswith(".md"):
            text = with_scenes(with_excerpts((ROOT / name).read_text()), place)
            target.write_text(moved(text, name, where))
        elif name.endswith(".ipynb"):
            text = with_exercises(page_of(ROOT / name, target), place)
            target.write_text(moved(text, name, where))
        elif name.endswith(".py"):
            program = (ROOT / name).read_text()
            target.write_text(f"# {Path(name).name}\n\n```python\n{program}```\n")
        else:
            shutil.copyfile(ROOT / name, target)


def with_excerpts(text: str) -> str:
    """A document's text with the source of each function that is a list item of its own."""
    return EXCERPT.sub(
        lambda item: f'```python title="{item[1]}: {item[2]}"\n{source_of(*item.groups())}\n```\n',
        text,
    )


def source_of(path: str, symbol: str) -> str:
    """The source of a `function` or a `Class.method`; KeyError if the file does not define it."""
    text = (ROOT / path).read_text()
    node: Any = ast.parse(text)
    for name in symbol.split("."):
        node = {getattr(each, "name", None): each for each in node.body}[name]
    return textwrap.dedent("\n".join(text.splitlines()[node.lineno - 1 : node.end_lineno]))


def moved(text: str, name: str, where: dict[str, str]) -> str:
    """A document's text with links for its place on the site; programs in it stay as they are."""
    parts = FENCE.split(text)
    parts[::2] = [
        LINK_OR_NAME.sub(lambda it: (new_link if it[3] else source_link)(it, name, where), part)
        for part in parts[::2]
    ]
    text = PRINTED.sub(output_fence("Output"), "".join(parts))
    if "```mermaid" in text:
        text = STATE_DIAGRAM.sub(lambda diagram: narrowed(diagram[0]), text)
        text += f'\n<script src="{path_to(MERMAID.name, where[name])}"></script>\n'
    return text.replace("<details>", "<details markdown>")


def narrowed(diagram: str) -> str:
    """A state diagram with short lines in its labels: a wide one shrinks until it is unreadable."""

    def wrapped(label: re.Match[str]) -> str:
        return "<br>".join(textwrap.wrap(label[0], LABEL_COLUMNS, break_long_words=False))

    return f'<div class="diagram" markdown>\n\n{re.sub(r"(?<=: ).+", wrapped, diagram)}\n\n</div>'


def new_link(link: re.Match[str], name: str, where: dict[str, str]) -> str:
    """A link from the page of `name`."""
    mark, words, target = link.group(1, 2, 3)
    path, hash_sign, anchor = target.partition("#")
    if "://" in target or not path or (PAGES / where[name]).parent.joinpath(path).is_file():
        return link[0]
    file = posixpath.normpath(PurePosixPath(name).parent / path)
    if symbol := re.fullmatch(r"`\S+\.py::([\w.]+)`", words):
        place, hash_sign, anchor = place_of(file), "#", symbol[1]
    else:
        place = where.get(file) or where.get(f"{file}/README.md") or place_of(file)
    return f"{mark}[{words}]({path_to(place, where[name])}{hash_sign}{anchor})"


def source_link(code: re.Match[str], name: str, where: dict[str, str]) -> str:
    """Code in a sentence as a link, if it names a source file, a definition or a package."""
    path, symbol = code.group(4, 5)
    file = posixpath.normpath(path if path.endswith(SOURCES) else f"{path}/__init__.py")
    is_path = "/" in path or path.endswith(SOURCES)
    if not is_path or not (ROOT / file).is_file() or file == "my_broker.py":
        return code[0]
    return f"[{code[0]}]({path_to(place_of(file), where[name])}{f'#{symbol}' if symbol else ''})"


def path_to(place: str, page: str) -> str:
    """The path from a page to another place on the site."""
    return Path(os.path.relpath(place, PurePosixPath(page).parent)).as_posix()


def main() -> int:
    """Write the pages and build the site; the builder's exit status."""
    write_pages()
    write_sources(PAGES)
    if MERMAID.exists():
        shutil.copy(MERMAID, PAGES)
    # The builder reads and writes only below the folder of its configuration.
    shutil.copy(ROOT / "docs/website/mkdocs.yml", PAGES.parent)
    zensical = Path(sys.executable).with_name("zensical")
    command = [str(zensical), "build", "--clean", "--strict", "--config-file", "mkdocs.yml"]
    status = subprocess.run(command, cwd=PAGES.parent, check=False).returncode
    if status == 0:
        mark_languages(ROOT / "build/site", places().values())
        split_search(ROOT / "build/site")
        build_scenes(ROOT / "build/site")
    return status


if __name__ == "__main__":
    sys.exit(main())
